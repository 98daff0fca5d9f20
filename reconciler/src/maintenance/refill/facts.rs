//! Derives the inputs of a replacement from an observation.

use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::{HostPathClaim, annotation, tag};
use holdfast_crds::requests::ReplaceRequest;
use holdfast_crds::status::{NodeLocalService, ServicePhase, Time};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::{Facts, Judged, NewProcess, Pins, Successor, Waits, Write, successor};
use crate::act::{Kind, PatchBuilder, Target};
use crate::cluster_facts;
use crate::maintenance::member::{self, Input, Pairs};
use crate::observe::judge;
use crate::site::condition::{Problem, hindrance};
use crate::site::membership::{Member, Members};
use crate::site::model::Site;
use crate::site::{gate, identity, record};

/// Reads what a refill of a pair decides from. `allowed` is admission's verdict on what stands.
pub fn read<'a>(
    input: &Input<'a>,
    pair: &Pair,
    request: Option<&'a ReplaceRequest>,
    previous: Option<&NodeLocalService>,
    allowed: Judged,
    now: Time,
) -> Facts<'a> {
    let kubernetes = &input.observation.kubernetes;
    let unknown = || "the members of the pools are not known".to_owned();
    let mut facts = Facts {
        now,
        pair: pair.clone(),
        request,
        allowed,
        free: cluster_facts::other_hands(kubernetes).map_or(Ok(()), |busy| Err(busy.what)),
        garage: &input.observation.garage,
        factor: 0,
        successor: None,
        left: Vec::new(),
        process: Err(unknown()),
        pod_uid: None,
        used_by: None,
        old_disk: None,
        rpc_tag: None,
        pools_managed: input.settings.manage,
        introduce_at: None,
        pins: Err(unknown()),
        dry_run: input.dry_run.clone(),
    };
    let read = member::with_members(input, |site, members, problems| {
        facts.factor = site.factor;
        let records = record::read_all(kubernetes).unwrap_or_default();
        let old = records.get(pair);
        facts.old_disk =
            old.and_then(|record| record.value["status"]["dataPartition"]["total"].as_str()?.parse().ok());
        facts.successor = successor(input, site, members, problems, previous, &facts);
        if facts.successor.is_some() {
            let node = kubernetes.nodes.get(pair.node.as_str()).map(AsRef::as_ref);
            facts.left = successor::left(site, pair, node, old);
        }
        let who = match &facts.successor {
            None => pair.clone(),
            Some(Ok(successor)) => successor.pair.clone(),
            Some(Err((_, why))) => {
                (facts.process, facts.pins) = (Err(why.clone()), Err(why.clone()));
                return;
            }
        };
        match member::absent(input, site, members, problems, &who) {
            Some(why) => (facts.process, facts.pins) = (Err(why.clone()), Err(why)),
            None => of_pair(input, site, members, &who, previous, &mut facts),
        }
        if let Some(why) = member::left_alone(site, members, problems, &who) {
            facts.process = Err(why);
        }
    });
    if let Err(why) = read {
        (facts.process, facts.pins) = (Err(why.clone()), Err(why));
    }
    facts
}

/// R12: who takes the place of a pair that has no Node. From the moment that the layout is changed it is the one on record, even if
/// the old machine comes back.
fn successor(
    input: &Input<'_>,
    site: &Site,
    members: &Members<'_>,
    problems: &[Problem],
    previous: Option<&NodeLocalService>,
    facts: &Facts<'_>,
) -> Option<Result<Successor, Waits>> {
    let under_way = previous.filter(|service| service.moves_identity());
    let found = match under_way {
        Some(service) => Ok(service.successor()?),
        None if !input.settings.manage || !member::is_gone(site, members, &facts.pair) => return None,
        None => {
            let core = facts.garage.core.as_ref().ok()?;
            let waits = |service: &&NodeLocalService| {
                service.phase == ServicePhase::Waiting && service.pair().as_ref() == Some(&facts.pair)
            };
            let noted = previous.filter(waits);
            let noted = noted.and_then(NodeLocalService::successor);
            successor::find(members, problems, core, &facts.pair, facts.request?.old_node_id, noted.as_ref())
        }
    };
    Some(found.and_then(|pair| successor::with_role(site, members, pair)))
}

fn of_pair(
    input: &Input<'_>,
    site: &Site,
    members: &Members<'_>,
    who: &Pair,
    previous: Option<&NodeLocalService>,
    facts: &mut Facts<'_>,
) {
    let Some(member) = members.all.get(who) else { return };
    let live = input.live.filter(|live| live.pair == *who);
    let kubernetes = &input.observation.kubernetes;
    let replaced = kubernetes.cluster.replaced_identities();
    facts.process = if live.is_none() && facts.successor.is_some() {
        Err(format!("{who} will replace it, and the operator checks that member next"))
    } else {
        proven(site, member, live, facts.now.timestamp())
            .and_then(|process| has_no_past(member, process, &replaced))
    };
    facts.pod_uid = member.process.as_ref().map(|process| process.incarnation.pod_uid.clone());
    facts.rpc_tag =
        identity::public_address(site, member).map(|address| format!("{}{address}", tag::RPC_ADDRESS));
    if let Ok(core) = &facts.garage.core {
        let others = members.all.values().filter(|other| other.pair != *who);
        facts.introduce_at = others
            .filter_map(|other| other.process.as_ref())
            .find(|process| process.id.is_some_and(|id| judge::is_up(core, id)))
            .map(|process| process.admin);
    }
    let recorded = previous
        .filter(|service| service.moves_identity())
        .and_then(|service| service.replacement.as_ref()?.new_node_id);
    let new = recorded.or(facts.process.as_ref().ok().map(|process| process.id));
    facts.used_by = new.and_then(|new| used_by(input, member, new));
    facts.pins = match new {
        Some(new) => pins(site, member, live, new),
        None => Err("the new identity is not known".to_owned()),
    };
}

