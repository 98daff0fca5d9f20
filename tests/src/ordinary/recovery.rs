//! The end of a plan: the administrator undoes the mistakes, and then does what the operator prints until the site is proven.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::actions::{factor, operations, rebuild, volumes};
use super::git::namespace_of;
use super::invariants::Invariant;
use super::world::{MINUTE, SITE, World, is_removing};
use crate::error::{Error, Result};
use crate::times::sleep;

/// A site is stuck if it reports the same reasons for this long.
const STUCK: Duration = Duration::from_mins(5);
const AT_MOST: Duration = Duration::from_mins(25);
/// Like an administrator, the test acts only on advice that persists, and does not repeat an action immediately.
const STEADY: Duration = Duration::from_secs(20);
const AGAIN: Duration = Duration::from_secs(100);

/// What an administrator sees.
#[derive(Debug, Default)]
struct Report {
    /// The reasons of all conditions.
    reasons: String,
    /// The messages of all conditions, and the output of `kubectl holdfast status`.
    text: String,
    /// Every object exists and is ready, and no operation is under way.
    is_calm: bool,
}

/// A step that the printed text asks for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Remedy {
    /// A command, as printed.
    Run(String),
    /// The manual's steps for a claim that was deleted by mistake.
    Rescue(String),
    /// `kubectl holdfast replace`.
    Replace(String),
    /// The runbook for a dead disk.
    NewDisks(String),
    /// `kubectl holdfast remove --withdraw`.
    Withdraw(String),
    /// `kubectl holdfast remove --lost`.
    GiveUp(String),
    /// The manual's steps for the blocks of uploads that an outage has interrupted.
    CleanUpUploads,
    /// `kubectl holdfast rebuild --resume`.
    Rebuild,
    /// `kubectl holdfast replace-disk` for a replacement that is open.
    ReplaceDisk(String),
    /// The deletion of the only member's Pod, with the downtime that the message states.
    Restart,
}

/// The `kubectl` commands in a text that change something and need nothing filled in.
fn printed_commands(text: &str) -> Vec<String> {
    let quoted = text.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    let trailing = text.lines().filter_map(|line| line.split_once("run: ")?.1.split(". ").next());
    let changes = |command: &&str| {
        let words: Vec<&str> = command.split(' ').collect();
        let is_placeholder = |word: &&str| {
            word.len() > 1 && word.chars().all(|letter| letter.is_ascii_uppercase() || letter == '/')
        };
        words[0] == "kubectl"
            && ["patch", "annotate", "delete"].iter().any(|verb| words.contains(verb))
            && !words.iter().any(is_placeholder)
    };
    quoted.chain(trailing).filter(changes).map(str::to_owned).collect()
}

/// Only a member that the plan has damaged may be given new disks or a new identity.
fn remedies(text: &str, damaged: Option<&str>, leaving: Option<&str>) -> Vec<Remedy> {
    let mentions = |words: &[&str]| words.iter().any(|words| text.contains(words));
    let mut all: Vec<Remedy> = printed_commands(text).into_iter().map(Remedy::Run).collect();
    all.extend(
        leaving
            .filter(|_| mentions(&["MemberRemoved Refused"]))
            .map(|member| Remedy::Withdraw(member.to_owned())),
    );
    // The manual allows that only after a proof has synced the metadata.
    let is_synced = mentions(&["proof    Settling", "proof    ScanningBlocks"]);
    all.extend((is_synced && mentions(&["FullyReplicated BlockErrors"])).then_some(Remedy::CleanUpUploads));
    let is_due = ["Waiting", "Rebuilding", "Blocked", "Paused", "Stalled", "Incomplete"]
        .map(|it| format!("MembersRebuilt {it}"));
    all.extend(is_due.iter().any(|words| text.contains(words)).then_some(Remedy::Rebuild));
    all.extend(mentions(&["StorageRolloutReady OnDelete"]).then_some(Remedy::Restart));
    let Some(member) = damaged.filter(|member| text.contains(member)).map(str::to_owned) else { return all };
    if mentions(&["open     replace-disk"]) {
        all.extend((!mentions(&["DiskReplaced Replacing"])).then_some(Remedy::ReplaceDisk(member)));
    } else if leaving == Some(&member)
        && mentions(&["MemberRemoved MemberDown", "MemberRemoved Stalled"])
        && mentions(&["--lost"])
    {
        all.push(Remedy::GiveUp(member));
    } else if mentions(&[&format!("do not restart {member}: its claim")]) {
        all.push(Remedy::Rescue(member));
    } else if mentions(&["holdfast replace ", "node-local-replace-identity="])
        && !mentions(&["WaitingForNewProcess"])
    {
        all.push(Remedy::Replace(member));
    } else if mentions(&["--unverified", "replace its claims", "new claims", "marker file", "exit code"]) {
        all.push(Remedy::NewDisks(member));
    }
    all
}

