//! The data that `status` shows for a site, with the next step for each condition.

use std::collections::BTreeMap;

use holdfast_crds::operations::operation::{Activity, Stored};
use holdfast_crds::operations::requests::RequestKind;
use holdfast_crds::reports::conditions::{
    ConditionType, FederationReason, FullyReplicatedReason, OutOfServiceReason, PoolsReason,
};
use holdfast_crds::reports::explain::{Urgency, explain};
use holdfast_crds::reports::snapshots::Snapshots;
use holdfast_crds::reports::status::{NodeLocalService, Phase, Redundancy, Scope, StorageNodes, Time};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_terminal::buckets::Buckets;
use holdfast_terminal::disks::Disks;
use serde::Serialize;

use crate::backend::claims::kept::{self, KeptVolume};
use crate::cluster::SiteView;
use crate::operations::replace_disk::{self, InProgress};
use holdfast_reconciler::site_requests::advice;
use holdfast_reconciler::site_requests::machines::PERMISSIONS;
use holdfast_reconciler::site_requests::notice::{Notice, Reason};
use holdfast_reconciler::site_requests::pending::{Pending, is_hold_requested, pending, proof_is_pending};
use holdfast_terminal::nodes::{Member, Node};

/// A GarageCluster with its GarageNodes.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// What must be known before the rest is read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<Notice>,
    /// `status.phase`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// `status.layoutVersion`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout_version: Option<i64>,
    /// Garage's version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub garage_version: Option<String>,
    /// The request annotations that are set.
    pub requests: BTreeMap<&'static str, String>,
    /// The state of the proof.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
    /// Requests, and ends of requests, that the controller has not taken up yet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<Pending>,
    /// The hold or refill from the status. `safeSince` is omitted once the hold is no longer requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<NodeLocalService>,
    /// The operations that have not ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<Activity>,
    /// The disk replacement that has begun and not ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_replacement: Option<InProgress>,
    /// Why its record cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_replacement_error: Option<String>,
    /// The current or last removal of a member, as in status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removal: Option<holdfast_crds::operations::removal::Removal>,
    /// The current or last rolling rebuild, as in status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<holdfast_crds::operations::rebuild::MemberRebuild>,
    /// What every site of its federation has reported, as in status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub federation: Option<holdfast_crds::operations::federation::Federation>,
    /// Storage nodes and members.
    pub nodes: Vec<Node>,
    /// Its gateways, as in status.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gateways: Vec<holdfast_crds::operations::gateways::Gateway>,
    /// The automatic metadata snapshots of each member that has reported them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub snapshots: BTreeMap<String, Snapshots>,
    /// Its GarageBuckets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buckets: Option<Buckets>,
    /// The space, the corrupt blocks and the scrubs of each storage node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<Disks>,
    /// Conditions.
    pub conditions: Vec<Condition>,
    /// The volumes that `replace-claims` has kept.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kept_volumes: Vec<KeptVolume>,
    /// Why the kept volumes cannot be listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_volumes_error: Option<String>,
}

/// The proof in short.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Proof {
    /// Its phase.
    pub phase: Phase,
    /// Whether the layout has storage nodes elsewhere.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<Scope>,
    /// Counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_nodes: Option<StorageNodes>,
    /// When it started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the phase began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase_started_at: Option<Time>,
    /// When one last completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<Time>,
    /// Last time remaining work decreased.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_progress_at: Option<Time>,
    /// When the next automatic proof starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<holdfast_crds::reports::status::Schedule>,
    /// A request that the leader has not seen yet.
    pub request_pending: bool,
}

/// A condition, and what the table of reasons says of it.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Condition {
    /// Its type.
    #[serde(rename = "type")]
    pub kind: String,
    /// Its status.
    pub status: String,
    /// Its reason.
    pub reason: String,
    /// Its message.
    pub message: String,
    /// Since when.
    pub since: Time,
    /// Whether an administrator must act; absent for another operator's reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub urgency: Option<&'static str>,
    /// What to do next; absent when nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// For the colour.
    #[serde(skip)]
    pub weight: Option<Urgency>,
    /// The open disk replacement causes it, and `next` says so.
    #[serde(skip)]
    pub is_step_of_replacement: bool,
}

