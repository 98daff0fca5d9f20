//! The replacement of both volumes of a member on claims, from its request to its end.
//!
//! The operator can be killed between any two of its changes. Kubernetes, the hold and the proof are reduced to what the replacement
//! sees of them. An administrator reverts the request, releases or holds the member, and resets a reclaim policy at any time.

use std::collections::BTreeMap;

use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::names::label;
use holdfast_crds::operations::replace_disk::{DiskRequest, Record, Step};
use holdfast_crds::reports::status::Time;
use serde_json::{Value, from_value, json};
use stateright::{Model, Property};

use super::{Bounds, catches, check, is_sample};
use crate::act::Action;
use crate::operations::replace_disk::backend::claims::{Member, plan};
use crate::operations::replace_disk::backend::{Disks, Objects};
use crate::operations::replace_disk::begin;
use crate::operations::replace_disk::next::{Consent, Next, StepInputs, next};
use crate::operations::replace_disk::standing::{Standing, standing};
use crate::site_requests::SiteView;
use crate::site_requests::machines::Machine;
use crate::testing::fixtures::objects::{cluster, id, member, node, pod};

const MEMBER: &str = "n2";
const VOLUMES: [&str; 2] = ["metadata", "data"];

fn at(clock: u8) -> Time {
    Time::new("2026-01-02T03:00:00Z".parse().unwrap()).plus_seconds(clock.into())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Hold {
    None,
    Out { since: u8, is_proven: bool },
    Restoring { since: u8 },
    Back,
    Replaced,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Claim {
    is_old_volume: bool,
    /// Its UID, and when it was created.
    created: u8,
    is_deleting: bool,
}

/// One of the member's two places for a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Slot {
    claim: Option<Claim>,
    /// The reclaim policy of the old and the new volume.
    is_retained: [bool; 2],
    /// The claim that the old volume is reserved for.
    reserved: Option<u8>,
}

/// A change that was decided and not yet made.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Change {
    Annotate(Vec<(&'static str, Option<String>)>),
    Retain(usize, bool),
    Reserve(usize),
    Create(usize, bool),
    Delete(usize),
    CreatePod(BTreeMap<String, String>),
    DeletePod,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)]
struct State {
    clock: u8,
    faults: u8,
    annotations: BTreeMap<&'static str, String>,
    kept: BTreeMap<String, String>,
    /// The token that the operator has seen, whether that proof runs, and when the last one completed while it is valid.
    proof: (Option<String>, bool, Option<u8>, bool),
    hold: Hold,
    slots: [Slot; 2],
    /// The annotations of the Pod that checks the disks, and whether it has passed.
    pod: Option<(BTreeMap<String, String>, Option<bool>)>,
    /// The new volumes have the files of another Garage.
    is_used: bool,
    /// The last changes of the annotations were the operator's own.
    is_undisturbed: bool,
    pending: Vec<Change>,
    violation: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Decide,
    Perform,
    Crash,
    Operate,
    Kubernetes,
    Revert,
    Release,
    Hold,
    ResetPolicy,
    UseVolumes,
}

/// What the operator is made to see wrongly.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    SeesRetain,
    SeesPassed,
    SeesStopped,
}

const ERASED: &str = "no old volume is erased";
const RUNNING: &str = "no claim is deleted under a member that runs";
const UNCHECKED: &str = "the member is not released on used volumes";

struct Replacement(Bounds, Bug);

impl State {
    fn record(&self) -> Option<Record> {
        self.annotations.get(key::REPLACE_DISK).map(|text| serde_json::from_str(text).unwrap())
    }

    fn has_new_metadata(&self) -> bool {
        !self.slots[0].claim.is_some_and(|claim| claim.is_old_volume)
    }

