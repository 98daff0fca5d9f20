//! Corrupt blocks, scrubs and `--content`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use holdfast_reconciler::garage::Nodes;
use holdfast_reconciler::operations::proof::Timings;
use holdfast_tests::bed::assets;
use holdfast_tests::bed::disks::Disks;
use holdfast_tests::times::let_pass;
use serde_json::{Value, json};

use super::access::status_shows;
use super::garages::{Error, Garage, RPC_TIMEOUT};
use super::stopping::{eventually, until};
use super::{Fixture, OBJECTS, end, evidence, expect_output, program};

const STATE: &str = "state.json";

fn command(fixture: &Fixture, name: &str, args: &[&str]) -> Command {
    let mut command = program(name, &fixture.garages.addresses(), &fixture.state(STATE));
    command.args(args).args(["--rpc-timeout", &format!("{RPC_TIMEOUT}s")]);
    command
}

/// The block files of each node, in the same order.
async fn files(fixture: &Fixture) -> Result<Vec<Vec<PathBuf>>, Error> {
    let list = || -> Result<Vec<Vec<PathBuf>>, Error> {
        let mut all = Vec::new();
        for node in &fixture.garages.nodes {
            let mut files = node.blocks()?;
            files.retain(|file| file.extension().is_none_or(|it| it == "zst"));
            files.sort();
            all.push(files);
        }
        Ok(all)
    };
    until("each node has each block", async || Ok(list()?.iter().all(|it| it.len() as u64 == OBJECTS)))
        .await?;
    list()
}

fn corrupt(file: &Path) -> Result<(), Error> {
    Ok(Disks::corrupt_block(file)?)
}

async fn set_tranquility(fixture: &Fixture, value: &str) -> Result<(), Error> {
    for (n, node) in fixture.garages.nodes.iter().enumerate() {
        fixture.garages.client(n).set_worker_variable(node.id, "scrub-tranquility", value).await?;
    }
    Ok(())
}

/// The nodes on which a scrub is running.
async fn scrubbing(fixture: &Fixture) -> Result<Vec<usize>, Error> {
    let mut all = Vec::new();
    for (n, node) in fixture.garages.nodes.iter().enumerate() {
        let workers = fixture.garages.client(n).list_workers(Nodes::Itself).await?.into_one(node.id)?;
        all.extend(
            workers.iter().find(|it| it.name == "Block scrub worker" && it.progress.is_some()).map(|_| n),
        );
    }
    Ok(all)
}

/// A field of each node's entry in a list, in the order of the fixture.
fn of_each(fixture: &Fixture, list: &Value, field: &str) -> Value {
    let entry =
        |id: String| list.as_array().unwrap().iter().find(|it| it["nodeId"] == id).unwrap()[field].clone();
    fixture.garages.nodes.iter().map(|node| entry(node.id.to_string())).collect()
}

pub(crate) async fn corrupt_blocks_of_one_node_are_found_across_restarts_and_stay_visible()
-> Result<(), Error> {
    one_node(assets::GARAGE).await
}

pub(crate) async fn corrupt_blocks_are_found_on_the_oldest_garage() -> Result<(), Error> {
    one_node(assets::OLDEST_GARAGE).await?;
    two_nodes(assets::OLDEST_GARAGE).await
}

pub(crate) async fn the_last_intact_copy_is_passed_on_before_its_node_is_wiped() -> Result<(), Error> {
    two_nodes(assets::GARAGE).await
}