/// The complete report of each site. `buckets` is in the same order, or empty.
pub(crate) fn of_sites(sites: &[SiteView], buckets: &[Buckets]) -> Vec<Report> {
    let of_site = |(index, site): (usize, &SiteView)| Report {
        buckets: buckets.get(index).cloned(),
        ..report(&site.cluster, &site.nodes).with(&site.notices).with_volumes(site)
    };
    sites.iter().enumerate().map(of_site).collect()
}

/// Builds the report of one cluster; `nodes` may hold those of others.
pub(crate) fn report(cluster: &GarageCluster, nodes: &[GarageNode]) -> Report {
    let status = cluster.status.clone().unwrap_or_default();
    let namespace = cluster.metadata.namespace.clone().unwrap_or_default();
    let name = cluster.metadata.name.clone().unwrap_or_default();
    let own = nodes
        .iter()
        .filter(|n| n.metadata.namespace.as_deref().unwrap_or_default() == namespace && n.belongs_to(&name));
    let members: Vec<Member> = own
        .clone()
        .filter(|node| node.spec.external.is_none() && !node.is_local_gateway())
        .map(member)
        .collect();
    let disks = crate::operations::content::disks(cluster, &own.clone().collect::<Vec<_>>());
    let operations = Stored::new(cluster, own.clone()).activities();
    let snapshots =
        own.filter_map(|n| Some((n.member()?.to_string(), n.status.as_ref()?.snapshots.clone()?))).collect();
    let pending = pending(cluster);
    let mut maintenance = status.node_local_service;
    if !is_hold_requested(cluster) {
        // The answer to an older request must not be mistaken for the answer to the current one.
        if let Some(maintenance) = &mut maintenance {
            maintenance.safe_since = None;
        }
    }
    let requests = RequestKind::validated()
        .map(RequestKind::key)
        .filter_map(|key| Some((key, cluster.annotation(key)?.to_owned())))
        .collect();
    let (disk_replacement, disk_replacement_error) = match replace_disk::in_progress(cluster) {
        Ok(replacement) => (replacement, None),
        Err(why) => (None, Some(why)),
    };
    let mut conditions: Vec<Condition> =
        status.conditions.iter().map(|c| condition(c, cluster, nodes)).collect();
    if let Some(replacement) = &disk_replacement {
        for c in &mut conditions {
            if STEPS_OF_REPLACE_DISK.contains(&c.reason.as_str()) {
                c.is_step_of_replacement = true;
                c.next = Some(format!(
                    "The disk replacement handles this, and DiskReplaced says what it is waiting for. To follow or resume it, run `{}`.",
                    replacement.resume
                ));
            } else if c.kind == ConditionType::DisruptionAllowed.as_str() && c.status == "False" {
                c.next = Some("Keep the other members running until the disk replacement ends.".to_owned());
            }
        }
    }
    crate::operations::factor::lead(cluster, &mut conditions);
    Report {
        notices: Vec::new(),
        operations,
        disk_replacement,
        disk_replacement_error,
        phase: status.phase,
        layout_version: status.layout_version,
        garage_version: status.build_info.and_then(|b| b.version),
        requests,
        proof: status.redundancy.as_ref().and_then(|r| proof(cluster, r)),
        nodes: holdfast_terminal::nodes::nodes(
            status.redundancy.as_ref(),
            &members,
            is_silent(&status.conditions),
        ),
        gateways: status.gateways.map_or_default(|it| it.nodes),
        snapshots,
        buckets: None,
        disks,
        pending,
        service: maintenance,
        removal: cluster.removal().cloned(),
        rebuild: cluster.member_rebuild().cloned(),
        federation: cluster.federation().cloned(),
        conditions,
        kept_volumes: Vec::new(),
        kept_volumes_error: None,
        namespace,
        name,
    }
}

