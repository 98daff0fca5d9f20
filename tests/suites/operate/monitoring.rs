//! The dashboards, the alerts and the manual's queries, on a real Prometheus that scrapes the operator and real Garage.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::chart::{of_kind, template};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::prometheus::{Prometheus, Target};
use holdfast_tests::queries::{Query, of_dashboard, of_documentation, of_site_dashboard, selected};
use holdfast_tests::site::{Site, labels};
use holdfast_tests::suite::TestResult;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::fields::{get, patch, wait_for};
use super::{STEP_TIMEOUT, site};

type Error = Box<dyn std::error::Error + Send + Sync>;

const BUCKET: &str = "watched";
const OBJECTS: u32 = 9;
const OBJECT_SIZE: u32 = 40_000;
const QUOTA: u32 = 10;

pub(crate) async fn the_dashboards_and_the_alerts_find_their_metrics_on_a_real_site(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    let members = site.members(&bed).await?;
    Load::new(site.store(&members, BUCKET).await?.into()).write(OBJECTS.into(), OBJECT_SIZE as usize).await?;
    declare_bucket(&bed, &site).await?;
    patch(&bed, json!({"monitoring": {"enabled": true}})).await?;
    wait_for(&bed, "MonitoringReady", Some("ServiceMonitorReady")).await?;

    let chart = template(&["metrics.prometheusRule.enabled=true"])?.unwrap();
    // The disks are less than 1 % full, which is the lowest threshold that the chart accepts.
    let rules = of_kind(&chart, "PrometheusRule")[0]["spec"].to_string().replace(">= 80 / 100", "> 0");
    let rules: Value = serde_json::from_str(&rules)?;
    let targets = [operator_targets(&bed).await?, garage_targets(&bed, &site).await?].concat();
    let prometheus = Prometheus::start(&targets, Some(&rules)).await?.unwrap();
    let traffic = site.store(&members, "traffic").await?;
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(2));
    for round in 0.. {
        // A rate needs a counter that rises between two scrapes.
        for member in &members {
            let key = format!("{round}-{}", member.node);
            traffic.put(&key, holdfast_tests::load::content(&key, OBJECT_SIZE as usize)).await?;
            traffic.get_at(member.s3(), &key).await?;
            assert!(traffic.get_at(member.s3(), "missing").await.is_err());
        }
        let wrong = [
            empty_queries(&prometheus, &site).await?,
            wrong_values(&prometheus, &bed, &site).await?,
            wrong_alerts(&prometheus, &rules).await?,
        ]
        .concat();
        if wrong.is_empty() {
            break;
        }
        deadline.pause(format!("{wrong:#?}")).await?;
    }
    for (namespace, cluster) in [(site.namespace.as_str(), "other"), ("other", site.name.as_str())] {
        for Query { place, expression, .. } in of_site_dashboard(namespace, cluster, namespace) {
            let found = prometheus.query(&expression).await?;
            assert!(
                found.is_empty() || place.starts_with("variable"),
                "{place} shows another site: {found:?}"
            );
        }
    }

    bed.kubectl(&["-n", &site.namespace, "delete", "garagebucket", BUCKET]).await?;
    patch(&bed, json!({"monitoring": null})).await?;
    wait_for(&bed, "MonitoringReady", None).await?;
    bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    Ok(())
}

/// Takes over the bucket, once Garage has counted its objects: the operator reads them again only after minutes.
async fn declare_bucket(bed: &Bed, site: &Site) -> TestResult {
    let member = &site.members(bed).await?[0];
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_millis(200));
    let id = loop {
        let info = site.admin_get(member, &format!("GetBucketInfo?globalAlias={BUCKET}")).await?;
        if info["objects"] == OBJECTS {
            break info["id"].clone();
        }
        deadline.pause(info).await?;
    };
    let bucket = json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
        "metadata": {"name": BUCKET, "namespace": site.namespace},
        "spec": {"clusterRef": {"name": site.name}, "bucketId": id, "deletionPolicy": "Retain",
                 "quotas": {"maxObjects": QUOTA, "maxSize": "1Mi"}},
    });
    bed.kubectl_with(&["apply", "-f", "-"], Some(&bucket.to_string())).await?;
    Ok(())
}

