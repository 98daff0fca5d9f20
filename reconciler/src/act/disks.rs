//! The writes of a disk replacement. The plugin makes those that the operator may not, with the user's credentials (H51).

use holdfast_crds::names::annotation::volume::COPIED_BY;
use holdfast_crds::names::kubernetes::OUT_OF_SERVICE_TAINT;
use holdfast_crds::names::label::PROTECTED_BY;
use holdfast_crds::operations::replace_disk::RETAIN;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Client, Error, ResourceExt as _};
use serde_json::{Value, json};

use super::kubernetes::{api, denied, dynamic, failure};
use super::{Action, Answer, Kind, Object, Outcome, Target};

const NOT_RETAINED: &str =
    "it did not get the reclaim policy Retain; check whether an admission policy changes PersistentVolumes";

/// `manager` is the field manager. A claim or a Pod is always one of `namespace`, whatever a record says.
pub(crate) async fn perform(client: &Client, manager: &str, namespace: &str, action: &Action) -> Outcome {
    let Some(target) = action.target() else {
        return Outcome::Unknown("not a write to Kubernetes".to_owned());
    };
    let is_namespaced = !matches!(target.kind, Kind::Node | Kind::PersistentVolume);
    let target = Target { namespace: is_namespaced.then(|| namespace.to_owned()), ..target };
    Box::pin(write(client, manager, &target, action)).await.err().unwrap_or(Outcome::Executed(Answer::Done))
}

async fn write(client: &Client, manager: &str, target: &Target, action: &Action) -> Result<(), Outcome> {
    let (api, field_manager) = (&api(client, target), &Some(manager.to_owned()));
    let merge = |patch: Value| async move {
        let params = PatchParams { field_manager: field_manager.clone(), ..PatchParams::default() };
        api.patch(&target.name, &params, &Patch::Merge(patch)).await.map_err(|error| failure(target, &error))
    };
    let create = |mut body: Value| async move {
        body["metadata"]["namespace"] = json!(target.namespace);
        let params = PostParams { dry_run: false, field_manager: field_manager.clone() };
        let body = dynamic(&Object::new(target.kind, body))?;
        api.create(&params, &body).await.map(drop).map_err(|error| failure(target, &error))
    };
    let delete = |uid, resource_version| async move {
        let params = DeleteParams::default().preconditions(Preconditions { resource_version, uid });
        match api.delete(&target.name, &params).await {
            Err(Error::Api(status)) if status.is_not_found() => Ok(()),
            answer => answer.map(drop).map_err(|error| failure(target, &error)),
        }
    };
    let patch = match action {
        Action::CreateClaim(claim) => return create(json!(claim)).await,
        Action::CreatePod(pod) => return create(json!(pod)).await,
        Action::DeletePod(pod) => return delete(pod.uid(), None).await,
        Action::DeleteClaim(claim) => {
            let mut version = claim.resource_version();
            if claim.labels().contains_key(PROTECTED_BY) {
                let lift = json!({"metadata": {"resourceVersion": version, "labels": {PROTECTED_BY: null}}});
                version = merge(lift).await?.resource_version();
            }
            return delete(claim.uid(), version).await;
        }
        Action::Retain(_) => {
            let stored = merge(json!({"spec": {"persistentVolumeReclaimPolicy": RETAIN}})).await?;
            let is_retained = stored.data["spec"]["persistentVolumeReclaimPolicy"] == RETAIN;
            return if is_retained { Ok(()) } else { Err(denied(target, NOT_RETAINED)) };
        }
        Action::Mark(_, record) => record.patch(),
        Action::Reserve(_, uid, claim) => {
            json!({"metadata": {"uid": uid}, "spec": {"claimRef": {"name": claim, "uid": null, "resourceVersion": null}}})
        }
        Action::Announce(_, token) => json!({"metadata": {"annotations": {COPIED_BY: token}}}),
        Action::Taint(node) => {
            let taints =
                node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).map(|taint| json!(taint));
            let off = json!({"key": OUT_OF_SERVICE_TAINT, "value": "nodeshutdown", "effect": "NoExecute"});
            let taints: Vec<_> = taints.chain([off]).collect();
            json!({"metadata": {"resourceVersion": node.resource_version()}, "spec": {"taints": taints}})
        }
        Action::Annotate { resource_version, annotations, .. } => {
            json!({"metadata": {"resourceVersion": resource_version, "annotations": annotations}})
        }
        _ => return Err(denied(target, "this action is no part of a disk replacement")),
    };
    merge(patch).await.map(drop)
}
