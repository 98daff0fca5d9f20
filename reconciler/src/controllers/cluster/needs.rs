//! Answers what a decision needs from the API server.

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt as _};

use super::{Error, Shared, maintenance_io, rpc_secret_io};
use crate::backend;
use crate::controller_runtime::api_read;
use crate::decision::{Answers, Input, Need, Undecided};
use crate::operations::rollout::PodName;
use crate::site_objects::load;

/// Calls `decide` until it needs nothing more. This ends, because each need gets an answer, and is then not raised again.
pub(super) async fn resolve<T>(
    shared: &Shared,
    input: &Input<'_>,
    decide: fn(&Input<'_>, &Answers) -> Result<T, Undecided>,
) -> Result<T, Error> {
    let (client, view) = (&shared.context.client, &input.observation.kubernetes);
    let mut answers = Answers::default();
    loop {
        let need = match decide(input, &answers) {
            Ok(decision) => return Ok(decision),
            Err(Undecided::Unwritable(why)) => return Err(Error::Status(why)),
            Err(Undecided::Needs(need)) => need,
        };
        match need {
            Need::Member(member) => {
                let objects = backend::of(&member).fetch(client, view, input.settings.manage).await;
                answers.members.insert(member, objects);
            }
            Need::Pod(pod) => {
                let api = Api::namespaced(client.clone(), &view.cluster.namespace().unwrap_or_default());
                answers.pods.insert(pod.uid.clone(), is_live(&api, &pod).await);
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
                let api = Api::namespaced(client.clone(), &view.cluster.namespace().unwrap_or_default());
                let pods = load::read_by_name(&api, names).await.map(|pods| pods.into_iter().collect());
                answers.trial_pods =
                    Some(pods.inspect_err(|why| tracing::warn!(why, "a trial of images waits")));
            }
            Need::DryRun(writes) => answers.dry_run = Some(maintenance_io::check(shared, &writes).await?),
        }
    }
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
