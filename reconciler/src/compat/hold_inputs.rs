//! The inputs of a hold in the form of earlier releases, in which the switch of every member is described as a Node's label.
#![allow(missing_docs, reason = "`HoldFacts`, `Machine` and `ActivationLabel` document the fields")]

use holdfast_crds::ids::{KubernetesNodeName, MemberName, MemberRef, NodeId};
use holdfast_crds::reports::status::{NodeLocalService, Time};

use crate::backend::claims::switch::{RUNNING, Replicas};
use crate::backend::node_local::absence;
use crate::backend::node_local::switch::ActivationLabel;
use crate::backend::{LiveState, Machine, Switch};
use crate::operations::maintenance::hold::{self, Annotation, HoldFacts, HoldStep, MemberPod, Others};

/// A precondition, with the reason if it does not hold.
pub type Judged = Result<(), String>;

/// The earlier name of [`MemberPod`].
pub type PairPod = MemberPod;

/// The member's switch and its machine. For a member on claims, `uid` is that of its StatefulSet, and `label` is its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct NodeFacts {
    pub name: Option<String>,
    pub is_deleted: bool,
    pub shared_with: Option<MemberName>,
    pub uid: String,
    pub resource_version: String,
    pub label: Option<String>,
    pub has_labels: bool,
    pub ready: bool,
    pub ready_since: Option<Time>,
    pub heartbeat: Option<Time>,
    pub out_of_service: bool,
    pub boot_id: Option<String>,
}

/// What a hold decides from.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Facts {
    pub now: Time,
    pub clock: Option<&'static str>,
    pub pair: MemberName,
    pub namespace: String,
    pub request: Request,
    pub kept: Judged,
    pub acknowledged: Option<NodeId>,
    pub allowed: Judged,
    pub free: Judged,
    pub observed: Judged,
    pub health: Judged,
    pub layout: Judged,
    pub rest_layout: Judged,
    pub members: Judged,
    pub cordoned: Vec<KubernetesNodeName>,
    pub room: Judged,
    pub proof: Judged,
    pub one_copy: bool,
    pub rest: Judged,
    pub rest_proof: Result<bool, String>,
    pub broken: Option<String>,
    pub others: Others,
    pub label_key: String,
    pub token: Result<String, String>,
    pub pools_managed: bool,
    pub node: Result<NodeFacts, String>,
    pub pods: Result<Vec<PairPod>, String>,
    pub process_ended: bool,
    pub identity: Option<NodeId>,
    pub is_up: Option<bool>,
    pub is_silent: bool,
    pub own_served: bool,
    pub is_back: Judged,
    pub other_identity: Option<NodeId>,
    pub other_serves: bool,
    pub has_clients: bool,
}

/// What the hold annotation says about the member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    Stands,
    Gone,
    Differs,
}

/// The message for a pool member whose Node object is gone.
pub fn no_node(member: &MemberName) -> String {
    absence::no_node(&member.node)
}

/// Plans one reconcile of a hold.
pub fn step(facts: &Facts, previous: &NodeLocalService) -> HoldStep {
    hold::plan(&convert(facts.clone()), previous)
}

fn convert(old: Facts) -> HoldFacts {
    HoldFacts {
        state: old.node.clone().map(|node| state(&old, node)),
        shared_with: old.node.ok().and_then(|node| node.shared_with),
        request: match old.request {
            Request::Stands => Annotation::Matches,
            Request::Gone => Annotation::Absent,
            Request::Differs => Annotation::Differs,
        },
        member: old.pair,
        free_space: old.room,
        fault: old.broken,
        startable: old.token.map(drop),
        manages: old.pools_managed,
        now: old.now,
        clock: old.clock,
        kept: old.kept,
        acknowledged: old.acknowledged,
        allowed: old.allowed,
        free: old.free,
        observed: old.observed,
        health: old.health,
        layout: old.layout,
        rest_layout: old.rest_layout,
        members: old.members,
        cordoned: old.cordoned,
        proof: old.proof,
        one_copy: old.one_copy,
        rest: old.rest,
        rest_proof: old.rest_proof,
        others: old.others,
        pods: old.pods,
        process_ended: old.process_ended,
        identity: old.identity,
        is_up: old.is_up,
        is_silent: old.is_silent,
        own_served: old.own_served,
        is_back: old.is_back,
        other_identity: old.other_identity,
        other_serves: old.other_serves,
        evictions_blocked: Ok(()),
        turn: Ok(()),
        has_clients: old.has_clients,
        namespace: old.namespace,
    }
}

