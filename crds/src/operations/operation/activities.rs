//! Q1: derives the open operations from what is stored.

use super::{Activity, Detail, ForProofs, Kind, Stage};
use crate::ids::Quoted;
use crate::names::annotation::cluster::{OUT_OF_SERVICE, REPLACE_DISK, REPLACE_IDENTITY};
use crate::operations::factor::{FactorChange, FactorPhase};
use crate::operations::gateways;
use crate::operations::removal::{self, Removal, RemovalPhase};
use crate::operations::replace_disk::{Record, Step};
use crate::operations::requests::{HoldRequest, ReplaceRequest, RequestKind};
use crate::operations::rollout::{MemberRollout, RenewalPhase};
use crate::operations::rpc_secret::RpcSecretChange;
use crate::reports::status::{NodeLocalService, Redundancy, ServicePhase, SpentRequests, Time};
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::GarageCluster;
use crate::validate::Service;

/// The objects of a site. A reconcile replaces the records with those that it has just decided.
#[derive(Debug, Clone)]
pub struct Stored<'a> {
    cluster: &'a GarageCluster,
    nodes: Vec<&'a GarageNode>,
    /// `status.nodeLocalService`.
    pub maintenance: Option<&'a NodeLocalService>,
    /// `status.redundancy`.
    pub redundancy: Option<&'a Redundancy>,
    /// The removal that is under way, from `status.memberRemoval`.
    pub removal: Option<&'a Removal>,
    /// `status.factorChange`.
    pub factor: Option<&'a FactorChange>,
    /// `status.rpcSecretChange`.
    pub rpc_secret: Option<&'a RpcSecretChange>,
    /// `status.memberRollout`.
    pub rollout: Option<&'a MemberRollout>,
}

impl<'a> Stored<'a> {
    /// Without its GarageNodes, a removal shows only once the operator has recorded it.
    pub fn new(cluster: &'a GarageCluster, nodes: impl IntoIterator<Item = &'a GarageNode>) -> Self {
        let status = cluster.status.as_ref();
        Self {
            cluster,
            nodes: nodes.into_iter().collect(),
            maintenance: cluster.service(),
            redundancy: status.and_then(|status| status.redundancy.as_ref()),
            removal: cluster.removal_under_way(),
            factor: cluster.factor_change(),
            rpc_secret: cluster.rpc_secret_change(),
            rollout: status.and_then(|status| status.member_rollout.as_ref()),
        }
    }

    /// The operations that have not ended. Of several that are in the way of another, the first is the one to name.
    pub fn activities(&self) -> Vec<Activity> {
        let of_maintenance = self
            .maintenance
            .filter(|it| it.is_under_way() || it.phase == ServicePhase::Waiting)
            .map(of_maintenance);
        let requests = [self.requested_replacement(), self.requested_hold()].map(|request| {
            request.filter(|it| {
                !of_maintenance.iter().any(|open| (open.kind, &open.member) == (it.kind, &it.member))
            })
        });
        let (running, waiting) = match of_maintenance {
            Some(it) if it.stage == Stage::Running => (Some(it), None),
            waiting => (None, waiting),
        };
        let mut all: Vec<Activity> = [running, self.factor(), self.removal(), waiting]
            .into_iter()
            .chain(requests)
            .chain([self.disk(), self.requested_disk(), self.rebuild(), self.rpc_secret()])
            .flatten()
            .chain(self.requested_removals())
            .chain([self.rollout(), self.gateways(), self.content(), self.proof()].into_iter().flatten())
            .collect();
        nest(&mut all);
        all
    }

