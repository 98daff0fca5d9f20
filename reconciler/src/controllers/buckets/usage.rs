//! The size, objects and quotas of each GarageBucket as metrics (B22). They come from the answers that a reconcile reads anyway.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_crds::buckets::{Catalog, GarageBucket, Name, Usage};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use tokio::time::Instant;

use super::lock;

/// How many buckets have series.
const LIMIT: usize = 500;
/// An answer is current for this many periods of the check for drift, so that one late check leaves no gap.
const PERIODS: u32 = 2;

type Gauge = (&'static str, &'static str, fn(&Usage) -> Option<u64>);

const GAUGES: [Gauge; 4] = [
    ("bucket_size_bytes", "The total size of a bucket's objects", |usage| Some(usage.size_bytes)),
    ("bucket_objects", "The number of a bucket's objects", |usage| Some(usage.objects)),
    ("bucket_quota_size_bytes", "A bucket's size quota", |usage| usage.quota_size_bytes),
    ("bucket_quota_objects", "A bucket's object quota", |usage| usage.quota_objects),
];

/// One answer of Garage.
#[derive(Debug)]
struct Reading {
    uid: Option<String>,
    cluster: String,
    at: Instant,
    usage: Usage,
}

#[derive(Debug, Default)]
struct State {
    readings: BTreeMap<Name, Reading>,
    /// Only the leader prunes, and only it has an answer.
    is_leading: bool,
}

/// The last answer about each GarageBucket. Cloning shares them.
#[derive(Debug, Clone, Default)]
pub(super) struct Readings(Arc<Mutex<State>>);

impl Readings {
    /// Notes what Garage answered at a time.
    pub(super) fn record(&self, bucket: &GarageBucket, usage: Usage, at: Instant) {
        let reading = Reading { uid: bucket.metadata.uid.clone(), cluster: bucket.cluster().name, at, usage };
        lock(&self.0).readings.insert(Name::of(bucket), reading);
    }

    /// Forgets the answers whose object is gone, and those that are too old.
    pub(super) fn prune(&self, catalog: &Catalog, period: Duration, now: Instant) {
        let mut state = lock(&self.0);
        state.is_leading = true;
        state.readings.retain(|name, reading| {
            catalog.buckets.get(name).is_some_and(|bucket| bucket.metadata.uid == reading.uid)
                && now.saturating_duration_since(reading.at) <= period.saturating_mul(PERIODS)
        });
    }
}

impl Collector for Readings {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let state = lock(&self.0);
        let mut all: Vec<_> = state.readings.iter().collect();
        all.sort_by_cached_key(|(_, reading)| reading.usage.rank());
        for (name, help, value) in GAUGES {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (bucket, reading) in all.iter().take(LIMIT) {
                let Some(value) = value(&reading.usage) else { continue };
                let labels = [
                    ("namespace", bucket.namespace.as_str()),
                    ("cluster", reading.cluster.as_str()),
                    ("bucket", bucket.name.as_str()),
                ];
                metric.encode_family(&labels)?.encode_gauge(&value)?;
            }
        }
        let help = "GarageBuckets that have no series because of the limit";
        let mut omitted = encoder.encode_descriptor("buckets_omitted", help, None, MetricType::Gauge)?;
        if state.is_leading {
            omitted.encode_gauge(&(all.len().saturating_sub(LIMIT) as u64))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;
    use serde_json::json;

    use super::*;

    const PERIOD: Duration = Duration::from_secs(300);

    fn add(catalog: &mut Catalog, name: &str, uid: &str) -> Arc<GarageBucket> {
        let metadata = json!({"namespace": "apps", "name": name, "uid": uid});
        let bucket = json!({"metadata": metadata, "spec": {"clusterRef": {"name": "site-a"}}});
        let bucket: Arc<GarageBucket> = serde_json::from_value(bucket).unwrap();
        catalog.buckets.insert(Name::of(&*bucket), bucket.clone());
        bucket
    }

    fn samples(readings: &Readings) -> Vec<String> {
        let (mut registry, mut page) = (Registry::default(), String::new());
        registry.register_collector(Box::new(readings.clone()));
        encode(&mut page, &registry).unwrap();
        page.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }

    #[test]
    fn only_a_current_answer_about_an_existing_bucket_has_series() {
        let (readings, mut catalog, start) = (Readings::default(), Catalog::default(), Instant::now());
        assert_eq!(samples(&readings), [""; 0]);
        let usage = Usage::new((0, Some(10)), (0, None));
        for (name, at) in
            [("old", start), ("kept", start + PERIOD), ("gone", start + PERIOD), ("again", start + PERIOD)]
        {
            readings.record(&add(&mut catalog, name, "first"), usage, at);
        }
        add(&mut catalog, "unread", "first");
        add(&mut catalog, "again", "second");
        catalog.buckets.remove(&Name::new("apps", "gone"));
        readings.prune(&catalog, PERIOD, start + PERIOD * 3);
        assert_eq!(
            samples(&readings),
            [
                r#"bucket_size_bytes{namespace="apps",cluster="site-a",bucket="kept"} 0"#,
                r#"bucket_objects{namespace="apps",cluster="site-a",bucket="kept"} 0"#,
                r#"bucket_quota_size_bytes{namespace="apps",cluster="site-a",bucket="kept"} 10"#,
                "buckets_omitted 0",
            ]
        );
    }

    #[test]
    fn the_limit_keeps_the_buckets_nearest_to_their_quota_and_then_the_largest() {
        let (readings, mut catalog, now) = (Readings::default(), Catalog::default(), Instant::now());
        for n in 0..5000 {
            let usage = Usage::new((n, None), (1, (n == 0).then_some(1)));
            readings.record(&add(&mut catalog, &format!("b{n}"), "uid"), usage, now);
        }
        readings.prune(&catalog, PERIOD, now);
        let samples = samples(&readings);
        let has = |name: &str| samples.iter().any(|line| line.contains(&format!("\"{name}\"")));
        assert_eq!(["b0", "b4999", "b4501", "b4500"].map(has), [true, true, true, false]);
        assert_eq!((samples.len(), &**samples.last().unwrap()), (2 * LIMIT + 2, "buckets_omitted 4500"));
    }
}
