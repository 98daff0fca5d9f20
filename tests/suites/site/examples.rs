//! The manifests in `examples/` work as they are written.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::bed::tools::workspace;
use holdfast_tests::site::{Pool, Site, condition};
use holdfast_tests::suite::TestResult;

use super::{TWO_RECONCILES, site};

/// Applies an example in a namespace of its own, because the suite's site has the same name.
async fn apply(bed: &Bed, file: &str, name: &str) -> Result<Site, Box<dyn std::error::Error + Send + Sync>> {
    let mut example = site();
    (example.namespace, example.name) = ("examples".to_owned(), name.to_owned());
    let token = format!("--from-literal=admin-token={}", example.token);
    bed.kubectl(&["-n", "examples", "create", "secret", "generic", &example.secret(), &token]).await?;
    let text = std::fs::read_to_string(workspace().join("examples").join(file))?;
    let text = text.replace("namespace: objects", "namespace: examples");
    let (_, warnings) =
        bed.kubectl_with_warnings(&["apply", "--server-side", "-f", "-"], Some(&text)).await?;
    assert_eq!(warnings, "", "{file}");
    Ok(example)
}

pub(crate) async fn the_examples_are_accepted_and_the_first_one_comes_up(bed: Arc<Bed>) -> TestResult {
    bed.ensure_operator().await?;
    // The suite `buckets` applies the examples of buckets.
    let files =
        std::fs::read_dir(workspace().join("examples"))?.flatten().filter(|file| file.path().is_file());
    let sites = files.filter(|file| !file.file_name().to_string_lossy().starts_with("bucket"));
    assert_eq!(
        sites.count(),
        6,
        "apply the new example here; the suite `kubelet_claims` applies claims.yaml and off-site-copy.yaml"
    );
    bed.kubectl(&["create", "namespace", "examples"]).await?;

    let dedicated = apply(&bed, "dedicated-nodes.yaml", "site-b").await?;
    dedicated
        .wait(&bed, "a site that lacks only its Nodes", TWO_RECONCILES, |object| {
            let ready = condition(object, "NodeLocalPoolsReady");
            if ready["reason"] == "NoNodesSelected" { Ok(()) } else { Err(ready.to_string()) }
        })
        .await?;

    // The suites `federation_turns` and `replace_disk` run such sites. These would call the addresses of the examples, so they are not stored.
    for file in ["federation.yaml", "edge-gateway.yaml"] {
        let text = std::fs::read_to_string(workspace().join("examples").join(file))?;
        let text = text.replace("namespace: objects", "namespace: examples");
        let dry_run = ["apply", "--server-side", "--dry-run=server", "-f", "-"];
        assert_eq!(bed.kubectl_with_warnings(&dry_run, Some(&text)).await?.1, "", "{file}");
    }

    let pool = Pool::new("fast", &["kn-11", "kn-12", "kn-13"]);
    for node in &pool.nodes {
        bed.disks.mount_marked(node, "/srv/garage/fast/meta", pool.metadata_size)?;
        bed.disks.mount_marked(node, "/srv/garage/fast/data", pool.data_size)?;
        bed.add_node(node, &[("storage", "fast")]).await?;
    }
    let first = apply(&bed, "site.yaml", "site-a").await?;
    first.wait_condition(&bed, "NodeLocalPoolsReady", "True", 2 * TWO_RECONCILES).await?;
    bed.kubectl(&["-n", "examples", "delete", "garageclusters", "--all"]).await?;
    Ok(())
}