    fn site(&self, bug: Bug) -> SiteView {
        let condition = |kind: &str, is_true: bool, reason: &str| json!({"type": kind, "status": if is_true { "True" } else { "False" }, "reason": reason, "message": "m", "lastTransitionTime": at(0)});
        let (token, is_running, verified, is_valid) = &self.proof;
        let (phase, reason) = match (is_running, is_valid) {
            (true, _) => ("Settling", "Verifying"),
            (_, true) => ("Verified", "Verified"),
            _ => ("Idle", "NotVerified"),
        };
        let held = |phase: &str, since: u8| {
            json!({"pool": "", "kubernetesNode": "kn-2", "garageNode": MEMBER, "operation": "OutOfService", "phase": phase,
                "startedAt": at(since), "phaseStartedAt": at(since)})
        };
        let is_held = self.annotations.contains_key(key::OUT_OF_SERVICE);
        let (maintenance, hold_reason) = match self.hold {
            Hold::Out { since, is_proven } => {
                (held("OutOfService", since), if is_proven { "SafeToService" } else { "NotProven" })
            }
            _ if is_held && bug == Bug::SeesStopped => (held("OutOfService", 1), "SafeToService"),
            Hold::None | Hold::Back | Hold::Replaced if is_held => (held("Waiting", 0), "WaitingForProof"),
            Hold::Restoring { since } => (held("Restoring", since), "DifferentIdentity"),
            Hold::Replaced => {
                let mut done = held("Completed", 0);
                (done["operation"], done["replacement"]) =
                    (json!("ReplaceIdentity"), json!({"oldNodeId": id(2)}));
                (done, "InService")
            }
            Hold::None => (Value::Null, "InService"),
            Hold::Back => (held("InService", 0), "InService"),
        };
        let kept: BTreeMap<_, Value> =
            self.kept.iter().map(|(name, text)| (name, serde_json::from_str(text).unwrap())).collect();
        let status = json!({
            "nodeLocalService": maintenance, "keptVolumes": kept,
            "redundancy": {"verification": {"phase": phase, "requestToken": token, "startedAt": verified.map(at), "verifiedAt": verified.map(at)}},
            "conditions": [condition("FullyReplicated", reason == "Verified", reason), condition("NodeLocalOutOfService", hold_reason == "SafeToService", hold_reason)],
        });
        let mut site =
            SiteView::new(cluster(&json!(self.annotations), &status), (1..=3).map(member).collect());
        site.cluster.metadata.uid = Some("uid".to_owned());
        for (n, record) in (1..).zip(&mut site.nodes) {
            record.spec = from_value(json!({"clusterRef": {"name": "site-a"}, "zone": "z"})).unwrap();
            record.metadata.annotations = None;
            let status = record.status.as_mut().unwrap();
            status.kubernetes_node = Some(format!("kn-{n}"));
            status.node_id =
                Some(id(if n == 2 && self.hold == Hold::Replaced { 9 } else { n }).parse().unwrap());
            let mut pod = pod(n);
            pod["metadata"]["labels"] = json!({label::NODE: format!("n{n}")});
            site.machines.pods.push(from_value(pod).unwrap());
            site.machines.nodes.insert(format!("kn-{n}"), from_value(node("True")).unwrap());
        }
        site
    }

    fn volume(&self, slot: usize, is_old: bool, bug: Bug) -> k8s_openapi::api::core::v1::PersistentVolume {
        let Slot { claim, is_retained, reserved } = self.slots[slot];
        let uid = if is_old { reserved } else { claim.map(|claim| claim.created) }.map(|it| it.to_string());
        let policy =
            if is_retained[usize::from(!is_old)] || bug == Bug::SeesRetain { "Retain" } else { "Delete" };
        from_value(json!({"metadata": {"name": format!("{}-{slot}", if is_old { "old" } else { "new" })},
            "spec": {"persistentVolumeReclaimPolicy": policy, "claimRef": {"namespace": "objects", "name": format!("{}-n2-0", VOLUMES[slot]), "uid": uid}}}))
        .unwrap()
    }

    fn objects(&self, site: &SiteView, bug: Bug) -> Objects {
        let is_stopped = matches!(site.cluster.service(), Some(it) if it.is_off());
        let templates = VOLUMES.map(|name| json!({"metadata": {"name": name}}));
        let workload = json!({"metadata": {"name": MEMBER, "namespace": "objects"},
            "spec": {"replicas": i32::from(!is_stopped), "selector": {}, "volumeClaimTemplates": templates, "template": {"spec": {"containers": []}}}});
        let workload = from_value(workload).unwrap();
        let declared = json!({"metadata": {"size": "1Gi"}, "data": {"size": "1Gi"}});
        let declared = holdfast_crds::storage::claims::Volumes::of_node(Some(&declared)).unwrap();
        let found = |slot: usize| {
            let claim = self.slots[slot].claim;
            let volume = claim.map(|claim| self.volume(slot, claim.is_old_volume, bug));
            let claim = claim.zip(volume.as_ref()).map(|(claim, volume)| {
                let metadata = json!({"name": format!("{}-n2-0", VOLUMES[slot]), "uid": claim.created.to_string(),
                    "creationTimestamp": at(claim.created), "deletionTimestamp": claim.is_deleting.then(|| at(self.clock))});
                from_value(json!({"metadata": metadata, "spec": {"volumeName": volume.metadata.name}})).unwrap()
            });
            plan::Found { claim, volume, recorded: None }
        };
        Objects::Claims(Box::new(Member {
            sources: Vec::new(),
            name: holdfast_crds::ids::MemberName::on_claims(MEMBER).unwrap(),
            mounted: plan::mounted(&workload, Some(&declared)),
            workload,
            found: vec![found(0), found(1)],
            old: vec![self.volume(0, true, bug), self.volume(1, true, bug)],
            declared: Some(("uid".to_owned(), declared)),
            has_pod: !is_stopped,
            node_exists: true,
        }))
    }

