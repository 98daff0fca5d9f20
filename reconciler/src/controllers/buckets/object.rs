//! What the reconciles of a bucket and of a key have in common: the finalizer, conditions, Events and retries.

use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::names::ACCEPT_DRIFT;
use holdfast_crds::buckets::{GarageKey, Name, Recovery, Referrer, ToKind, is_released};
use holdfast_crds::reports::conditions::{
    AccessReason, AdoptionReason, Condition, ConditionType, PendingReason,
};
use holdfast_crds::text::list;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as Stored;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde::Serialize;
use serde_json::{Value, json};

use super::connect::{Connection, leaving};
use super::filing::{Cataloged, Source, face, file};
use super::session::{Refused, Session};
use super::{Shared, ledger, lock};
use crate::buckets::directory::Directory;
use crate::buckets::evidence::{self, Evidence, Subject, Unstored};
use crate::buckets::handover::Sighting;
use crate::buckets::loss::State;
use crate::buckets::pace::{self, Need, Priority};
use crate::buckets::record::{Record, Recorded};
use crate::buckets::{
    Change, Failure, condition, handover, is_adopted, is_for_cosi, is_inherited, set_condition,
};

/// Between attempts while the cluster is not ready.
const CLUSTER_RETRY: Duration = Duration::from_secs(10);
/// With many objects, those attempts are spread out to this many for each check for drift.
const CLUSTER_RETRIES: u32 = 30;
const FIRST_RETRY: Duration = Duration::from_secs(5);
const LONGEST_RETRY: Duration = Duration::from_secs(300);
/// How many differences a message lists.
const LISTED: usize = 8;

/// The parts of a status that both kinds have.
pub(super) struct Common<'a> {
    pub phase: &'a mut Option<String>,
    pub observed_generation: &'a mut Option<i64>,
    pub recovery: &'a mut Option<Recovery>,
    pub conditions: &'a mut Vec<Stored>,
}

