//! Works out what happened to the node at an address (R27). Pure.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_reconciler::garage::TableSizes;
use holdfast_reconciler::observe::{Core, evaluate};
use serde::{Deserialize, Serialize};

use crate::Failure;
use crate::evidence::Record;
use crate::observation::Observation;
use holdfast_terminal::code;

/// No file system stores a block in fewer bytes than this, on average.
const SMALLEST_BLOCK: u64 = 512;

/// What a node that answers needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Case {
    /// It has its role, and nothing shows that its disk was replaced.
    Running,
    /// It has its role, and has restarted since the state file was written. Its data disk may be empty.
    Restarted,
    /// It has its role, and its data disk holds too little for its blocks.
    Emptied,
    /// It has no role, and is to get the role of this identity.
    NewIdentity(NodeId),
    /// It already has the role of this identity.
    Swapped(NodeId),
}

impl Case {
    /// Whether the node is known to lack its blocks.
    pub(super) const fn is_empty(self) -> bool {
        matches!(self, Self::Emptied | Self::NewIdentity(_) | Self::Swapped(_))
    }
}

/// The value of `--old-identity`.
///
/// # Errors
/// If it is invalid. The message shows the expected form.
pub(crate) fn identity(text: &str) -> Result<String, String> {
    let is_valid = [16, 64].contains(&text.len()) && text.chars().all(|c| c.is_ascii_hexdigit());
    let why = "use all 64 hexadecimal digits of the identity, or the 16 that `garage-holdfast status` shows";
    is_valid.then(|| text.to_ascii_lowercase()).ok_or_else(|| why.to_owned())
}

pub(super) fn is_named(id: NodeId, name: &str) -> bool {
    id.to_string().starts_with(name)
}

/// The case of the process `node`. `named` is `--old-identity`.
///
/// # Errors
/// Why there is nothing to replace.
pub(super) fn classify(
    node: NodeId,
    named: Option<&str>,
    observation: &Observation,
    core: &Core,
    record: &Record,
) -> Result<Case, Failure> {
    let refused = |why: String| Err(Failure::with(code::ACT, why));
    let roles = &core.layout.roles;
    let holder = named.and_then(|name| roles.keys().copied().find(|id| is_named(*id, name)));
    let Some(role) = roles.get(&node) else {
        return match (named, holder) {
            (_, Some(old)) => Ok(Case::NewIdentity(old)),
            (Some(name), None) => refused(format!(
                "--old-identity {name} has no role in the layout: `garage-holdfast status` lists the identities"
            )),
            (None, None) => gone(node, observation, core).map(Case::NewIdentity),
        };
    };
    if !role.is_storage() {
        let why =
            format!("node {} is a gateway and stores no blocks, so there is nothing to refill", node.short());
        return Err(Failure::with(code::NOTHING, why));
    }
    if let Some(other) = holder.filter(|holder| *holder != node) {
        return refused(format!(
            "node {} has a role of its own, so it cannot take that of --old-identity {}: check the address. If both identities \
             belong to this machine, see 'Both identities are in the layout' in the disk replacement runbook",
            node.short(),
            other.short()
        ));
    }
    if let Some(&old) = record.manual_swaps.get(&node)
        && !roles.contains_key(&old)
        && named.is_none_or(|name| is_named(old, name))
    {
        return Ok(Case::Swapped(old));
    }
    // An identity that only an older layout version still has.
    let tracked = core.history.trackers.iter().flat_map(|trackers| trackers.keys().copied());
    let removed: Vec<NodeId> =
        tracked.filter(|id| !roles.contains_key(id) && !evaluate::is_up(core, *id)).collect();
    // A role that was added in the same version starts without data. Otherwise a node was removed, and this one took nothing over.
    let is_new =
        observation.backlogs.get(&node).is_some_and(|own| own.refs_synced >= own.sizes.block_refs / 2);
    match (&removed[..], named) {
        (&[old], Some(name)) if is_named(old, name) => return Ok(Case::Swapped(old)),
        (&[old], None) if is_new => return Ok(Case::Swapped(old)),
        _ => {}
    }
    let used = core.nodes.get(&node).and_then(|state| state.data_partition);
    let used = used.map(|disk| disk.total.saturating_sub(disk.available));
    let blocks = observation.backlogs.get(&node).map(|own| own.sizes.blocks);
    let databases = record.redundancy.iter().flat_map(|status| &status.databases);
    let recorded =
        databases.filter(|database| database.node_id == node).find_map(|database| database.data_used);
    let has_restarted =
        record.runs.get(&node).is_some_and(|run| Some(&run.mark) != observation.marks.get(&node));
    let is_emptied = used.zip(blocks).is_some_and(|(used, blocks)| {
        let has_shrunk = recorded.is_some_and(|then| used < then.unsigned_abs() / 10);
        used < blocks.saturating_mul(SMALLEST_BLOCK) || has_restarted && has_shrunk && blocks > 0
    });
    // With a replaced identity named, this is a script that repeats a finished command.
    let was_replaced = named.is_some() && holder.is_none();
    Ok(match (is_emptied, has_restarted || was_replaced) {
        (true, _) => Case::Emptied,
        (false, true) => Case::Restarted,
        (false, false) => Case::Running,
    })
}

