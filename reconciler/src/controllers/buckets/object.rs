//! What the reconciles of a bucket and of a key have in common: the finalizer, conditions, Events and retries.

use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::names::{ACCEPT_DRIFT, COSI_MANAGED};
use holdfast_crds::buckets::{Catalog, Name, Referrer};
use holdfast_crds::conditions::{AccessReason, AdoptionReason, Condition, ConditionType};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as Stored;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde::Serialize;
use serde_json::{Value, json};

use super::connect::Connection;
use super::session::{Refused, Session};
use super::watch::{Cataloged, Source, face, file};
use super::{Kind, Shared, lock};
use crate::buckets::{Change, Failure, condition, is_inherited, may_clean_up, set_condition};
use crate::garage::buckets::{Call, Reply};

/// Between attempts while the cluster is not ready.
const CLUSTER_RETRY: Duration = Duration::from_secs(10);
const FIRST_RETRY: Duration = Duration::from_secs(5);
const LONGEST_RETRY: Duration = Duration::from_secs(300);
/// How many differences a message lists.
const LISTED: usize = 8;

/// The parts of a status that both kinds have.
pub(super) struct Common<'a> {
    pub phase: &'a mut Option<String>,
    pub observed_generation: &'a mut Option<i64>,
    pub conditions: &'a mut Vec<Stored>,
}