/// Both replicas, with the labels of the chart's PodMonitor. Their `namespace` differs from the site's.
async fn operator_targets(bed: &Bed) -> Result<Vec<Target>, Error> {
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), NAMESPACE);
    let ours = ListParams::default().labels("app.kubernetes.io/name=garage-holdfast");
    let target = |pod: Pod| {
        let labels = labels(&[("namespace", NAMESPACE), ("pod", &pod.name_any())]);
        let address = SocketAddr::new(pod.status?.pod_ip?.parse().ok()?, 8080);
        Some(Target { labels, ..Target::new("garage-holdfast", address) })
    };
    let running = pods.list(&ours).await?.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let targets: Vec<Target> = running.filter_map(target).collect();
    assert_eq!(targets.len(), 2);
    Ok(targets)
}

/// The targets of the site's ServiceMonitor, with the labels that the Prometheus Operator gives them.
async fn garage_targets(bed: &Bed, site: &Site) -> Result<Vec<Target>, Error> {
    let Site { namespace, name, .. } = site;
    let path = format!("/apis/monitoring.coreos.com/v1/namespaces/{namespace}/servicemonitors/{name}-garage");
    let monitor = get(bed, &path).await?["spec"].take();
    let (selects, port) = (&monitor["selector"]["matchExpressions"][0], &monitor["endpoints"][0]["port"]);
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let services = get(bed, &format!("/api/v1/namespaces/{namespace}/services")).await?;
    let mut targets = Vec::new();
    for service in services["items"].as_array().unwrap() {
        let (metadata, ports) = (&service["metadata"], service["spec"]["ports"].as_array().unwrap());
        if metadata["labels"][text(&selects["key"])] != selects["values"][0]
            || !ports.iter().any(|it| it["name"] == *port)
        {
            continue;
        }
        let job = text(&metadata["labels"][text(&monitor["jobLabel"])]);
        for member in site.members(bed).await? {
            let labels = labels(&[
                ("namespace", namespace),
                ("service", &text(&metadata["name"])),
                ("endpoint", &text(port)),
                ("pod", &member.pod),
            ]);
            targets.push(Target {
                labels,
                token: Some(site.token.clone()),
                ..Target::new(&job, member.admin())
            });
        }
    }
    assert_eq!(targets.len(), 3);
    Ok(targets)
}

/// The numbers of a query's series, without NaN.
async fn numbers(prometheus: &Prometheus, expression: &str) -> Result<Vec<f64>, Error> {
    let found = prometheus.query(expression).await?;
    let numbers = found.iter().filter_map(|series| series["value"][1].as_str()?.parse().ok());
    Ok(numbers.filter(|number: &f64| !number.is_nan()).collect())
}

async fn empty_queries(prometheus: &Prometheus, site: &Site) -> Result<Vec<String>, Error> {
    let mut empty = Vec::new();
    for Query { place, expression, .. } in of_site_dashboard(&site.namespace, &site.name, ".*") {
        // This site has no gateways. Their own tests read that metric.
        if numbers(prometheus, &expression).await?.is_empty()
            && !expression.contains("garage_holdfast_gateways")
        {
            empty.push(format!("{place}: {expression} finds nothing"));
        }
    }
    let (there, mut asked) = (prometheus.names().await?, 0);
    for Query { place, expression, .. } in of_dashboard().into_iter().chain(of_documentation()) {
        let found = prometheus.query(&expression).await?;
        // A counter for an event that has not occurred has no series yet.
        if selected(&expression).is_subset(&there) {
            asked += 1;
            empty.extend(found.is_empty().then(|| format!("{place}: {expression} finds nothing")));
        }
    }
    empty.extend((asked <= 10).then(|| format!("only {asked} queries have their metrics: {there:?}")));
    Ok(empty)
}

