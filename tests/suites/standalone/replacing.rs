//! `replace` in each case, on the oldest and the newest Garage.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Command, Stdio};

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_reconciler::observe::{Role, StagedChange};
use holdfast_tests::bed::assets;
use serde_json::json;

use super::access::{admin_call, scoped_token};
use super::garages::{Disks, Error, RPC_TIMEOUT, TOKEN};
use super::stopping::until;
use super::{Fixture, OBJECTS, end, expect_output, is_late, program};

/// `replace` for the node at `address`, with the first node as the only other address.
fn replace(fixture: &Fixture, address: &str, args: &[&str]) -> Command {
    let mut command = program("replace", &fixture.garages.nodes[0].admin.to_string(), "state.json".as_ref());
    command
        .current_dir(fixture.folder.path())
        .arg(address)
        .arg("--rpc-timeout")
        .arg(format!("{RPC_TIMEOUT}s"))
        // The last value of a flag wins.
        .args(args);
    command
}

/// Runs a command with this line on its standard input.
async fn answered(mut command: Command, line: &str) -> Result<(Option<i32>, String, String), Error> {
    let mut tries = 5;
    loop {
        let mut child = command.stdin(Stdio::piped()).spawn()?;
        writeln!(child.stdin.take().ok_or("no standard input")?, "{line}")?;
        let ended = end(child).await?;
        tries -= 1;
        if tries == 0 || ended.2.contains("Continue?") || !is_late(&ended.2) {
            return Ok(ended);
        }
    }
}

/// Kills a node and waits until the others have noticed.
pub(crate) async fn fail(fixture: &mut Fixture, n: usize) -> Result<NodeId, Error> {
    let old = fixture.garages.nodes[n].id;
    fixture.garages.nodes[n].kill()?;
    for peer in (0..fixture.garages.nodes.len()).filter(|peer| *peer != n) {
        let client = fixture.garages.client(peer);
        until("the node is seen down", async || Ok(!client.status().await?.1[&old].is_up)).await?;
    }
    Ok(old)
}

pub(crate) async fn variables(fixture: &Fixture, n: usize) -> Result<BTreeMap<String, String>, Error> {
    let mut all = fixture.garages.client(n).worker_variables(fixture.garages.nodes[n].id).await?;
    all.retain(|name, _| name.starts_with("resync-"));
    Ok(all)
}

/// One layout version has moved the role, the settings are Garage's own, and every object is readable through the new node.
pub(crate) async fn is_replaced(fixture: &Fixture, n: usize, old: NodeId, role: &Role) -> Result<(), Error> {
    let (client, new) = (fixture.garages.client(n), &fixture.garages.nodes[n]);
    let (layout, history) = (client.layout().await?, client.history().await?);
    assert_eq!((layout.version, history.trackers), (LayoutVersion(2), None));
    assert_eq!(
        (layout.roles.get(&new.id), layout.roles.get(&old), layout.staged.len()),
        (Some(role), None, 0)
    );
    assert_eq!(variables(fixture, n).await?, variables(fixture, 0).await?);
    fixture.load.store().set_endpoints(&[new.s3]);
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    Ok(())
}

pub(crate) async fn a_dead_node_is_replaced_with_one_command() -> Result<(), Error> {
    new_identity(assets::GARAGE).await.map(drop)
}

pub(crate) async fn a_node_that_keeps_its_identity_is_verified_and_then_refilled() -> Result<(), Error> {
    same_identity(Fixture::new(assets::GARAGE, 3).await?).await
}

pub(crate) async fn each_case_is_handled_on_the_oldest_garage() -> Result<(), Error> {
    same_identity(new_identity(assets::OLDEST_GARAGE).await?).await
}

