//! The site `west` is lost, and comes back on empty disks.

use holdfast_crds::names::annotation::cluster::LOST_NODES;

use super::*;
use crate::garage::{HistoryStatus, HistoryVersion, Tracker, Worker, WorkerState};

const GATEWAY: u8 = 0xc1;

/// The new member of `west` is connected and declared, and its old one is down.
fn rebuilt() -> Case {
    let mut case = Case::unreconciled();
    case.up = [id(NEW)].into();
    case.declare(NEW, &json!({"zone": "west"}));
    case
}

fn confirm(case: &mut Case, nodes: &[u8]) {
    case.annotate(LOST_NODES, &nodes.iter().map(|it| id(*it).to_string()).collect::<Vec<_>>().join(","));
}

/// The identities of the version that is applied, each with whether it gets a role.
fn applied(decision: &Decision) -> Vec<(NodeId, bool)> {
    let staged = decision.swap.iter().filter_map(|action| match action {
        Action::ApplyLayout { staged, .. } => Some(staged),
        _ => None,
    });
    staged.flatten().map(|it| (it.id, it.role.is_some())).collect()
}

/// The version is applied, and has settled.
fn swapped() -> Case {
    let mut case = rebuilt();
    confirm(&mut case, &[WEST]);
    case.step();
    let role = case.world.layout.roles.remove(&id(WEST)).unwrap();
    case.world.layout.roles.insert(id(NEW), role);
    case.world.layout.version = LayoutVersion(2);
    case
}

#[rstest]
fn a_lost_site_is_replaced_in_one_version_after_its_confirmation_even_without_reports(
    #[values(true, false)] is_read: bool,
) {
    let mut case = rebuilt();
    case.world.layout.roles.insert(id(GATEWAY), Role { capacity: None, ..role("west") });
    (case.is_ledger_read, case.others[0].layout_digest) = (is_read, reports::digest(&case.world.layout));
    let decision = case.step();
    let confirmation = format!("{LOST_NODES}={},{}", id(GATEWAY), id(WEST));
    assert!(
        decision.ready.reason == Reason::SiteLost && decision.ready.message.contains(&confirmation),
        "{:?}",
        decision.ready
    );
    assert!(decision.swap.is_empty() && !case.changes_layout);

    confirm(&mut case, &[GATEWAY, WEST]);
    let decision = case.step();
    assert_eq!(
        applied(&decision),
        [(id(GATEWAY), false), (id(WEST), false), (id(NEW), true)],
        "{:?}",
        decision.ready
    );
}

#[rstest]
#[case::it_is_back(|case: &mut Case| case.up.extend([id(WEST)]), "is up")]
#[case::it_is_back_after_staging(|case: &mut Case| {
    case.up.insert(id(WEST));
    case.world.layout.staged.push(StagedChange { id: id(WEST), role: None });
}, "garage layout revert")]
#[case::its_site_runs(|case: &mut Case| case.others[0].nodes.extend([id(NEW)]), "replace its disk there")]
#[case::no_new_member(|case: &mut Case| case.up.clear(), "0 new ones")]
#[case::one_is_not_named(|case: &mut Case| drop(case.world.layout.roles.insert(id(0xc2), role("west"))), "does not name")]
#[case::too_few_members(|case: &mut Case| {
    case.world.layout.roles.insert(id(0xc2), role("west"));
    confirm(case, &[WEST, 0xc2]);
}, "had 2 members")]
#[case::a_gateway_is_down(|case: &mut Case| drop(case.world.layout.roles.insert(id(GATEWAY), Role { capacity: None, ..role("west") })), "gateway")]
#[case::another_node_is_down(|case: &mut Case| case.world.remove(Kind::Pod, "site-a-storage-2-0"), "is down too")]
#[case::no_quorum(|case: &mut Case| case.answers = |it| it.core.as_mut().unwrap().health.partitions_quorum = 100, "only 100 of")]
#[case::own_member(|case: &mut Case| {
    case.world.remove(Kind::Pod, "site-a-storage-2-0");
    confirm(case, &[0x33]);
}, "replace its disk there")]
#[case::follower(|case: &mut Case| case.edit(&json!({"spec": {"layoutManagement": {"siteRole": "Follower"}}})), "has no effect here")]
fn a_confirmation_has_no_effect_unless_the_site_is_lost_and_the_rest_is_whole(
    #[case] change: fn(&mut Case),
    #[case] words: &str,
) {
    let mut case = rebuilt();
    confirm(&mut case, &[WEST]);
    change(&mut case);
    case.others[0].layout_digest = reports::digest(&case.world.layout);
    let Decision { swap, ready, record, .. } = case.step();
    assert!(swap.is_empty() && ready.message.contains(words), "{ready:?}");
    assert_eq!(record.lost_nodes.len(), case.world.layout.staged.len());
}

/// The old version drains. The lost node has acknowledged `ack`, and the tables that all nodes keep fail to sync.
fn draining(garage: &mut GarageView, ack: u64) {
    let core = garage.core.as_mut().unwrap();
    let tracker =
        |ack| Tracker { ack: LayoutVersion(ack), sync: LayoutVersion(1), sync_ack: LayoutVersion(1) };
    let live = core.layout.roles.keys().map(|id| (*id, tracker(2)));
    core.history.trackers = Some(live.chain([(id(WEST), tracker(ack))]).collect());
    core.history.versions.push(HistoryVersion { version: LayoutVersion(1), status: HistoryStatus::Draining });
    let sync = |table: &str, errors| Worker {
        name: format!("{table} sync").into(),
        state: WorkerState::Idle,
        consecutive_errors: errors,
        ..World::resync(errors)
    };
    garage.workers =
        core.layout.roles.keys().map(|id| (*id, Ok(vec![sync("object", 0), sync("key", 1)]))).collect();
}