    /// The value of a request, unless it is spent.
    fn in_effect(&self, kind: RequestKind) -> Option<&'a str> {
        let none = SpentRequests::default();
        let spent = self.cluster.status.as_ref().and_then(|status| status.spent_requests.as_ref());
        kind.in_effect(&|kind| self.cluster.annotation(kind.key()), spent.unwrap_or(&none))
    }

    fn requested_hold(&self) -> Option<Activity> {
        let value = self.in_effect(RequestKind::Hold)?;
        Some(match value.parse::<HoldRequest>() {
            Ok(request) => waiting_hold(request.to_string()),
            Err(_) => malformed(Kind::Hold, OUT_OF_SERVICE, value),
        })
    }

    fn requested_replacement(&self) -> Option<Activity> {
        let value = self.in_effect(RequestKind::Replace)?;
        let Ok(request) = value.parse::<ReplaceRequest>() else {
            return Some(malformed(Kind::ReplaceIdentity, REPLACE_IDENTITY, value));
        };
        let is_completed =
            self.maintenance.is_some_and(|maintenance| Service::from(maintenance).has_replaced(&request));
        (!is_completed).then(|| waiting_replacement(request.pair.to_string()))
    }

    fn factor(&self) -> Option<Activity> {
        use FactorPhase::{Applying, Opening, Restarting, Syncing};
        let change = self.factor.filter(|change| change.phase.is_open())?;
        let stage = if change.phase.is_exclusive() { Stage::Running } else { Stage::Requested };
        // X6: no repair of a proof runs until the metadata has synced, or while all members restart.
        let is_restarting = matches!(change.phase, Restarting | Applying | Syncing | Opening);
        Some(Activity {
            step: change.phase.to_string(),
            progress_at: Some(change.progress_at),
            awaits_proof: stage == Stage::Running,
            for_proofs: if is_restarting { ForProofs::MovesData } else { ForProofs::Nothing },
            detail: Detail::Factor(Box::new(change.clone())),
            ..Activity::new(Kind::Factor, stage, change.describe(), "wait until that has ended")
        })
    }

    fn removal(&self) -> Option<Activity> {
        let removal = self.removal?;
        let stage = if removal.phase.is_exclusive() { Stage::Running } else { Stage::Requested };
        Some(Activity {
            step: format!("{:?}", removal.phase),
            progress_at: Some(removal.since).max(removal.last_progress_at),
            awaits_proof: matches!(removal.phase, RemovalPhase::Waiting | RemovalPhase::Verifying),
            for_proofs: if removal.phase.moves_data() { ForProofs::MovesData } else { ForProofs::Nothing },
            ..Activity::of_removal(removal.member.clone(), stage)
        })
    }

    fn requested_removals(&self) -> impl Iterator<Item = Activity> {
        let begun = self.removal.map(|it| &it.member);
        let members = removal::requests(self.cluster, self.nodes.iter().copied())
            .into_iter()
            .filter_map(GarageNode::member);
        members.map(|member| member.to_string()).filter(move |member| Some(member) != begun).map(|member| {
            Activity {
                what: format!("the removal of {member} is requested"),
                ..Activity::of_removal(member, Stage::Requested)
            }
        })
    }

    fn disk(&self) -> Option<Activity> {
        const ADVICE: &str = "wait until DiskReplaced is True, or end it with `kubectl holdfast cancel CLUSTER` or by removing its request";
        let Ok(record) = Record::of(self.cluster) else {
            let what = format!("the annotation {REPLACE_DISK} cannot be read");
            return Some(Activity::new(
                Kind::ReplaceDisk,
                Stage::Paused,
                what,
                "see the condition DiskReplaced",
            ));
        };
        let record = record.filter(|record| !record.is_over(self.cluster))?;
        let (stage, what, advice) = if record.is_paused() {
            let advice = "resume it with `kubectl holdfast replace-disk CLUSTER MEMBER`, or end it with `kubectl holdfast cancel CLUSTER`";
            (Stage::Paused, format!("the replacement of a disk of {} is not finished", record.member), advice)
        } else {
            (Stage::Running, format!("a disk of {} is being replaced", record.member), ADVICE)
        };
        Some(Activity {
            member: Some(record.member.to_string()),
            parent: record.is_rebuild.then_some(Kind::Rebuild),
            step: format!("{:?}", record.step),
            progress_at: Some(record.step_since).max(record.copying_at),
            awaits_proof: matches!(record.step, Step::Verify | Step::Refill)
                && self.verified_at() <= record.verified_before,
            detail: if record.step == Step::Refill { Detail::Ending } else { self.own_removal() },
            ..Activity::new(Kind::ReplaceDisk, stage, what, advice)
        })
    }

    fn own_removal(&self) -> Detail {
        self.cluster.leaving_member().map_or(Detail::None, |member| Detail::Removes(member.to_string()))
    }

    fn requested_disk(&self) -> Option<Activity> {
        let member = self.cluster.new_disk_request()?.member.to_string();
        let what = format!("the replacement of a disk of {member} is requested");
        let activity =
            Activity::new(Kind::ReplaceDisk, Stage::Requested, what, "see the condition DiskReplaced");
        Some(Activity { member: Some(member), ..activity })
    }

    fn rebuild(&self) -> Option<Activity> {
        const PAUSE: &str = "finish it, or pause it with `kubectl holdfast rebuild CLUSTER --pause`";
        let (rebuild, record) = (self.cluster.rebuild(), self.cluster.member_rebuild());
        let (stage, what, advice) = match (rebuild.has_turn, rebuild.is_requested, rebuild.is_paused) {
            (true, ..) => (Stage::Running, "a rolling rebuild is under way", PAUSE),
            (false, true, false) => (Stage::Requested, "a rolling rebuild is under way", PAUSE),
            (false, true, true) => {
                (Stage::Paused, "a rolling rebuild is paused", "finish it first, or withdraw it")
            }
            (false, false, _) => return None,
        };
        Some(Activity {
            member: record.and_then(|record| record.current.clone()),
            progress_at: record.and_then(|record| record.progress_at),
            awaits_proof: stage != Stage::Paused,
            detail: self.own_removal(),
            ..Activity::new(Kind::Rebuild, stage, what.to_owned(), advice)
        })
    }

    fn rpc_secret(&self) -> Option<Activity> {
        let activity = |stage, what: &str| {
            Activity::new(Kind::RpcSecret, stage, what.to_owned(), "wait until RpcSecretChanged is True")
        };
        let Some(change) = self.rpc_secret.filter(|it| it.completed_token().is_none()) else {
            return self
                .cluster
                .rpc_secret_request()
                .map(|_| activity(Stage::Requested, "a change of the RPC secret is requested"));
        };
        Some(Activity {
            step: format!("{:?}", change.phase),
            progress_at: Some(change.since),
            detail: if change.is_exclusive() { Detail::None } else { Detail::Ending },
            ..activity(Stage::Running, "the RPC secret is being changed")
        })
    }

    fn rollout(&self) -> Option<Activity> {
        let rollout = self.rollout?;
        let Some(restart) = &rollout.member else {
            let what = "a rollout is waiting or in progress".to_owned();
            let activity = Activity::new(
                Kind::Rollout,
                Stage::Requested,
                what,
                "wait until StorageRolloutReady is True",
            );
            return Some(Activity { progress_at: Some(rollout.since?), ..activity });
        };
        let what = format!("a rollout is restarting {}", restart.member());
        Some(Activity {
            member: Some(restart.member()),
            step: format!("{:?}", restart.phase),
            progress_at: Some(restart.since),
            ..Activity::new(Kind::Rollout, Stage::Running, what, "wait until it is back")
        })
    }

    fn gateways(&self) -> Option<Activity> {
        let record = self.cluster.gateways()?;
        let rollout = record.rollout.as_ref();
        let restart =
            rollout.and_then(|it| it.member.as_ref()).filter(|it| it.phase != RenewalPhase::Returning);
        let (stage, what, since) = if let Some(restart) = restart {
            (Stage::Running, format!("gateway {} is restarting", restart.member()), restart.since)
        } else if let Some(gateway) = record.nodes.iter().find(|it| it.state == gateways::State::Leaving) {
            (Stage::Requested, format!("gateway {} is being removed", gateway.name), gateway.since)
        } else {
            (
                Stage::Requested,
                "a rollout to the gateways is waiting or in progress".to_owned(),
                rollout?.since?,
            )
        };
        Some(Activity {
            progress_at: Some(since),
            ..Activity::new(Kind::Gateways, stage, what, "wait until GatewaysReady is True")
        })
    }

    fn content(&self) -> Option<Activity> {
        let token = self.cluster.content_token()?;
        let what = "a proof of content is running".to_owned();
        let requested =
            Activity::new(Kind::ContentProof, Stage::Requested, what, "wait until ContentVerified is True");
        let Some(proof) = self.cluster.content_proof().filter(|proof| proof.request_token == token) else {
            return Some(requested);
        };
        let of_scrubs = proof
            .nodes
            .iter()
            .filter_map(|node| node.ended_at)
            .chain(proof.current.iter().map(|it| it.observed_at));
        proof.completed_at.is_none().then(|| Activity {
            stage: Stage::Running,
            progress_at: of_scrubs.chain([proof.started_at]).max(),
            awaits_proof: proof.scrubbed_at.is_some(),
            ..requested
        })
    }

    fn proof(&self) -> Option<Activity> {
        let proof = self.redundancy?.verification.as_ref().filter(|proof| proof.phase.is_active())?;
        Some(Activity {
            step: format!("{:?}", proof.phase),
            progress_at: proof.phase_started_at.max(self.redundancy?.last_progress_at),
            ..Activity::new(
                Kind::Proof,
                Stage::Running,
                "a proof is running".to_owned(),
                "wait until it has completed",
            )
        })
    }

    fn verified_at(&self) -> Option<Time> {
        self.redundancy?.verification.as_ref()?.verified_at
    }
}

