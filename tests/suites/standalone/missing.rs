//! Blocks that no node has.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use holdfast_reconciler::garage::missing_blocks::{Call, collect};
use holdfast_reconciler::garage::{Nodes, RepairKind};
use holdfast_tests::bed::assets;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::content;
use serde_json::{Value, json};

use super::access::scoped_token;
use super::garages::Error;
use super::replacing::fail;
use super::stopping::{WITHIN, until};
use super::{Fixture, OBJECT, OBJECTS, end, expect_output, program};

const KEY: &str = "a b+c&key=%2F/\"é\"\u{1b}[2J\u{9b}\n";
const KEY_AS_SHOWN: &str = r#""a b+c&key=%2F/\"é\"\u{1b}[2J\u{9b}\n""#;

fn command(fixture: &Fixture, name: &str, args: &[&str]) -> Command {
    let mut command =
        program(name, &fixture.garages.nodes[0].admin.to_string(), &fixture.state("state.json"));
    command.args(args);
    command
}

fn files(fixture: &Fixture) -> Result<BTreeSet<PathBuf>, Error> {
    let each: Result<Vec<_>, _> = fixture.garages.nodes.iter().map(super::garages::Garage::blocks).collect();
    let is_complete = |file: &PathBuf| file.extension().is_none_or(|it| it == "zst");
    Ok(each?.into_iter().flatten().filter(is_complete).collect())
}

/// Deletes all three copies of two blocks: one that two objects share, and one of an unfinished multipart upload. Returns their
/// hashes once every node that should store them has noticed.
async fn lose_two_blocks(fixture: &Fixture) -> Result<BTreeSet<String>, Error> {
    let has_copies = async |blocks: u64| Ok(files(fixture)?.len() as u64 == 3 * blocks);
    until("each block has three copies", async || has_copies(OBJECTS).await).await?;
    let (before, store) = (files(fixture)?, fixture.load.store());
    for key in [KEY, "copy"] {
        store.put(key, content("lost", OBJECT)).await?;
    }
    store.put_part("big", &store.begin_upload("big").await?, content("part", OBJECT)).await?;
    until("the new blocks have three copies", async || has_copies(OBJECTS + 2).await).await?;
    let lost: Vec<PathBuf> = files(fixture)?.difference(&before).cloned().collect();

    let (client, deadline) = (fixture.garages.client(0), Deadline::new(WITHIN, Duration::from_millis(300)));
    loop {
        // A write returns before its third copy is stored, so that of the second object can bring the shared block back.
        if lost.iter().any(|file| file.exists()) {
            lost.iter().filter(|file| file.exists()).try_for_each(fs::remove_file)?;
            for node in &fixture.garages.nodes {
                client.launch_repair(node.id, RepairKind::Blocks).await?;
            }
        }
        let lists = client.list_block_errors(Nodes::All).await?.0;
        if lists.values().flatten().map(|list| list.missing).sum::<u64>() == 6 {
            break;
        }
        deadline.pause(format!("the nodes do not list {lost:?}: {lists:?}")).await?;
    }
    Ok(lost.iter().filter_map(|file| Some(file.file_stem()?.to_str()?.to_owned())).collect())
}

async fn listed(version: &str, nodes: usize) -> Result<Fixture, Error> {
    let fixture = Fixture::new(version, nodes).await?;
    let list = |args: &[&str]| command(&fixture, "missing-blocks", args);
    expect_output(list(&[]), 0, &["No storage node reports a missing block"]).await?;
    let hashes = lose_two_blocks(&fixture).await?;

    let odd = format!("  object {KEY_AS_SHOWN} in bucket alone\n");
    let mut words = vec![
        "2 blocks are missing on every node that should store them",
        &odd,
        "  object \"copy\" in bucket alone\n",
        "  unfinished multipart upload \"big\" in bucket alone\n",
    ];
    words.extend(hashes.iter().map(String::as_str));
    let text = expect_output(list(&[]), 3, &words).await?;
    assert!(!text.contains(['\u{1b}', '\u{9b}']) && !text.contains("Warning"), "{text:?}");
    expect_output(list(&["--limit", "1"]), 3, &["Only 1 of 2 blocks", "--limit 2"]).await?;

    let (code, output, log) = end(list(&["-o", "json"]).spawn()?).await?;
    assert_eq!(code, Some(3), "{output}{log}");
    let report: Value = serde_json::from_str(&output)?;
    let blocks = report["blocks"].as_array().ok_or("no blocks")?;
    assert!(blocks.iter().any(|block| block["objects"][0]["key"] == KEY), "{output}");
    assert_eq!((&report["missingOnEveryNode"], &report["replicationFactor"]), (&json!(2), &json!(3)));

    // Garage's command line gives the same answers as its HTTP API.
    let (garage, config) = (assets::garage(version)?, fixture.state("node-1/garage.toml"));
    let json_api = async |call: Call| {
        let mut command = Command::new(&garage);
        command.arg("-c").arg(&config).args(["json-api", call.endpoint(), &call.payload().to_string()]);
        let output = command.output().map_err(|error| error.to_string())?;
        if output.status.success() { Ok(output.stdout) } else { Err(format!("{output:?}")) }
    };
    let through_cli = serde_json::to_value(collect(json_api, 9).await?)?;
    assert_eq!(through_cli["blocks"], report["blocks"], "{through_cli}");
    Ok(fixture)
}

pub(crate) async fn a_block_that_no_node_has_is_listed_with_its_objects() -> Result<(), Error> {
    let mut fixture = listed(assets::GARAGE, 3).await?;

    let page = include_str!("../../../docs/src/standalone-reference.md");
    let row = page.lines().find(|row| row.starts_with("| `status`, `may-stop` |")).ok_or("no scopes")?;
    let scopes: Vec<&str> = row.split('`').skip(5).step_by(2).collect();
    let mut restricted = command(&fixture, "missing-blocks", &[]);
    restricted.env("GARAGE_ADMIN_TOKEN", scoped_token(&fixture, &scopes).await?);
    expect_output(restricted, 3, &["its objects could not be read", "lacks the scope GetBlockInfo"]).await?;

    let lost = "2 blocks are missing on every node that should store them";
    let next_step = "garage-holdfast missing-blocks";
    expect_output(command(&fixture, "status", &[]), 3, &[lost, next_step]).await?;
    let node = fixture.garages.nodes[0].id.short();
    expect_output(command(&fixture, "may-stop", &[&node]), 3, &["and so is this node", next_step]).await?;
    // The proof cannot end, but it first repairs what it can.
    let repairable = fixture.garages.nodes[2].blocks()?.swap_remove(0);
    fs::remove_file(&repairable)?;
    expect_output(fixture.verify("state.json"), 3, &[lost, "keep every old disk", next_step]).await?;
    assert!(repairable.exists());

    let down = fail(&mut fixture, 2).await?.short();
    let words = [&down, "lacks: it is down", "2 of its 3 nodes, and possibly on all", "\"copy\""];
    expect_output(command(&fixture, "missing-blocks", &[]), 3, &words).await.map(drop)
}

pub(crate) async fn missing_blocks_are_listed_on_four_nodes_of_the_oldest_garage() -> Result<(), Error> {
    listed(assets::OLDEST_GARAGE, 4).await.map(drop)
}
