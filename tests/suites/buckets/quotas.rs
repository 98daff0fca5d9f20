//! A bucket that fills its quota.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::support::{BUCKET, KEY, Result, World, eventually, object, writer_of};

const NAME: &str = "backups";
const LABELS: &str = r#"{namespace="objects",cluster="site-a",bucket="backups"}"#;
const OBJECT: usize = 100_000;

/// Has the bucket read again until its `QuotaPressure` has this reason. Garage updates its counters a moment after a write.
async fn pressure(world: &World, reason: &str, objects: u64) -> Result<Value> {
    eventually(reason, || async {
        world.reconcile(BUCKET, NAME).await?;
        let bucket = world.get(BUCKET, NAME).await?;
        let pressure = condition(&bucket, "QuotaPressure");
        if pressure["reason"] != reason || bucket["status"]["quotaUsage"]["objectCount"] != objects {
            return Err(bucket["status"].to_string().into());
        }
        assert_eq!(condition(&bucket, "Ready")["status"], "True");
        Ok(pressure.clone())
    })
    .await
}

/// The size, the objects and the size quota on the leader's page. There is no object quota.
async fn series(world: &World) -> Result<Vec<String>> {
    let page = world.metrics().await?;
    Ok(page.lines().filter_map(|line| Some(line.split_once(LABELS)?.1.trim().to_owned())).collect())
}

async fn status(bed: &Bed, arguments: &[&str]) -> Result<String> {
    let output = bed.plugin(&[&["status", "-n", "objects", "site-a"], arguments].concat()).await?;
    assert_eq!(output.code, Some(0), "{output:?}");
    Ok(output.out)
}

pub(crate) async fn a_bucket_that_refuses_writes_is_reported_until_its_quota_is_raised(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let quota = |size: &str| json!({"quotas": {"maxSize": size}});
    world.apply(&[object(BUCKET, NAME, quota("1050k")), object(KEY, NAME, writer_of(NAME))]).await?;
    assert_eq!(condition(&world.ready(BUCKET, NAME).await?, "QuotaPressure")["reason"], "BelowQuota");
    world.ready(KEY, NAME).await?;
    let store = world.s3(NAME, NAME).await?;
    let put = async |n: u64| store.put(&format!("night-{n}"), vec![7; OBJECT].into()).await;
    for n in 0..10 {
        eventually("a write", || async { Ok(put(n).await?) }).await?;
    }

    // The bucket is below its quota, and still takes no further backup.
    let reached = pressure(&world, "QuotaReached", 10).await?;
    let refused = put(10).await.unwrap_err().to_string();
    assert!(refused.contains("403"), "{refused}");
    let message = reached["message"].as_str().unwrap();
    assert!(reached["status"] == "True" && message.contains("976.6 KiB of 1.0 MiB (95%"), "{reached}");
    assert!(world.event(NAME, "QuotaReached").await?.contains("Raise spec.quotas.maxSize"));
    assert_eq!(series(&world).await?, ["1000000", "10", "1050000"]);
    assert!(bed.kubectl(&["-n", "objects", "get", "gb", NAME, "-o", "wide"]).await?.contains("QuotaReached"));
    let text = status(&bed, &[]).await?;
    let first = text.lines().skip_while(|line| !line.starts_with("BUCKET")).nth(1).unwrap_or_default();
    assert!(first.starts_with("objects/backups") && first.ends_with("QuotaReached"), "{text}");
    let shown: Value = serde_json::from_str(&status(&bed, &["-o", "json"]).await?)?;
    let wanted = json!({
        "name": "objects/backups", "sizeBytes": 1_000_000, "objects": 10, "quotaSizeBytes": 1_050_000, "state": "QuotaReached",
    });
    assert_eq!(shown[0]["buckets"]["items"][0], wanted);
    status_needs_no_permission_on_buckets(&bed).await?;

    world.patch(BUCKET, NAME, json!({"spec": quota("1110k")})).await?;
    assert_eq!(pressure(&world, "QuotaNearlyReached", 10).await?["status"], "True");
    world.patch(BUCKET, NAME, json!({"spec": quota("2M")})).await?;
    eventually("a write after the quota was raised", || async { Ok(put(10).await?) }).await?;
    assert_eq!(pressure(&world, "BelowQuota", 11).await?["status"], "False");
    assert_eq!(series(&world).await?, ["1100000", "11", "2000000"]);
    assert!(!status(&bed, &[]).await?.contains("QuotaReached"));
    world.event(NAME, "BelowQuota").await?;
    let selector = "--field-selector=involvedObject.name=backups,involvedObject.kind=GarageBucket";
    let columns = "jsonpath={range .items[*]}{.type}/{.reason}{.series.count} {end}";
    let events = bed.kubectl(&["-n", "objects", "get", "events", selector, "-o", columns]).await?;
    let mut events: Vec<_> = events.split_whitespace().filter(|event| event.contains("Quota")).collect();
    events.sort_unstable();
    assert_eq!(events, ["Normal/BelowQuota", "Warning/QuotaNearlyReached", "Warning/QuotaReached"]);

    for n in 0..=10 {
        store.delete(&format!("night-{n}")).await?;
    }
    world.patch(BUCKET, NAME, json!({"spec": {"quotas": null}})).await?;
    assert!(condition(&world.ready(BUCKET, NAME).await?, "QuotaPressure").is_null());
    for kind in [KEY, BUCKET] {
        world.delete(kind, NAME).await?;
    }
    for kind in [KEY, BUCKET] {
        world.gone(kind, NAME).await?;
    }
    eventually("the end of the series", || async {
        let left = series(&world).await?;
        if left.is_empty() { Ok(()) } else { Err(left.join(" ").into()) }
    })
    .await
}

/// A user who may read only the site, and then also the buckets of its namespace.
async fn status_needs_no_permission_on_buckets(bed: &Bed) -> Result {
    let kubeconfig = bed.root.join("viewer.kubeconfig").display().to_string();
    let allow = |role: &str, resources: &str| {
        format!(
            "kubectl -n objects create role {role} --verb get,list --resource {resources}
            kubectl -n objects create rolebinding {role} --role {role} --serviceaccount objects:viewer"
        )
    };
    bed.shell(&format!(
        r#"set -eu
        kubectl -n objects create serviceaccount viewer
        {}
        token=$(kubectl -n objects create token viewer)
        kubectl config view --raw >'{kubeconfig}'
        export KUBECONFIG='{kubeconfig}'
        kubectl config set-credentials viewer --token "$token"
        kubectl config set-context --current --user viewer"#,
        allow("site-viewer", "garageclusters,garagenodes")
    ))
    .await?;
    let shows = async |words: &[&str]| {
        eventually("the viewer's status", || async {
            let output =
                bed.plugin(&["status", "-n", "objects", "site-a", "--kubeconfig", &kubeconfig]).await?;
            let is_shown = output.code == Some(0) && words.iter().all(|word| output.out.contains(word));
            if is_shown { Ok(()) } else { Err(format!("{output:?}").into()) }
        })
        .await
    };
    shows(&["FullyReplicated", "\nbuckets cannot be listed: "]).await?;
    bed.shell(&format!("set -eu\n{}", allow("bucket-viewer", "garagebuckets"))).await?;
    shows(&["objects/backups", "\nbuckets in other namespaces cannot be listed: "]).await
}