impl Report {
    /// Adds the kept volumes of its site.
    pub(crate) fn with_volumes(mut self, site: &SiteView) -> Self {
        match &site.volumes {
            Ok(volumes) => self.kept_volumes = kept::of_site(site, volumes),
            Err(why) => self.kept_volumes_error = Some(why.clone()),
        }
        if self.disk_replacement.is_none() && kept::are_set_aside(site, &self.kept_volumes) {
            let is_hold = |c: &&mut Condition| {
                c.kind == ConditionType::NodeLocalOutOfService.as_str()
                    && STEPS_OF_REPLACE_DISK.contains(&c.reason.as_str())
            };
            for c in self.conditions.iter_mut().filter(is_hold) {
                c.next = Some(format!(
                    "Its old volumes are set aside. If `replace-claims` was interrupted, run it again. Otherwise run `kubectl holdfast \
                     release{} --wait`.",
                    site.arguments()
                ));
            }
        }
        if let Some(member) =
            kept::awaits_role(site, &self.kept_volumes).filter(|_| self.disk_replacement.is_none())
        {
            for c in
                self.conditions.iter_mut().filter(|c| c.reason == PoolsReason::WaitingForReplacement.as_str())
            {
                c.next = Some(format!(
                    "The old volumes of {member} are set aside, and it runs on new ones, so a replacement is unfinished. If the new volumes \
                     were empty, finish it with `kubectl holdfast replace-disk{} {member} --swapped`. Otherwise see 'Go back to an old \
                     volume' in the manual.",
                    site.arguments()
                ));
            }
        }
        self
    }

    /// Adds notices, and withdraws what they contradict: a permission from a stale status, and the advice to wait or to run a proof
    /// while a machine is down.
    pub(crate) fn with(mut self, notices: &[Notice]) -> Self {
        let is_stale = notices.iter().any(Notice::is_stale);
        let is_down = notices.iter().any(|notice| notice.reason == Reason::NodeDown);
        if let Some(maintenance) = self.service.as_mut().filter(|_| is_stale) {
            maintenance.safe_since = None;
        }
        let is_site_lost = self.conditions.iter().any(|c| {
            c.kind == ConditionType::FederationReady.as_str()
                && c.reason == FederationReason::SiteLost.as_str()
        });
        for c in &mut self.conditions {
            let is = |kind: ConditionType| c.kind == kind.as_str();
            let next = if c.status == "True" {
                (is_stale && PERMISSIONS.into_iter().any(is)).then_some(STALE)
            } else if is_site_lost
                && is(ConditionType::NodeLocalPoolsReady)
                && c.reason == PoolsReason::WaitingForMembers.as_str()
            {
                Some("See FederationReady.")
            } else {
                let follows = is(ConditionType::FullyReplicated)
                    || is(ConditionType::DisruptionAllowed)
                    || is(ConditionType::Ready)
                    || is(ConditionType::NodeLocalPoolsReady)
                        && c.reason == PoolsReason::WaitingForMembers.as_str();
                // Any other reason that needs an administrator has a cause of its own.
                let has_own_cause =
                    c.weight == Some(Urgency::Act) && c.reason != FullyReplicatedReason::NotVerified.as_str();
                (is_down && follows && !has_own_cause).then_some(DOWN)
            };
            if let Some(next) = next {
                c.next = Some(next.to_owned());
                c.is_step_of_replacement = false;
                c.weight = Some(Urgency::Waiting);
                c.urgency = c.weight.map(Urgency::word);
            }
        }
        self.notices = notices.to_vec();
        self
    }
}

/// The reasons whose advice is a single step that `replace-disk` takes itself.
const STEPS_OF_REPLACE_DISK: [&str; 8] = [
    FullyReplicatedReason::NotVerified.as_str(),
    OutOfServiceReason::WaitingForProof.as_str(),
    OutOfServiceReason::TerminationUnconfirmed.as_str(),
    OutOfServiceReason::SafeToService.as_str(),
    OutOfServiceReason::Stopped.as_str(),
    OutOfServiceReason::DifferentIdentity.as_str(),
    PoolsReason::OutOfService.as_str(),
    PoolsReason::WaitingForReplacement.as_str(),
];

const STALE: &str = "Do not stop a machine or touch a disk based on this: the status may be outdated.";
const DOWN: &str = "First bring back or replace the machine that is down.";

/// Whether Garage did not answer in the last reconciliation. All counters are then older.
fn is_silent(conditions: &[k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition]) -> bool {
    conditions.iter().any(|c| {
        c.type_ == ConditionType::FullyReplicated.as_str()
            && c.reason == FullyReplicatedReason::NotObserved.as_str()
    })
}

