//! The runbook's steps for a member that died just after a fourth one was added (G69), with Garage's own commands.

use std::time::Duration;

use holdfast_tests::bed::assets;
use holdfast_tests::load::{Load, Store};
use holdfast_tests::times::let_pass;
use tokio::process::Command;

use super::garages::{Error, Garages, TOKEN};
use super::stopping::until;
use super::{Fixture, OBJECT, OBJECTS, expect_output, program};

const DEAD: usize = 2;
const ADDED: usize = 3;
const LIVING: [usize; 3] = [0, 1, ADDED];

/// Runs a command of Garage on a node.
async fn garage(fixture: &Fixture, node: usize, words: &str) -> Result<String, Error> {
    let config = fixture.folder.path().join(format!("node-{}/garage.toml", node + 1));
    let mut command = Command::new(assets::garage(assets::GARAGE)?);
    let output = command.arg("-c").arg(config).args(words.split(' ')).output().await?;
    if !output.status.success() {
        return Err(format!("garage {words}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

async fn has_one_version(fixture: &Fixture) -> Result<bool, Error> {
    Ok(fixture.garages.client(0).history().await?.trackers.is_none())
}

/// Three nodes with all objects and a fourth whose role is applied after one of the three has died.
async fn interrupted_growth() -> Result<Fixture, Error> {
    let folder = tempfile::tempdir()?;
    let garages = Garages::start(&assets::garage(assets::GARAGE)?, folder.path(), 4).await?;
    let store = Store::create(garages.nodes[0].admin, TOKEN, "growth", &[garages.nodes[0].s3]).await?;
    let mut fixture = Fixture { garages, load: Load::new(store.into()), folder };
    let (added, dead) = (fixture.garages.nodes[ADDED].id, fixture.garages.nodes[DEAD].id);
    garage(&fixture, 0, &format!("layout remove {added}")).await?;
    garage(&fixture, 0, "layout apply --version 2").await?;
    until("the site has three nodes", async || has_one_version(&fixture).await).await?;
    fixture.load.write(OBJECTS, OBJECT).await?;

    fixture.garages.nodes[DEAD].kill()?;
    garage(&fixture, 0, &format!("layout assign {added} -z here -c 1G")).await?;
    garage(&fixture, 0, "layout apply --version 3").await?;
    fixture.wait_for_layout().await?;
    until("the dead node is down", async || Ok(!fixture.garages.client(0).status().await?.1[&dead].is_up))
        .await?;
    Ok(fixture)
}

pub(crate) async fn a_node_that_died_while_a_fourth_was_added_is_removed_after_the_steps_of_the_runbook()
-> Result<(), Error> {
    let fixture = interrupted_growth().await?;
    let dead = fixture.garages.nodes[DEAD].id;
    garage(&fixture, 0, "layout skip-dead-nodes --version 3").await?;
    let_pass(Duration::from_secs(30)).await;
    let synced = async || -> Result<usize, Error> {
        let history = fixture.garages.client(0).history().await?;
        Ok(history.trackers.iter().flatten().filter(|(_, tracker)| tracker.sync == history.current).count())
    };
    // The added node may have nothing to send, and then counts as synced.
    assert!(synced().await? <= 1, "a plain skip is enough, so the runbook can drop the flag");
    garage(&fixture, 0, "layout history").await?;

    for node in LIVING {
        garage(&fixture, node, "repair --yes tables").await?;
        let_pass(Duration::from_secs(3)).await;
        until("the tables of the objects are synced", async || {
            let workers = garage(&fixture, node, "worker list").await?;
            let is_idle = |table| {
                workers.lines().any(|row| row.contains(&format!(" {table} sync ")) && row.contains("Idle"))
            };
            Ok(["object", "version", "block_ref", "multipart_upload"].into_iter().all(is_idle))
        })
        .await?;
    }
    garage(&fixture, 0, "layout skip-dead-nodes --version 3 --allow-missing-data").await?;
    assert_eq!(synced().await?, 4, "the operator waits until every node counts as synced");

    // What the operator then does for a removal.
    garage(&fixture, 0, &format!("layout remove {dead}")).await?;
    garage(&fixture, 0, "layout apply --version 4").await?;
    garage(&fixture, 0, "layout skip-dead-nodes --version 4").await?;
    until("the layout has settled", async || has_one_version(&fixture).await).await?;
    let addresses = LIVING.map(|node| fixture.garages.nodes[node].admin.to_string()).join(",");
    expect_output(program("verify", &addresses, &fixture.state("state.json")), 0, &[]).await?;
    assert_eq!(fixture.garages.nodes[ADDED].blocks()?.len() as u64, OBJECTS);
    fixture.load.verify().await?;
    Ok(())
}