    /// What the operator decides now.
    fn next(&self, bug: Bug) -> Option<Next> {
        let (site, now) = (self.site(bug), at(self.clock));
        let record = match standing(&site, now) {
            Standing::Idle(_) | Standing::Stuck(_) => return None,
            Standing::Write(plan, _) => return Some(Next::Write(*plan)),
            Standing::Requested(request) => {
                let record = begin::plan(&site, &request, Machine::Ready, Consent::default(), now)
                    .ok()
                    .filter(|it| !it.unverified)?;
                return begin::first_write(&site, &record, false, now).ok().map(Next::Write);
            }
            Standing::Open(record) => record,
        };
        let disks = self
            .objects(&site, bug)
            .disks(&site, &record, Machine::Ready, now)
            .unwrap_or_else(|_| Disks::default());
        let pod = self.pod.as_ref().map(|(annotations, result)| {
            let state = match result.map(|has_passed| has_passed || bug == Bug::SeesPassed) {
                None => json!({"running": {}}),
                Some(true) => json!({"terminated": {"exitCode": 0}}),
                Some(false) => json!({"terminated": {"exitCode": 3, "message": "It is used."}}),
            };
            from_value(json!({"metadata": {"name": "p", "annotations": annotations}, "spec": {"containers": [{"name": "disk"}]},
                "status": {"containerStatuses": [{"name": "disk", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state}]}}))
            .unwrap()
        });
        let facts =
            StepInputs { site, record, node: None, machine: Machine::Ready, disks, pod, trial: None, now };
        next(&facts, facts.consent()).ok()
    }

    fn decide(&mut self, bug: Bug) {
        let slot = |name: &str| usize::from(name.starts_with("data") || name.ends_with('1'));
        let of_claim = |claim: &k8s_openapi::api::core::v1::PersistentVolumeClaim| {
            slot(claim.metadata.name.as_deref().unwrap())
        };
        match self.next(bug) {
            Some(Next::Write(plan)) => {
                self.pending = vec![Change::Annotate([vec![(plan.key, plan.value)], plan.also].concat())];
            }
            Some(Next::Keep(volumes)) => {
                self.kept.extend(volumes.into_iter().map(|(name, record)| (name, json!(record).to_string())));
            }
            Some(Next::Do(actions)) => {
                let change = |action| match action {
                    Action::Retain(name) => Some(Change::Retain(slot(&name), name.starts_with("old"))),
                    Action::Reserve(name, ..) => Some(Change::Reserve(slot(&name))),
                    Action::CreateClaim(claim) => {
                        Some(Change::Create(of_claim(&claim), plan::volume_name(&claim).is_some()))
                    }
                    Action::DeleteClaim(claim) => Some(Change::Delete(of_claim(&claim))),
                    Action::CreatePod(pod) => Some(Change::CreatePod(pod.metadata.annotations.unwrap())),
                    Action::DeletePod(_) => Some(Change::DeletePod),
                    Action::Mark(..) | Action::Taint(_) => None,
                    other => panic!("no step of a replacement: {other:?}"),
                };
                self.pending = actions.into_iter().filter_map(change).collect();
            }
            _ => {}
        }
    }

