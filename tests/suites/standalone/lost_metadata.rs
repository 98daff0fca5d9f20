//! Garage starts with empty databases beside its block files.

use std::path::Path;
use std::time::Duration;

use holdfast_reconciler::garage::Nodes;
use holdfast_tests::bed::assets;
use holdfast_tests::load::{Load, Store};
use holdfast_tests::times::let_pass;
use serde_json::json;

use super::access::admin_call;
use super::garages::{Error, RPC_TIMEOUT, TOKEN};
use super::stopping::until;
use super::{Fixture, OBJECT, OBJECTS, end, evidence, expect_output, program, unconfirmed};

const STATE: &str = "state.json";

pub(crate) async fn block_files_survive_a_change_of_the_database_engine() -> Result<(), Error> {
    let mut fixture = recorded(assets::GARAGE).await?;
    switch_engine(&mut fixture, "lmdb", "sqlite").await?;

    // Without a state file this looks like a new site on a disk that is used for other things too.
    let (_, output, log) = end(fixture.verify("none.json").spawn()?).await?;
    assert!(format!("{output}{log}").contains("lost"), "{output}{log}");
    assert_untouched(&fixture, OBJECTS).await?;

    recreate(&fixture).await?;
    refused(&fixture).await?;

    switch_engine(&mut fixture, "sqlite", "lmdb").await?;
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    // After a restart of all nodes their table syncs back off, which can outlast the shortened limit for a stall.
    let (code, output, log) = end(fixture.verify(STATE).arg("--keep-waiting").spawn()?).await?;
    assert_eq!(code, Some(0), "{output}{log}");
    assert!(output.contains("the oldest block scan dates from"), "{output}");
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    Ok(())
}

pub(crate) async fn an_accepted_loss_lets_the_oldest_garage_delete_its_old_blocks() -> Result<(), Error> {
    let mut fixture = recorded(assets::OLDEST_GARAGE).await?;
    switch_engine(&mut fixture, "lmdb", "sqlite").await?;
    let load = recreate(&fixture).await?;
    let accepting = refused(&fixture).await?;
    let (code, output, log) =
        end(fixture.verify(STATE).args(["--accept-metadata-loss", &accepting]).spawn()?).await?;
    assert_eq!(code, Some(0), "{output}{log}");
    assert_eq!((fixture.garages.nodes[0].blocks()?.len(), load.verify().await?), (2, 2));
    Ok(())
}

pub(crate) async fn a_scrub_on_a_shared_disk_is_no_loss_but_a_later_empty_database_is() -> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 2).await?;
    let (client, first) = (fixture.garages.client(0), fixture.garages.nodes[0].id);
    // Dates are compared in whole seconds.
    let_pass(Duration::from_secs(2)).await;
    admin_call(&fixture, "LaunchRepairOperation?node=self", json!({"repairType": {"scrub": "start"}}))
        .await?;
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
    expect_output(fixture.verify("healthy.json"), 0, &["Verified"]).await?;

    switch_engine(&mut fixture, "lmdb", "sqlite").await?;
    let load = recreate(&fixture).await?;
    let output = expect_output(fixture.verify(STATE), 3, &["metadata may be lost", "other files"]).await?;
    assert_untouched(&fixture, OBJECTS + 2).await?;

    let (_, code) = output.trim_end().trim_end_matches('`').rsplit_once(' ').ok_or("no code")?;
    let mut replace = program("replace", &fixture.garages.addresses(), &fixture.state(STATE));
    replace.arg(fixture.garages.nodes[1].admin.to_string()).arg(format!("--rpc-timeout={RPC_TIMEOUT}s"));
    let (_, output, log) = end(replace.args(["--yes", "--accept-metadata-loss", code]).spawn()?).await?;
    assert!(format!("{output}{log}").contains("Full redundancy verified"), "{output}{log}");
    assert_eq!(load.verify().await?, 2);
    Ok(())
}

pub(crate) async fn block_files_survive_a_restore_of_snapshots_on_all_nodes() -> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 2).await?;
    admin_call(&fixture, "CreateMetadataSnapshot?node=*", json!(null)).await?;
    fixture.load.write(2, OBJECT).await?;
    record(&fixture, OBJECTS + 2).await?;
    restore_snapshots(&mut fixture).await?;

    let status = program("status", &fixture.garages.addresses(), &fixture.state(STATE));
    expect_output(status, 3, &["NO  metadata may be lost on node"]).await?;
    expect_output(fixture.verify(STATE), 3, &["knew 32 blocks before a restart", "--accept-metadata-loss"])
        .await?;
    assert_untouched(&fixture, OBJECTS + 2).await
}