impl Activity {
    pub(crate) fn of_removal(member: String, stage: Stage) -> Self {
        let what = format!("{member} is being removed");
        let advice = "wait until MemberRemoved is True, or withdraw the removal";
        Self { member: Some(member), ..Self::new(Kind::Removal, stage, what, advice) }
    }
}

fn malformed(kind: Kind, key: &str, value: &str) -> Activity {
    Activity::new(kind, Stage::Requested, format!("{key} is set to {}", Quoted(value)), "remove it")
}

fn waiting_hold(member: String) -> Activity {
    let what = format!("a hold of {member} is requested");
    let activity = Activity::new(Kind::Hold, Stage::Requested, what, "release it first");
    Activity { member: Some(member), awaits_proof: true, ..activity }
}

fn waiting_replacement(member: String) -> Activity {
    let what = format!("a replacement of the identity of {member} is pending");
    Activity {
        member: Some(member),
        ..Activity::new(Kind::ReplaceIdentity, Stage::Requested, what, "finish it first")
    }
}

fn of_maintenance(maintenance: &NodeLocalService) -> Activity {
    let member = maintenance.member();
    let running = |kind, what, for_proofs| Activity {
        member: Some(maintenance.member()),
        for_proofs,
        ..Activity::new(kind, Stage::Running, what, "finish that first")
    };
    let activity = match (maintenance.is_hold(), maintenance.phase) {
        (true, ServicePhase::Waiting) => waiting_hold(member),
        // The request declares this member's disk lost, so no proof may be True until it is completed or withdrawn.
        (false, ServicePhase::Waiting) => {
            Activity { for_proofs: ForProofs::Pauses, ..waiting_replacement(member) }
        }
        (false, _) => running(
            Kind::ReplaceIdentity,
            format!("the identity of {member} is being replaced"),
            ForProofs::MovesData,
        ),
        (true, ServicePhase::Restoring) => Activity {
            detail: Detail::Ending,
            ..running(Kind::Hold, format!("{member} is returning to service"), ForProofs::Pauses)
        },
        (true, _) => {
            let for_proofs = if maintenance.is_out() { ForProofs::Nothing } else { ForProofs::Pauses };
            running(Kind::Hold, format!("{member} is held out of service"), for_proofs)
        }
    };
    Activity {
        step: format!("{:?}", maintenance.phase),
        progress_at: maintenance.phase_started_at,
        ..activity
    }
}

/// Finds the operation of which each is a step, and counts the progress of a step for that operation too.
fn nest(all: &mut [Activity]) {
    for index in 0..all.len() {
        let step = &all[index];
        let is_parent = |it: &&Activity| match step.kind {
            Kind::Hold | Kind::ReplaceIdentity => {
                it.kind == Kind::ReplaceDisk && it.stage != Stage::Requested && it.member == step.member
            }
            Kind::ContentProof => {
                it.kind == Kind::ReplaceDisk && it.awaits_proof && it.detail == Detail::None
            }
            Kind::Removal => {
                it.kind == Kind::ReplaceDisk
                    && step.member.clone().map(Detail::Removes).as_ref() == Some(&it.detail)
            }
            Kind::Proof => it.awaits_proof,
            _ => Some(it.kind) == step.parent,
        };
        all[index].parent = all.iter().find(is_parent).map(|it| it.kind);
    }
    for index in 0..all.len() {
        let (mut parent, progress_at) = (all[index].parent, all[index].progress_at);
        while let Some(outer) = all.iter_mut().find(|it| Some(it.kind) == parent) {
            outer.progress_at = outer.progress_at.max(progress_at);
            parent = outer.parent;
        }
    }
}
