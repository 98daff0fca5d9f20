//! `verify --interval` and `--after-outage`, as a timer runs them.

use std::time::{Duration, Instant};

use holdfast_tests::times::sleep;

use super::garages::Error;
use super::{Fixture, PROOF, end, evidence, expect_output};

const STATE: &str = "state.json";

/// Continues after a completed proof.
pub(crate) async fn a_timer_starts_a_proof_only_when_one_is_due(mut fixture: Fixture) -> Result<(), Error> {
    let timer = |fixture: &Fixture, state: &str| {
        let mut command = fixture.verify(state);
        command.args(["--interval", "7d", "--after-outage", "--timeout", "1s"]);
        command
    };
    let path = fixture.state(STATE);
    let started_at = || evidence(&path)["redundancy"]["verification"]["startedAt"].clone();
    let first = started_at();
    expect_output(timer(&fixture, STATE), 5, &["the next scheduled proof is due at"]).await?;
    assert_eq!(started_at(), first);

    // The pause after a proof is as long as the proof, so make that one second long.
    let mut state = evidence(&path);
    let start: jiff::Timestamp = first.as_str().ok_or("no start")?.parse()?;
    state["redundancy"]["verification"]["verifiedAt"] = (start + Duration::from_secs(1)).to_string().into();
    std::fs::write(&path, state.to_string())?;
    let mut overdue = state;
    overdue["redundancy"]["schedule"]["nextAt"] = first.clone();
    std::fs::write(fixture.state("overdue.json"), overdue.to_string())?;
    let node = fixture.garages.nodes[1].id;
    overdue["replacing"] =
        serde_json::json!({"address": "b", "node": node, "case": "Running", "proving": false});
    std::fs::write(fixture.state("replacing.json"), overdue.to_string())?;
    expect_output(timer(&fixture, "replacing.json"), 3, &["is not finished", "no repair was started"])
        .await?;

    fixture.garages.nodes[1].kill()?;
    fixture.garages.begin(1).await?;
    fixture.garages.connect().await?;
    fixture.garages.wait_healthy().await?;
    let (code, _, log) = end(timer(&fixture, STATE).spawn()?).await?;
    assert!(
        matches!(code, Some(3 | 5)) && log.contains("the automatic proof waits, because"),
        "{code:?} {log}"
    );
    // The outage starts the first proof, and the interval alone the second.
    let mut interval = fixture.verify("overdue.json");
    interval.args(["--interval", "7d", "--timeout", "1s"]);
    for (mut command, state) in [(timer(&fixture, STATE), STATE), (interval, "overdue.json")] {
        let begun = Instant::now();
        loop {
            let (code, _, log) = end(command.spawn()?).await?;
            if code == Some(4) {
                break;
            }
            assert!(code != Some(0) && begun.elapsed() < PROOF, "{code:?} {log}");
            sleep(Duration::from_secs(2)).await;
        }
        assert_ne!(evidence(&fixture.state(state))["redundancy"]["verification"]["startedAt"], first);
    }
    expect_output(timer(&fixture, STATE), 4, &["Resuming the unfinished proof"]).await?;
    Ok(())
}