async fn one_node(version: &str) -> Result<(), Error> {
    let mut fixture = Fixture::new(version, 3).await?;
    let files = files(&fixture).await?;
    // The smallest identity is scrubbed first, so the damaged node is also the one that restarts.
    let damaged = (0..3).min_by_key(|n| fixture.garages.nodes[*n].id).ok_or("no node")?;
    let only_damaged = |blocks: u64| json!([0, 1, 2].map(|n| if n == damaged { blocks } else { 0 }));
    let intact = ["LAST SCRUB", "never", "ok  no storage node has recently reported a corrupt"];
    status_shows(|| command(&fixture, "status", &[]), &intact).await?;

    // A client finds two corrupt blocks, which Garage counts only until it restarts.
    files[damaged][..2].iter().try_for_each(|file| corrupt(file))?;
    fixture.load.store().set_endpoints(&[fixture.garages.nodes[damaged].s3]);
    fixture.load.verify().await?;
    expect_output(command(&fixture, "status", &[]), 3, &["has found 2 corrupt blocks", "verify --content"])
        .await?;
    self::files(&fixture).await?;

    // At this tranquility, the first scrub sleeps after one block until its node restarts.
    set_tranquility(&fixture, "100000000").await?;
    let mut first = command(&fixture, "verify", &["--content"]).spawn()?;
    until("a scrub runs", async || Ok(!scrubbing(&fixture).await?.is_empty())).await?;
    first.kill()?;
    first.wait()?;
    assert_eq!(scrubbing(&fixture).await?, [damaged]);
    let token = evidence(&fixture.state(STATE))["content"]["requestToken"].clone();
    set_tranquility(&fixture, "0").await?;
    // The restart takes that scrub back to its checkpoint, which is its beginning.
    files[damaged][2..12].iter().try_for_each(|file| corrupt(file))?;
    // The node restarts without its peers, so it can fetch those blocks only at its retry, a minute later.
    fixture.garages.nodes.iter_mut().try_for_each(Garage::kill)?;
    fixture.garages.begin(damaged).await?;
    until("the node has failed to fetch its corrupt blocks", async || {
        let lists = fixture.garages.client(damaged).list_block_errors(Nodes::Itself).await?;
        Ok(lists.into_one(fixture.garages.nodes[damaged].id)?.missing >= 10)
    })
    .await?;
    for n in (0..3).filter(|n| *n != damaged) {
        fixture.garages.begin(n).await?;
    }
    fixture.garages.connect().await?;
    // A scrub that nobody observed for this long is repeated.
    let_pass(Duration::from_secs(Timings::short().silence.unsigned_abs())).await;

    let (code, output, log) = end(command(&fixture, "verify", &["--content", "-o", "json"]).spawn()?).await?;
    assert!(code == Some(0) && log.contains("Resuming the unfinished proof of content"), "{output}{log}");
    let outcome: Value = serde_json::from_str(&output)?;
    let content = &outcome["content"];
    assert_eq!(json!([outcome["proven"], content["verified"]]), json!([true, true]), "{output}");
    assert!(content["message"].as_str().unwrap().contains("content of every block was read"), "{output}");
    assert_eq!(of_each(&fixture, &content["nodes"], "corruptBlocks"), only_damaged(10));
    assert_eq!(content["requestToken"], token);
    for (repaired, intact) in files[damaged].iter().zip(&files[(damaged + 1) % 3]) {
        assert!(fs::read(repaired)? == fs::read(intact)?, "{}", repaired.display());
    }

    fixture.garages.nodes[damaged].kill()?;
    fixture.garages.begin(damaged).await?;
    fixture.garages.connect().await?;
    // Until the nodes have reconnected, one may be unread or have a failing sync worker.
    let node = fixture.garages.nodes[damaged].id.short();
    eventually(async || {
        let (code, output, _) = end(command(&fixture, "status", &["-o", "json"]).spawn()?).await?;
        let disks = &serde_json::from_str::<Value>(&output)?["disks"];
        let is_counted = code == Some(3) && of_each(&fixture, disks, "corruptBlocks") == only_damaged(12);
        let (_, page, _) = end(command(&fixture, "status", &["-o", "prometheus"]).spawn()?).await?;
        let value = |metric: &str| {
            let series = format!("garage_holdfast_standalone_node_{metric}{{node_id=\"{node}\"");
            page.lines().find(|line| line.starts_with(&series))?.rsplit(' ').next()?.parse::<i64>().ok()
        };
        let gauges = ["corrupt_blocks", "scrub_overdue", "failing_workers"].map(value);
        let are_set = ["scrub_timestamp_seconds", "data_size_bytes"].iter().all(|it| value(it) > Some(0));
        if is_counted && gauges == [Some(12), Some(0), Some(0)] && are_set {
            Ok(())
        } else {
            Err((output + &page).into())
        }
    })
    .await
}

async fn two_nodes(version: &str) -> Result<(), Error> {
    let fixture = Fixture::new(version, 3).await?;
    let (files, address) = (files(&fixture).await?, fixture.garages.nodes[2].admin.to_string());
    let intact = fs::read(&files[2][0])?;
    files[..2].iter().try_for_each(|of_node| corrupt(&of_node[0]))?;
    let replace = |flag: &str| command(&fixture, "replace", &[&address, "--yes", flag]);
    expect_output(replace("--dry-run"), 0, &["were last read by a scrub", " never", "with --content"])
        .await?;

    // The scrub lists the file beside this block, and then fails to read the block itself.
    let (unreadable, beside) = (&files[0][1], files[0][1].with_extension("corrupted"));
    fs::rename(unreadable, &beside)?;
    fs::create_dir(unreadable)?;
    let refused =
        expect_output(replace("--content"), 3, &["Do not stop", "could not read a block (IO error"]).await?;
    assert!(!refused.contains("you may stop"), "{refused}");
    expect_output(command(&fixture, "status", &[]), 3, &["\"Block scrub worker\"", "fails (IO error"])
        .await?;
    fs::remove_dir(unreadable)?;
    fs::rename(&beside, unreadable)?;

    expect_output(replace("--content"), 3, &["content of every block was read", "you may stop this one now"])
        .await?;
    assert!(fs::read(&files[0][0])? == intact && fs::read(&files[1][0])? == intact);
    files[2].iter().try_for_each(fs::remove_file)?;
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    Ok(())
}

pub(crate) async fn a_block_that_is_corrupt_on_every_node_is_not_verified() -> Result<(), Error> {
    let fixture = Fixture::new(assets::GARAGE, 2).await?;
    files(&fixture).await?.iter().try_for_each(|of_node| corrupt(&of_node[0]))?;
    let output = expect_output(command(&fixture, "verify", &["--content"]), 3, &["missing-blocks"]).await?;
    assert!(!output.contains("content of every block was read"), "{output}");
    Ok(())
}
