//! Finds the StatefulSets, claims and configurations that are missing or outdated.

use std::collections::BTreeSet;

use holdfast_crds::names::annotation::workload::{CONFIG_HASH, GARAGE_NODE_UID};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::claims::{Volume, Volumes};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{Resource, ResourceExt as _};
use serde_json::{Value, json};

use super::render::{self, Workload};
use super::switch::{self, RUNNING};
use super::{rebuild, retention, source, users, volumes};
use crate::act::{Action, Kind, Object, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::desired::compare::same_map;
use crate::site::desired::model::{OnClaims, Site};
use crate::site::desired::template;
use crate::site::members::member::{Member, Roster};
use crate::site::members::record::Record;
use crate::site::pods;
use crate::site::problem::Problem;
use crate::site::resources::objects::create_config;
use crate::site::resources::owners::stripped;
use crate::site::resources::secrets::Ready;
use crate::site::{Input, SitePlan};

pub(super) const RETENTION: &str = "persistentVolumeClaimRetentionPolicy";

/// What the workloads of a site are planned from.
pub(crate) struct Planner<'a> {
    pub(crate) site: &'a Site,
    pub(crate) ready: &'a Ready,
    pub(crate) members: &'a Roster<'a>,
    pub(crate) input: &'a Input<'a>,
    /// False while no stopped member may be started, because records conflict or another operator is at work.
    pub(crate) may_start: bool,
    pub(crate) now: Timestamp,
}

impl Planner<'_> {
    /// Plans all members. Adds the names of the configurations in use to `current`, and returns whether every Pod runs with its
    /// own.
    pub(crate) fn plan(
        &self,
        current: &mut BTreeSet<String>,
        step: &mut SitePlan,
        problems: &mut Vec<Problem>,
    ) -> bool {
        let mut rolled_out = true;
        for spec in &self.site.claims {
            let member = self.members.all.get(&spec.member_name).filter(|member| !member.is_left_alone());
            rolled_out &= member.is_some_and(|member| self.member(spec, member, current, step, problems));
        }
        rolled_out
    }

    fn view(&self) -> &KubernetesView {
        &self.input.observation.kubernetes
    }

    fn member(
        &self,
        spec: &OnClaims,
        member: &Member<'_>,
        current: &mut BTreeSet<String>,
        step: &mut SitePlan,
        problems: &mut Vec<Problem>,
    ) -> bool {
        let found = self.view().stateful_sets.get(spec.name()).map(AsRef::as_ref);
        if found.is_some_and(|set| set.metadata.deletion_timestamp.is_some()) {
            return false;
        }
        if let Some(set) = found.filter(|set| is_anothers(set, spec)) {
            problems.push(Problem::new(
                PoolsReason::ConfigurationInvalid,
                format!(
                    "StatefulSet {} does not belong to the GarageNode of that name. If Kubernetes does not remove it, delete it \
                     with --cascade=orphan",
                    set.name_any()
                ),
            ));
            return false;
        }
        // A Pod that mounted a claim which is being deleted would keep the old disk.
        let claims = spec
            .volumes
            .iter()
            .flat_map(Volumes::all)
            .filter_map(|it| self.view().claims.get(&it.claim_name(spec.name())));
        let starts = self.may_start
            && !member.held
            && users::of(self.view(), spec.name()).is_none()
            && claims.into_iter().all(|it| it.metadata.deletion_timestamp.is_none());
        let Some(volumes) = &spec.volumes else {
            step.actions.extend(found.filter(|set| starts && switch::replicas(set) != RUNNING).map(start));
            return false;
        };
        let has_data = member.recorded.is_some()
            || member.record.is_some_and(Record::has_data)
            || has_run(member)
            || self.has_earlier_claim(spec, volumes);
        if self.start_over(spec, volumes, found, has_data, &mut step.actions) {
            return false;
        }
        let config = render::configuration(self.site, spec, volumes, self.ready);
        if current.insert(config.name.clone()) {
            create_config(&config.object, self.view(), &mut step.actions);
        }
        if starts {
            volumes::plan(self.site, spec, self.input, self.now, step, problems);
        }
        let workload = Workload {
            view: self.view(),
            site: self.site,
            member: spec,
            volumes,
            config: &config,
            secrets: &self.ready.mounted,
        };
        // Garage reads its address only when it starts. A member with data does not wait for one.
        if spec.pending_service.is_some() && (found.is_some() || !has_data) {
            step.actions.extend(found.filter(|set| starts && switch::replicas(set) != RUNNING).map(start));
            return false;
        }
        let Some(found) = found else {
            // A Pod that an earlier StatefulSet left running would be stopped by one without replicas.
            let replicas = if starts || member.pod.is_some() && !member.held { RUNNING } else { 0 };
            // N126: from a claim template, Kubernetes could create an empty claim before the operator creates the restored one.
            let templated = |volume: &Volume| volume.managed().is_some_and(|it| it.data_source_ref.is_none());
            step.actions.push(Action::Create(template::created(workload.stateful_set(replicas, templated))));
            return false;
        };
        // Only a hold stops a member, after its own checks.
        let replicas = if starts { RUNNING } else { switch::replicas(found).min(RUNNING) };
        let wanted = workload.stateful_set(replicas, |volume| volumes::has_template(found, &volume.name));
        match update(found, wanted, problems) {
            Ok(None) => member.pod.is_none_or(|pod| pod.annotations().get(CONFIG_HASH) == Some(&config.hash)),
            Ok(Some(action)) => {
                step.actions.push(action);
                false
            }
            Err(why) => {
                problems.push(Problem::new(PoolsReason::ConfigurationInvalid, why));
                false
            }
        }
    }

    /// Whether a bound claim was created for an earlier GarageNode. A backup tool may still be filling it through the member's Pod.
    fn has_earlier_claim(&self, spec: &OnClaims, volumes: &Volumes) -> bool {
        let mut claims =
            volumes.all().filter_map(|volume| self.view().claims.get(&volume.claim_name(spec.name())));
        claims.any(|claim| {
            volumes::is_bound(claim)
                && claim.annotations().get(GARAGE_NODE_UID).is_some_and(|uid| *uid != spec.uid)
        })
    }

    /// N68: removes what cannot be changed in place and holds no data, so that it is created again from the spec. That corrects
    /// a mistyped class or size before the first start, and gives a held member an `existingClaim` in place of a claim template.
    /// Returns whether there is still something to remove.
    fn start_over(
        &self,
        spec: &OnClaims,
        wanted: &Volumes,
        found: Option<&StatefulSet>,
        has_data: bool,
        actions: &mut Vec<Action>,
    ) -> bool {
        let namespace = &self.site.id.namespace;
        let delete = |kind, name: String, uid: Option<String>| Action::Delete {
            target: Target::namespaced(kind, namespace, &name),
            uid: uid.unwrap_or_default(),
            dry_run: false,
        };
        let may_go = |set: &&StatefulSet| !has_data || switch::replicas(set) == 0;
        let is_wrong = |set: &&StatefulSet| {
            volumes::templates_contradict(set, wanted, has_data)
                || rebuild::awaits_new_templates(&self.view().cluster, set, wanted)
        };
        if let Some(set) = found.filter(may_go).filter(is_wrong) {
            // It goes only once `retention` has made sure that its claims stay.
            if retention::release(self.view(), spec.name()).is_empty() {
                actions.push(delete(Kind::StatefulSet, set.name_any(), set.uid()));
            }
            return true;
        }
        let mistaken = |volume: &Volume| {
            let claim = self.view().claims.get(&volume.claim_name(spec.name()))?;
            let is_ours = claim.annotations().get(GARAGE_NODE_UID) == Some(&spec.uid);
            let is_wrong =
                if found.is_none() && !has_data { volumes::differs } else { volumes::asks_too_much };
            let wanted = volume.managed().filter(|_| is_ours && !volumes::is_bound(claim))?;
            (is_wrong(claim, wanted) || source::is_mistaken(self.site, self.view(), claim, wanted))
                .then_some(claim)
        };
        let mistaken: Vec<_> = wanted.all().filter_map(mistaken).collect();
        let remaining = mistaken.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());
        actions.extend(
            remaining.map(|claim| delete(Kind::PersistentVolumeClaim, claim.name_any(), claim.uid())),
        );
        !mistaken.is_empty()
    }
}

