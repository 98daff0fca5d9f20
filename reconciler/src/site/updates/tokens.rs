//! Finds the Pods that run with an old admin or metrics token (N110).

use holdfast_crds::names;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::operations::rollout::{OldToken, Tokens};
use crate::site::desired::model::{SecretKey, Site};
use crate::site::pods::{self, ADMIN_TOKEN, METRICS_TOKEN, token_key};
use crate::site::resources::{secret_data, secrets};

/// Compares the tokens of all Pods with their sources. `None` while a source is missing, invalid or unreadable.
pub(crate) fn read(site: &Site, view: &KubernetesView, is_suspended: bool) -> Option<Tokens> {
    if view.unread.is_some() {
        return None;
    }
    let current = secrets::current_tokens(site, &view.secrets)?;
    let copy = names::static_credentials_name(&site.id.name, &current.revision);
    let is_old = |pod: &Pod, which, wanted: Option<&[u8]>| {
        token_key(pod, which).is_some_and(|(name, key)| {
            let is_current_copy = name == copy;
            // Deleting an old copy does not take its token from a running process.
            let token = secret_data::value(&view.secrets, &SecretKey { name, key });
            !is_current_copy && token.is_none_or(|token| Some(token.trim_ascii()) != wanted)
        })
    };
    let old = view.pods.iter().filter(|pod| may_run(pod)).filter_map(|pod| {
        let admin = is_old(pod, ADMIN_TOKEN, current.admin);
        let metrics = is_old(pod, METRICS_TOKEN, current.metrics);
        (admin || metrics).then(|| OldToken {
            pod: pod.name_any(),
            member: pods::member_of(pod),
            admin,
            metrics,
        })
    });
    let old = old.collect();
    Some(Tokens { digest: current.digest, old, is_suspended, start_command: start_command(site, view) })
}

/// A gated Pod of an older template is recreated before it starts.
fn may_run(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    !pods::is_gated(pod) && !matches!(phase, Some("Succeeded" | "Failed"))
}

/// A command that changes the spec, which starts a rollout, but not its meaning: `RollingUpdate` is the default.
fn start_command(site: &Site, view: &KubernetesView) -> String {
    let is_set = view.cluster.spec.update_strategy.as_ref().is_some_and(|strategy| strategy.kind.is_some());
    let value = if is_set { "null" } else { r#""RollingUpdate""# };
    format!(
        r#"kubectl -n {} patch garagecluster {} --type=merge -p '{{"spec":{{"updateStrategy":{{"type":{value}}}}}}}'"#,
        site.id.namespace, site.id.name
    )
}
