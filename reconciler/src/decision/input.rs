//! What a decision is made from, and what it can ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::transit::BlockTransit;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolume, Pod};
use serde_json::Value;

use super::disk::DiskMemory;
use super::factor::FactorInput;
use super::federation::FederationInput;
use super::gateways::GatewayInput;
use super::guards::Guards;
use crate::act::{Action, Object};
use crate::garage::Pages;
use crate::observe::{FailedReads, KubernetesView, Observation};
use crate::operations::maintenance::{self, LiveObjects};
use crate::operations::rollout::{Copied, PodName};
use crate::operations::rpc_secret::Keys;
use crate::operations::{proof, replace_disk};
use crate::site::resources::monitoring::MonitorPlan;
use crate::site::{self, SitePlan};
use crate::site_requests::api::Permission;
use crate::site_requests::{Error, SiteView};

/// What every reconcile reads, and what the process remembers.
pub(crate) struct Input<'a> {
    pub(crate) observation: &'a Observation,
    pub(crate) failed_reads: &'a FailedReads,
    pub(crate) pages: &'a Pages,
    /// The GarageCluster as it is stored.
    pub(crate) stored: &'a Value,
    pub(crate) settings: &'a site::Settings,
    pub(crate) timings: proof::Timings,
    pub(crate) memory: &'a site::Memory,
    pub(crate) guards: Guards,
    /// The metadata snapshots that a rollout has requested, by run of the Garage process.
    pub(crate) snapshots: BTreeMap<String, Copied>,
    pub(crate) factor: &'a FactorInput,
    /// The record that goes with the blocks in transit of this observation.
    pub(crate) transit: Option<&'a BlockTransit>,
    /// `None` for a site that is not federated.
    pub(crate) federation: Option<FederationInput<'a>>,
    /// `None` unless [`super::gateways::are_run`].
    pub(crate) gateways: Option<GatewayInput<'a>>,
    /// `None` leaves the ServiceMonitor and its condition as they are.
    pub(crate) monitor: Option<&'a MonitorPlan>,
    /// `None` for a site without an off-site copy.
    pub(crate) off_site: Option<&'a Result<crate::operations::off_site::Found, String>>,
    pub(crate) disk: DiskMemory,
    pub(crate) entropy: [u8; 32],
    pub(crate) now: Timestamp,
}

impl<'a> Input<'a> {
    pub(super) const fn view(&self) -> &'a KubernetesView {
        &self.observation.kubernetes
    }

    pub(super) fn cluster(&self) -> &'a GarageCluster {
        &self.view().cluster
    }

    pub(crate) fn time(&self) -> Time {
        Time::new(self.now)
    }

    pub(super) fn proof_settings(&self) -> proof::Settings {
        proof::Settings { timings: self.timings.clone() }
    }

    pub(super) const fn for_site(&'a self, held: Option<&'a MemberName>) -> site::Input<'a> {
        let Self { observation, memory, settings, entropy, .. } = self;
        site::Input { observation, memory, held, settings, entropy }
    }

    /// Why the operator cannot rely on its records or its clock now.
    pub(super) fn unable(&self) -> Option<String> {
        self.guards.barred(self.now).or(self.view().clock).map(str::to_owned)
    }

    /// Why an operation of the whole site takes no step now.
    pub(super) fn paused(&self, plan: &SitePlan) -> Option<String> {
        let is_suspended = self.cluster().spec.is_suspended();
        self.unable()
            .or_else(|| self.view().unread.clone())
            .or_else(|| is_suspended.then(|| "spec.maintenance.suspended is set; remove it".to_owned()))
            .or_else(|| plan.rolling.is_none().then(|| "this operator does not run the members".to_owned()))
    }
}

/// A request to the API server that only some reconciles need. A failure is an answer too, so none is made twice.
#[derive(Debug)]
pub(crate) enum Need {
    /// The objects of the member under maintenance, for which the caches are not current enough.
    Member(MemberName),
    /// Whether a Pod that the cache still shows exists and is not terminating.
    Pod(PodName),
    /// The GarageKeys that depend on the RPC secret.
    Keys,
    /// Whether the API server and its admission webhooks would accept these writes.
    DryRun(Vec<Action>),
    /// Whether they would admit these new Secrets.
    Secrets(Vec<Object>),
    /// The Pods with these names, which try images and are not in the cache.
    TrialPods(BTreeSet<String>),
    /// The objects on which the disk replacement of this site works.
    Disks(Box<SiteView>, replace_disk::Read),
    /// The Pod with this name, which the trial of a disk replacement may have left.
    LeftPod(String),
    /// Which of these the operator has.
    Permissions(BTreeSet<Permission>),
    /// All PersistentVolumes.
    Volumes,
}

/// The answers to the needs of one reconcile.
#[derive(Default)]
pub(crate) struct Answers {
    /// `None` for a member whose objects the operator may not read.
    pub(crate) members: BTreeMap<MemberName, Option<LiveObjects>>,
    /// By UID. `None` for a Pod that could not be read.
    pub(crate) pods: BTreeMap<String, Option<bool>>,
    pub(crate) keys: Option<Result<Keys, String>>,
    pub(crate) dry_run: Option<DryRun>,
    /// The first refusal.
    pub(crate) secrets: Option<Result<(), String>>,
    pub(crate) trial_pods: Option<Result<BTreeMap<String, Arc<Pod>>, String>>,
    pub(crate) disks: Box<replace_disk::Readings>,
    pub(crate) left_pod: Option<Result<Option<Box<Pod>>, Error>>,
    pub(crate) permissions: Option<Result<BTreeSet<Permission>, Error>>,
    pub(crate) volumes: Option<Result<Vec<PersistentVolume>, Error>>,
}

pub(crate) enum DryRun {
    Evaluated(Result<(), String>),
    /// An object changed after it was read, or the API server is too busy. The next reconcile asks again.
    Inconclusive,
}

impl Answers {
    pub(super) fn member(&self, cluster: &GarageCluster) -> Result<Option<&LiveObjects>, Need> {
        let Some(member) = maintenance::live_member(cluster) else { return Ok(None) };
        self.members.get(&member).map(Option::as_ref).ok_or(Need::Member(member))
    }
}