/// Whether Garage was started in the member's Pod.
fn has_run(member: &Member<'_>) -> bool {
    member.pod.and_then(pods::garage_status).is_some_and(pods::was_started)
}

/// Whether another object controls the StatefulSet. One without a controller is adopted.
pub(super) fn is_anothers(set: &StatefulSet, member: &OnClaims) -> bool {
    set.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.uid != member.uid)
}

pub(super) fn patch(
    kind: Kind,
    object: &impl Resource,
    change: impl FnOnce(PatchBuilder) -> PatchBuilder,
) -> Action {
    let version = object.resource_version().unwrap_or_default();
    let unchanged = PatchBuilder::new().unchanged(&object.uid().unwrap_or_default(), &version);
    let target = Target::namespaced(kind, &object.namespace().unwrap_or_default(), &object.name_any());
    Action::Patch { target, status: false, patch: change(unchanged).build(), dry_run: false }
}

/// Starts a member whose StatefulSet otherwise stays as it is.
fn start(set: &StatefulSet) -> Action {
    patch(Kind::StatefulSet, set, |patch| patch.add(["spec", "replicas"], RUNNING))
}

/// Brings the fields that can be changed up to date. The selector, the Service name and the claim templates stay.
pub(super) fn update(
    found: &StatefulSet,
    wanted: Object,
    problems: &mut Vec<Problem>,
) -> Result<Option<Action>, String> {
    let name = found.name_any();
    let mut next =
        serde_json::to_value(found).map_err(|error| format!("StatefulSet {name} cannot be read: {error}"))?;
    let wanted = wanted.value;
    if !same_map(next.pointer("/spec/selector/matchLabels"), wanted.pointer("/spec/selector/matchLabels")) {
        return Err(format!(
            "StatefulSet {name} has a different selector, which cannot be changed; delete it with --cascade=orphan"
        ));
    }
    let is_owned = found.owner_references().iter().any(|owner| owner.controller == Some(true));
    let is_current = !template::update(&mut next, wanted.clone(), problems);
    if is_owned && is_current && next["spec"]["replicas"] == wanted["spec"]["replicas"] {
        return Ok(None);
    }
    for field in ["replicas", RETENTION] {
        next["spec"][field] = wanted["spec"][field].clone();
    }
    if !is_owned {
        let owners = |set: &Value| set["metadata"]["ownerReferences"].as_array().cloned().unwrap_or_default();
        next["metadata"]["ownerReferences"] = json!([owners(&next), owners(&wanted)].concat());
    }
    Ok(Some(Action::Update(stripped(Kind::StatefulSet, next))))
}