async fn new_identity(version: &str) -> Result<Fixture, Error> {
    let mut fixture = Fixture::new(version, 3).await?;
    let (address, client) = (fixture.garages.nodes[2].admin.to_string(), fixture.garages.client(0));
    let old = fail(&mut fixture, 2).await?;
    let role = client.layout().await?.roles[&old].clone();
    let steps = ["nobody answers", &old.short(), "is that node's address", "data_layout"];
    expect_output(replace(&fixture, &address, &[]), 3, &steps).await?;

    fixture.garages.nodes[2].wipe(Disks::Both)?;
    fixture.garages.begin(2).await?;
    let new = fixture.garages.nodes[2].id;
    let way_on = format!("garage-holdfast replace {address}");
    expect_output(fixture.verify("state.json"), 3, &[&new.short(), &way_on, "no repair was started"]).await?;
    let plan = [&old.short(), &new.short(), "zone \"here\", capacity 1.0 GB", "layout version 2"];
    expect_output(replace(&fixture, &address, &["--dry-run"]), 0, &plan).await?;
    assert!(!client.status().await?.1.contains_key(&new), "a dry run connects nothing");
    let living = fixture.garages.nodes[1].id.to_string();
    expect_output(
        replace(&fixture, &address, &["--yes", "--old-identity", &living]),
        3,
        &["still seen as up", "Do not stop it", &format!("use --old-identity {}", old.short())],
    )
    .await?;

    let staged = StagedChange {
        id: fixture.garages.nodes[1].id,
        role: Some(Role { zone: "x".into(), ..role.clone() }),
    };
    client.update_layout(&[staged], None).await?;
    fixture.wait_for_layout().await?;
    expect_output(
        replace(&fixture, &address, &["--yes"]),
        3,
        &["another client has staged changes", "layout revert"],
    )
    .await?;
    admin_call(&fixture, "RevertClusterLayout", json!({})).await?;
    fixture.wait_for_layout().await?;
    expect_output(replace(&fixture, &address, &[]), 2, &["Connected node", "Continue?", "--yes"]).await?;
    let (code, _, log) = answered(replace(&fixture, &address, &[]), "n").await?;
    assert!(code == Some(3) && log.contains("not confirmed"), "{log}");
    assert_eq!(client.layout().await?.version, LayoutVersion(1));

    // The timer of the quiet period would outlast the test.
    let early = ["--end-early", "--rpc-timeout", "1h"];
    let (code, output, log) = answered(replace(&fixture, &address, &early), "y").await?;
    assert_eq!((code, log.matches("Continue?").count()), (Some(0), 1), "{output}{log}");
    let bootstrap = format!("\"{new}@");
    for words in ["Verified: ", &format!("fetched {OBJECTS} missing blocks"), "Replaced: ", &bootstrap] {
        assert!(output.contains(words), "{words}: {output}{log}");
    }
    assert!(log.contains("Raising the resync settings") && log.contains("are restored"), "{log}");
    assert_eq!(fixture.garages.nodes[2].blocks()?.len() as u64, OBJECTS);
    is_replaced(&fixture, 2, old, &role).await?;

    let mut status = program("status", &address, &fixture.state("state.json"));
    status.args(["-o", "prometheus"]);
    expect_output(status, 0, &["_proof_valid 1\n", "_proof_age_seconds "]).await?;
    Ok(fixture)
}

async fn same_identity(mut fixture: Fixture) -> Result<(), Error> {
    let address = fixture.garages.nodes[1].admin.to_string();
    let layout = fixture.garages.client(0).layout().await?;
    let steps = ["still runs", "Repaired: nothing", "you may stop this one now", "data_layout"];
    expect_output(replace(&fixture, &address, &["--yes"]), 3, &steps).await?;

    fixture.garages.nodes[1].kill()?;
    fixture.garages.nodes[1].wipe(Disks::Data)?;
    fixture.garages.begin(1).await?;
    fixture.garages.connect().await?;
    let fetched = format!("fetched {OBJECTS} missing blocks");
    expect_output(replace(&fixture, &address, &["--yes"]), 0, &["changes no role", &fetched, "Refilled: "])
        .await?;
    assert_eq!(fixture.garages.client(0).layout().await?, layout);
    assert_eq!(fixture.garages.nodes[1].blocks()?.len() as u64, OBJECTS);
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    Ok(())
}

