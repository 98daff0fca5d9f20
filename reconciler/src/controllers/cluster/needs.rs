//! Answers what a decision needs from the API server.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt as _};
use tokio::time::Instant;

use super::{Error, Shared, maintenance_io, rpc_secret_io};
use crate::act::FIELD_MANAGER;
use crate::backend;
use crate::controller_runtime::api_read;
use crate::decision::{Answers, Input, Need};
use crate::operations::rollout::PodName;
use crate::site_objects::load;
use crate::site_requests;
use crate::site_requests::api::{Permission, until};

/// The time for all reads of a disk replacement.
pub(super) const READS: Duration = Duration::from_secs(10);

/// Calls `decide` until it needs nothing more. This ends, because each need gets an answer, and is then not raised again.
pub(super) async fn resolve<T>(
    shared: &Shared,
    input: &Input<'_>,
    decide: impl Fn(&Input<'_>, &Answers) -> Result<T, Need>,
) -> Result<T, Error> {
    let (client, view) = (&shared.context.client, &input.observation.kubernetes);
    let namespace = view.cluster.namespace().unwrap_or_default();
    let pods = Api::<Pod>::namespaced(client.clone(), &namespace);
    let (api, end) =
        (site_requests::Api::new(client.clone(), namespace, FIELD_MANAGER), Some(Instant::now() + READS));
    let mut answers = Answers::default();
    loop {
        let need = match decide(input, &answers) {
            Ok(decision) => return Ok(decision),
            Err(need) => need,
        };
        match need {
            Need::Member(member) => {
                let objects = backend::of(&member).fetch(client, view, input.settings.manage).await;
                answers.members.insert(member, objects);
            }
            Need::Pod(pod) => {
                answers.pods.insert(pod.uid.clone(), is_live(&pods, &pod).await);
            }
            Need::Keys => {
                let keys = Box::pin(rpc_secret_io::read_keys(shared, &view.cluster))
                    .await
                    .map_err(api_read::Cause::from);
                answers.keys =
                    Some(keys.map_err(|error| format!("the GarageKeys could not be listed ({error})")));
            }
            Need::Secrets(secrets) => {
                answers.secrets = Some(Box::pin(rpc_secret_io::try_secrets(shared, &secrets)).await);
            }
            Need::TrialPods(names) => {
                let pods = load::read_by_name(&pods, names).await.map(|pods| pods.into_iter().collect());
                answers.trial_pods =
                    Some(pods.inspect_err(|why| tracing::warn!(why, "a trial of images waits")));
            }
            Need::DryRun(writes) => answers.dry_run = Some(maintenance_io::check(shared, &writes).await?),
            Need::Disks(site, read) => answers.disks.add(read, &api, &site, input.time(), end).await,
            Need::LeftPod(name) => {
                answers.left_pod =
                    Some(until(end, Box::pin(api.get(&name))).await.map(|pod| pod.map(Box::new)));
            }
            Need::Permissions(needed) => {
                answers.permissions = Some(until(end, Box::pin(granted(&api, needed))).await);
            }
            Need::Volumes => answers.volumes = Some(until(end, Box::pin(api.volumes())).await),
        }
    }
}

async fn granted(
    api: &site_requests::Api,
    needed: BTreeSet<Permission>,
) -> Result<BTreeSet<Permission>, site_requests::Error> {
    let mut granted = BTreeSet::new();
    for permission in needed {
        granted.extend(api.may(permission).await?.then_some(permission));
    }
    Ok(granted)
}

async fn is_live(api: &Api<Pod>, pod: &PodName) -> Option<bool> {
    let found = api_read::within(api.get_opt(&pod.name)).await;
    let found = found
        .inspect_err(|cause| tracing::warn!(pod = pod.name, %cause, "the Pod of a rollout could not be read"))
        .ok()?;
    Some(found.is_some_and(|it| {
        it.metadata.uid.as_ref() == Some(&pod.uid) && it.metadata.deletion_timestamp.is_none()
    }))
}