pub(crate) async fn a_first_proof_deletes_nothing_on_a_guess() -> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 2).await?;
    admin_call(&fixture, "CreateMetadataSnapshot?node=*", json!(null)).await?;
    fixture.load.write(2, OBJECT).await?;
    let local = fixture.folder.path().join("node-1/garage.toml");
    let first = |fixture: &Fixture, config: &Path, state: &str| {
        let mut command = unconfirmed("verify");
        command.args(["--nodes", &fixture.garages.addresses(), "--config"]).arg(config);
        command.arg("--state").arg(fixture.state(state)).env("GARAGE_ADMIN_TOKEN", TOKEN);
        command
    };

    // On a node, the command sees that the metadata knows the block files. It is stopped before its blocks repairs.
    let mut unasked = first(&fixture, &local, "healthy.json").spawn()?;
    fixture.phase("healthy.json", "SyncingMetadata").await?;
    unasked.kill()?;
    unasked.wait()?;

    restore_snapshots(&mut fixture).await?;
    let refusal = ["no earlier record", "--yes", "no repair was started"];
    // The refusal leaves no record that would let a second run pass.
    for _ in 0..2 {
        expect_output(first(&fixture, Path::new("/dev/null"), STATE), 3, &refusal).await?;
    }
    let found = ["has 32 block files, and its metadata knows 30 blocks", "no repair was started"];
    expect_output(first(&fixture, &local, STATE), 3, &found).await?;
    assert_untouched(&fixture, OBJECTS + 2).await
}

async fn restore_snapshots(fixture: &mut Fixture) -> Result<(), Error> {
    for node in &mut fixture.garages.nodes {
        node.kill()?;
    }
    for n in 0..fixture.garages.nodes.len() {
        let meta = fixture.folder.path().join(format!("node-{}/meta", n + 1));
        let snapshot = std::fs::read_dir(meta.join("snapshots"))?.next().ok_or("no snapshot")??.path();
        std::fs::remove_dir_all(meta.join("db.lmdb"))?;
        std::fs::create_dir(meta.join("db.lmdb"))?;
        std::fs::copy(snapshot.join("db.lmdb"), meta.join("db.lmdb/data.mdb"))?;
        fixture.garages.begin(n).await?;
    }
    fixture.garages.connect().await?;
    fixture.garages.wait_healthy().await
}

/// Two nodes whose databases are in the state file, and on which no blocks repair has run.
async fn recorded(version: &str) -> Result<Fixture, Error> {
    let fixture = Fixture::new(version, 2).await?;
    record(&fixture, OBJECTS).await?;
    Ok(fixture)
}

async fn record(fixture: &Fixture, blocks: u64) -> Result<(), Error> {
    let mut first = fixture.verify(STATE).spawn()?;
    fixture.phase(STATE, "SyncingMetadata").await?;
    first.kill()?;
    first.wait()?;
    let record = &evidence(&fixture.state(STATE))["redundancy"]["databases"][0]["intact"];
    assert_eq!(
        (record["engine"].as_str(), record["blocks"].as_u64()),
        (Some("lmdb"), Some(blocks)),
        "{record}"
    );
    Ok(())
}

async fn switch_engine(fixture: &mut Fixture, from: &str, to: &str) -> Result<(), Error> {
    for node in &mut fixture.garages.nodes {
        node.kill()?;
    }
    for n in 0..fixture.garages.nodes.len() {
        let path = fixture.folder.path().join(format!("node-{}/garage.toml", n + 1));
        let [from, to] = [from, to].map(|engine| format!("db_engine = \"{engine}\""));
        std::fs::write(&path, std::fs::read_to_string(&path)?.replace(&from, &to))?;
        fixture.garages.begin(n).await?;
    }
    fixture.garages.connect().await?;
    fixture.garages.wait_healthy().await
}

/// A key, the bucket and two objects are created again, as automation would.
async fn recreate(fixture: &Fixture) -> Result<Load, Error> {
    let endpoints: Vec<_> = fixture.garages.nodes.iter().map(|node| node.s3).collect();
    let load =
        Load::new(Store::create(fixture.garages.nodes[0].admin, TOKEN, "alone", &endpoints).await?.into());
    load.write(2, OBJECT + 1).await?;
    Ok(load)
}

/// `verify` stops and deletes nothing. Returns the code that would accept the loss.
async fn refused(fixture: &Fixture) -> Result<String, Error> {
    let (code, output, log) =
        end(fixture.verify(STATE).args(["--accept-metadata-loss", "yes"]).spawn()?).await?;
    assert_eq!(code, Some(3), "{output}{log}");
    assert!(log.contains("runs sqlite instead of lmdb") && log.contains("set db_engine back"), "{log}");
    assert_untouched(fixture, OBJECTS + 2).await?;
    let (_, accepting) = log.trim_end().trim_end_matches('`').rsplit_once(' ').ok_or("no code")?;
    Ok(accepting.to_owned())
}

async fn assert_untouched(fixture: &Fixture, files: u64) -> Result<(), Error> {
    assert_eq!(fixture.repairs().await?, [0, 0]);
    for node in &fixture.garages.nodes {
        assert_eq!(node.blocks()?.len() as u64, files);
    }
    Ok(())
}
