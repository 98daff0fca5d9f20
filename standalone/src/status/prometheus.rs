//! `status -o prometheus`: the text format that the node exporter's textfile collector reads. Pure.

use std::collections::BTreeMap;
use std::fmt;

use holdfast_crds::buckets::Usage;
use holdfast_crds::reports::status::Time;
use holdfast_terminal::buckets::Buckets;
use holdfast_terminal::disks::Disks;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode_registry;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use super::{Node, Overview};
use crate::Failure;

type Labels = Vec<(&'static str, String)>;

/// The metrics of an overview, or of a run that got none. A value that is not known has no sample.
pub(crate) fn text(overview: Option<&Overview>, now: Time) -> Result<String, Failure> {
    let mut registry = Registry::with_prefix("garage_holdfast_standalone");
    gauge(&mut registry, "up", "Whether the cluster could be queried.", flag(overview.is_some()));
    gauge(
        &mut registry,
        "observed_timestamp_seconds",
        "When this text was written.",
        one(Some(now.as_second())),
    );
    if let Some(overview) = overview {
        register(&mut registry, overview, now);
        if let Some(buckets) = &overview.buckets {
            register_buckets(&mut registry, buckets);
        }
    }
    // For gauges, OpenMetrics without its `# EOF` line is the Prometheus text format.
    let mut text = String::new();
    encode_registry(&mut text, &registry)
        .map_err(|error| Failure::error(format!("the metrics cannot be encoded: {error}")))?;
    Ok(text)
}

fn register(registry: &mut Registry, overview: &Overview, now: Time) {
    gauge(registry, "healthy", "Whether all checks passed.", flag(overview.is_well()));
    let mut checks = BTreeMap::new();
    for check in &overview.checks {
        *checks.entry(vec![("check", check.name.to_owned())]).or_insert(1) &= i64::from(check.ok);
    }
    gauge::<i64>(registry, "check_ok", "Whether a check passed.", checks);
    gauge(registry, "layout_version", "The current layout version.", one(Some(overview.layout_version)));
    let (proof, at) = (&overview.proof, overview.proof.verified_at);
    gauge(registry, "proof_valid", "Whether the last proof is still valid.", flag(proof.stands));
    gauge(
        registry,
        "proof_timestamp_seconds",
        "When the last proof succeeded.",
        one(at.map(Time::as_second)),
    );
    gauge(
        registry,
        "proof_age_seconds",
        "The time since the last proof succeeded.",
        one(at.map(|at| now.seconds_since(at))),
    );

    let mut of_nodes = |name, help, value: fn(&Node) -> Option<u64>| {
        gauge(
            registry,
            name,
            help,
            overview.nodes.iter().filter_map(|node| Some((labels(node), value(node)?))),
        );
    };
    of_nodes("node_up", "Whether the other nodes see this node as up.", |node| Some(node.up.into()));
    of_nodes("node_data_available_bytes", "Free space under data_dir.", |node| {
        node.data_available.filter(|_| node.up)
    });
    of_nodes("node_metadata_available_bytes", "Free space under metadata_dir.", |node| {
        node.metadata_available.filter(|_| node.up)
    });
    of_nodes("node_resync_queue_blocks", "Blocks in the resync queue.", |node| {
        node.resync_queue_length.map(i64::unsigned_abs)
    });
    of_nodes("node_missing_blocks", "Blocks that the node lacks and could not fetch.", |node| {
        node.missing_blocks
    });

    let mut of_disks = |name, help, value: fn(&Disks, Time) -> Option<u64>| {
        let sample = |node: &Node| {
            let disks = overview.disks.iter().find(|disks| disks.health.node_id == node.node_id)?;
            Some((labels(node), value(disks, now)?))
        };
        gauge(registry, name, help, overview.nodes.iter().filter_map(sample));
    };
    of_disks("node_data_size_bytes", "Size of the file system of data_dir.", |it, _| {
        Some(it.data?.total_bytes)
    });
    of_disks("node_metadata_size_bytes", "Size of the file system of metadata_dir.", |it, _| {
        Some(it.metadata?.total_bytes)
    });
    of_disks("node_corrupt_blocks", "Corrupt blocks that reads and scrubs have found.", |it, _| {
        it.health.corrupt_blocks.map(i64::unsigned_abs)
    });
    of_disks(
        "node_scrub_timestamp_seconds",
        "When the last scrub completed; 0 before the first.",
        |it, _| it.health.scrub_timestamp().map(i64::unsigned_abs),
    );
    of_disks("node_scrub_overdue", "Whether a scrub is overdue.", |it, now| {
        it.health.is_scrub_overdue(now).map(u64::from)
    });
    of_disks("node_failing_workers", "Background workers that keep failing.", |it, _| {
        it.health.observed.then_some(it.health.failing_workers.len() as u64)
    });
}

fn register_buckets(registry: &mut Registry, buckets: &Buckets) {
    let mut of_buckets = |name, help, value: fn(Usage) -> Option<u64>| {
        let all = buckets.items.iter();
        gauge(
            registry,
            name,
            help,
            all.filter_map(|one| Some((vec![("bucket", one.name.clone())], value(one.usage?)?))),
        );
    };
    of_buckets("bucket_size_bytes", "The total size of a bucket's objects.", |usage| Some(usage.size_bytes));
    of_buckets("bucket_objects", "The number of a bucket's objects.", |usage| Some(usage.objects));
    of_buckets("bucket_quota_size_bytes", "A bucket's size quota.", |usage| usage.quota_size_bytes);
    of_buckets("bucket_quota_objects", "A bucket's object quota.", |usage| usage.quota_objects);
    // If the list could not be read, the number is not known.
    let omitted = Some(buckets.omitted as u64).filter(|omitted| *omitted > 0 || buckets.error.is_none());
    gauge(registry, "buckets_omitted", "Buckets that were not read.", one(omitted));
}

fn one<T>(value: Option<T>) -> Option<(Labels, T)> {
    value.map(|value| (Labels::new(), value))
}

fn flag(value: bool) -> Option<(Labels, i64)> {
    one(Some(value.into()))
}

fn labels(node: &Node) -> Labels {
    vec![
        ("node_id", node.node_id.short()),
        ("name", node.name.clone().unwrap_or_default()),
        ("role", node.role.to_owned()),
        ("zone", node.zone.clone().unwrap_or_default()),
    ]
}

fn gauge<T>(
    registry: &mut Registry,
    name: &'static str,
    help: &'static str,
    samples: impl IntoIterator<Item = (Labels, T)>,
) where
    Gauge<T>: Collector,
{
    let samples: Vec<_> = samples.into_iter().collect();
    if !samples.is_empty() {
        registry.register_collector(Box::new(Gauge { name, help, samples }));
    }
}

/// Unlike the library's `Family`, it keeps the order of its samples.
#[derive(Debug)]
struct Gauge<T> {
    name: &'static str,
    help: &'static str,
    samples: Vec<(Labels, T)>,
}

impl<T: EncodeGaugeValue + fmt::Debug + Send + Sync + 'static> Collector for Gauge<T> {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let mut metric = encoder.encode_descriptor(self.name, self.help, None, MetricType::Gauge)?;
        self.samples.iter().try_for_each(|(labels, value)| metric.encode_family(labels)?.encode_gauge(value))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::may_stop::tests::{changed, core, id, kill};
    use crate::status::{Check, Proof, nodes};

    #[test]
    fn labels_are_escaped_no_series_repeats_and_unknown_values_are_left_out() {
        let at = |second| Time::new(jiff::Timestamp::from_second(second).unwrap());
        let observation = changed(|observation| {
            core(observation).layout.roles.get_mut(&id(1)).unwrap().zone = "rack \"1\"\\\n".to_owned();
            kill(observation, 3);
        });
        let failed = Check { name: "connected", ok: false, what: String::new() };
        let mut overview = Overview {
            layout_version: 2,
            replication_factor: Some(3),
            nodes: nodes(&observation, observation.garage.core.as_ref().unwrap(), &BTreeMap::new()),
            buckets: None,
            disks: Vec::new(),
            warnings: Vec::new(),
            checks: vec![failed.clone(), failed],
            proof: Proof { stands: false, what: String::new(), verified_at: None },
        };
        let page = text(Some(&overview), at(1000)).unwrap();
        assert!(page.contains(r#"zone="rack \"1\"\\\n"} 1"#), "{page}");
        assert_eq!(page.matches("check_ok{check=\"connected\"} 0").count(), 1, "{page}");
        assert!(!page.contains("proof_age") && !page.contains("available_bytes{node_id=\"0303"), "{page}");
        overview.proof.verified_at = Some(at(400));
        assert!(
            text(Some(&overview), at(1000))
                .unwrap()
                .contains("\ngarage_holdfast_standalone_proof_age_seconds 600\n")
        );
        assert!(text(None, at(1000)).unwrap().contains("\ngarage_holdfast_standalone_up 0\n"));
    }

    #[test]
    fn the_text_is_in_the_prometheus_format_without_an_eof_line() {
        assert_eq!(
            text(None, Time::new(jiff::Timestamp::from_second(1000).unwrap())).unwrap(),
            "# HELP garage_holdfast_standalone_up Whether the cluster could be queried.\n\
             # TYPE garage_holdfast_standalone_up gauge\n\
             garage_holdfast_standalone_up 0\n\
             # HELP garage_holdfast_standalone_observed_timestamp_seconds When this text was written.\n\
             # TYPE garage_holdfast_standalone_observed_timestamp_seconds gauge\n\
             garage_holdfast_standalone_observed_timestamp_seconds 1000\n"
        );
    }
}