/// The one storage node that does not answer. Its peers may still count it as up, which the preconditions wait for.
fn gone(node: NodeId, observation: &Observation, core: &Core) -> Result<NodeId, Failure> {
    let storage: BTreeSet<NodeId> = evaluate::storage_nodes(core).collect();
    let answers = |id: &NodeId| {
        observation.met.contains_key(id) || observation.garage.workers.get(id).is_some_and(Result::is_ok)
    };
    let silent: Vec<NodeId> = storage.iter().copied().filter(|id| !answers(id)).collect();
    let down: Vec<NodeId> = silent.iter().copied().filter(|id| !evaluate::is_up(core, *id)).collect();
    let why = match if down.is_empty() { &silent[..] } else { &down[..] } {
        [old] => return Ok(*old),
        [] => format!(
            "node {} has no role, and every storage node is up, so there is nothing to replace. To move a role to this node, run \
             `garage-holdfast replace` for the old node first. To add a node, use `garage layout assign`",
            node.short()
        ),
        many => format!(
            "storage nodes {} do not answer, and an identity is replaced only while all other nodes are up: start those that still \
             have their disks, and do not wipe any",
            many.iter().map(NodeId::short).collect::<Vec<_>>().join(" and ")
        ),
    };
    Err(Failure::with(code::ACT, why))
}

/// R27: a disk that missed deletions would bring the deleted objects back.
pub(super) const fn has_metadata(sizes: TableSizes) -> bool {
    sizes.buckets > 0 || sizes.objects > 0 || sizes.block_refs > 0
}

/// Whether the old identity is known to have run on another machine than the new one.
pub(super) fn is_elsewhere(hostnames: [Option<&str>; 2], last_address: Option<&str>, address: &str) -> bool {
    match hostnames {
        _ if last_address == Some(address) => false,
        [Some(old), Some(new)] => old != new,
        _ => last_address.is_some(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use holdfast_crds::ids::LayoutVersion;
    use holdfast_crds::reports::status::Time;
    use holdfast_reconciler::garage::Tracker;
    use holdfast_reconciler::observe::Partition;

    use super::*;
    use crate::may_stop::tests::{Change, backlog, changed, core, id, kill};
    use crate::run::Run;

    fn case(node: u8, named: Option<u8>, change: Change, record: &Record) -> Result<Case, String> {
        let (observation, named) = (changed(change), named.map(|byte| id(byte).short()));
        let core = observation.garage.core.as_ref().unwrap();
        classify(id(node), named.as_deref(), &observation, core, record).map_err(|failure| failure.what)
    }

    #[test]
    fn a_node_without_a_role_replaces_the_only_node_that_is_down() {
        let none = Record::new();
        assert_eq!(case(4, None, |observation| kill(observation, 3), &none), Ok(Case::NewIdentity(id(3))));
        assert!(case(4, None, |_| {}, &none).unwrap_err().contains("nothing to replace"));
        let two: Change = |observation| [2, 3].into_iter().for_each(|node| kill(observation, node));
        assert!(case(4, None, two, &none).unwrap_err().contains("do not wipe any"));
        assert!(
            case(4, Some(9), |observation| kill(observation, 3), &none).unwrap_err().contains("has no role")
        );
        assert!(
            case(1, Some(3), |observation| kill(observation, 3), &none)
                .unwrap_err()
                .contains("a role of its own")
        );
    }

    #[test]
    fn a_node_with_its_role_is_told_apart_by_its_disk_and_its_process() {
        let mut record = Record::new();
        assert_eq!(case(1, None, |_| {}, &record), Ok(Case::Running));
        let emptied: Change = |observation| {
            let disk = Partition { available: (1 << 41) - 4096, total: 1 << 41 };
            core(observation).nodes.get_mut(&id(1)).unwrap().data_partition = Some(disk);
        };
        assert_eq!(case(1, None, emptied, &record), Ok(Case::Emptied));
        let since = Time::new(jiff::Timestamp::UNIX_EPOCH);
        record.runs.insert(id(1), Run { mark: "earlier".to_owned(), since });
        assert_eq!(case(1, None, |_| {}, &record), Ok(Case::Restarted));
    }

    #[test]
    fn a_swap_without_a_record_is_adopted_only_for_the_node_that_is_being_filled() {
        let swapped: Change = |observation| {
            let old = LayoutVersion(1);
            let tracker = Tracker { ack: old, sync: old, sync_ack: old };
            core(observation).history.trackers = Some([1, 2, 3, 9].map(|node| (id(node), tracker)).into());
            backlog(observation, 3).refs_synced = 10_000;
        };
        assert_eq!(case(3, None, swapped, &Record::new()), Ok(Case::Swapped(id(9))));
        assert_eq!(case(1, None, swapped, &Record::new()), Ok(Case::Running));
    }

    #[test]
    fn a_role_that_was_moved_as_told_is_recognized_after_the_layout_has_settled() {
        let record = Record { manual_swaps: [(id(3), id(9)), (id(2), id(1))].into(), ..Record::new() };
        assert_eq!(case(3, None, |_| {}, &record), Ok(Case::Swapped(id(9))));
        assert_eq!(case(2, None, |_| {}, &record), Ok(Case::Running), "node 1 still has its role");
    }

    #[test]
    fn another_machine_is_known_by_its_hostname_or_its_address() {
        assert!(is_elsewhere([Some("a"), Some("b")], None, "b:3903"));
        assert!(is_elsewhere([None, Some("b")], Some("a:3903"), "b:3903"));
        assert!(
            !is_elsewhere([Some("a"), Some("b")], Some("b:3903"), "b:3903"),
            "a container's new hostname"
        );
        assert!(!is_elsewhere([Some("a"), Some("a")], Some("c:3903"), "b:3903"), "a Pod's new address");
    }
}