fn state(old: &Facts, read: NodeFacts) -> LiveState {
    let NodeFacts { name, is_deleted, ready, ready_since, heartbeat, out_of_service, boot_id, .. } = read;
    let switch = match old.pair.typed() {
        MemberRef::Pool { node, .. } => Switch::Label(ActivationLabel {
            node: node.clone(),
            uid: read.uid,
            resource_version: read.resource_version,
            has_labels: read.has_labels,
            key: old.label_key.clone(),
            value: read.label,
            token: old.token.clone().ok(),
        }),
        MemberRef::Claims { garage_node } => Switch::Replicas(Replicas {
            namespace: old.namespace.clone(),
            name: garage_node.to_owned(),
            uid: read.uid,
            // Any value means that the member is not stopped.
            count: read.label.map_or(0, |count| count.parse().unwrap_or(RUNNING).max(RUNNING)),
        }),
    };
    LiveState {
        switch,
        machine: Machine { name, is_deleted, ready, ready_since, heartbeat, out_of_service, boot_id },
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]

    use holdfast_crds::reports::status::ServicePhase;
    use rstest::rstest;

    use super::*;
    use crate::act::{Action, Kind};

    #[rstest]
    #[case("fast/kn-3", "token", Kind::Node, "/metadata/labels/active")]
    #[case("site-storage-0", "1", Kind::StatefulSet, "/spec/replicas")]
    fn the_earlier_inputs_stop_a_member_only_if_the_preconditions_hold(
        #[case] name: &str,
        #[case] running: &str,
        #[case] kind: Kind,
        #[case] path: &str,
    ) {
        let now = Time::new(jiff::Timestamp::UNIX_EPOCH);
        let mut facts = Facts {
            now,
            pair: name.parse::<holdfast_crds::ids::HoldRequest>().unwrap().0,
            namespace: "objects".to_owned(),
            request: Request::Stands,
            label_key: "active".to_owned(),
            token: Ok(running.to_owned()),
            node: Ok(NodeFacts {
                uid: "uid".to_owned(),
                label: Some(running.to_owned()),
                ..NodeFacts::default()
            }),
            pods: Ok(Vec::new()),
            cordoned: Vec::new(),
            rest_proof: Ok(true),
            pools_managed: true,
            others: Others { missed: Ok(0), lacks: None, made_up_after: 1400 },
            kept: Ok(()),
            allowed: Ok(()),
            free: Ok(()),
            observed: Ok(()),
            health: Ok(()),
            layout: Ok(()),
            rest_layout: Ok(()),
            members: Ok(()),
            room: Ok(()),
            proof: Ok(()),
            rest: Ok(()),
            is_back: Ok(()),
            clock: None,
            acknowledged: None,
            broken: None,
            identity: None,
            is_up: None,
            other_identity: None,
            one_copy: false,
            process_ended: false,
            is_silent: false,
            own_served: false,
            other_serves: false,
            has_clients: false,
        };
        let service = NodeLocalService { phase: ServicePhase::Deactivating, ..hold::begin(&facts.pair, now) };
        let actions = step(&facts, &service).actions;
        let [Action::Patch { target, patch, .. }] = actions.as_slice() else { panic!("{actions:?}") };
        assert_eq!((target.kind, patch.0.last().unwrap().path().as_str()), (kind, path));

        facts.room = Err("a disk is full".to_owned());
        assert_eq!(step(&facts, &service).actions, []);
    }
}