/// The disk of a member whose role went to another one knows nothing of what was deleted since.
fn has_no_past(member: &Member<'_>, process: NewProcess, replaced: &[NodeId]) -> Result<NewProcess, String> {
    if replaced.contains(&process.id) {
        return Err(identity::has_a_past(&member.pair, process.id));
    }
    Ok(process)
}

/// R8: the exact current Pod of the current DaemonSet on that Node, running, whose own Admin API answered.
fn proven(
    site: &Site,
    member: &Member<'_>,
    live: Option<&Pairs>,
    now: Timestamp,
) -> Result<NewProcess, String> {
    let pair = &member.pair;
    if !member.is_active(site) {
        return Err(format!("the Node of {pair} does not have the current activation label"));
    }
    let Some(pod) = member.pod else { return Err(format!("{pair} has no Pod")) };
    let name = pod.name_any();
    if !gate::is_from_template(member, pod) {
        return Err(format!("Pod {name} of {pair} uses an older template; delete it"));
    }
    let claims = |claim: &HostPathClaim| {
        let paths = member.pool.host_paths();
        paths.iter().all(|path| claim.host_paths().contains(&holdfast_crds::names::clean_path(path)))
    };
    if !member.claim.as_ref().is_some_and(claims) {
        return Err(format!("the HostPath claim of {pair} does not cover the pool's directories"));
    }
    let live =
        live.ok_or_else(|| "its Pods were not read".to_owned())?.pods.as_ref().map_err(Clone::clone)?;
    let [only] = live.as_slice() else {
        return Err(format!("{pair} has {} Pods; wait until it has one", live.len()));
    };
    if only.metadata.uid != pod.metadata.uid || only.metadata.deletion_timestamp.is_some() {
        return Err(format!("the Pod of {pair} is being changed"));
    }
    let Some(process) = &member.process else {
        let why = hindrance(site, member, now);
        return Err(why.unwrap_or_else(|| format!("Pod {name} of {pair} is not running")));
    };
    match process.id {
        Some(id) => Ok(NewProcess { id, rpc: process.rpc }),
        None => Err(format!("Pod {name} of {pair} has not reported its identity")),
    }
}

/// Another GarageNode that names the identity anywhere.
fn used_by(input: &Input<'_>, member: &Member<'_>, new: NodeId) -> Option<String> {
    let own = member.record.map(|record| record.name.as_str());
    let nodes = input.observation.kubernetes.garage_nodes.as_ref()?;
    nodes
        .iter()
        .find(|(name, node)| {
            Some(name.as_str()) != own
                && (node.node_id() == Some(new) || node.recovery_pin() == Ok(Some(new)))
        })
        .map(|(name, _)| name.clone())
}

/// The pair's records, and the writes that move them to an identity.
fn pins(site: &Site, member: &Member<'_>, live: Option<&Pairs>, new: NodeId) -> Result<Pins, String> {
    let pair = &member.pair;
    let record = member.record.ok_or_else(|| format!("{pair} has no GarageNode"))?;
    let node = live.ok_or_else(|| "its Node was not read".to_owned())?.node.as_ref().map_err(Clone::clone)?;
    let node = node.as_ref().ok_or_else(|| format!("Node {} does not exist", pair.node))?;
    let claim_key = site.id.host_path_claim_annotation(&pair.pool);
    let identity_key = site.id.identity_annotation(&pair.pool);
    let annotations = node.annotations();
    let mut claim = match annotations.get(&claim_key).map(|text| HostPathClaim::parse(text)) {
        Some(Ok(claim)) => claim,
        Some(Err(error)) => return Err(format!("the HostPath claim of {pair} cannot be read: {error}")),
        // The Node object was made anew: it is claimed again with the identity that it has now.
        None => HostPathClaim::new(&site.id, &pair.pool, member.pool.host_paths()),
    };
    let current = |key: &str| annotations.get(key).map(String::as_str);
    let named = [claim.garage_node_id, current(&identity_key).and_then(|id| id.parse().ok())];
    claim.garage_node_id = Some(new);
    let move_node = PatchBuilder::new()
        .unchanged(&node.uid().unwrap_or_default(), &node.resource_version().unwrap_or_default())
        .ensure_map("annotations", node.metadata.annotations.is_some())
        .set_entry("annotations", &claim_key, current(&claim_key), claim.to_annotation())
        .set_entry("annotations", &identity_key, current(&identity_key), new.to_string());
    let target = Target::namespaced(Kind::GarageNode, &site.id.namespace, &record.name);
    let on_record = || PatchBuilder::new().unchanged(record.uid(), record.resource_version());
    let has_annotations = record.value["metadata"]["annotations"].is_object();
    let move_pin = on_record().ensure_map("annotations", has_annotations).set_entry(
        "annotations",
        annotation::node::RECOVERY_PIN,
        record.annotation(annotation::node::RECOVERY_PIN),
        new.to_string(),
    );
    let move_status = if record.value["status"].is_object() {
        on_record().add(["status", "nodeId"], new.to_string())
    } else {
        on_record().add(["status"], serde_json::json!({ "nodeId": new.to_string() }))
    };
    let write = |target: &Target, status, patch: PatchBuilder| Write::Patch {
        target: target.clone(),
        status,
        patch: patch.build(),
    };
    Ok(Pins {
        node: named,
        pin: record.pin(),
        status: record.node_id(),
        move_node: write(&Target::node(pair.node.as_str()), false, move_node),
        move_pin: write(&target, false, move_pin),
        move_status: write(&target, true, move_status),
    })
}
