//! Nodes that go down, restart, or do not reach each other.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use nix::sys::signal::Signal;

use super::sites::{Fixture, MINUTE, STEP_TIMEOUT, verification};

/// A node goes down in its own tables turn, while its peers have theirs, and comes back without
/// the items of the meantime but with their blocks, which a blocks repair would delete.
pub(crate) async fn a_node_down_in_its_turn_is_deferred_its_peers_are_checked_again_and_it_is_finished_later(
    bed: Arc<Bed>,
) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    let ids = fixture.ids().await?;
    fixture.request("down").await?;
    let trail = fixture.trail();
    let down = fixture.stage("Tables").await?;
    let member = fixture.member(&down).await?;
    let machine = bed.agent(&member.node)?;
    // Its peers see the process exit, and then get no response.
    bed.signal(&fixture.site.namespace, &member, Signal::SIGKILL)?;
    machine.power_off().await;

    fixture
        .site
        .wait(&bed, "the node deferred", STEP_TIMEOUT, |object| {
            let deferred = &object["status"]["redundancy"]["deferredNodes"];
            let ours =
                deferred.as_array().and_then(|all| all.iter().find(|one| one["nodeId"] == down.as_str()));
            match ours {
                // Whichever a reconcile observes first.
                Some(one) if one["retryAfter"].is_string() && one["reason"] != "RepairFailed" => Ok(()),
                _ => Err(deferred.to_string()),
            }
        })
        .await?;
    let peers: Vec<_> = fixture.site.members(&bed).await?;
    let peers: Vec<_> = peers.into_iter().filter(|peer| peer.node != member.node).collect();
    fixture.write_through(&peers);
    fixture.write(20).await?;
    copy_blocks(&fixture, &peers[0].node, &member.node)?;

    fixture
        .reason_with("Partial", &[&down[..16], "deferred", "a peer was missed in the tables turn of"])
        .await?;
    let recheck = fixture.verification().await?["evidence"]["tablesRecheckNodeIds"].clone();
    for peer in ids.keys().filter(|id| **id != down) {
        assert!(recheck.to_string().contains(peer), "{peer} pushed past a node that was down: {recheck}");
    }
    trail.never_true()?;
    drop(trail);
    machine.power_on();
    // Without a new request.
    fixture.proven("down").await?;
    fixture.give_back();
    Ok(())
}

/// The third node reaches both and reports a healthy cluster.
pub(crate) async fn two_nodes_that_do_not_reach_each_other_are_never_true(bed: Arc<Bed>) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    let members = fixture.site.members(&bed).await?;
    bed.network.isolate(&members[0].uid, &members[1].uid, true)?;
    let deadline = Deadline::new(3 * MINUTE, Duration::from_secs(1));
    for cut in &members[..2] {
        while fixture.site.admin_get(cut, "GetClusterHealth").await?["status"] == "healthy" {
            deadline.pause(format!("{} did not notice the cut", cut.node)).await?;
        }
    }
    assert_eq!(fixture.site.admin_get(&members[2], "GetClusterHealth").await?["status"], "healthy");
    fixture.request("cut").await?;
    let trail = fixture.trail();
    fixture.write_through(&members[2..]);
    fixture.write(10).await?;
    fixture.reason_with("Partial", &["does not see node"]).await?;
    // Long enough for several reconciles and a retry of the deferred nodes.
    let_pass(Duration::from_secs(40)).await;
    let reported = fixture.reason("Partial").await?;
    for cut in &members[..2] {
        let id = fixture.site.identity(&bed, &cut.node).await?;
        let named = format!("{}/{} ({})", fixture.site.pools[0].name, cut.node, &id[..16]);
        assert!(reported.contains(&named), "{} ({id}) is not named: {reported}", cut.node);
    }
    trail.never_true()?;
    drop(trail);
    bed.network.isolate(&members[0].uid, &members[1].uid, false)?;
    fixture.proven("cut").await?;
    fixture.give_back();
    Ok(())
}

/// The node whose turn it is restarts, once in each stage of one proof.
pub(crate) async fn a_garage_restarted_in_every_stage_is_scanned_again_within_bounds(
    bed: Arc<Bed>,
) -> TestResult {
    const RESTARTS: usize = 4;
    let fixture = Fixture::take(&bed).await?;
    let ids = fixture.ids().await?;
    let before = fixture.launches()?;
    fixture.request("restarts").await?;
    let trail = fixture.trail();
    for stage in ["Tables", "Blocks", "Pause", "Settling"] {
        let node = fixture.stage(stage).await?;
        // No turns remain in Settling.
        let node = if node.is_empty() { ids.keys().next().cloned().unwrap_or_default() } else { node };
        trail.never_true()?;
        let member = fixture.member(&node).await?;
        bed.signal(&fixture.site.namespace, &member, Signal::SIGKILL)?;
        // Its restart is seen before the next stage counts.
        fixture
            .site
            .wait(&bed, &format!("the restart in {stage} noticed"), STEP_TIMEOUT, |object| {
                let verification = verification(object);
                let completed = verification["completedNodeIds"].to_string().contains(&node);
                let evidence = &verification["evidence"];
                let again = verification["currentNodeId"] == node.as_str()
                    && (evidence["nodeStage"] == "Pause" || evidence["stageLaunchedAt"].is_string());
                if completed || again { Err(verification.to_string()) } else { Ok(()) }
            })
            .await?;
    }
    fixture.proven("restarts").await?;
    // Three of each without a restart. For some seconds, a restarted node does not know the others' free space. If it is queried
    // first, every node may repeat its turns, and the tables turns once more for a node that was missed.
    let launched = fixture.launches_since(before)?;
    assert!(launched.tables >= 3 && launched.tables <= 3 + 6 * RESTARTS, "{launched:?}");
    assert!(launched.blocks >= 3 && launched.blocks <= 3 + 3 * RESTARTS, "{launched:?}");
    fixture.give_back();
    Ok(())
}

/// Puts the blocks of one Node on another's disk too.
fn copy_blocks(fixture: &Fixture, from: &str, to: &str) -> TestResult {
    let (disks, data) = (&fixture.bed.disks, fixture.site.pools[0].data());
    let (source, target) = (disks.path(from, &data), disks.path(to, &data));
    let mut copied = 0;
    for block in disks.blocks(from, &data)? {
        let copy = target.join(block.strip_prefix(&source)?);
        if !copy.exists() {
            fs::create_dir_all(copy.parent().ok_or("a block lies in no folder")?)?;
            fs::copy(&block, &copy)?;
            copied += 1;
        }
    }
    if copied < 20 { Err(format!("{copied} blocks were copied to {to}").into()) } else { Ok(()) }
}
