//! Edits of the spec against the real DaemonSet controller, which acts on the Pod template at once.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, wait};
use holdfast_tests::site::{Site, condition};
use holdfast_tests::suite::TestResult;
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::Api;
use serde_json::{Value, json};

use super::{Deadline, MINUTE, POLL_INTERVAL, TWO_RECONCILES, site, three};

async fn set_template(bed: &Bed, site: &Site, template: Value) -> TestResult {
    let patch =
        json!([{"op": "add", "path": "/spec/storage/nodeLocalPools/0/podTemplate", "value": template}]);
    bed.kubectl(&[
        "-n",
        &site.namespace,
        "patch",
        "garagecluster",
        &site.name,
        "--type=json",
        "-p",
        &patch.to_string(),
    ])
    .await?;
    Ok(())
}

async fn until_resources(bed: &Bed, site: &Site, wanted: &Value) -> TestResult {
    let api: Api<DaemonSet> = Api::namespaced(bed.client.clone(), &site.namespace);
    let name = format!("{}-storage-{}", site.name, site.pools[0].name);
    wait::until(api, "the resources in the template", TWO_RECONCILES, |seen| {
        let found = &json!(seen.get(&name))["spec"]["template"]["spec"]["containers"][0]["resources"];
        if found == wanted { Ok(()) } else { Err(found.to_string()) }
    })
    .await?;
    Ok(())
}

pub(crate) async fn an_edit_that_would_harm_the_members_never_reaches_them(bed: Arc<Bed>) -> TestResult {
    let site = site();
    three(&bed, &site).await?;
    let selector = format!("garage.rajsingh.info/cluster={}", site.name);
    let uids = "jsonpath={range .items[*]}{.metadata.uid}{.metadata.deletionTimestamp} {end}";
    let pods =
        async || bed.kubectl(&["-n", &site.namespace, "get", "pods", "-l", &selector, "-o", uids]).await;
    let patch = async |spec: Value| {
        let patch = json!({"spec": spec}).to_string();
        bed.kubectl(&[
            "-n",
            &site.namespace,
            "patch",
            "garagecluster",
            &site.name,
            "--type=merge",
            "-p",
            &patch,
        ])
        .await
    };
    let before = pods().await?;

    let refused = patch(json!({"database": {"engine": "sqlite"}})).await.unwrap_err().to_string();
    assert!(refused.contains("V24") && refused.contains("back to lmdb"), "{refused}");

    patch(json!({"updateStrategy": {"type": "OnDelete"}})).await?;
    let with_limit = json!({"limits": {"memory": "2Gi"}, "requests": {"memory": "10Mi"}});
    let term = json!({"matchExpressions": [{"key": "nosuch", "operator": "In", "values": ["label"]}]});
    let nowhere = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}});
    set_template(&bed, &site, json!({"affinity": nowhere, "resources": with_limit})).await?;
    site.wait(&bed, "the refused affinity", TWO_RECONCILES, |object| {
        let ready = condition(object, "NodeLocalPoolsReady");
        if ready["reason"] == "UnsafeChange" { Ok(()) } else { Err(ready.to_string()) }
    })
    .await?;
    until_resources(&bed, &site, &with_limit).await?;

    // The Pod that would work on a member's disks takes its resources, and is tried first.
    holdfast_tests::policies::set_quota(&bed, &site.namespace, &json!({"limits.memory": "9Gi"})).await?;
    // Garage can report a member as down again minutes after its power cut in an earlier test, when an attempt to
    // connect to its old address times out. No plan is made while that lasts.
    let arguments = ["replace-disk", "-n", &site.namespace, &site.name, "kn-2", "--dry-run"];
    let attempt = async || {
        let plan = bed.plugin(&arguments).await.map_err(|error| error.to_string())?;
        if plan.err.contains("is down or out of service") { Err(plan.err) } else { Ok(plan) }
    };
    let plan = async || Deadline::new(4 * MINUTE, POLL_INTERVAL).retry("every member is up", &attempt).await;
    let accepted = plan().await?;
    assert_eq!(accepted.code, Some(0), "{accepted:?}");

    let without_limit = json!({"requests": {"memory": "10Mi"}});
    set_template(&bed, &site, json!({"resources": without_limit})).await?;
    until_resources(&bed, &site, &without_limit).await?;
    let refused = plan().await?;
    bed.kubectl(&["-n", &site.namespace, "delete", "resourcequota", "strict"]).await?;
    assert!(refused.code == Some(3) && refused.err.contains("must specify limits.memory"), "{refused:?}");
    site.wait_condition(&bed, "NodeLocalPoolsReady", "True", TWO_RECONCILES).await?;
    assert_eq!(pods().await?, before);
    Ok(())
}