    fn perform(&mut self) {
        match self.pending.remove(0) {
            // The write is conditional on the version that was read.
            Change::Annotate(_) if !self.is_undisturbed => {}
            Change::Annotate(changes) => {
                for (key, value) in changes {
                    let was_set = self.annotations.remove(key).is_some();
                    let is_release = key == key::OUT_OF_SERVICE && was_set && value.is_none();
                    let is_old = |slot: &Slot| slot.claim.is_some_and(|claim| claim.is_old_volume);
                    if is_release && self.is_used && !self.slots.iter().all(is_old) {
                        self.violation = Some(UNCHECKED);
                    }
                    self.annotations.extend(value.map(|value| (key, value)));
                }
            }
            Change::Retain(slot, is_old) => self.slots[slot].is_retained[usize::from(!is_old)] = true,
            Change::Reserve(slot) => self.slots[slot].reserved = None,
            Change::Create(slot, is_old_volume) => {
                self.clock += 1;
                self.slots[slot].claim.get_or_insert(Claim {
                    is_old_volume,
                    created: self.clock,
                    is_deleting: false,
                });
                if is_old_volume {
                    self.slots[slot].reserved.get_or_insert(self.clock);
                }
            }
            Change::Delete(slot) => {
                let Slot { claim: Some(claim), is_retained, .. } = &mut self.slots[slot] else { return };
                claim.is_deleting = true;
                if claim.is_old_volume && !is_retained[0] {
                    self.violation = Some(ERASED);
                } else if !matches!(self.hold, Hold::Out { .. }) {
                    self.violation = Some(RUNNING);
                }
            }
            Change::CreatePod(annotations) => self.pod = Some((annotations, None)),
            Change::DeletePod => self.pod = None,
        }
    }

    /// One step of the proof, the hold or the replacement of the identity. They are taken by the same reconcile, one after the other.
    fn operate(&mut self) {
        let (token, is_held) = (
            self.annotations.get(key::VERIFY_REDUNDANCY),
            self.annotations.contains_key(key::OUT_OF_SERVICE),
        );
        let is_valid = self.proof.3 && !self.proof.1;
        match self.hold {
            _ if token != self.proof.0.as_ref() => {
                (self.proof.0, self.proof.1, self.proof.3) = (token.cloned(), true, false);
            }
            Hold::Out { since, .. } if !is_held => {
                self.hold = if self.has_new_metadata() { Hold::Restoring { since } } else { Hold::Back };
                self.proof.3 = false;
                for claim in self.slots.iter_mut().map(|slot| &mut slot.claim) {
                    claim.get_or_insert(Claim {
                        is_old_volume: false,
                        created: self.clock,
                        is_deleting: false,
                    });
                }
            }
            Hold::Restoring { .. } if is_held => {
                self.hold = Hold::Out { since: self.clock + 1, is_proven: false }
            }
            Hold::Restoring { .. } if self.annotations.contains_key(key::REPLACE_IDENTITY) => {
                self.hold = Hold::Replaced;
            }
            Hold::None | Hold::Back if is_held && is_valid => {
                self.hold = Hold::Out { since: self.clock + 1, is_proven: true }
            }
            Hold::None | Hold::Back | Hold::Replaced if self.proof.1 => {
                self.proof = (self.proof.0.clone(), false, Some(self.clock + 1), true);
            }
            _ => return,
        }
        self.clock += 1;
    }

    fn kubernetes(&mut self) {
        if let Some((_, result @ None)) = &mut self.pod {
            *result = Some(!self.is_used);
        } else if let Some(slot) =
            self.slots.iter_mut().find(|slot| slot.claim.is_some_and(|claim| claim.is_deleting))
        {
            slot.claim = None;
        }
    }

    fn after(&self, event: Event, bug: Bug) -> Self {
        let mut state = self.clone();
        match event {
            Event::Decide => {
                state.is_undisturbed = true;
                state.decide(bug);
            }
            Event::Perform => state.perform(),
            Event::Crash => state.pending.clear(),
            Event::Operate => state.operate(),
            Event::Kubernetes => state.kubernetes(),
            Event::Revert => drop(state.annotations.remove(key::REPLACE_DISK_REQUEST)),
            Event::Release => drop(state.annotations.remove(key::OUT_OF_SERVICE)),
            // Admission refuses a hold beside a replacement of the identity, so the plugin withdraws that.
            Event::Hold => {
                state.annotations.remove(key::REPLACE_IDENTITY);
                state.annotations.insert(key::OUT_OF_SERVICE, MEMBER.to_owned());
            }
            Event::ResetPolicy => state.slots[1].is_retained[0] = false,
            Event::UseVolumes => state.is_used = true,
        }
        state.is_undisturbed |= state.pending.is_empty();
        state
    }

