//! `may-stop` and `status` while data is on its way to a node or away from it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use holdfast_crds::ids::LayoutVersion;
use holdfast_reconciler::garage::{Nodes, RepairKind};
use holdfast_reconciler::observe::{Role, StagedChange};
use holdfast_reconciler::operations::proof::Workers;
use holdfast_tests::bed::assets;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Pace;

use super::garages::{Error, Garage, Garages};
use super::{Fixture, OBJECT, OBJECTS, end, program};

/// Garage notices a missing block after two of these. A whole check must fit before that, as it does with Garage's default.
const RPC_TIMEOUT: u64 = 30;
pub(crate) const WITHIN: Duration = Duration::from_secs(240);
const PACE: Pace = Pace { object_size: OBJECT, pause: Duration::from_millis(300), writers: 1 };

/// What a command says when Garage answered late.
pub(crate) const LATE: [&str; 7] = [
    "no answer",
    "did not answer",
    "does not show",
    "does not report",
    "did not report",
    "not known",
    "no node reports",
];

/// A cluster without objects. Clients use the first two nodes.
async fn cluster(count: usize) -> Result<Fixture, Error> {
    let folder = tempfile::tempdir()?;
    let garages =
        Garages::start_with(&assets::garage(assets::GARAGE)?, folder.path(), count, RPC_TIMEOUT).await?;
    Fixture::empty(garages, folder, 2).await
}

/// Runs a command, and checks its exit code and that its output has these words. On an overbusy machine Garage answers late and the
/// command fails closed; only then is it repeated.
async fn expect_output(fixture: &Fixture, args: &[&str], code: i32, words: &[&str]) -> Result<String, Error> {
    let mut tries = 5;
    loop {
        let mut command = program(args[0], &fixture.garages.addresses(), &fixture.state("state.json"));
        command.args(&args[1..]).arg("--rpc-timeout").arg(format!("{RPC_TIMEOUT}s"));
        let (ended, output, log) = end(command.spawn()?).await?;
        if ended == Some(code) && words.iter().all(|word| output.contains(word)) {
            return Ok(output);
        }
        let all = output + &log;
        tries -= 1;
        if ended == Some(0) || tries == 0 || !LATE.iter().any(|late| all.contains(late)) {
            return Err(super::unexpected(&command, ended, code, words, &all));
        }
    }
}

pub(crate) async fn until(what: &str, holds: impl AsyncFn() -> Result<bool, Error>) -> Result<(), Error> {
    let deadline = Deadline::new(WITHIN, Duration::from_millis(300));
    while !holds().await? {
        deadline.pause(format!("waited until {what}")).await?;
    }
    Ok(())
}

/// Repeats a check until it passes, and otherwise returns its last error.
pub(crate) async fn eventually(check: impl AsyncFn() -> Result<(), Error>) -> Result<(), Error> {
    Ok(Deadline::new(WITHIN, Duration::from_millis(300)).retry("a check", || check()).await?)
}