fn proof(cluster: &GarageCluster, redundancy: &Redundancy) -> Option<Proof> {
    let v = redundancy.verification.as_ref()?;
    Some(Proof {
        phase: v.phase,
        scope: redundancy.scope,
        storage_nodes: redundancy.storage_nodes,
        started_at: v.started_at,
        phase_started_at: v.phase_started_at,
        verified_at: v.verified_at,
        last_progress_at: redundancy.last_progress_at,
        schedule: redundancy.schedule.clone(),
        request_pending: proof_is_pending(cluster),
    })
}

/// The next step when a hold's condition is True for an older request.
const OUTDATED: &str = "Do not touch the disk: the request was changed or removed, and the operator has not processed the change yet.";

fn condition(
    c: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition,
    cluster: &GarageCluster,
    nodes: &[GarageNode],
) -> Condition {
    let outdated = c.status == "True"
        && c.type_ == ConditionType::NodeLocalOutOfService.as_str()
        && !is_hold_requested(cluster);
    let known = explain(&c.type_, &c.reason).filter(|e| e.status == c.status);
    let weight = if outdated { Some(Urgency::Waiting) } else { known.map(|e| e.urgency) };
    let step = known.filter(|e| e.has_steps()).map(|e| advice::step(e, c, cluster, nodes));
    Condition {
        kind: c.type_.clone(),
        status: c.status.clone(),
        reason: c.reason.clone(),
        message: advice::message(c, cluster),
        since: Time::new(c.last_transition_time.0),
        urgency: weight.map(Urgency::word),
        next: if outdated { Some(OUTDATED.to_owned()) } else { step },
        weight,
        is_step_of_replacement: false,
    }
}

