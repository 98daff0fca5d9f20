//! Follows changes of GarageClusters, and reports whether a handle's Admin API can be used.

use std::time::Duration;

use holdfast_crds::buckets::Name;
use holdfast_crds::reports::conditions::{AccessReason, Condition, ConditionType, HandleReason, ReadyReason};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use serde_json::json;

use super::connect::{parse, remote};
use super::session::Session;
use super::{Kind, Shared, lock};
use crate::buckets::pace::{Need, Priority};
use crate::buckets::{Failure, set_condition};

const READY: Duration = Duration::from_secs(60);
const NOT_READY: Duration = Duration::from_secs(10);

pub(super) async fn reconcile(shared: &Shared, name: &Name) -> Option<Duration> {
    Box::pin(report(shared, name)).await.unwrap_or_else(|failure| {
        tracing::info!(failure.message, "the status of a handle was not updated");
        Some(NOT_READY)
    })
}

async fn report(shared: &Shared, name: &Name) -> Result<Option<Duration>, Failure> {
    let Some(Ok(cluster)) = shared.get(Kind::Handle, name).await?.map(parse) else { return Ok(None) };
    let is_handle = is_handle(&cluster);
    if !is_handle && !lock(&shared.gates).contains_key(name) {
        return Ok(None);
    }
    let mut session =
        Session::enter(shared, name, (Kind::Handle, name), |_| Need::alone(Priority::Edit)).await;
    if !is_handle {
        // B30: a new connection notices when the members have restarted with other addresses.
        let is_settled = session.connect().await.is_ok_and(|it| !it.awaits_restart);
        return Ok((!is_settled).then_some(NOT_READY));
    }
    let (phase, condition, next) =
        match session.connect().await.and_then(|connection| connection.check_quorum()) {
            Ok(()) => (
                "Running",
                Condition::yes(HandleReason::ReconcileSuccess, "The Admin API is reachable".to_owned()),
                READY,
            ),
            Err(failure) if failure.is_waiting => {
                ("Pending", Condition::no(HandleReason::AdminUnreachable, failure.message), NOT_READY)
            }
            Err(failure) => {
                ("Failed", Condition::no(HandleReason::AdminTokenMissing, failure.message), NOT_READY)
            }
        };
    drop(session);
    let (stored, generation) = (cluster.status.clone().unwrap_or_default(), cluster.metadata.generation);
    let mut conditions = stored.conditions.clone();
    let ready = if condition.is_true() {
        Condition::yes(ReadyReason::ClusterReady, condition.message.clone()).written()
    } else {
        Condition::no(AccessReason::ReconcileFailed, condition.message.clone()).written()
    };
    for (kind, value) in
        [(ConditionType::ManagementHandleReady, condition.written()), (ConditionType::Ready, ready)]
    {
        set_condition(&mut conditions, kind, Some(value), generation, Timestamp::now());
    }
    if (Some(phase), generation, &conditions)
        != (stored.phase.as_deref(), stored.observed_generation, &stored.conditions)
    {
        // Another operator's CRD requires `replicas` and `selector`.
        let status = json!({"phase": phase, "observedGeneration": generation, "conditions": conditions, "replicas": 0, "selector": ""});
        let patch =
            json!({"metadata": {"resourceVersion": cluster.metadata.resource_version}, "status": status});
        shared.patch(Kind::Handle, name, patch).await?;
    }
    Ok(Some(next))
}

/// Whether it has only `connectTo`, with a way to authenticate, and may be reconciled.
fn is_handle(cluster: &GarageCluster) -> bool {
    let is_suspended =
        cluster.spec.maintenance.as_ref().is_some_and(|maintenance| maintenance.suspended == Some(true));
    remote(cluster).is_some_and(|to| to.admin_token_secret_ref.is_some() || to.cluster_ref.is_some())
        && cluster.spec.gateway.is_none()
        && cluster.metadata.deletion_timestamp.is_none()
        && !is_suspended
}