async fn report(world: &World) -> Result<Report> {
    let mut report = Report { is_calm: true, ..Report::default() };
    for namespace in [world.site.namespace.clone(), namespace_of(&world.site, "orders")] {
        let list = world.json(&format!("garageclusters,garagebuckets,garagekeys -n {namespace}")).await?;
        for object in list["items"].as_array().into_iter().flatten() {
            let (status, name) = (&object["status"], text_of(&object["metadata"]["name"]));
            let mut is_ready = false;
            for condition in status["conditions"].as_array().into_iter().flatten() {
                let [kind, reason, message] =
                    ["type", "reason", "message"].map(|field| text_of(&condition[field]));
                let is_true = condition["status"] == "True";
                is_ready |= kind == "Ready" && is_true;
                // Members with an older configuration work, and their restart is left to the administrator.
                let is_optional = message.contains("the rollout waits for the next change");
                report.is_calm &=
                    is_true || is_optional || !["StorageRolloutReady", "NodeLocalPoolsReady"].contains(&kind);
                report.is_calm &= is_true || kind != "MembersRebuilt" || reason == "Spent";
                report.is_calm &=
                    is_true || kind != "DiskReplaced" || ["Spent", "Cancelled", "Refused"].contains(&reason);
                report.reasons.extend([name, kind, reason]);
                report.text.extend([name, ": ", kind, " ", reason, ": ", message, "\n"]);
            }
            let is_busy = object["metadata"].get("deletionTimestamp").is_some()
                || is_removing(&status["memberRemoval"])
                || factor::is_open(object);
            report.is_calm &= is_ready && !is_busy;
        }
    }
    let status = world.bed.plugin(&["status", "-n", &world.site.namespace, SITE]).await?;
    report.text += &(status.out + &status.err);
    world.recorder.note_output(&report.text);
    Ok(report)
}