    /// Without further faults it ends, or waits for an administrator who was told why.
    fn comes_to_rest(&self) -> bool {
        let mut state = self.clone();
        for _ in 0..60 {
            let before = state.clone();
            state = state.after(Event::Decide, Bug::None);
            while !state.pending.is_empty() {
                state.perform();
            }
            state = state.after(Event::Operate, Bug::None).after(Event::Kubernetes, Bug::None);
            if state == before {
                let has_ended = state.record().is_none_or(|it| {
                    it.step == Step::Done || it.step == Step::Cancelled || it.halted.is_some()
                });
                return has_ended || matches!(state.next(Bug::None), Some(Next::Ask(..)));
            }
        }
        false
    }
}

impl Model for Replacement {
    type State = State;
    type Action = Event;

    fn init_states(&self) -> Vec<State> {
        let request = DiskRequest::new(
            holdfast_crds::ids::MemberName::on_claims(MEMBER).unwrap(),
            id(2).parse().unwrap(),
            String::new(),
        );
        let claim = Some(Claim { is_old_volume: true, created: 0, is_deleting: false });
        vec![State {
            clock: 1,
            faults: 0,
            annotations: [(key::REPLACE_DISK_REQUEST, request.to_string())].into(),
            kept: BTreeMap::new(),
            proof: (None, false, None, false),
            hold: Hold::None,
            slots: [Slot { claim, is_retained: [false; 2], reserved: Some(0) }; 2],
            pod: None,
            is_used: false,
            is_undisturbed: true,
            pending: Vec::new(),
            violation: None,
        }]
    }

    fn actions(&self, state: &State, events: &mut Vec<Event>) {
        if state.violation.is_some() {
            return;
        }
        events.push(Event::Kubernetes);
        events.extend(if state.pending.is_empty() {
            [Event::Decide, Event::Operate]
        } else {
            [Event::Perform, Event::Crash]
        });
        if state.faults < self.0.faults {
            events.extend([Event::Revert, Event::Release, Event::Hold]);
            // No guard can notice a change between the last read of a volume and the deletion of its claim.
            let is_bound =
                state.slots[1].claim.is_some_and(|claim| claim.is_old_volume && !claim.is_deleting);
            events.extend((state.pending.is_empty() && is_bound).then_some(Event::ResetPolicy));
            events.extend((!state.has_new_metadata() && state.pod.is_none()).then_some(Event::UseVolumes));
        }
    }

    fn next_state(&self, state: &State, event: Event) -> Option<State> {
        let mut next = state.after(event, self.1);
        if next == *state {
            return None;
        }
        if matches!(
            event,
            Event::Revert | Event::Release | Event::Hold | Event::ResetPolicy | Event::UseVolumes
        ) {
            next.faults += 1;
            next.is_undisturbed =
                next.pending.is_empty() || next.is_undisturbed && next.annotations == state.annotations;
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ERASED, |_, state: &State| state.violation != Some(ERASED)),
            Property::always(RUNNING, |_, state: &State| state.violation != Some(RUNNING)),
            Property::always(UNCHECKED, |_, state: &State| state.violation != Some(UNCHECKED)),
            Property::always("nothing is acknowledged that nobody confirmed", |_, state: &State| {
                !state.annotations.contains_key(key::ACKNOWLEDGE_UNVERIFIED)
            }),
            Property::always("it comes to rest", |model: &Self, state: &State| {
                model.1 != Bug::None
                    || !state.pending.is_empty()
                    || !is_sample(state)
                    || state.comes_to_rest()
            }),
            Property::sometimes("it completes", |_, state: &State| {
                state.record().is_some_and(|it| it.step == Step::Done) && state.hold == Hold::Replaced
            }),
            Property::sometimes("a revert gives both volumes back", |_, state: &State| {
                state.hold == Hold::Back
                    && state
                        .slots
                        .iter()
                        .all(|slot| slot.claim.is_some_and(|it| it.is_old_volume && it.created > 0))
            }),
        ]
    }
}

#[test]
#[ignore = "ci: it explores thousands of states"]
fn a_disk_replacement_loses_no_volume_in_any_order_of_events() {
    check("replace_disk", Replacement(Bounds::of(0, 2), Bug::None), 1000);
}

#[test]
#[ignore = "soak: it explores the model once for each bug"]
fn the_model_of_a_disk_replacement_finds_its_seeded_bugs() {
    let model = |faults, bug| Replacement(Bounds { end: 0, faults }, bug);
    catches("Retain is assumed", model(0, Bug::SeesRetain), ERASED);
    catches("the hold is assumed", model(0, Bug::SeesStopped), RUNNING);
    catches("the check is assumed", model(1, Bug::SeesPassed), UNCHECKED);
}
