//! Asks the API server whether it would admit the next Pod of each running member (N159).

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::{Api, ResourceExt as _};
use tokio::time::{Instant, sleep};

use crate::act::FIELD_MANAGER;
use crate::backend::next_pod::{self, Succession};
use crate::controller_runtime::admission::{self, Freed};
use crate::observe::KubernetesView;

/// For how long the answers are used while nothing changes. Policies and quotas are not watched.
const VALID: Duration = Duration::from_secs(20);
/// The time for all dry runs together, so that a slow admission webhook does not stall the site.
const DEADLINE: Duration = Duration::from_secs(5);
const AT_ONCE: usize = 8;

/// The last answers.
pub(super) struct Answers {
    at: Instant,
    /// The resource versions that they were given for.
    versions: Vec<Option<String>>,
    refusals: BTreeMap<String, String>,
}

/// Adds the refusals to the view. An operation records its intent in the GarageCluster before it stops a member, so it asks again.
pub(super) async fn ask(client: &kube::Client, view: &mut KubernetesView, last: &mut Option<Answers>) {
    let workloads = view
        .stateful_sets
        .values()
        .map(|set| &set.metadata)
        .chain(view.daemon_sets.values().map(|set| &set.metadata));
    let versions: Vec<_> =
        workloads.chain([&view.cluster.metadata]).map(|it| it.resource_version.clone()).collect();
    let answers = match last.take().filter(|it| it.versions == versions && it.at.elapsed() < VALID) {
        Some(answers) => answers,
        None => Answers { at: Instant::now(), versions, refusals: Box::pin(refusals(client, view)).await },
    };
    view.refused_pods.extend(last.insert(answers).refusals.clone());
}

async fn refusals(client: &kube::Client, view: &KubernetesView) -> BTreeMap<String, String> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &view.cluster.namespace().unwrap_or_default());
    let asked: Vec<_> =
        next_pod::successions(view).into_iter().map(|(key, pods)| refusal(&api, key, pods)).collect();
    let answers = futures::stream::iter(asked).buffer_unordered(AT_ONCE).take_until(sleep(DEADLINE));
    answers.collect::<Vec<_>>().await.into_iter().flatten().collect()
}

async fn refusal(api: &Api<Pod>, key: String, pods: Succession<'_>) -> Option<(String, String)> {
    let dry_run = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
    let error = api.create(&dry_run, &pods.next).await.err()?;
    tracing::trace!(pod = pods.running.name_any(), %error, "dry run of the next Pod");
    Some((key, admission::refusal(&error, pods.running.spec.as_ref().map_or(Freed::Nothing, Freed::Pod))?))
}
