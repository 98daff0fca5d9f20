//! Measures the phases of a proof at three site sizes, with the production waits.

use std::process::Stdio;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use holdfast_crds::reports::status::Redundancy;
use holdfast_reconciler::operations::proof::Spent;
use holdfast_tests::bed::{assets, operator_program};
use tokio::process::Command;

use super::garages::{Error, TOKEN};
use super::{Fixture, OBJECT, evidence};

const SIZES: [usize; 3] = [3, 12, 30];
/// How often the evidence is read.
const EVERY: Duration = Duration::from_millis(250);

pub(crate) async fn sites_of_three_sizes_are_proven_with_one_scan_of_each_node() -> Result<(), Error> {
    let mut grounds = Vec::new();
    for nodes in SIZES {
        let fixture = Fixture::new(assets::GARAGE, nodes).await?;
        // A proof does not scan a node that has no block.
        for node in &fixture.garages.nodes {
            while node.blocks()?.is_empty() {
                fixture.load.write(10, OBJECT).await?;
            }
        }
        grounds.push(fixture);
    }
    println!("\nseconds of a proof on Garage {}\nnodes {}", assets::GARAGE, Spent::HEADING);
    // They run concurrently, because they mostly wait.
    try_join_all(grounds.into_iter().map(prove)).await.map(drop)
}

async fn prove(fixture: Fixture) -> Result<(), Error> {
    let (state, log) = (fixture.state("state.json"), fixture.state("verify.log"));
    let mut verify = Command::new(operator_program())
        .args([
            "verify",
            "--yes",
            "--nodes",
            &fixture.garages.addresses(),
            "--config",
            "/dev/null",
            "--timeout",
            "90m",
        ])
        .arg("--state")
        .arg(&state)
        .env_clear()
        .env("GARAGE_ADMIN_TOKEN", TOKEN)
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log)?)
        .kill_on_drop(true)
        .spawn()?;
    let mut spent = Spent::default();
    while verify.try_wait()?.is_none() {
        let since = Instant::now();
        let status: Option<Redundancy> = serde_json::from_value(evidence(&state)["redundancy"].take())?;
        tokio::time::sleep(EVERY).await;
        spent.add(status.as_ref(), since.elapsed());
    }
    assert!(verify.wait().await?.success(), "{}", std::fs::read_to_string(log)?);
    let nodes = fixture.garages.nodes.len();
    println!("{nodes:>5} {spent}");
    assert_eq!(fixture.repairs().await?, vec![1; nodes]);
    Ok(())
}
