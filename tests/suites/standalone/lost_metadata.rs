//! Garage starts with empty databases beside its block files.

use std::time::Duration;

use holdfast_reconciler::garage::Nodes;
use holdfast_tests::bed::assets;
use holdfast_tests::load::{Load, Store};
use holdfast_tests::times::sleep;
use serde_json::json;

use crate::access::admin_call;
use crate::garages::{Error, RPC_TIMEOUT, TOKEN};
use crate::stopping::until;
use crate::{Ground, OBJECT, OBJECTS, end, evidence, program, says};

const STATE: &str = "state.json";

pub async fn block_files_survive_a_change_of_the_database_engine() -> Result<(), Error> {
    let mut ground = recorded(assets::GARAGE).await?;
    switch_engine(&mut ground, "lmdb", "sqlite").await?;

    // Without a state file this looks like a new site on a disk that is used for other things too.
    let (_, said, log) = end(ground.verify("none.json").spawn()?).await?;
    assert!(format!("{said}{log}").contains("lost"), "{said}{log}");
    assert_untouched(&ground, OBJECTS).await?;

    recreate(&ground).await?;
    refused(&ground).await?;

    switch_engine(&mut ground, "sqlite", "lmdb").await?;
    assert_eq!(ground.load.verify().await? as u64, OBJECTS);
    // After a restart of all nodes their table syncs back off, which can outlast the shortened limit for a stall.
    let (code, said, log) = end(ground.verify(STATE).arg("--keep-waiting").spawn()?).await?;
    assert_eq!(code, Some(0), "{said}{log}");
    assert!(said.contains("the oldest block scan dates from"), "{said}");
    assert_eq!(ground.load.verify().await? as u64, OBJECTS);
    Ok(())
}

pub async fn an_accepted_loss_lets_the_oldest_garage_delete_its_old_blocks() -> Result<(), Error> {
    let mut ground = recorded(assets::OLDEST_GARAGE).await?;
    switch_engine(&mut ground, "lmdb", "sqlite").await?;
    let load = recreate(&ground).await?;
    let accepting = refused(&ground).await?;
    let (code, said, log) =
        end(ground.verify(STATE).args(["--accept-metadata-loss", &accepting]).spawn()?).await?;
    assert_eq!(code, Some(0), "{said}{log}");
    assert_eq!((ground.garages.nodes[0].blocks()?.len(), load.verify().await?), (2, 2));
    Ok(())
}

pub async fn a_scrub_on_a_shared_disk_is_no_loss_but_a_later_empty_database_is() -> Result<(), Error> {
    let mut ground = Ground::new(assets::GARAGE, 2).await?;
    let (client, first) = (ground.garages.client(0), ground.garages.nodes[0].id);
    // Dates are compared in whole seconds.
    sleep(Duration::from_secs(2)).await;
    admin_call(&ground, "LaunchRepairOperation?node=self", json!({"repairType": {"scrub": "start"}})).await?;
    until("the scrub is complete", async || {
        let workers = client.list_workers(Nodes::Itself).await?.into_one(first)?;
        Ok(workers.iter().flat_map(|it| &it.freeform).any(|it| it.starts_with("Last scrub completed at 2")))
    })
    .await?;
    let disk = client.status().await?.1[&first].data_partition.ok_or("no disk usage")?;
    if disk.total - disk.available < disk.total / 16 + (2 << 30) {
        println!("not run: the temporary directory's file system holds too few other files");
        return Ok(());
    }
    says(ground.verify("healthy.json"), 0, &["Verified"]).await?;

    switch_engine(&mut ground, "lmdb", "sqlite").await?;
    let load = recreate(&ground).await?;
    let said = says(ground.verify(STATE), 3, &["metadata may be lost", "other files"]).await?;
    assert_untouched(&ground, OBJECTS + 2).await?;

    let (_, code) = said.trim_end().trim_end_matches('`').rsplit_once(' ').ok_or("no code")?;
    let mut replace = program("replace", &ground.garages.addresses(), &ground.state(STATE));
    replace.arg(ground.garages.nodes[1].admin.to_string()).arg(format!("--rpc-timeout={RPC_TIMEOUT}s"));
    let (_, said, log) = end(replace.args(["--yes", "--accept-metadata-loss", code]).spawn()?).await?;
    assert!(format!("{said}{log}").contains("Full redundancy verified"), "{said}{log}");
    assert_eq!(load.verify().await?, 2);
    Ok(())
}