/// The token has exactly the scopes that the manual lists. The new node does not know it until it has a role.
pub(crate) async fn one_of_four_nodes_is_replaced_with_a_scoped_token() -> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 4).await?;
    let page = include_str!("../../../docs/src/standalone-reference.md");
    let rows = page
        .split("### Scopes")
        .nth(1)
        .ok_or("no scopes")?
        .lines()
        .take_while(|line| !line.starts_with("##"));
    let cells = rows.filter_map(|row| row.split('|').nth(2));
    let scopes: Vec<&str> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    let token = scoped_token(&fixture, &scopes).await?;
    let address = fixture.garages.nodes[3].admin.to_string();
    let old = fail(&mut fixture, 3).await?;
    let role = fixture.garages.client(0).layout().await?.roles[&old].clone();
    fixture.garages.nodes[3].wipe(Disks::Both)?;
    fixture.garages.begin(3).await?;

    let command = |args: &[&str]| {
        let mut command = replace(&fixture, &address, &["--yes", "--old-identity", &old.short()]);
        command.args(args).env("GARAGE_ADMIN_TOKEN", &token);
        command
    };
    expect_output(command(&[]), 1, &["A node without a role", "--node-token-file"]).await?;
    let file = fixture.state("node-token");
    std::fs::write(&file, TOKEN)?;
    expect_output(command(&["--node-token-file", &file.to_string_lossy()]), 0, &["Replaced: "]).await?;
    is_replaced(&fixture, 3, old, &role).await
}

pub(crate) async fn nothing_is_replaced_while_a_second_node_is_down_or_with_a_disk_that_has_a_past()
-> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 3).await?;
    let address = fixture.garages.nodes[2].admin.to_string();
    let old = fail(&mut fixture, 2).await?;
    let (metadata, kept) = (fixture.state("node-3/meta"), fixture.state("old-meta"));
    std::fs::rename(&metadata, &kept)?;
    std::fs::create_dir(&metadata)?;
    fixture.garages.nodes[2].wipe(Disks::Both)?;
    fixture.garages.begin(2).await?;
    let second = fixture.garages.nodes[1].id;
    fixture.garages.nodes[1].kill()?;
    let client = fixture.garages.client(0);
    until("the second node is seen down", async || Ok(!client.status().await?.1[&second].is_up)).await?;
    expect_output(replace(&fixture, &address, &["--yes"]), 3, &["do not wipe any"]).await?;
    expect_output(
        replace(&fixture, &address, &["--yes", "--old-identity", &old.short()]),
        3,
        &["is down too"],
    )
    .await?;

    // The old database under a new key.
    fixture.garages.begin(1).await?;
    fixture.garages.nodes[2].kill()?;
    std::fs::remove_dir_all(&metadata)?;
    std::fs::rename(&kept, &metadata)?;
    for file in ["node_key", "node_key.pub", "peer_list"] {
        std::fs::remove_file(metadata.join(file))
            .or_else(|error| (file == "peer_list").then_some(()).ok_or(error))?;
    }
    fixture.garages.nodes[2].wipe(Disks::Data)?;
    fixture.garages.begin(2).await?;
    until("the second node is back", async || Ok(client.status().await?.1[&second].is_up)).await?;
    expect_output(replace(&fixture, &address, &["--yes"]), 3, &["metadata from an earlier one"]).await?;
    assert_eq!(client.layout().await?.version, LayoutVersion(1));
    Ok(())
}

/// The commands that the refusal prints work as they are, and `replace` finishes what they began.
pub(crate) async fn with_two_copies_the_administrator_moves_the_role() -> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 2).await?;
    let address = fixture.garages.nodes[1].admin.to_string();
    let old = fail(&mut fixture, 1).await?;
    let role = fixture.garages.client(0).layout().await?.roles[&old].clone();
    fixture.garages.nodes[1].wipe(Disks::Both)?;
    fixture.garages.begin(1).await?;
    let printed =
        expect_output(replace(&fixture, &address, &["--yes"]), 3, &["replication_factor 2"]).await?;
    for line in printed.lines().filter_map(|line| line.strip_prefix("  garage ")) {
        let mut garage = Command::new(assets::garage(assets::GARAGE)?);
        garage.arg("-c").arg(fixture.state("node-1/garage.toml")).args(line.split(' '));
        let output = garage.output()?;
        assert!(output.status.success(), "{line}: {output:?}");
    }
    assert!(!printed.contains("replication.factor") && !printed.contains("runbook"), "{printed}");
    let client = fixture.garages.client(0);
    until("the layout has settled", async || Ok(client.history().await?.trackers.is_none())).await?;
    let taken_over = format!("already has the role of {}", old.short());
    expect_output(replace(&fixture, &address, &["--yes"]), 0, &[&taken_over, "Replaced: "]).await?;
    is_replaced(&fixture, 1, old, &role).await
}
