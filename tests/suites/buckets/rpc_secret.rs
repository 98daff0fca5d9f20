//! A change of the RPC secret on a site with derived keys.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::KEYS;
use super::support::{CLUSTER, KEY, Result, World, eventually, object, writer_of};

/// Whether every member lets the holder of this secret in.
async fn accepted_by(world: &World, secret: &str) -> Result<Vec<bool>> {
    let mut all = Vec::new();
    for member in &world.members {
        let id = world.site.identity(&world.bed, &member.node).await?;
        let mut garage = tokio::process::Command::new(assets::garage(assets::GARAGE)?);
        garage.args(["-h", &format!("{id}@{}:3901", member.ip), "status"]).env("GARAGE_RPC_SECRET", secret);
        all.push(garage.output().await?.status.success());
    }
    Ok(all)
}

async fn credentials(world: &World) -> Result<Vec<Value>> {
    let mut all = Vec::new();
    for name in KEYS {
        world.reconcile(KEY, name).await?;
        let key = world.until(KEY, name, |key| condition(key, "Recoverable")["status"] == "True").await?;
        all.push(key["status"]["accessKeyId"].clone());
    }
    for name in ["writer", "site-s3", "apps/reader"] {
        all.push(json!(world.data(name).await?));
    }
    Ok(all)
}

pub(crate) async fn the_rpc_secret_is_changed_across_a_crash_and_no_credential_changes(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let (old, before) =
        (world.data("site-a-rpc-secret").await?["rpc-secret"].clone(), credentials(&world).await?);
    assert_eq!(accepted_by(&world, &old).await?, [true; 3]);

    world.put("writer", "plain").await?;
    let request = [
        "-n",
        "objects",
        "annotate",
        "garagecluster",
        "site-a",
        "garage.rajsingh.info/change-rpc-secret=leaked",
    ];
    let (_, warning) = bed.kubectl_with_warnings(&request, None).await?;
    assert!(warning.contains("All members restart together"), "{warning}");
    world.until(CLUSTER, "site-a", |site| site["status"]["rpcSecretChange"].is_object()).await?;
    bed.signal_leader(Signal::SIGKILL).await?;
    world.site.wait_reason(&bed, "RpcSecretChanged", "Completed", crate::steps::WITHIN).await?;

    let world = World::new(bed.clone()).await?;
    let new = world.data("site-a-rpc-secret").await?["rpc-secret"].clone();
    assert_eq!(
        (accepted_by(&world, &old).await?, accepted_by(&world, &new).await?),
        (vec![false; 3], vec![true; 3])
    );
    assert!(credentials(&world).await? == before, "a credential has changed");
    let read = eventually("a read", || async { Ok(world.s3("writer", "plain").await?.get("object").await?) })
        .await?;
    assert_eq!(read.len(), 20_000);
    world.apply(&[object(KEY, "afterwards", writer_of("plain"))]).await?;
    world.ready(KEY, "afterwards").await?;
    world.put("afterwards", "plain").await?;
    world.delete(KEY, "afterwards").await?;
    world.gone(KEY, "afterwards").await?;
    // The tokens have another digest now, which must not restart the members again.
    bed.wait_until_idle(&world.site, crate::steps::WITHIN).await?;
    assert!(
        world.site.members(&bed).await?.iter().map(|it| &it.uid).eq(world.members.iter().map(|it| &it.uid))
    );
    Ok(())
}
