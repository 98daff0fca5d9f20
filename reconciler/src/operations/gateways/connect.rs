//! E4: which gateways may meet the storage nodes, and where each side dials the other.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::GatewayReason as Reason;
use k8s_openapi::api::core::v1::Pod;

use super::facts::{Finding, GatewayFacts, OwnView, Storage};
use super::roster::{Gateway, Process};
use crate::act::Dial;
use crate::garage::{Dialed, Role};
use crate::observe::evaluate;
use crate::observe::kubernetes::container_port;
use crate::operations::federation;
use crate::site_objects::load;

const RPC_PORT: u16 = 3901;

/// A node exits when it meets one with a higher factor.
pub(super) fn check_factor(storage: &Storage, what: &str, factor: usize) -> Result<(), Finding> {
    if factor == storage.factor {
        return Ok(());
    }
    let why = format!(
        "{what} the replication factor {factor}, and the storage nodes have {0}. The nodes with the lower one would exit; set \
         spec.replication.factor to {0}",
        storage.factor
    );
    Err((Reason::FactorDiffers, why))
}

/// Why this gateway must not be connected or get a role. Of two layouts, Garage keeps the one with the higher version.
pub(super) fn check(
    facts: &GatewayFacts<'_>,
    storage: &Storage,
    name: &str,
    id: NodeId,
    own: &OwnView,
) -> Result<(), Finding> {
    let foreign = |what: &str| {
        let next = "Unless the storage nodes are the wrong ones, give it a new disk; see 'Give a gateway a new disk' in the manual";
        Err((Reason::ForeignLayout, format!("{name} is not connected, because its disk has {what}. {next}")))
    };
    if storage.role(id).is_some_and(Role::is_storage) {
        let why = format!(
            "{name} runs with the identity of storage node {}; keep that disk, and give the gateway another claim",
            id.short()
        );
        return Err((Reason::ConfigurationInvalid, why));
    }
    if facts.is_anothers(id) {
        return foreign("the identity of a gateway of another GarageCluster");
    }
    let (Some((layout, factor)), theirs) = (&own.layout, &storage.core.layout) else { return Ok(()) };
    let factor = factor.ok_or_else(|| {
        (
            Reason::FactorDiffers,
            format!("{name} does not show its replication factor; check its Garage version"),
        )
    })?;
    check_factor(storage, &format!("{name} runs with"), factor)?;
    // A connected gateway may have heard of a version after the storage nodes were read.
    if layout.roles.is_empty() || storage.hears(id) {
        Ok(())
    } else if !evaluate::storage_nodes(&storage.core).any(|it| layout.roles.contains_key(&it)) {
        foreign("the layout of other storage nodes")
    } else if layout.version >= theirs.version && layout.roles != theirs.roles {
        foreign(&format!(
            "a layout of version {}, which could replace version {} of the storage nodes",
            layout.version, theirs.version
        ))
    } else {
        Ok(())
    }
}

/// The storage nodes that are up, and that this gateway does not reach.
pub(super) fn unreached(storage: &Storage, own: &OwnView) -> Vec<NodeId> {
    let is_unseen = |id: &NodeId| storage.hears(*id) && !own.nodes.get(id).is_some_and(|it| it.is_up);
    evaluate::storage_nodes(&storage.core).filter(is_unseen).collect()
}

/// A node sends requests only over connections that it has opened, so both sides dial.
pub(super) fn dials(facts: &GatewayFacts<'_>, storage: &Storage, gateway: &Gateway<'_>) -> Vec<Dial> {
    let (Some(pod), Some(process @ Process { id, own: Some(own), .. })) = (gateway.pod, &gateway.process)
    else {
        return Vec::new();
    };
    let Some(at) =
        load::admin_address(pod).filter(|_| check(facts, storage, &gateway.name, *id, own).is_ok())
    else {
        return Vec::new();
    };
    let mut all = Vec::new();
    for id in unreached(storage, own) {
        all.extend(of_storage(facts, storage, id).into_iter().map(|address| Dial { at, id, address }));
    }
    let lacks_it = |viewer: NodeId| storage.views.get(&viewer).is_some_and(|view| !view.up.contains(id));
    for endpoint in storage.endpoints.iter().filter(|it| it.node.is_some_and(lacks_it)) {
        all.extend(of_gateway(storage, pod, process).into_iter().map(|address| Dial {
            at: endpoint.address,
            id: *id,
            address,
        }));
    }
    all
}

fn usable(address: Option<SocketAddr>) -> Option<String> {
    address.filter(|it| !it.ip().is_unspecified() && !it.ip().is_loopback()).map(|it| it.to_string())
}

fn of_gateway(storage: &Storage, pod: &Pod, process: &Process<'_>) -> BTreeSet<String> {
    let advertised = usable(process.own.and_then(|own| own.nodes.get(&process.id)?.addr));
    let of_pod = SocketAddr::new(process.incarnation.address, container_port(pod, "rpc").unwrap_or(RPC_PORT));
    (storage.host.is_none() || advertised.is_none())
        .then(|| of_pod.to_string())
        .into_iter()
        .chain(advertised)
        .collect()
}

/// The handshake proves the identity, so a wrong address does no harm.
fn of_storage(facts: &GatewayFacts<'_>, storage: &Storage, id: NodeId) -> BTreeSet<String> {
    let (spec, known) = (&facts.view().cluster.spec, storage.core.nodes.get(&id).and_then(|it| it.addr));
    let mut all: BTreeSet<String> = usable(known).into_iter().collect();
    let peers = spec
        .connect_to
        .iter()
        .flat_map(|it| &it.bootstrap_peers)
        .chain(spec.network.iter().flat_map(|it| &it.bootstrap_peers));
    let named =
        peers.filter_map(|peer| peer.trim().split_once('@')).filter(|(peer, _)| peer.parse() == Ok(id));
    all.extend(named.map(|(_, address)| address.to_owned()));
    if let Some(endpoint) = storage.endpoints.iter().find(|it| it.node == Some(id)) {
        let host = storage.host.clone().unwrap_or_else(|| endpoint.address.ip().to_string());
        all.insert(federation::join(&host, known.map_or(RPC_PORT, |it| it.port()).into()));
    }
    all
}

/// How the last attempts to dial this node have ended, in parentheses.
pub(super) fn attempts(facts: &GatewayFacts<'_>, id: NodeId) -> String {
    let failed =
        facts.attempts.iter().filter(|((node, _), _)| *node == id).filter_map(|((_, address), result)| {
            match result {
                Dialed::Connected => None,
                Dialed::Unresolved => Some(format!("{address} is not found in DNS")),
                Dialed::Unreachable => Some(format!("{address} does not answer")),
                Dialed::Rejected => Some(format!(
                    "{address} ends the handshake: the RPC secrets differ, or it leads to another node"
                )),
            }
        });
    let failed: Vec<String> = failed.collect();
    if failed.is_empty() { String::new() } else { format!(" ({})", failed.join("; ")) }
}