/// A GarageBucket or a GarageKey.
pub(super) trait Managed: Cataloged + Recorded {
    type Status: Serialize + Clone + Default + Send + Sync;
    const FINALIZER: &'static str;
    fn stored_status(&self) -> Option<&Self::Status>;
    fn common(status: &mut Self::Status) -> Common<'_>;
    fn need(&self, directory: &Directory) -> Need;
    fn is_retained(&self) -> bool;
    /// Whether it has a record while it exists.
    fn needs_record(&self) -> bool;
    /// What the ledger must say about it.
    fn evidence(run: &Run<'_, Self>) -> Result<Evidence, Unstored>;
    /// What comes before anything is shown, whether or not the object is valid or deleted.
    fn prepare(run: &mut Run<'_, Self>) -> impl Future<Output = Result<(), Failure>> + Send;
    /// Makes Garage match the spec.
    fn apply(run: &mut Run<'_, Self>) -> impl Future<Output = Result<(), Failure>> + Send;
    /// Leaves what the object manages for a later one.
    fn retain(run: &mut Run<'_, Self>) -> impl Future<Output = Result<(), Failure>> + Send;
    /// Removes from Garage what the object owns, or hands it over. May return a time for which it has to wait first.
    fn clean_up(run: &mut Run<'_, Self>) -> impl Future<Output = Result<Option<Duration>, Failure>> + Send;
    /// Leaves that for the return of its GarageCluster, and returns whether it has.
    fn postpone(_: &mut Run<'_, Self>) -> impl Future<Output = Result<bool, Failure>> + Send {
        std::future::ready(Ok(false))
    }
}

/// One reconcile.
pub(super) struct Run<'a, K: Managed> {
    pub shared: &'a Shared,
    pub session: Session<'a>,
    /// The object as it is stored.
    pub object: K,
    /// The next status. It is stored when the reconcile ends, or earlier by [`Run::store`].
    pub status: K::Status,
    /// The object has shown that the credentials are its own.
    pub is_verified: bool,
    /// Garage has its bucket or key.
    pub is_found: bool,
    repaired: Vec<String>,
    /// The time within which it must be reconciled again, even after a failure.
    due: Duration,
}

pub(super) type KeyRun<'a> = Run<'a, GarageKey>;

/// Returns when the object is due again.
pub(super) async fn reconcile<K: Managed>(shared: &Shared, name: &Name) -> Option<Duration> {
    let cluster = shared.decide(|directory| directory.find::<K>(name).map(Referrer::cluster_name))?;
    let need = |directory: &Directory| {
        directory.find::<K>(name).map_or(Need::alone(Priority::Routine), |object| object.need(directory))
    };
    let session = Session::enter(shared, &cluster, (K::QUEUE, name), need).await;
    let mut due = Duration::MAX;
    // Boxed after the wait, so that a waiting reconcile needs little memory.
    let result = Box::pin(reconcile_live::<K>(name, &cluster, session, &mut due)).await;
    shared.metrics.reconciled(K::QUEUE, result.is_ok());
    let failures = {
        let mut attempts = lock(&shared.attempts);
        attempts.get_mut(&(K::QUEUE, name.clone())).map_or(1, |attempts| {
            attempts.failures = if result.is_ok() { 0 } else { attempts.failures.saturating_add(1) };
            attempts.failures
        })
    };
    let Err(failure) = result else { return Some(due).filter(|due| *due != Duration::MAX) };
    tracing::debug!(kind = K::QUEUE.name(), object = %name, failure.message, "not ready");
    let retry = match failure.reason {
        AccessReason::ClusterNotReady if shared.decide(need).priority > Priority::Routine => CLUSTER_RETRY,
        AccessReason::ClusterNotReady | AccessReason::LossUnconfirmed => {
            CLUSTER_RETRY.max(shared.period() / CLUSTER_RETRIES)
        }
        _ => FIRST_RETRY.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(LONGEST_RETRY),
    };
    Some(retry.min(due))
}

async fn reconcile_live<K: Managed>(
    name: &Name,
    cluster: &Name,
    session: Session<'_>,
    due: &mut Duration,
) -> Result<(), Failure> {
    let shared = session.shared;
    let stored = shared.get(K::QUEUE, name).await?;
    let Some(object) = stored.and_then(|stored| file::<K>(shared, stored, Source::Response)) else {
        return Ok(());
    };
    let status = object.stored_status().cloned().unwrap_or_default();
    let mut run = Run {
        shared,
        session,
        object,
        status,
        is_verified: false,
        is_found: false,
        repaired: Vec::new(),
        due: Duration::MAX,
    };
    if is_released(&run.object) || (is_for_cosi(&run.object) && !run.is_adopted()) {
        return Ok(());
    }
    if run.object.cluster_name() != *cluster {
        return Err(Failure::waiting("the object has just changed"));
    }
    if !run.session.covers(&shared.decide(|directory| run.object.need(directory))) {
        // The watch may not have shown this object yet.
        *due = Duration::from_millis(100);
        return Ok(());
    }
    let is_changed = {
        let mut attempts = lock(&shared.attempts);
        let attempts = attempts.entry((K::QUEUE, name.clone())).or_default();
        let is_changed = std::mem::replace(&mut attempts.face, face(&run.object)) != attempts.face;
        if is_changed {
            attempts.failures = 0;
        }
        is_changed
    };
    for id in run.object.garage_ids().into_iter().filter(|_| is_changed) {
        run.session.memory.forget(id);
    }
    let is_deleting = run.object.meta().deletion_timestamp.is_some();
    let result = async {
        K::prepare(&mut run).await?;
        // A record that cannot be written prevents no revocation. The next attempt comes before anything is granted.
        if let Err(failure) = run.sync_record().await {
            tracing::debug!(object = %name, failure.message, "record not written");
        }
        if is_deleting { run.finalize().await } else { run.converge().await }
    };
    let result = result.await;
    *due = run.due;
    if !run.repaired.is_empty() {
        shared.metrics.repaired(K::QUEUE);
        run.event(
            true,
            "DriftRepaired",
            &format!("Repaired a change made outside of this object: {}", listed(&run.repaired)),
        )
        .await;
    }
    if let Err(failure) = &result {
        run.fail(failure, is_deleting).await?;
    }
    let result = if is_deleting { result } else { result.and(run.sync_record().await) };
    if result.is_ok() {
        Box::pin(ledger::tidy(&mut run.session)).await;
    }
    result
}

pub(super) fn listed(changes: &[String]) -> String {
    list::separated(changes, LISTED, "; ")
}

impl<K: Managed> Run<'_, K> {
    pub(super) fn check_readable(&self) -> Result<(), Failure> {
        if self.shared.decide(|directory| directory.is_readable(&self.object)) {
            return Ok(());
        }
        Err(Failure::new(
            "the object cannot be parsed; run garage-holdfast lint on its manifest, and correct it",
        ))
    }

    pub(super) fn again_within(&mut self, time: Duration) {
        self.due = self.due.min(time);
    }

    /// B31: a new object without a grant for its cluster causes no call, and learns nothing about that namespace.
    fn check_admitted(&self) -> Result<(), Failure> {
        if self.object.garage_id().is_some() {
            return Ok(());
        }
        let cluster = self.object.cluster_name();
        Ok(self
            .shared
            .decide(|directory| directory.check_grant(&self.object, ToKind::GarageCluster, &cluster))?)
    }

    async fn converge(&mut self) -> Result<(), Failure> {
        self.check_readable()?;
        self.check_admitted()?;
        self.shared
            .decide(|directory| crate::buckets::check_namespace(&self.object.cluster_name(), directory))?;
        let applied = K::apply(self).await;
        // Changes that are left over go first.
        let is_interrupted = self.due.is_zero()
            || applied.as_ref().is_err_and(|failure| failure.reason == AccessReason::ClusterNotReady);
        if self.is_found && !is_interrupted {
            Box::pin(self.keep_evidence()).await;
        }
        applied?;
        self.store().await?;
        let age = self.object.garage_id().map_or_default(|id| self.session.memory.age(id));
        self.again_within(pace::next_check(self.shared.period(), age, rand::random()));
        Ok(())
    }

    /// Makes the ledger match the status, and reports that (B19). A failure holds up nothing else.
    async fn keep_evidence(&mut self) {
        if !self.is_adopted() || !self.shared.decide(|directory| directory.is_owner(&self.object)) {
            return self.set_recoverable(None, None);
        }
        let result = match K::evidence(self) {
            Ok(wanted) if self.object.garage_id() != Some(&wanted.id) => return,
            Ok(mut wanted) => {
                wanted.tenancy = self.shared.decide(|directory| directory.identities.tenancy(&self.object));
                let stored = evidence::stored(&wanted);
                let was_stored =
                    stored.1.evidence.as_deref().map(State::Evidenced) == Some(State::of(&self.object));
                match ledger::keep(&mut self.session, &wanted, was_stored).await {
                    Err(Unstored::Unread(_)) if was_stored => Ok(stored),
                    result => result.map(|()| stored),
                }
            }
            Err(why) => Err(why),
        };
        if matches!(result, Err(Unstored::Unread(_) | Unstored::Unwritten(_))) {
            self.again_within(ledger::RETRY.max(self.shared.period() / CLUSTER_RETRIES));
        }
        match result {
            Ok((condition, recovery)) => self.set_recoverable(Some(condition), Some(recovery)),
            Err(why) => self.set_recoverable(Some(why.condition()), None),
        }
    }

    pub(super) fn set_recoverable(&mut self, condition: Option<Condition>, recovery: Option<Recovery>) {
        *K::common(&mut self.status).recovery = recovery;
        self.set(ConditionType::Recoverable, condition);
    }

    /// Has the evidence for a bucket or key removed, once no object has its ID.
    pub(super) fn disown(&mut self, id: &str) {
        self.session.memory.obsolete.insert((Subject::of::<K>(), id.to_owned()));
    }

    async fn finalize(&mut self) -> Result<(), Failure> {
        let id = self.object.garage_id().map(str::to_owned);
        let stays = |why: &str| {
            id.as_ref().map(|id| {
                format!("{} {id} stays in Garage{why}", K::QUEUE.name().trim_start_matches("Garage"))
            })
        };
        let mut note = None;
        if id.is_some() && !self.shared.decide(|directory| directory.is_owner(&self.object)) {
            note = stays(", because another object manages it");
        } else if self.object.is_retained() || self.check_admitted().is_err() {
            if id.is_some() {
                K::retain(self).await?;
            }
            note = stays("");
        } else if let Some(why) =
            leaving(self.shared, self.object.meta(), &self.object.cluster_name()).await?
        {
            let until = if K::postpone(self).await? {
                ". It stops working if that GarageCluster returns"
            } else {
                ""
            };
            note = stays(&format!(", because {why}{until}"));
        } else if let Some(left) = K::clean_up(self).await? {
            self.again_within(left);
            return self.store().await;
        }
        if let Some(note) = note {
            self.event(false, "Retained", &note).await;
        }
        let others: Vec<_> = self.object.finalizers().iter().filter(|one| *one != K::FINALIZER).collect();
        self.patch_metadata(json!({"finalizers": others})).await
    }

    /// How this operator has learned of the deletion.
    pub(super) fn sighting(&self) -> Sighting {
        let watched = lock(&self.shared.attempts)
            .get(&(K::QUEUE, Name::of(&self.object)))
            .and_then(|attempts| attempts.deletion);
        watched.map_or_default(|(at, is_missed)| Sighting { age: at.elapsed(), is_missed })
    }

    /// What is left of the time in which a renamed object can take over (B14).
    pub(super) fn grace(&mut self) -> Option<Duration> {
        let left = handover::grace(self.object.meta(), self.sighting(), Timestamp::now())?;
        self.deleting(&format!(
            "The operator waits {} seconds for an object that takes over from this one. To undo the deletion, set spec.deletionPolicy to \
             Retain, and apply the manifest again when this object is gone",
            handover::GRACE.as_secs()
        ));
        Some(left)
    }

    /// Says what a deletion waits for.
    pub(super) fn deleting(&mut self, message: &str) {
        *K::common(&mut self.status).phase = Some("Deleting".to_owned());
        self.set(
            ConditionType::Ready,
            Some(Condition::no(AccessReason::DeletionPending, message.to_owned()).written()),
        );
    }

    /// Makes the record match the stored object, or removes one that it does not need (B15).
    pub(super) async fn sync_record(&mut self) -> Result<(), Failure> {
        if !self.is_adopted() || !self.shared.decide(|directory| directory.is_owner(&self.object)) {
            return Ok(());
        }
        // Another finalizer may keep the object after it has left its last record.
        let is_final = self.shared.decide(|directory| {
            let record =
                self.object.garage_id().and_then(|id| directory.record::<K>(&self.object.cluster_name(), id));
            record.is_some_and(|record| record.is_deleted && record.object.uid() == self.object.uid())
        });
        if is_final {
            return Ok(());
        }
        let is_needed = self.object.needs_record();
        if is_needed {
            self.write_record().await?;
        }
        for id in self.object.garage_ids().into_iter().skip(usize::from(is_needed)) {
            self.shared.remove_record::<K>(&self.object.cluster_name(), id).await?;
        }
        Ok(())
    }

    async fn write_record(&self) -> Result<(), Failure> {
        let mut record = self.shared.decide(|directory| Record::of(&self.object, directory));
        record.is_verified |= self.is_verified;
        self.shared.write_record(&record).await
    }

    /// Writes the record from which a later object continues. None is needed where the cluster's namespace is going away.
    pub(super) async fn leave_record(&self) -> Result<(), Failure> {
        match self.write_record().await {
            Err(failure) if failure.is_namespace_gone => Ok(()),
            result => result,
        }
    }

    async fn fail(&mut self, failure: &Failure, is_deleting: bool) -> Result<(), Failure> {
        let common = K::common(&mut self.status);
        let phase = match (is_deleting, failure.is_waiting) {
            (true, _) => "Deleting",
            (false, true) => "Pending",
            (false, false) => "Failed",
        };
        *common.phase = Some(phase.to_owned());
        let is_new = condition(common.conditions, ConditionType::Ready)
            .is_none_or(|ready| ready.message != failure.message);
        self.set(
            ConditionType::Ready,
            Some(Condition::no(failure.reason, failure.message.clone()).written()),
        );
        if is_new && !failure.is_waiting {
            self.event(true, failure.reason.as_str(), &failure.message).await;
        }
        let stored = self.store().await;
        stored.inspect_err(|error| tracing::warn!(object = %Name::of(&self.object), failure.message, error.message, "status not written"))
    }

    /// Sets or removes a condition, with an Event when its reason is new, or it lists other ignored requests.
    pub(super) async fn announce(&mut self, kind: ConditionType, value: Option<Condition>, is_warning: bool) {
        let known = condition(K::common(&mut self.status).conditions, kind);
        let is_new = |value: &&Condition| {
            known.is_none_or(|it| {
                it.reason != value.reason
                    || kind == ConditionType::RequestIgnored && it.message != value.message
            })
        };
        if let Some(value) = value.as_ref().filter(is_new) {
            self.event(is_warning, value.reason, &value.message).await;
        }
        self.set(kind, value);
    }

    pub(super) fn is_adopted(&mut self) -> bool {
        is_adopted(K::common(&mut self.status).conditions)
    }

    pub(super) fn set(&mut self, kind: ConditionType, value: Option<Condition>) {
        set_condition(
            K::common(&mut self.status).conditions,
            kind,
            value,
            self.object.meta().generation,
            Timestamp::now(),
        );
    }

    pub(super) fn ready(&mut self, phase: &str, reason: AccessReason, message: &str) {
        let common = K::common(&mut self.status);
        (*common.phase, *common.observed_generation) =
            (Some(phase.to_owned()), self.object.meta().generation);
        self.set(ConditionType::Ready, Some(Condition::yes(reason, message.to_owned()).written()));
    }

    pub(super) fn is_inherited(&mut self) -> bool {
        is_inherited(&self.object, K::common(&mut self.status).conditions)
    }

    /// Reports what the operator would change for an inherited object, and changes nothing (B10).
    pub(super) async fn report(&mut self, differences: &[String]) {
        let name = Name::of(&self.object);
        let message = format!(
            "Another operator left this object, and nothing was changed. Applying its spec would: {}. To accept that, run: \
             kubectl annotate {} {} -n {} {ACCEPT_DRIFT}=true",
            listed(differences),
            K::QUEUE.name().to_lowercase(),
            name.name,
            name.namespace
        );
        let common = K::common(&mut self.status);
        let is_new = condition(common.conditions, ConditionType::Adopted)
            .is_none_or(|adopted| adopted.message != message);
        if is_new {
            self.event(true, AdoptionReason::DriftFound.as_str(), &message).await;
        }
        self.set(ConditionType::Adopted, Some(Condition::no(AdoptionReason::DriftFound, message).written()));
    }

    /// Sets `Ready` for an inherited object that exists in Garage, but differs.
    pub(super) fn ready_as_found(&mut self, ready: AccessReason) {
        let common = K::common(&mut self.status);
        // The application keeps working, so a health check must not fail because the operator was replaced.
        if *common.observed_generation == self.object.meta().generation {
            self.ready("Ready", ready, "The object differs from Garage; see the Adopted condition");
        } else {
            *common.phase = Some("Pending".to_owned());
            let pending = Condition::no(
                AccessReason::AdoptionPending,
                "The spec is not applied; see the Adopted condition".to_owned(),
            );
            self.set(ConditionType::Ready, Some(pending.written()));
        }
    }

    /// Replaces the next status, and marks the object as managed by this operator.
    pub(super) fn manage(&mut self, status: K::Status) {
        self.status = status;
        K::common(&mut self.status).phase.get_or_insert_with(|| "Creating".to_owned());
        let managed = Condition::yes(
            AdoptionReason::Managed,
            "The operator applies the spec and repairs drift".to_owned(),
        );
        self.set(ConditionType::Adopted, Some(managed.written()));
    }

    pub(super) async fn store(&mut self) -> Result<(), Failure> {
        // N164: a status from a record has no `Ready`, and would count as ready.
        if condition(K::common(&mut self.status).conditions, ConditionType::Ready).is_none() {
            self.set(ConditionType::Ready, Some(PendingReason::condition().written()));
        }
        let stored = self
            .shared
            .patch_status(K::QUEUE, &self.object, (self.object.stored_status(), &self.status))
            .await?;
        stored.map_or(Ok(()), |stored| self.take(stored))
    }

    /// Continues with the stored object, unless its spec has changed: the plan was made for the old one.
    fn take(&mut self, stored: DynamicObject) -> Result<(), Failure> {
        let object = file::<K>(self.shared, stored, Source::Response);
        let object = object.ok_or_else(|| Failure::waiting("the object has just changed"))?;
        let generation = self.object.meta().generation;
        self.object = object;
        if self.object.meta().generation == generation {
            Ok(())
        } else {
            Err(Failure::waiting("the object has just changed"))
        }
    }

    pub(super) async fn patch_metadata(&mut self, mut metadata: Value) -> Result<(), Failure> {
        metadata["resourceVersion"] = json!(self.object.resource_version());
        let stored =
            self.shared.patch(K::QUEUE, &Name::of(&self.object), json!({"metadata": metadata})).await?;
        self.take(stored)
    }

    /// Sets or removes one of the operator's annotations, unless that is done.
    pub(super) async fn annotate(&mut self, key: &str, value: Option<String>) -> Result<(), Failure> {
        if self.object.annotations().get(key) == value.as_ref() {
            return Ok(());
        }
        self.patch_metadata(json!({"annotations": {key: value}})).await
    }

    /// Connects, and adds the finalizer before anything can be created.
    pub(super) async fn begin(&mut self) -> Result<Arc<Connection>, Failure> {
        let connection = self.session.connect().await?;
        if !self.object.finalizers().iter().any(|one| one == K::FINALIZER) {
            let all = [self.object.finalizers(), &[K::FINALIZER.to_owned()]].concat();
            self.patch_metadata(json!({"finalizers": all})).await?;
        }
        Ok(connection)
    }

    pub(super) async fn event(&self, is_warning: bool, reason: &str, note: &str) {
        self.shared.event(&self.object, is_warning, reason, note).await;
    }

    pub(super) fn repaired(&mut self, what: String) {
        self.repaired.push(what);
    }

    pub(super) async fn change(&mut self, connection: &Connection, change: &Change) -> Result<(), Refused> {
        self.session.change(connection, &change.call).await?;
        if change.is_drift {
            self.repaired(change.call.to_string());
        }
        Ok(())
    }
}
