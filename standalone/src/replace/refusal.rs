//! The message when a precondition of the swap does not hold: the operator's reason, with a next step that applies here. Pure.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;
use holdfast_crds::text::shell::quote;
use holdfast_crds::text::units::decimal_size;
use holdfast_reconciler::observe::{Core, GarageView, evaluate};
use holdfast_reconciler::operations::maintenance::refill::Waits;

use super::target::Target;
use super::text::known_as;

const AGAIN: &str = "Fix that, and run the same command again";

/// Why the role was not moved.
#[derive(Debug)]
pub(super) struct Refusal {
    pub text: String,
    /// Whether the text has the commands with which an administrator moves the role.
    pub is_manual: bool,
}

pub(super) fn explain(
    (reason, why): &Waits,
    factor: usize,
    garage: &GarageView,
    old: NodeId,
    target: &Target,
) -> Refusal {
    let sentence = if why.ends_with(['.', '?']) { why.clone() } else { format!("{why}.") };
    let core = garage.core.as_ref().ok();
    let manual = core.and_then(|core| match reason {
        Reason::WaitingForQuorum if factor == 2 => with_two_copies(garage, core, old, target),
        Reason::WaitingForRoom => Some(format!("{sentence} {}", with_smaller_disk(core, old, target)?)),
        _ => None,
    });
    if let Some(text) = manual {
        return Refusal { text, is_manual: true };
    }
    let next = match (reason, core) {
        (Reason::WaitingForOldIdentity, Some(core)) if evaluate::is_seen_up(garage, core, old) => still_up(core, old),
        (Reason::WaitingForPeers, _) => {
            "Check that it has the cluster's rpc_secret and replication_factor, and that the nodes can reach each other's RPC port"
                .to_owned()
        }
        (Reason::ForeignStagedChanges, _) => "`garage layout revert --yes` reverts them".to_owned(),
        _ => AGAIN.to_owned(),
    };
    Refusal { text: format!("{sentence} {next}"), is_manual: false }
}

/// The progress line while a precondition may still come to hold. With two copies, the operator's text points to its own runbook.
pub(super) fn waiting((reason, why): &Waits, factor: usize) -> String {
    let is_quorum_of_two = *reason == Reason::WaitingForQuorum && factor == 2;
    format!("waiting: {}\n", if is_quorum_of_two { "the nodes do not have a quorum" } else { why })
}

/// Never advises stopping a node: that may be the second one to go down, and no proof has covered it.
fn still_up(core: &Core, old: NodeId) -> String {
    let down: Vec<NodeId> =
        evaluate::storage_nodes(core).filter(|id| *id != old && !evaluate::is_up(core, *id)).collect();
    match down[..] {
        [] => "If it has just lost power, run the same command again in a minute. If it runs, first run `garage-holdfast replace` \
               with its address, which says when you may stop it"
            .to_owned(),
        [one] => format!(
            "Do not stop it: storage node {} is down. If that is the one to replace, use --old-identity {}",
            known_as(core, one, None),
            one.short()
        ),
        _ => format!(
            "Do not stop it: storage nodes {} are down. First start every node that still has its data",
            down.iter().map(|id| known_as(core, *id, None)).collect::<Vec<_>>().join(" and ")
        ),
    }
}

/// The steps if only the old identity keeps the partitions from their quorum. They allow missing data, so any other fault comes first.
fn with_two_copies(garage: &GarageView, core: &Core, old: NodeId, target: &Target) -> Option<String> {
    let living: BTreeSet<NodeId> = evaluate::storage_nodes(core).filter(|id| *id != old).collect();
    if core.layout.roles.keys().any(|id| *id != old && !evaluate::is_up(core, *id))
        || !evaluate::peers_missed(garage.peer_views.as_ref(), living.iter().copied(), &living).is_empty()
    {
        return None;
    }
    Some(format!(
        "with replication_factor 2, the layout cannot settle without the old identity, and only you can decide to continue with the \
         one remaining copy. Stop all clients, and run these commands on a healthy node:\n{}\n  garage layout skip-dead-nodes \
         --version {} --allow-missing-data\nThen run this command again, with --old-identity {}",
        commands(core, old, target, u64::MAX)?,
        core.layout.version.next(),
        old.short()
    ))
}