/// A GarageBucket or a GarageKey.
pub(super) trait Managed: Cataloged + Referrer {
    type Status: Serialize + Clone + Default + Send + Sync;
    const FINALIZER: &'static str;
    fn find<'a>(catalog: &'a Catalog, name: &Name) -> Option<&'a Self>;
    fn stored_status(&self) -> Option<&Self::Status>;
    fn common(status: &mut Self::Status) -> Common<'_>;
    /// Makes Garage match the spec. May return a time before which the object must be reconciled again.
    fn apply(run: &mut Run<'_, Self>) -> impl Future<Output = Result<Option<Duration>, Failure>> + Send;
    /// Removes from Garage what the object owns.
    fn clean_up(run: &mut Run<'_, Self>) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// One reconcile.
pub(super) struct Run<'a, K: Managed> {
    pub shared: &'a Shared,
    pub session: &'a mut Session,
    /// The object as it is stored.
    pub object: K,
    /// The next status. It is stored when the reconcile ends, or earlier by [`Run::store`].
    pub status: K::Status,
    repaired: Vec<String>,
}

/// Returns when the object is due again.
pub(super) async fn reconcile<K: Managed>(shared: &Shared, name: &Name) -> Option<Duration> {
    let cluster = shared.decide(|catalog| K::find(catalog, name).map(Referrer::cluster_name))?;
    let session = shared.session(&cluster);
    let mut session = session.lock().await;
    // Boxed after the lock, so that a waiting reconcile needs little memory.
    let result = Box::pin(reconcile_live::<K>(shared, name, &cluster, &mut session)).await;
    shared.metrics.reconciled(K::QUEUE, result.is_ok());
    let failures = {
        let mut attempts = lock(&shared.attempts);
        attempts.get_mut(&(K::QUEUE, name.clone())).map_or(1, |attempts| {
            attempts.failures = if result.is_ok() { 0 } else { attempts.failures.saturating_add(1) };
            attempts.failures
        })
    };
    result.unwrap_or_else(|failure| {
        tracing::debug!(kind = K::QUEUE.name(), object = %name, failure.message, "not ready");
        let backoff =
            FIRST_RETRY.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(LONGEST_RETRY);
        Some(if failure.reason == AccessReason::ClusterNotReady { CLUSTER_RETRY } else { backoff })
    })
}

async fn reconcile_live<K: Managed>(
    shared: &Shared,
    name: &Name,
    cluster: &Name,
    session: &mut Session,
) -> Result<Option<Duration>, Failure> {
    let stored = shared.get(K::QUEUE, name).await?;
    let Some(object) = stored.and_then(|stored| file::<K>(shared, stored, Source::Response)) else {
        return Ok(None);
    };
    if object.labels().get(COSI_MANAGED).is_some_and(|value| value == "true") {
        return Ok(None);
    }
    if object.cluster_name() != *cluster {
        return Err(Failure::waiting("the object has just changed"));
    }
    let is_changed = {
        let mut attempts = lock(&shared.attempts);
        let attempts = attempts.entry((K::QUEUE, name.clone())).or_default();
        let is_changed = std::mem::replace(&mut attempts.face, face(&object)) != attempts.face;
        if is_changed {
            attempts.failures = 0;
        }
        is_changed
    };
    if is_changed && let Some(id) = object.garage_id() {
        session.forget(id);
    }
    let status = object.stored_status().cloned().unwrap_or_default();
    let mut run = Run { shared, session, object, status, repaired: Vec::new() };
    let is_deleting = run.object.meta().deletion_timestamp.is_some();
    let result =
        if is_deleting { run.finalize().await.map(|()| None) } else { run.converge().await.map(Some) };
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
    result
}

fn listed(changes: &[String]) -> String {
    let shown = changes[..changes.len().min(LISTED)].join("; ");
    if changes.len() > LISTED { format!("{shown}; and {} more", changes.len() - LISTED) } else { shown }
}

impl<K: Managed> Run<'_, K> {
    fn check_readable(&self) -> Result<(), Failure> {
        if self.shared.decide(|catalog| catalog.is_readable(&self.object)) {
            return Ok(());
        }
        Err(Failure::new(
            "the object cannot be parsed; run garage-holdfast lint on its manifest, and correct it",
        ))
    }

    async fn converge(&mut self) -> Result<Duration, Failure> {
        self.check_readable()?;
        let due = K::apply(self).await?;
        self.store().await?;
        Ok(due.unwrap_or(Duration::MAX).min(self.shared.settled()))
    }

    async fn finalize(&mut self) -> Result<(), Failure> {
        if !self.object.finalizers().iter().any(|one| one == K::FINALIZER) {
            return Ok(());
        }
        let cluster = self.shared.get(Kind::Handle, &self.object.cluster_name()).await?;
        if cluster.is_some_and(|cluster| may_clean_up(self.object.meta(), &cluster.metadata)) {
            self.check_readable()?;
            K::clean_up(self).await?;
        }
        let others: Vec<_> = self.object.finalizers().iter().filter(|one| *one != K::FINALIZER).collect();
        self.patch_metadata(json!({"finalizers": others})).await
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

    /// Connects, and adds the finalizer before anything can be created.
    pub(super) async fn begin(&mut self) -> Result<Arc<Connection>, Failure> {
        let connection = self.session.connect(self.shared).await?;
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

    pub(super) async fn call(&mut self, connection: &Connection, call: &Call) -> Result<Reply, Refused> {
        let reply = self.session.change(self.shared, connection, call).await?;
        // The other object of a pair shows the change in its status.
        if let Call::Allow { bucket, key, .. }
        | Call::Deny { bucket, key, .. }
        | Call::AddAlias { bucket, key: Some(key), .. }
        | Call::RemoveAlias { bucket, key: Some(key), .. } = call
        {
            let cluster = self.object.cluster_name();
            let (kind, other) = self.shared.decide(|catalog| match K::QUEUE {
                Kind::Bucket => (Kind::Key, catalog.key_with_id(&cluster, key).map(Name::of)),
                _ => (Kind::Bucket, catalog.bucket_with_id(&cluster, bucket).map(Name::of)),
            });
            if let Some(other) = other {
                self.shared.wake(kind, &other);
            }
        }
        Ok(reply)
    }

    pub(super) async fn change(&mut self, connection: &Connection, change: &Change) -> Result<(), Refused> {
        self.call(connection, &change.call).await?;
        if change.is_drift {
            self.repaired(change.call.to_string());
        }
        Ok(())
    }
}
