//! What `replace` tells the administrator: the plan, the manual steps and what may follow. Pure.

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::shell::quote;
use holdfast_crds::text::units::decimal_size;
use holdfast_reconciler::observe::{Core, Role, evaluate};

use super::case::Case;
use crate::access::Address;
use holdfast_terminal::style::span;

const REFILL: &str = "raise its resync settings for the refill, and restore them afterwards";
const PROVE: &str = "verify that every block is on every node that should store it";

/// The manual steps from a stopped Garage to one that answers again.
fn bring_back(address: &Address) -> String {
    format!(
        "  1. With Garage stopped on that node, replace the disk. Keep the old disk unchanged.
  2. If you kept the metadata disk, delete the file data_layout in metadata_dir, or Garage rejects the empty data disk.
     If the metadata is lost, leave metadata_dir empty. The node then gets a new identity.
  3. Start Garage with the same garage.toml. Do not change the layout.
  4. Run `garage-holdfast replace {}` with the same flags again.",
        quote(&address.to_string())
    )
}

/// No process answers at the address. `core` is what the other nodes report, if any answered.
pub(super) fn no_process(address: &Address, why: &str, core: Option<&Core>, factor: Option<u32>) -> String {
    let head = format!("nobody answers at {address} ({why})");
    let Some(core) = core.filter(|core| !core.layout.roles.is_empty()) else {
        return format!(
            "{head}, and no other node was reached: add one with --nodes, and check with `garage-holdfast status` that all others \
             are up. If only this node's disk has failed:\n{}",
            bring_back(address)
        );
    };
    let down: Vec<NodeId> = evaluate::storage_nodes(core).filter(|id| !evaluate::is_up(core, *id)).collect();
    let state = match down[..] {
        _ if factor == Some(1) => return format!("{head}. {ONLY_COPY}"),
        [] => {
            return format!(
                "{head}, but Garage sees every storage node up: check the address. If the node stopped just now, run this command \
                 again in a minute"
            );
        }
        [one] => format!("Storage node {} is down, and all others are up", known_as(core, one, None)),
        _ => {
            let down: Vec<String> = down.iter().map(|id| known_as(core, *id, None)).collect();
            return format!(
                "{head}. Storage nodes {} are down. Do not wipe any disk: first start every node that still has its data",
                down.join(" and ")
            );
        }
    };
    format!(
        "{head}. {state}. Check that {address} is that node's address. If it is, and its disk has failed:\n{}",
        bring_back(address)
    )
}

pub(super) const ONLY_COPY: &str = "replication_factor is 1, so no other node has this node's data: copy the old disk to the new \
     one, or restore a backup";

/// An identity with what is remembered of its machine.
pub(super) fn known_as(core: &Core, id: NodeId, address: Option<&str>) -> String {
    let state = core.nodes.get(&id);
    let seen = state.and_then(|state| i64::try_from(state.last_seen_secs_ago?).ok());
    let known = [
        state.and_then(|state| state.hostname.as_ref()).map(|name| format!("hostname {name:?}")),
        address.map(|address| format!("last at {address}")),
        seen.map(|seconds| format!("last seen {} ago", span(seconds))),
    ];
    let known: Vec<String> = known.into_iter().flatten().collect();
    if known.is_empty() { id.short() } else { format!("{} ({})", id.short(), known.join(", ")) }
}

/// The plan for a node that has no role yet. `old` describes the identity that it replaces.
pub(super) fn swap_plan(address: &Address, new: NodeId, old: &str, role: &Role, core: &Core) -> String {
    let capacity = role.capacity.unwrap_or(0);
    format!(
        "{address} has a new identity, so its metadata was lost or it is a new machine.
  old identity  {old}
  new identity  {}
  role to copy  zone {:?}, capacity {} ({capacity} bytes), tags {:?}
This command will:
  - give that role to the new identity and remove the old one, in layout version {}
  - settle the layout without allowing missing data; until then, one more failure stops the cluster
  - {REFILL}
  - {PROVE}",
        new.short(),
        role.zone,
        decimal_size(capacity),
        role.tags,
        core.layout.version.next()
    )
}

/// The plan for a node that has its role.
pub(super) fn plan(address: &Address, node: NodeId, case: Case) -> String {
    let node = node.short();
    let unknown = "Garage does not report whether a data disk is empty, so the proof finds that out";
    let (found, settle) = match case {
        Case::Running => (format!("still runs with its identity {node}. Do not stop it yet. {unknown}"), ""),
        Case::Restarted => {
            (format!("has its role and the identity {node}, and may be on a new data disk. {unknown}"), "")
        }
        Case::Emptied => {
            (format!("has kept its identity {node}, and its data disk is empty or nearly so"), "")
        }
        Case::NewIdentity(old) | Case::Swapped(old) => (
            format!("has the identity {node}, which already has the role of {}", old.short()),
            "  - settle the layout without allowing missing data\n",
        ),
    };
    let if_needed = if case.is_empty() { "" } else { "if it lacks many blocks, " };
    format!(
        "{address} {found}.\nThis command changes no role. It will:\n{settle}  - {if_needed}{REFILL}\n  - {PROVE}, and fetch \
         those that are missing"
    )
}

/// What to do with a verified node whose disk was not replaced yet.
pub(super) fn may_replace_now(address: &Address, factor: usize) -> String {
    let two = if factor == 2 {
        " With replication_factor 2, clients cannot write while it is stopped."
    } else {
        ""
    };
    format!(
        "All other nodes have their copies, so you may stop this one now, provided that nothing fails before you do.{two}\n{}",
        bring_back(address)
    )
}

/// What may follow a finished replacement.
pub(super) fn next(address: &Address, node: NodeId, case: Case, rpc: Option<std::net::SocketAddr>) -> String {
    let done = "You may now discard the old disk and start on the next node.";
    let (Case::NewIdentity(old) | Case::Swapped(old)) = case else {
        return format!("Refilled: {address} has all of its blocks again. {done}");
    };
    let at = rpc.map_or_else(|| "HOST:PORT".to_owned(), |rpc| rpc.to_string());
    format!(
        "Replaced: {address} runs as {} in place of {old}, and has all of its blocks. {done}\n\
         Never start Garage on the old metadata disk again: it could bring deleted objects back.\n\
         If bootstrap_peers in any garage.toml names {old}, change that entry to \"{node}@{at}\". No restart is needed.",
        node.short(),
        old = old.short(),
    )
}