fn member(node: &GarageNode) -> Member {
    let status = node.status.as_ref();
    Member {
        id: node.node_id(),
        name: node
            .pool_member()
            .map_or_else(|| node.metadata.name.clone().unwrap_or_default(), |member| member.to_string()),
        connected: status.map(|s| s.connected),
        in_layout: status.is_some_and(|s| s.in_layout),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    pub(crate) use crate::fixtures::{cluster, id, member, service};
    use holdfast_terminal::nodes::State;

    /// A proof in its blocks round: the first node is done, the second is running, and the third is deferred.
    pub(crate) fn proving() -> Value {
        json!({
            "phase": "Running", "layoutVersion": 4, "buildInfo": {"version": "v2.5.0"},
            "conditions": [
                {"type": "FullyReplicated", "status": "False", "reason": "Verifying", "message": "scanning blocks of node 0202020202020202",
                 "lastTransitionTime": "2026-01-02T03:00:00Z"},
                {"type": "Foreign", "status": "True", "reason": "Whatever", "message": "", "lastTransitionTime": "2026-01-02T03:00:00Z"}
            ],
            "redundancy": {
                "scope": "Cluster", "storageNodes": {"total": 3, "local": 3, "remote": 0, "verified": 1},
                "verification": {
                    "phase": "ScanningBlocks", "startedAt": "2026-01-02T03:00:00Z", "phaseStartedAt": "2026-01-02T03:02:00Z",
                    "requestToken": "one", "currentNodeId": id(2), "completedNodeIds": [id(1)],
                    "evidence": {"nodeStage": "Blocks", "tablesDoneNodeIds": [id(1), id(2)]},
                },
                "deferredNodes": [{"nodeId": id(3), "reason": "Down", "since": "2026-01-02T03:01:00Z", "retryAfter": "2026-01-02T03:11:00Z"}],
                "nodes": [
                    {"nodeId": id(1), "observed": true, "resyncQueueLength": 0, "blockErrors": 0, "metadataSyncPartitions": 0, "metadataQueueLength": 0},
                    {"nodeId": id(2), "observed": true, "resyncQueueLength": 1200, "blockErrors": 2, "blockRepairProgress": "43.21%"},
                    {"nodeId": id(3), "observed": false},
                ],
            },
        })
    }

    #[test]
    fn nodes_are_named_by_their_members_and_have_their_share_of_the_proof() {
        let report = report(&cluster(&json!({}), &proving()), &[member(1), member(2), member(3)]);
        let seen: Vec<_> =
            report.nodes.iter().map(|n| (n.member.as_deref().unwrap(), n.state, n.percent)).collect();
        assert_eq!(
            seen,
            [
                ("fast/kn-1", State::Done, Some(100)),
                ("fast/kn-2", State::Blocks, Some(71)),
                ("fast/kn-3", State::Deferred, None),
            ]
        );
    }

    #[test]
    fn a_counter_that_was_never_observed_stays_absent() {
        let report = report(&cluster(&json!({}), &proving()), &[member(3)]);
        let third = report.nodes.iter().find(|n| n.member.is_some()).unwrap();
        assert_eq!(
            (third.resync_queue_length, third.metadata_queue_length, third.block_errors),
            (None, None, None)
        );
    }

    #[test]
    fn nodes_of_other_sites_are_remote_and_members_without_a_role_are_listed() {
        let mut status = proving();
        status["redundancy"]["scope"] = json!("Local");
        let mut fourth = member(4);
        fourth.status.as_mut().unwrap().in_layout = false;
        let mut stranger = member(5);
        stranger.spec.cluster_ref.name = "site-b".to_owned();
        let report = report(&cluster(&json!({}), &status), &[member(1), member(2), fourth, stranger]);
        let state =
            |n: u8| report.nodes.iter().find(|x| x.node_id.unwrap().to_string() == id(n)).map(|x| x.state);
        assert_eq!(state(3), Some(State::Remote));
        assert_eq!(state(4), Some(State::NoRole));
        assert_eq!(state(5), None);
    }

    #[test]
    fn a_condition_has_its_next_step_and_a_foreign_one_has_none() {
        let report = report(&cluster(&json!({}), &proving()), &[]);
        assert_eq!(report.conditions[0].urgency, Some("working"));
        assert!(report.conditions[0].next.as_ref().unwrap().contains("kubectl holdfast wait"));
        assert_eq!((report.conditions[1].urgency, &report.conditions[1].next), (None, &None));
    }

    const HOLD: &str = "garage.rajsingh.info/node-local-out-of-service";

    #[test]
    fn an_answer_to_an_older_request_is_never_shown_as_safe() {
        let mut status = json!({"conditions": [{"type": "NodeLocalOutOfService", "status": "True", "reason": "SafeToService",
            "message": "the disk of fast/kn-1 may be touched", "lastTransitionTime": "2026-01-02T03:00:00Z"}]});
        status["nodeLocalService"] = service("kn-1", "OutOfService", "OutOfService");
        status["nodeLocalService"]["safeSince"] = json!("2026-01-02T03:00:00Z");
        let seen = |annotations: Value| {
            let report = report(&cluster(&annotations, &status), &[]);
            (report.service.unwrap().safe_since.is_some(), report.conditions[0].urgency.unwrap())
        };
        assert_eq!(seen(json!({HOLD: "fast/kn-1"})), (true, "good"));
        for other in [json!({}), json!({HOLD: "fast/kn-2"}), json!({HOLD: "fast"})] {
            assert_eq!(seen(other.clone()), (false, "waiting"), "{other}");
        }
    }

    #[test]
    fn nothing_counts_as_observed_while_garage_is_silent() {
        let mut status = proving();
        let observed = |status: &Value| -> Vec<_> {
            report(&cluster(&json!({}), status), &[]).nodes.iter().map(|n| n.observed).collect()
        };
        assert_eq!(observed(&status), [Some(true), Some(true), Some(false)]);
        status["conditions"][0]["reason"] = json!("NotObserved");
        status["conditions"][0]["status"] = json!("Unknown");
        assert_eq!(observed(&status), [Some(false); 3]);
    }

    #[test]
    fn a_token_that_the_leader_has_not_recorded_is_pending() {
        let asked =
            |token: &str| cluster(&json!({ "garage.rajsingh.info/verify-redundancy": token }), &proving());
        assert!(proof_is_pending(&asked("two")));
        assert!(!proof_is_pending(&asked("one")));
        assert!(!proof_is_pending(&asked("")));
    }
}
