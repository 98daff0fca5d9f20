//! The commands that the project tells an administrator to run are complete, and fit the kind of member.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::path::Path;

use clap::Parser as _;
use clap::error::ErrorKind;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::reports::explain::{TABLE, explain};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::Failure;
use crate::cli::{Cli, Command, Goal};
use crate::cluster::SiteView;
use crate::operations::withdraw;
use crate::report::report;
use crate::report::tests::{cluster, id, member};
use crate::request::{self, Plan};
use crate::verdict::evaluate;

const PLUGIN: &str = "kubectl holdfast ";
const IN_A_POOL: &str = "fast/kn-2";
const ON_CLAIMS: &str = "n2";

/// The commands in a text, each up to the end of its quotation or of its shell command.
fn commands(text: &str) -> impl Iterator<Item = &str> {
    text.split(PLUGIN).skip(1).filter_map(|rest| {
        let command = rest.split(['`', '\n', '|', '#', '&', ';', ')', '>', '"']).next()?;
        Some(command.trim()).filter(|command| !command.is_empty())
    })
}

fn parse(command: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(std::iter::once("kubectl-holdfast").chain(command.split_whitespace()))
}

fn service(name: &str, operation: &str, phase: &str) -> Value {
    let mut service =
        json!({"pool": "fast", "kubernetesNode": "kn-2", "operation": operation, "phase": phase});
    if name == ON_CLAIMS {
        (service["pool"], service["garageNode"]) = (json!(""), json!(name));
    }
    service
}

/// Three members of the same kind as `name`.
fn site(name: &str, annotations: &Value, status: &Value) -> SiteView {
    let members = (1..=3).map(|n| {
        let mut node = json!(member(n));
        if name == ON_CLAIMS {
            node["spec"] = json!({"clusterRef": {"name": "site-a"}, "zone": "z"});
            node["metadata"]["annotations"] = json!({});
        }
        serde_json::from_value(node).unwrap()
    });
    SiteView::new(cluster(annotations, status), members.collect())
}

/// A site with one condition that is about the member `name`.
fn reporting(name: &str, kind: &str, reason: &str, message: &str) -> SiteView {
    let mut status = json!({"conditions": [{"type": kind, "status": explain(kind, reason).unwrap().status, "reason": reason,
        "message": message, "lastTransitionTime": "2026-01-02T03:00:00Z"}]});
    status["details"] = json!({"affectedMember": name});
    let mut annotations = json!({});
    match kind {
        "NodeLocalOutOfService" if ["Restoring", "DifferentIdentity"].contains(&reason) => {
            status["nodeLocalService"] = service(name, "OutOfService", "Restoring");
        }
        _ if kind == "NodeLocalOutOfService" || reason == "OutOfService" => {
            status["nodeLocalService"] = service(name, "OutOfService", "OutOfService");
            annotations[key::OUT_OF_SERVICE] = json!(name);
        }
        "NodeLocalIdentityReplaced" => {
            status["nodeLocalService"] = service(name, "ReplaceIdentity", "Waiting");
            annotations[key::REPLACE_IDENTITY] = json!(format!("{name}/{}", id(2)));
        }
        "ContentVerified" => {
            let (at, is_over) = ("2026-01-02T03:00:00Z", reason == "Outdated");
            status["contentProof"] =
                json!({"requestToken": "one", "startedAt": at, "completedAt": is_over.then_some(at)});
            if reason == "ScrubFailed" {
                status["contentProof"]["scrubbedAt"] = json!(at);
                status["contentProof"]["nodes"] = json!([{"nodeId": id(2), "failure": "IO error"}]);
            }
            annotations[key::VERIFY_CONTENT] = json!("one");
        }
        "DiskReplaced" => annotations[key::REPLACE_DISK_REQUEST] = json!(format!("{name}/{}", id(2))),
        "MembersRebuilt" => annotations[key::REBUILD] = json!("one"),
        "MemberRemoved" => {
            let current = json!({"member": name, "garageNode": "n2", "phase": "Waiting", "since": "2026-01-02T03:00:00Z"});
            status["memberRemoval"] = json!({"acceptsRequests": true, "current": current});
        }
        // An earlier hold of another member is still on record.
        _ => {
            status["nodeLocalService"] = json!({"pool": "fast", "kubernetesNode": "kn-1", "operation": "OutOfService", "phase": "InService"});
        }
    }
    site(name, &annotations, &status)
}

fn next(name: &str, kind: &str, reason: &str) -> String {
    let site = reporting(name, kind, reason, &format!("{name} has a problem"));
    report(&site.cluster, &site.nodes).conditions.remove(0).next.unwrap_or_default()
}

