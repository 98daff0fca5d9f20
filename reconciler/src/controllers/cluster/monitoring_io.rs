//! Reads a site's ServiceMonitor (N90). Its CRD may not exist, so it is read by name and never watched.

use std::time::{Duration, Instant};

use holdfast_crds::reports::conditions::{Condition, ConditionType, MonitoringReason};
use kube::api::{Api, DynamicObject};

use super::Shared;
use super::read::Live;
use crate::act::{Answer, Object, Outcome, Refusal, Target};
use crate::controller_runtime::api_read;
use crate::site::resources::monitoring::{self, Found, MonitorPlan};

/// While the spec is unchanged, the ServiceMonitor is read, or a refused write repeated, at most this often.
const INTERVAL: Duration = Duration::from_secs(30);

/// What is known about the ServiceMonitor that was last wanted. Losing it costs one read.
#[derive(Default)]
pub(super) struct Memory {
    wanted: Option<Object>,
    /// The resource version that its last write returned.
    written: Option<String>,
    /// When it was last found to need no action, or an action was refused, and the condition that says so.
    settled: Option<(Instant, Condition<MonitoringReason>)>,
}

/// The condition, and the write that is due. The condition also records that a ServiceMonitor may exist, so a site
/// that never asked for one causes no request.
pub(super) async fn plan(shared: &Shared, live: &Live, memory: &mut Memory) -> Option<MonitorPlan> {
    let (cluster, kind) = (&live.cluster, ConditionType::MonitoringReady);
    let id = cluster.id().filter(|_| !cluster.spec.is_suspended())?;
    let is_reported = cluster.condition(kind).is_some();
    Some(match monitoring::wanted(cluster, &id) {
        _ if !shared.settings.pools.manage => MonitorPlan::default(),
        Ok(None) if !is_reported => MonitorPlan::default(),
        Err(why) => monitoring::failed(why),
        Ok(wanted) => {
            if memory.wanted != wanted {
                *memory = Memory { wanted, ..Memory::default() };
            }
            if let Some((_, condition)) = memory.settled.as_ref().filter(|(at, _)| at.elapsed() < INTERVAL) {
                return Some(MonitorPlan { condition: Some(condition.clone()), action: None });
            }
            let step = match read(shared, &monitoring::target(&id)).await {
                Ok(found) => monitoring::plan(&id, memory.wanted.as_ref(), found, memory.written.as_deref()),
                Err(why) => monitoring::failed(why),
            };
            match (&mut memory.settled, &step) {
                // A refusal stays in the condition while the write is repeated.
                (Some((_, refused)), MonitorPlan { action: Some(_), .. })
                    if refused.reason == MonitoringReason::ServiceMonitorFailed =>
                {
                    MonitorPlan { condition: Some(refused.clone()), action: step.action.clone() }
                }
                (settled, _) => {
                    let condition = step.condition.clone().filter(|_| step.action.is_none());
                    *settled = condition.map(|condition| (Instant::now(), condition));
                    step
                }
            }
        }
    })
}

async fn read(shared: &Shared, target: &Target) -> Result<Found, String> {
    let namespace = target.namespace.as_deref().unwrap_or_default();
    let api: Api<DynamicObject> =
        Api::namespaced_with(shared.context.client.clone(), namespace, &target.kind.api_resource());
    let found = async {
        match api.get(&target.name).await {
            Ok(object) => Ok(Found::Object(serde_json::json!(object))),
            // The API server names the object only if it knows the kind.
            Err(kube::Error::Api(status)) if status.code == 404 => {
                let is_named = status.details.as_ref().is_some_and(|details| details.name == target.name);
                Ok(if is_named { Found::Nothing } else { Found::NoCrd })
            }
            Err(error) => Err(error),
        }
    };
    api_read::within(found).await.map_err(|cause| format!("{target} cannot be read: {cause}"))
}

/// Remembers how the write ended.
pub(super) fn note(outcome: &Outcome, memory: &mut Memory) {
    memory.settled = None;
    match outcome {
        Outcome::Executed(Answer::Stored(stored)) => {
            memory.written = stored["metadata"]["resourceVersion"].as_str().map(str::to_owned);
        }
        Outcome::NotExecuted(Refusal::Denied { target, message }) => {
            let message = format!("the API server refuses {target}: {message}");
            memory.settled =
                Some((Instant::now(), Condition::no(MonitoringReason::ServiceMonitorFailed, message)));
        }
        // The next reconcile reads it again.
        _ => {}
    }
}