async fn settled(fixture: &Fixture) -> Result<bool, Error> {
    for n in 0..fixture.garages.nodes.len() {
        let history = fixture.garages.client(n).history().await?;
        if history.current != LayoutVersion(2) || history.trackers.is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn queue(fixture: &Fixture, n: usize) -> Result<i64, Error> {
    let list =
        fixture.garages.client(n).list_workers(Nodes::Itself).await?.into_one(fixture.garages.nodes[n].id)?;
    Ok(Workers::read(&list).and_then(|workers| workers.resync.queue).ok_or("no resync queue")?)
}

fn blocks(node: &Garage) -> Result<BTreeSet<OsString>, Error> {
    Ok(node.blocks()?.iter().filter_map(|path| path.file_stem().map(ToOwned::to_owned)).collect())
}

fn ids(fixture: &Fixture) -> Vec<String> {
    fixture.garages.nodes.iter().map(|node| node.id.short()).collect()
}

/// Four nodes with factor 3, of which the last has lost its role and still has its blocks.
async fn with_a_leaving_node() -> Result<Fixture, Error> {
    let fixture = cluster(4).await?;
    fixture.load.write(OBJECTS, OBJECT).await?;
    let (ids, leaving, client) = (ids(&fixture), &fixture.garages.nodes[3], fixture.garages.client(0));
    client.update_layout(&[StagedChange { id: leaving.id, role: None }], None).await?;
    client.apply_layout(LayoutVersion(2)).await?;
    fixture.wait_for_layout().await?;
    let refused = ["may-stop", &ids[3]];
    expect_output(&fixture, &refused, 3, &["no: "]).await?;
    until("the layout has settled", async || settled(&fixture).await).await?;
    // Its next table sync sends its tables away. After that, only its resync queue shows the blocks.
    client.launch_repair(leaving.id, RepairKind::Tables).await?;
    let deadline = Deadline::new(WITHIN, Duration::from_secs(3));
    loop {
        let output = expect_output(&fixture, &refused, 3, &["no: "]).await?;
        if output.contains("blocks to hand over") {
            break;
        }
        deadline.pause(output).await?;
    }
    assert!(!leaving.blocks()?.is_empty());
    Ok(fixture)
}

pub(crate) async fn a_node_that_left_the_layout_may_not_stop_while_it_has_blocks() -> Result<(), Error> {
    let fixture = with_a_leaving_node().await?;
    let ids = ids(&fixture);
    expect_output(&fixture, &["status"], 3, &["NO  keep node ", &format!("({}) running", ids[3])]).await?;
    // Each of the others now has more to store.
    expect_output(&fixture, &["may-stop", &ids[0]], 3, &["Keep this node running"]).await?;
    Ok(())
}

pub(crate) async fn a_node_with_a_smaller_capacity_is_rebalancing_and_not_being_refilled() -> Result<(), Error>
{
    let fixture = cluster(4).await?;
    fixture.load.write(OBJECTS, OBJECT).await?;
    let (giver, client) = (&fixture.garages.nodes[3], fixture.garages.client(0));
    let role = Role { zone: "here".to_owned(), capacity: Some(20_000_000), tags: Vec::new() };
    client.update_layout(&[StagedChange { id: giver.id, role: Some(role) }], None).await?;
    client.apply_layout(LayoutVersion(2)).await?;
    until("the layout has settled", async || settled(&fixture).await).await?;
    // Its next table sync drops the references that it no longer needs.
    client.launch_repair(giver.id, RepairKind::Tables).await?;
    let says = |what: &str| format!("({}) is {what}", giver.id.short());
    until("status says that it is rebalancing", async || {
        let mut status = program("status", &fixture.garages.addresses(), &fixture.state("state.json"));
        let (_, output, _) = end(status.spawn()?).await?;
        assert!(!output.contains(&says("still being refilled:")) && !output.contains(" NODE "), "{output}");
        Ok(output.contains(&says("rebalancing: it has up to")))
    })
    .await
}

/// Garage keeps an unreferenced block for ten minutes.
pub(crate) async fn a_node_that_left_the_layout_may_stop_once_its_blocks_are_handed_over() -> Result<(), Error>
{
    let fixture = with_a_leaving_node().await?;
    let leaving = &fixture.garages.nodes[3];
    expect_output(&fixture, &["may-stop", &leaving.id.short(), "--wait", "7m"], 3, &["blocks to hand over"])
        .await?;
    expect_output(&fixture, &["may-stop", &leaving.id.short(), "--wait", "7m"], 0, &["yes: ", "Do not wipe"])
        .await?;
    assert_eq!(leaving.blocks()?, Vec::<PathBuf>::new());
    for node in &fixture.garages.nodes[..3] {
        assert_eq!(node.blocks()?.len() as u64, OBJECTS);
    }
    Ok(())
}

/// Makes every block write on the third node fail, with its free space unchanged, as a read-only disk does. It needs no mount.
fn break_disk(fixture: &Fixture, broken: bool) -> Result<(), Error> {
    let (data, aside) = (fixture.state("node-3/data"), fixture.state("node-3/aside"));
    if broken {
        fs::rename(&data, &aside)?;
        fs::write(&data, "")?;
    } else {
        fs::remove_file(&data)?;
        fs::rename(&aside, &data)?;
    }
    Ok(())
}

pub(crate) async fn no_node_may_stop_until_another_has_the_writes_that_it_missed() -> Result<(), Error> {
    let mut fixture = cluster(3).await?;
    let ids = ids(&fixture);
    break_disk(&fixture, true)?;
    fixture.load.write(6, OBJECT).await?;
    let missed = blocks(&fixture.garages.nodes[0])?;
    // The last write returns before its third copy has failed.
    let (other, broken_node) = (["may-stop", &ids[0]], ["may-stop", &ids[2]]);
    let named = [ids[2].as_str(), "has missed writes"];
    eventually(async || expect_output(&fixture, &["status"], 3, &named).await.map(drop)).await?;
    // No client writes now, so the counters do not rise. The broken node itself may stop.
    expect_output(&fixture, &other, 3, &named).await?;
    expect_output(&fixture, &broken_node, 0, &["yes: "]).await?;
    fixture.load.run(PACE);
    expect_output(&fixture, &other, 3, &[&ids[2]]).await?;

    // The counters stay above zero, and with clients the queue is never empty.
    break_disk(&fixture, false)?;
    expect_output(&fixture, &["may-stop", &ids[0], "--wait", "8m"], 0, &["yes: "]).await?;
    assert!(!missed.is_empty() && missed.is_subset(&blocks(&fixture.garages.nodes[2])?));
    assert!(queue(&fixture, 2).await? > 0);
    // The next command does not wait again.
    expect_output(&fixture, &other, 0, &["yes: "]).await?;
    fixture.load.stop().await;
    Ok(())
}

pub(crate) async fn a_proof_ends_the_wait_for_missed_writes_and_does_not_cover_later_ones()
-> Result<(), Error> {
    let mut fixture = cluster(3).await?;
    let other = ["may-stop", &ids(&fixture)[0]];
    break_disk(&fixture, true)?;
    fixture.load.write(6, OBJECT).await?;
    expect_output(&fixture, &["status"], 3, &["has missed writes"]).await?;
    break_disk(&fixture, false)?;
    fixture.load.run(PACE);
    expect_output(&fixture, &["verify"], 0, &["Verified"]).await?;
    expect_output(&fixture, &other, 0, &["yes: "]).await?;
    expect_output(&fixture, &["status"], 0, &[]).await?;
    fixture.load.stop().await;
    break_disk(&fixture, true)?;
    fixture.load.write(2, OBJECT).await?;
    break_disk(&fixture, false)?;
    expect_output(&fixture, &other, 3, &["no: "]).await?;
    Ok(())
}

pub(crate) async fn a_busy_cluster_gets_yes_and_one_with_an_empty_node_gets_no_until_it_is_refilled()
-> Result<(), Error> {
    let mut fixture = cluster(3).await?;
    fixture.load.write(OBJECTS, OBJECT).await?;
    let written = blocks(&fixture.garages.nodes[0])?;
    let first = fixture.garages.nodes[0].id.short();
    fixture.load.run(PACE);
    expect_output(&fixture, &["may-stop", &first], 0, &["yes: "]).await?;
    expect_output(&fixture, &["status"], 0, &[]).await?;
    assert!(queue(&fixture, 1).await? > 0);
    fixture.load.stop().await;
    assert!(!fixture.state("state.catch-up").exists(), "a healthy cluster needs no record");

    let old = fixture.garages.nodes[2].id;
    fixture.garages.nodes[2].kill()?;
    for disk in ["node-3/meta", "node-3/data"] {
        fs::remove_dir_all(fixture.state(disk))?;
        fs::create_dir(fixture.state(disk))?;
    }
    fixture.garages.begin(2).await?;
    fixture.garages.connect().await?;
    let (new, client) = (&fixture.garages.nodes[2], fixture.garages.client(0));
    until("the old identity is down", async || Ok(!client.status().await?.1[&old].is_up)).await?;
    expect_output(
        &fixture,
        &["status"],
        3,
        &["NO  node ", &old.short(), "is down", "has no role in the layout"],
    )
    .await?;
    let role = Role { zone: "here".to_owned(), capacity: Some(1_000_000_000), tags: Vec::new() };
    let changes = [StagedChange { id: new.id, role: Some(role) }, StagedChange { id: old, role: None }];
    client.update_layout(&changes, None).await?;
    client.apply_layout(LayoutVersion(2)).await?;
    client.skip_dead_nodes(LayoutVersion(2)).await?;
    until("the layout has settled", async || settled(&fixture).await).await?;
    until("its metadata has arrived", async || Ok(queue(&fixture, 2).await?.unsigned_abs() >= OBJECTS))
        .await?;

    assert_eq!(new.blocks()?, Vec::<PathBuf>::new());
    let (other, id) = (["may-stop", &first], new.id.short());
    let named = [id.as_str(), "is still being refilled"];
    tokio::try_join!(
        expect_output(&fixture, &other, 3, &named),
        expect_output(&fixture, &["status"], 3, &named)
    )?;
    expect_output(&fixture, &["may-stop", &first, "--wait", "8m"], 0, &["yes: "]).await?;
    assert!(written.is_subset(&blocks(new)?));
    Ok(())
}