#[test]
fn every_command_in_a_next_step_is_complete_and_names_the_right_member() {
    let mut wrong = Vec::new();
    for (entry, name) in TABLE.iter().flat_map(|entry| [(entry, IN_A_POOL), (entry, ON_CLAIMS)]) {
        let next = next(name, entry.condition.as_str(), entry.reason);
        for command in commands(&next) {
            let has_placeholder = ["CLUSTER", "MEMBER", "NODE"].iter().any(|word| command.contains(word));
            if has_placeholder || command.contains("kn-1") || parse(command).is_err() {
                wrong.push(format!("{} of {name}: {command}", entry.reason));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

/// What the plugin and admission make of a command that changes the annotations of the site.
fn plan(site: &SiteView, command: &str) -> Option<Result<Plan, Failure>> {
    let plan = match parse(command).unwrap().command {
        Command::Hold { of, unverified: true, .. } => request::hold_unverified(site, of.member()),
        Command::Hold { of, .. } => request::hold(site, of.member()),
        Command::Release { .. } => request::release(site),
        Command::Replace { of, withdraw: true, .. } => withdraw::replacement(site, of.member()),
        Command::Replace { of, .. } => request::replace(site, of.member()),
        Command::Withdraw { of, .. } => withdraw::any(site, of.request().unwrap()),
        Command::Verify { content: true, again, .. } => {
            crate::operations::content::request(site, again, jiff::Timestamp::UNIX_EPOCH)
        }
        Command::Verify { again, .. } => request::verify(site, again, jiff::Timestamp::UNIX_EPOCH),
        _ => return None,
    };
    Some(plan.map_err(Failure::from))
}

/// The commands of a step are either alternatives or a sequence.
#[test]
fn every_request_in_a_next_step_is_accepted_at_once_or_after_the_one_before_it() {
    let mut wrong = Vec::new();
    for (entry, name) in TABLE.iter().flat_map(|entry| [(entry, IN_A_POOL), (entry, ON_CLAIMS)]) {
        let kind = entry.condition.as_str();
        let (first, mut later) =
            (reporting(name, kind, entry.reason, ""), reporting(name, kind, entry.reason, ""));
        for command in commands(&next(name, kind, entry.reason)) {
            match plan(&later, command) {
                Some(Ok(plan)) => {
                    for (key, value) in plan.also.into_iter().chain([(plan.key, plan.value)]) {
                        later.cluster.annotations_mut().remove(key);
                        later.cluster.annotations_mut().extend(value.map(|value| (key.to_owned(), value)));
                    }
                }
                Some(Err(failure)) if matches!(plan(&first, command), Some(Err(_))) => {
                    wrong.push(format!("{}: {command}: {}", entry.reason, failure.what));
                }
                _ => {}
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn no_next_step_is_for_the_other_kind_of_member() {
    // A member on claims never has these reasons.
    const OF_POOLS: [&str; 7] = [
        "NoSuccessor",
        "WaitingForPreviousNodeLocalPoolPod",
        "SelectorConflict",
        "HostPathConflict",
        "MarkerMissing",
        "NoNodesSelected",
        "RecordDamaged",
    ];
    let mut wrong = Vec::new();
    for entry in TABLE.iter().filter(|entry| !OF_POOLS.contains(&entry.reason)) {
        let on_claims = next(ON_CLAIMS, entry.condition.as_str(), entry.reason);
        let of_pools = [
            "holdfast disk",
            "marker",
            "label",
            "the pool",
            "Mount ",
            "mount it",
            "select",
            "Replace a disk",
        ];
        if of_pools.iter().any(|words| on_claims.contains(words)) {
            wrong.push(format!("{}: {on_claims}", entry.reason));
        }
        let in_a_pool = next(IN_A_POOL, entry.condition.as_str(), entry.reason);
        if in_a_pool.contains("replace-claims") {
            wrong.push(format!("{}: {in_a_pool}", entry.reason));
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn each_next_step_says_how_to_continue() {
    let new_claims = "replace-claims -n objects site-a n2 --new all";
    let mut wrong = Vec::new();
    for (kind, reason, words, is_wanted) in [
        ("NodeLocalOutOfService", "Stopped", new_claims, true),
        ("NodeLocalOutOfService", "TerminationUnconfirmed", new_claims, true),
        ("NodeLocalOutOfService", "SafeToService", "DifferentIdentity", true),
        ("NodeLocalOutOfService", "WaitingForLayout", "End the suspension", true),
        ("NodeLocalIdentityReplaced", "WaitingForNewProcess", "hold -n objects site-a n2 --unverified", true),
        (
            "NodeLocalIdentityReplaced",
            "WaitingForOldIdentity",
            "replace -n objects site-a n2 --withdraw",
            true,
        ),
        ("NodeLocalIdentityReplaced", "IdentityInUse", "same storage", true),
        ("NodeLocalPoolsReady", "IdentityCollision", "holdfast replace", false),
        ("DisruptionAllowed", "PreconditionsNotMet", "A disk is full", true),
        ("MemberRemoved", "Removed", "same storage", true),
        ("AnotherController", "StatusContested", "set members.manage to false", false),
        ("AnotherController", "StatusContested", "set pools.manage to false", false),
    ] {
        let next = next(ON_CLAIMS, kind, reason);
        if next.contains(words) != is_wanted {
            wrong.push(format!("{reason}: {next}"));
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn a_command_in_the_message_of_a_hold_is_completed() {
    let message =
        "run `kubectl holdfast hold CLUSTER MEMBER --unverified`, or `kubectl holdfast verify CLUSTER`";
    let site = reporting(ON_CLAIMS, "NodeLocalOutOfService", "WaitingForHealth", message);
    let expected = "run `kubectl holdfast hold -n objects site-a n2 --unverified`, or `kubectl holdfast verify -n objects site-a`";
    assert_eq!(evaluate(&site, Goal::Hold).message(), format!("WaitingForHealth: {expected}"));
    assert_eq!(report(&site.cluster, &site.nodes).conditions[0].message, expected);
}

#[test]
fn a_hold_withdraws_a_waiting_replacement_of_the_same_member() {
    for name in [IN_A_POOL, ON_CLAIMS] {
        let replacing = |phase: &str| {
            let status = json!({"nodeLocalService": service(name, "ReplaceIdentity", phase)});
            site(name, &json!({key::REPLACE_IDENTITY: format!("{name}/{}", id(2))}), &status)
        };
        let waiting = replacing("Waiting");
        let plan = request::hold_unverified(&waiting, name).unwrap();
        assert!(plan.also.contains(&(key::REPLACE_IDENTITY, None)), "{plan:?}");
        assert!(plan.warnings.iter().any(|it| it.contains("withdrawn")), "{plan:?}");
        let other = request::hold_unverified(&waiting, "n1").unwrap_err().what;
        assert!(other.contains(&format!("replace -n objects site-a {name} --withdraw")), "{other}");
        assert!(request::hold_unverified(&replacing("Settling"), name).unwrap_err().what.contains("V7"));
    }
}

#[test]
fn every_request_has_a_command_that_withdraws_it() {
    parse("replace site-a n2 --withdraw").unwrap();
    for kind in holdfast_crds::operations::requests::RequestKind::all() {
        parse(&format!("withdraw site-a {}", kind.key().rsplit('/').next().unwrap())).unwrap();
    }
}

/// The text of each manual page and source file, without tests and with the continued lines of strings joined.
fn texts(path: &Path, all: &mut Vec<(String, String)>) {
    let name = path.file_name().unwrap().to_string_lossy();
    if name.contains("tests") {
        return;
    }
    if path.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            texts(&entry.unwrap().path(), all);
        }
    } else if path.extension().is_some_and(|it| it == "rs" || it == "md") {
        let text = std::fs::read_to_string(path).unwrap();
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        all.push((path.display().to_string(), product.split("\\\n").map(str::trim_start).collect()));
    }
}

/// Prose may name a command without its arguments, but not a subcommand, flag or value that does not exist.
#[test]
fn every_command_in_the_manual_and_in_a_message_is_known_to_the_parser() {
    let mut all = Vec::new();
    for path in ["README.md", "docs/src", "crds/src", "reconciler/src", "standalone/src", "src"] {
        texts(&Path::new(env!("CARGO_MANIFEST_DIR")).join(path), &mut all);
    }
    let (mut wrong, mut seen) = (Vec::new(), 0);
    for (path, text) in &all {
        for command in
            commands(text).filter(|command| !command.starts_with('{') && !command.contains("[OPTIONS]"))
        {
            seen += 1;
            // In a format string, the placeholder after the subcommand is the site.
            let filled = match command.split_once(['{', ' ']) {
                Some((verb, _)) if command[verb.len()..].starts_with('{') => command.replacen('{', " {", 1),
                _ => command.to_owned(),
            };
            let Err(error) = parse(&filled) else { continue };
            let is_excused = match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
                ErrorKind::MissingRequiredArgument => !text.contains(&format!("\n{PLUGIN}{command}\n")),
                ErrorKind::InvalidValue | ErrorKind::ValueValidation => command.contains('{'),
                _ => false,
            };
            if !is_excused {
                wrong.push(format!("{path}: {command}: {:?}", error.kind()));
            }
        }
    }
    assert!(seen > 100, "{seen}");
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn no_next_step_advises_a_hold_or_a_replacement_that_the_factor_forbids() {
    let mut advised = 0;
    for (entry, name) in TABLE.iter().flat_map(|entry| [(entry, IN_A_POOL), (entry, ON_CLAIMS)]) {
        for factor in 1..=3 {
            let with_factor = |mut site: SiteView| {
                site.cluster.spec.replication = serde_json::from_value(json!({"factor": factor})).unwrap();
                site
            };
            let troubled = with_factor(reporting(name, entry.condition.as_str(), entry.reason, name));
            let next =
                report(&troubled.cluster, &troubled.nodes).conditions.remove(0).next.unwrap_or_default();
            let stops = |it: &&str| {
                (it.starts_with("hold ") || it.starts_with("replace-disk ")) && !it.contains("--cancel")
            };
            for command in commands(&next).filter(stops) {
                let runs = ["MemberFails", "ScrubFailed"].contains(&entry.reason);
                let hold = if runs { request::hold } else { request::hold_unverified };
                let refusal = hold(&with_factor(site(name, &json!({}), &json!({}))), name).err();
                assert!(
                    refusal.is_none(),
                    "{} advises `{command}` with factor {factor}: {refusal:?}",
                    entry.reason
                );
                advised += 1;
            }
        }
    }
    assert!(advised > 20, "{advised}");
}