async fn wrong_values(prometheus: &Prometheus, bed: &Bed, site: &Site) -> Result<Vec<String>, Error> {
    let mut panels: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for Query { place, expression, .. } in of_site_dashboard(&site.namespace, &site.name, ".*") {
        panels.entry(place).or_default().extend(numbers(prometheus, &expression).await?);
    }
    let status = site.admin_get(&site.members(bed).await?[0], "GetClusterStatus").await?;
    let nodes = status["nodes"].as_array().unwrap().iter().filter(|node| node["isUp"] == true);
    let disks = nodes.flat_map(|node| [&node["dataPartition"], &node["metadataPartition"]]);
    let mut free: Vec<f64> = disks.filter_map(|disk| disk["available"].as_f64()).collect();
    free.sort_by(f64::total_cmp);
    let bucket_bytes = f64::from(OBJECTS * OBJECT_SIZE);

    let mut wrong = Vec::new();
    let mut check = |title: &str, is_right: &dyn Fn(&[f64]) -> bool| {
        let values = &panels[&format!("panel {title:?}")];
        wrong.extend((!is_right(values)).then(|| format!("{title} shows {values:?}")));
    };
    for (title, right) in [
        ("Fully replicated", &[1.0][..]),
        ("Storage nodes down", &[0.0]),
        ("Partitions without quorum", &[0.0]),
        ("Corrupt blocks", &[0.0; 3]),
        ("Bucket objects", &[OBJECTS.into()]),
        ("Bucket size", &[bucket_bytes]),
        ("Quota usage", &[bucket_bytes / f64::from(1 << 20), f64::from(OBJECTS) / f64::from(QUOTA)]),
    ] {
        check(title, &|values| values == right);
    }
    check("Requests by member", &|rates| rates.len() == 3 && rates.iter().all(|rate| *rate > 0.0));
    check("Share of errors", &|shares| matches!(shares, [0.0, client] if *client > 0.0 && *client < 1.0));
    check("Latency", &|seconds| matches!(seconds, [median, slow] if *median > 0.0 && median <= slow));
    check("Disk usage", &|shares| shares.len() == 6 && shares.iter().all(|used| *used > 0.0 && *used < 0.5));
    // The operator's reading is older, and the test keeps writing.
    check("Free space", &|bytes| {
        let mut bytes = bytes.to_vec();
        bytes.sort_by(f64::total_cmp);
        bytes.len() == 6 && bytes.iter().zip(&free).all(|(shown, free)| (shown / free - 1.0).abs() < 0.02)
    });
    Ok(wrong)
}

/// Every rule is evaluated, and each metric of a storage alert has the labels that its text shows.
async fn wrong_alerts(prometheus: &Prometheus, rules: &Value) -> Result<Vec<String>, Error> {
    let failing = prometheus.rules().await?.into_iter().filter(|rule| rule["health"] != "ok");
    let mut wrong: Vec<String> =
        failing.map(|rule| format!("{}: {}", rule["name"], rule["lastError"])).collect();
    let storage =
        rules["groups"].as_array().unwrap().iter().find(|it| it["name"] == "garage-holdfast-storage");
    for rule in storage.unwrap()["rules"].as_array().unwrap() {
        let text = rule["annotations"].to_string();
        let shown = text.split("$labels.").skip(1).filter_map(|rest| rest.split(' ').next());
        // The expression adds `quota`.
        let shown: BTreeSet<&str> = shown.filter(|label| *label != "quota").collect();
        for name in selected(rule["expr"].as_str().unwrap()) {
            let found =
                prometheus.query(&format!("{name}{{namespace=\"objects\",cluster=\"site-a\"}}")).await?;
            let has_all = |series: &Value| shown.iter().all(|label| series["metric"][label].is_string());
            if found.is_empty() || !found.iter().all(has_all) {
                wrong.push(format!("{}: no {name} with {shown:?}: {found:?}", rule["alert"]));
            }
        }
    }
    for (alert, count) in [
        (r#"alertname="GarageBucketNearQuota",bucket="watched",quota="objects""#, 1),
        (r#"alertname="GarageBucketNearQuota",quota="size""#, 0),
        (r#"alertname="GarageDiskAlmostFull",disk=~"data|metadata",member=~"fast/kn-.""#, 6),
        (r#"alertname=~"GarageDiskFillingUp|GarageBlocksCorrupted|GarageWorkerFailing""#, 0),
    ] {
        let found = prometheus.query(&format!("ALERTS{{{alert}}}")).await?;
        wrong.extend((found.len() != count).then(|| format!("not {count} of {alert}: {found:?}")));
    }
    Ok(wrong)
}