fn text_of(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

async fn apply(world: &mut World, remedy: &Remedy) -> Result<()> {
    world.recorder.note(&format!("# following the message: {remedy:?}"));
    match remedy {
        Remedy::Run(line) => world.run(line).await.map(drop),
        Remedy::Rescue(member) => volumes::rescue(world, member).await,
        Remedy::Replace(member) => world.holdfast("replace", &format!("{member} --yes")).await.map(drop),
        Remedy::Withdraw(member) => world.holdfast("remove", &format!("{member} --withdraw")).await.map(drop),
        Remedy::GiveUp(member) => world.holdfast("remove", &format!("{member} --lost --yes")).await.map(drop),
        Remedy::Restart => {
            world.force()?;
            world
                .kubectl(&format!("delete pods --selector=garage.rajsingh.info/cluster={SITE}"))
                .await
                .map(drop)
        }
        Remedy::Rebuild => rebuild::finish(world).await,
        Remedy::ReplaceDisk(member) => super::actions::replace_disk::finish(world, member).await,
        Remedy::CleanUpUploads => clean_up_uploads(world).await,
        Remedy::NewDisks(member) => {
            if operations::take_out(world, member, false).await? {
                operations::swap(world, member, "all").await?;
            }
            Ok(())
        }
    }
}

async fn clean_up_uploads(world: &World) -> Result<()> {
    let members = world.site.members(&world.bed).await?;
    let member = members.first().ok_or_else(|| Error::other("no member runs"))?;
    let site = world.site_as_known_to(member).await?;
    let bucket = site.admin_get(member, "GetBucketInfo?globalAlias=witness").await?;
    site.admin_post(
        member,
        "CleanupIncompleteUploads",
        json!({"bucketId": bucket["id"], "olderThanSecs": 40}),
    )
    .await?;
    site.admin_post(member, "RetryBlockResync?node=*", json!({"all": true})).await.map(drop)
}

/// Releases a hold, runs the commands that undo a step, and keeps those that fail for the next round.
async fn undo(world: &mut World) -> Result<()> {
    if world.cluster().await?["metadata"]["annotations"]
        .get("garage.rajsingh.info/node-local-out-of-service")
        .is_some()
        && rebuild::turn(world).await?.is_none()
    {
        world.holdfast("release", "").await?;
    }
    for line in std::mem::take(&mut world.undo) {
        if world.run(&line).await?.is_none() {
            world.undo.push(line);
        }
    }
    Ok(())
}

/// Requests a proof if none is under way, and returns whether the site is proven.
async fn prove(world: &World, is_requested: &mut bool) -> Result<bool> {
    if !*is_requested {
        world.clients()?.stop_writing();
        *is_requested = world.holdfast("verify", "").await?;
    }
    let wait = world.bed.plugin(&["wait", "-n", &world.site.namespace, SITE, "--timeout", "30s"]).await?;
    let is_proven = *is_requested && wait.code == Some(0);
    *is_requested &= wait.code != Some(5);
    Ok(is_proven)
}

/// Erases each old volume that the plugin says may be deleted.
async fn delete_kept_volumes(world: &World) -> Result<()> {
    let status = world.bed.plugin(&["status", "-n", &world.site.namespace, SITE]).await?.out;
    let volumes: Vec<String> = status
        .lines()
        .filter_map(|line| {
            Some(line.split_once("may be deleted: kubectl delete persistentvolume ")?.1.trim().to_owned())
        })
        .collect();
    world.provisioner.give_up(volumes.clone());
    for volume in &volumes {
        world
            .must(&format!(
                r#"kubectl patch pv {volume} -p '{{"spec":{{"persistentVolumeReclaimPolicy":"Delete"}}}}'"#
            ))
            .await?;
        world.run(&format!("kubectl wait --for=delete pv/{volume} --timeout=30s")).await?;
    }
    Ok(())
}

pub(super) async fn recover(world: &mut World) -> Result<()> {
    world.recorder.note("\n# The mistakes are undone.");
    world.restore_nodes().await?;
    let (mut is_reverted, mut is_requested) = (false, false);
    let (mut due, mut reasons) = (BTreeMap::<Remedy, Instant>::new(), String::new());
    let (mut stuck_at, mut deadline) = (Instant::now() + STUCK, Instant::now() + AT_MOST);
    while world.recorder.fault().is_none() {
        // No time counts while another plan has the operator.
        let (operator, waiting) = (world.lane.operator.clone(), Instant::now());
        let _turn = operator.read().await;
        (stuck_at, deadline) = (stuck_at + waiting.elapsed(), deadline + waiting.elapsed());
        world.notice_removal().await?;
        if !is_reverted || world.lacks_an_object().await {
            is_reverted = world.revert().await?;
        }
        undo(world).await?;
        factor::notice(world).await?;
        let report = report(world).await?;
        if report.reasons != reasons {
            (reasons, stuck_at) = (report.reasons, Instant::now() + STUCK);
        }
        if report.is_calm
            && is_reverted
            && prove(world, &mut is_requested).await?
            && !world.lacks_an_object().await
        {
            world.recorder.note("# the site is proven");
            world.notice_removal().await?;
            return delete_kept_volumes(world).await;
        }
        if Instant::now() > stuck_at.min(deadline) {
            let what = if is_reverted {
                "the printed steps do not end in a proven site"
            } else {
                "the revert is refused"
            };
            world.recorder.fail(Invariant::Recovery, format!("{what}:\n{}", report.text));
        }
        let advised = remedies(
            &report.text,
            world.damaged.as_deref(),
            world.leaving.as_ref().map(|(member, _)| member.as_str()),
        );
        due.retain(|remedy, _| advised.contains(remedy));
        for remedy in advised {
            if *due.entry(remedy.clone()).or_insert_with(|| Instant::now() + STEADY) < Instant::now() {
                apply(world, &remedy).await?;
                due.insert(remedy, Instant::now() + AGAIN);
            }
        }
        sleep(MINUTE / 6).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_commands_that_change_something_are_followed() {
        let text = "see `kubectl get pods`, or `kubectl delete pod POD`, then `kubectl -n a delete pod b`\nto keep it, run: kubectl patch x y. It stays";
        assert_eq!(printed_commands(text), ["kubectl -n a delete pod b", "kubectl patch x y"]);
    }

    #[test]
    fn only_a_damaged_member_gets_new_disks() {
        let text = "disk-1 ends with exit code 1";
        assert_eq!(remedies(text, Some("disk-1"), None), [Remedy::NewDisks("disk-1".to_owned())]);
        assert_eq!(remedies(text, Some("disk-2"), None), []);
        assert_eq!(remedies(text, None, None), []);
    }

    #[test]
    fn only_a_damaged_member_is_removed_as_lost() {
        let text =
            "MemberRemoved MemberDown: keep the disk of disk-1: run `kubectl holdfast remove` with --lost";
        assert_eq!(remedies(text, Some("disk-1"), Some("disk-1")), [Remedy::GiveUp("disk-1".to_owned())]);
        assert_eq!(remedies(text, None, Some("disk-1")), []);
    }
}