fn new_workers(garage: &mut GarageView) -> &mut Vec<Worker> {
    draining(garage, 2);
    garage.workers.get_mut(&id(NEW)).unwrap().as_mut().unwrap()
}

#[rstest]
#[case::stuck(|it: &mut GarageView| draining(it, 2), true)]
#[case::still_copying(|it: &mut GarageView| new_workers(it)[0].queue_length = Some(3), false)]
#[case::last_partition(|it: &mut GarageView| new_workers(it)[0].state = WorkerState::Busy, false)]
#[case::not_observed(|it: &mut GarageView| new_workers(it).clear(), false)]
#[case::a_node_of_an_older_version_is_not_observed(|it: &mut GarageView| {
    draining(it, 2);
    let core = it.core.as_mut().unwrap();
    let (trackers, state) = (core.history.trackers.as_mut().unwrap(), core.nodes[&id(NEW)].clone());
    trackers.insert(id(0xc2), trackers[&id(NEW)]);
    core.nodes.insert(id(0xc2), state);
}, false)]
#[case::restarted_or_settles_by_itself(|it: &mut GarageView| new_workers(it)[1].consecutive_errors = 0, false)]
fn the_sync_is_waived_only_when_all_tables_of_objects_are_synced(
    #[case] answers: fn(&mut GarageView),
    #[case] is_waived: bool,
) {
    let mut case = swapped();
    case.annotate(LOST_NODES, "");
    case.answers = |it| draining(it, 1);
    let decision = case.step();
    assert!(
        matches!(decision.swap[..], [Action::SkipDeadNodes { .. }]) && decision.waiver.is_none(),
        "{decision:?}"
    );
    case.up.clear();
    assert_eq!(case.step().swap, [], "a skip would include the new node");

    (case.up, case.answers) = ([id(NEW)].into(), answers);
    assert_eq!(case.step().waiver, None);
    case.wait(30);
    let Decision { waiver, ready, .. } = case.step();
    assert_eq!(
        (waiver.is_some(), ready.message.contains("is still syncing")),
        (is_waived, !is_waived),
        "{ready:?}"
    );
}

#[test]
fn a_version_that_the_lost_site_holds_up_does_not_delay_its_replacement() {
    let mut case = rebuilt();
    confirm(&mut case, &[WEST]);
    case.world.layout.version = LayoutVersion(2);
    case.answers = |it| draining(it, 2);
    case.is_ledger_read = false;
    let decision = case.step();
    assert_eq!(applied(&decision), [(id(WEST), false), (id(NEW), true)], "{:?}", decision.ready);
}

#[test]
fn the_annotation_alone_lets_the_version_settle_after_the_status_is_lost() {
    let mut case = swapped();
    case.edit(&json!({"status": {"federation": null}}));
    case.answers = |it| draining(it, 1);
    assert!(matches!(case.step().swap[..], [Action::SkipDeadNodes { .. }]));
}

#[test]
fn a_gateway_that_dies_while_the_version_settles_can_be_named_too() {
    let mut case = swapped();
    case.world.layout.roles.insert(id(GATEWAY), Role { capacity: None, ..role("west") });
    case.is_ledger_read = false;
    case.answers = |it| draining(it, 1);
    let decision = case.step();
    assert!(decision.swap.is_empty() && decision.ready.message.contains("is down as well"), "{decision:?}");
    confirm(&mut case, &[WEST, GATEWAY]);
    let decision = case.step();
    assert_eq!(applied(&decision), [(id(GATEWAY), false)], "{:?}", decision.ready);
}

#[test]
fn a_lost_site_that_returns_gets_neither_a_role_nor_a_vote() {
    let mut case = swapped();
    let entries = case.step().writes.into_iter().filter_map(|write| match write {
        Write::Create(entry) => {
            (entry.kind == "lost").then(|| Stored { token: "lost".to_owned(), created: now(), entry })
        }
        _ => None,
    });
    case.entries = entries.collect();
    assert_eq!((case.entries.len(), case.step().record.lost_nodes), (1, Vec::new()));

    case.up.insert(id(WEST));
    case.others[0].role = Some(SiteRole::Writer);
    case.declare(WEST, &json!({"zone": "west"}));
    assert_eq!((case.step().record.others, &case.told.roles), (Vec::new(), &Vec::new()));

    // The same from the side of a Writer that was given up.
    let mut old = Case::new();
    let entry = reports::lost_entry(&old.others[0], id(0x33));
    old.entries = vec![Stored { token: "lost".to_owned(), created: now(), entry }];
    old.world.layout.roles.remove(&id(0x33));
    old.others[0].layout_digest = reports::digest(&old.world.layout);
    assert_ne!(old.step().ready.reason, Reason::SiteReplaced, "its other members have roles");
    old.world.layout.roles.retain(|node, _| *node == id(WEST));
    old.others[0].layout_digest = reports::digest(&old.world.layout);
    old.step();
    assert_eq!((old.step().ready.reason, old.changes_layout), (Reason::SiteReplaced, false));
}

#[test]
fn a_writer_that_is_down_is_no_rival_of_a_new_one_in_its_zone() {
    let mut case = Case::new();
    (case.others[0].role, case.others[0].zone) = (Some(SiteRole::Writer), "rack-1".to_owned());
    assert_eq!(case.step().ready.reason, Reason::TwoWriters);
    case.up.clear();
    assert_eq!(case.step().ready.reason, Reason::SiteUnreachable);
}