/// The steps if the new disks have free space, and the data disk is smaller than the role.
fn with_smaller_disk(core: &Core, old: NodeId, target: &Target) -> Option<String> {
    let new = core.nodes.get(&target.node).filter(|new| evaluate::room(new) == evaluate::Room::Enough)?;
    let size = new.data_partition?.total;
    Some(format!(
        "If it is, and its {} are enough for this node's share of the data, move the role yourself with that capacity:\n{}\nThen \
         run this command again at once, with --old-identity {}",
        decimal_size(size),
        commands(core, old, target, size)?,
        old.short()
    ))
}

/// Garage's commands that move the role, with a capacity of at most `most` bytes.
fn commands(core: &Core, old: NodeId, target: &Target, most: u64) -> Option<String> {
    let (new, at) = (target.node, target.rpc.map_or_else(|| "HOST:PORT".to_owned(), |rpc| rpc.to_string()));
    let role = core.layout.roles.get(&old)?;
    let tags: String = role.tags.iter().flat_map(|tag| [" --tag=".to_owned(), quote(tag)]).collect();
    Some(format!(
        "  garage node connect {}\n  garage layout assign {} --zone={} --capacity={}{tags} --replace {}\n  garage layout apply --version {}",
        quote(&format!("{new}@{at}")),
        new.short(),
        quote(&role.zone),
        role.capacity?.min(most),
        old.short(),
        core.layout.version.next()
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use holdfast_reconciler::observe::Partition;

    use super::*;
    use crate::access::Address;
    use crate::may_stop::tests::{Change, changed, core, id, kill};

    /// Node 4 is to replace node 3.
    fn refused(reason: Reason, why: &str, factor: usize, change: Change) -> Refusal {
        let address = Address::parse("127.0.0.1", 3903).unwrap();
        let target = Target { address, node: id(4), rpc: None, hostname: None, sizes: None };
        explain(&(reason, why.to_owned()), factor, &changed(change).garage, id(3), &target)
    }

    #[test]
    fn the_wrong_old_identity_is_never_to_be_stopped() {
        let text = refused(Reason::WaitingForOldIdentity, "up", 3, |observation| kill(observation, 2)).text;
        assert!(
            text.contains("Do not stop it") && text.ends_with("--old-identity 0202020202020202"),
            "{text}"
        );
        assert!(
            refused(Reason::WaitingForOldIdentity, "up", 3, |_| {}).text.contains("when you may stop it")
        );
    }

    #[test]
    fn a_smaller_disk_gets_its_own_capacity_and_a_full_one_no_commands() {
        let smaller = refused(Reason::WaitingForRoom, "mounted?", 3, |observation| {
            let disk = Partition { available: 4_000_000_000, total: 5_000_000_000 };
            core(observation).nodes.get_mut(&id(4)).unwrap().data_partition = Some(disk);
        });
        assert!(
            smaller.text.starts_with("mounted? If") && smaller.text.contains("--capacity=5000000000 "),
            "{smaller:?}"
        );
        let full = refused(Reason::WaitingForRoom, "full", 3, |observation| {
            core(observation).nodes.get_mut(&id(4)).unwrap().data_partition.as_mut().unwrap().available = 0;
        });
        assert_eq!((full.is_manual, full.text), (false, format!("full. {AGAIN}")));
    }

    #[test]
    fn missing_data_is_allowed_only_with_two_copies_and_every_other_node_up() {
        let why = "see the runbook";
        let alone = refused(Reason::WaitingForQuorum, why, 2, |observation| kill(observation, 3));
        assert!(alone.text.contains("--allow-missing-data") && !alone.text.contains(why), "{alone:?}");
        let two: Change = |observation| [2, 3].into_iter().for_each(|node| kill(observation, node));
        assert!(!refused(Reason::WaitingForQuorum, why, 2, two).is_manual);
        assert!(!refused(Reason::WaitingForQuorum, why, 3, |observation| kill(observation, 3)).is_manual);
    }
}