pub async fn block_files_survive_a_restore_of_snapshots_on_all_nodes() -> Result<(), Error> {
    let mut ground = Ground::new(assets::GARAGE, 2).await?;
    admin_call(&ground, "CreateMetadataSnapshot?node=*", json!(null)).await?;
    ground.load.write(2, OBJECT).await?;
    record(&ground, OBJECTS + 2).await?;
    for node in &mut ground.garages.nodes {
        node.kill()?;
    }
    for n in 0..ground.garages.nodes.len() {
        let meta = ground.folder.path().join(format!("node-{}/meta", n + 1));
        let snapshot = std::fs::read_dir(meta.join("snapshots"))?.next().ok_or("no snapshot")??.path();
        std::fs::remove_dir_all(meta.join("db.lmdb"))?;
        std::fs::create_dir(meta.join("db.lmdb"))?;
        std::fs::copy(snapshot.join("db.lmdb"), meta.join("db.lmdb/data.mdb"))?;
        ground.garages.begin(n).await?;
    }
    ground.garages.connect().await?;
    ground.garages.wait_healthy().await?;

    let status = program("status", &ground.garages.addresses(), &ground.state(STATE));
    says(status, 3, &["NO  metadata may be lost on node"]).await?;
    says(ground.verify(STATE), 3, &["knew 32 blocks before a restart", "--accept-metadata-loss"]).await?;
    assert_untouched(&ground, OBJECTS + 2).await
}

/// Two nodes whose databases are in the state file, and on which no blocks repair has run.
async fn recorded(version: &str) -> Result<Ground, Error> {
    let ground = Ground::new(version, 2).await?;
    record(&ground, OBJECTS).await?;
    Ok(ground)
}

async fn record(ground: &Ground, blocks: u64) -> Result<(), Error> {
    let mut first = ground.verify(STATE).spawn()?;
    ground.phase(STATE, "SyncingMetadata").await?;
    first.kill()?;
    first.wait()?;
    let record = &evidence(&ground.state(STATE))["redundancy"]["databases"][0]["intact"];
    assert_eq!(
        (record["engine"].as_str(), record["blocks"].as_u64()),
        (Some("lmdb"), Some(blocks)),
        "{record}"
    );
    Ok(())
}

async fn switch_engine(ground: &mut Ground, from: &str, to: &str) -> Result<(), Error> {
    for node in &mut ground.garages.nodes {
        node.kill()?;
    }
    for n in 0..ground.garages.nodes.len() {
        let path = ground.folder.path().join(format!("node-{}/garage.toml", n + 1));
        let [from, to] = [from, to].map(|engine| format!("db_engine = \"{engine}\""));
        std::fs::write(&path, std::fs::read_to_string(&path)?.replace(&from, &to))?;
        ground.garages.begin(n).await?;
    }
    ground.garages.connect().await?;
    ground.garages.wait_healthy().await
}

/// A key, the bucket and two objects are created again, as automation would.
async fn recreate(ground: &Ground) -> Result<Load, Error> {
    let endpoints: Vec<_> = ground.garages.nodes.iter().map(|node| node.s3).collect();
    let load =
        Load::new(Store::create(ground.garages.nodes[0].admin, TOKEN, "alone", &endpoints).await?.into());
    load.write(2, OBJECT + 1).await?;
    Ok(load)
}

/// `verify` stops and deletes nothing. Returns the code that would accept the loss.
async fn refused(ground: &Ground) -> Result<String, Error> {
    let (code, said, log) =
        end(ground.verify(STATE).args(["--accept-metadata-loss", "yes"]).spawn()?).await?;
    assert_eq!(code, Some(3), "{said}{log}");
    assert!(log.contains("runs sqlite instead of lmdb") && log.contains("set db_engine back"), "{log}");
    assert_untouched(ground, OBJECTS + 2).await?;
    let (_, accepting) = log.trim_end().trim_end_matches('`').rsplit_once(' ').ok_or("no code")?;
    Ok(accepting.to_owned())
}

async fn assert_untouched(ground: &Ground, files: u64) -> Result<(), Error> {
    assert_eq!(ground.repairs().await?, [0, 0]);
    for node in &ground.garages.nodes {
        assert_eq!(node.blocks()?.len() as u64, files);
    }
    Ok(())
}
