//! The Pod that has a Node pull some images, and what its status shows.

use k8s_openapi::api::core::v1::{Container, ContainerStatus, Pod, PodSpec};
use kube::{Resource as _, ResourceExt as _};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::act::{Kind, Object};
use crate::site::pods;
use crate::site::render::disk_check;

/// What a trial asks for instead of Garage's resources, because it runs beside Garage.
const SMALL: [(&str, &str); 3] = [("cpu", "100m"), ("memory", "64Mi"), ("ephemeral-storage", "16Mi")];
/// How the names of its containers begin. Admission may add others.
const PREFIX: &str = "image-";

/// The seconds that one trial may take.
pub(super) const WITHIN: i64 = 300;

/// The result of a trial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    Passed,
    /// The Node lacks an image, as this phrase about it says.
    Failed(String),
    /// It could not be made, for this reason.
    Skipped(String),
}

/// The requests and limits that a quota may require, with small amounts. A LimitRange may require the original ones.
pub(crate) fn resources(original: &Value, is_small: bool) -> Value {
    let amounts = |kind: &str| {
        let given = original.get(kind)?.as_object()?;
        let small = SMALL.into_iter().filter(|(name, _)| given.contains_key(*name));
        let small: Map<_, _> = small.map(|(name, amount)| (name.to_owned(), amount.into())).collect();
        Some((kind.to_owned(), Value::Object(if is_small { small } else { given.clone() })))
    };
    ["requests", "limits"].into_iter().filter_map(amounts).collect::<Map<_, _>>().into()
}

/// The proxy of a service mesh would keep running after the Pod's work, which needs no network.
pub(crate) fn without_mesh() -> Value {
    json!({"labels": {"sidecar.istio.io/inject": "false"}, "annotations": {"linkerd.io/inject": "disabled"}})
}

/// Containers that end at once. Nothing is known about the programs in a user's image, so it is enough that the kubelet tries one.
pub(crate) fn containers(template: &PodSpec, tried: &[&Container], is_small: bool) -> Vec<Value> {
    let container = |(index, it): (usize, &&Container)| {
        let mut container = json!({
            "name": format!("{PREFIX}{index}"),
            "image": it.image,
            "imagePullPolicy": it.image_pull_policy,
            "securityContext": it.security_context,
            "resources": resources(&json!(it.resources), is_small),
        });
        if disk_check::of(template).is_some_and(|own| own.image == it.image) {
            container["args"] = json!(["--version"]);
        } else if pods::garage_image(template) == it.image.as_deref() {
            container["command"] = json!(["/garage", "--version"]);
        } else {
            container["command"] = json!(["true"]);
        }
        container
    };
    tried.iter().enumerate().map(container).collect()
}

/// It bypasses the scheduler, whose rules keep it apart from Garage. It has no volume and no label that a Service could select.
pub(super) fn render(name: &str, beside: &Pod, template: &PodSpec, containers: &[Value]) -> Object {
    let mut metadata = without_mesh();
    metadata["name"] = name.into();
    metadata["namespace"] = beside.namespace().into();
    // A drain refuses a Pod without a controller.
    metadata["ownerReferences"] = json!([beside.owner_ref(&())]);
    metadata["ownerReferences"][0]["controller"] = true.into();
    let spec = json!({
        "nodeName": pods::node_name(beside),
        "containers": containers,
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 0,
        "activeDeadlineSeconds": 2 * WITHIN,
        "automountServiceAccountToken": false,
        "serviceAccountName": template.service_account_name,
        "imagePullSecrets": template.image_pull_secrets,
        "securityContext": template.security_context,
        "tolerations": template.tolerations,
    });
    Object::new(Kind::Pod, json!({"metadata": metadata, "spec": spec}))
}

/// `None` while an image is being pulled.
pub(crate) fn outcome(pod: &Pod) -> Option<Outcome> {
    let status = pod.status.as_ref()?;
    let own = pod.spec.iter().flat_map(|spec| &spec.containers).filter(|it| it.name.starts_with(PREFIX));
    let mut are_pulled = true;
    for container in own {
        let state = status.container_statuses.iter().flatten().find(|it| it.name == container.name);
        if let Some(reason) = state.and_then(pods::pull_failure) {
            let image = container.image.as_deref().unwrap_or_default();
            return Some(Outcome::Failed(format!("cannot pull the image {image} ({reason})")));
        }
        are_pulled &= state.is_some_and(is_pulled);
    }
    if are_pulled {
        return Some(Outcome::Passed);
    }
    let reason = status.reason.as_deref().unwrap_or("no reason given");
    (status.phase.as_deref() == Some("Failed"))
        .then(|| Outcome::Skipped(format!("the kubelet did not run the Pod that tries them ({reason})")))
}

/// The kubelet pulls an image before it creates the container.
fn is_pulled(container: &ContainerStatus) -> bool {
    let Some(state) = &container.state else { return false };
    let waits_for = state.waiting.as_ref().and_then(|it| it.reason.as_deref());
    state.running.is_some()
        || state.terminated.as_ref().is_some_and(|it| it.reason.as_deref() != Some("ContainerStatusUnknown"))
        || matches!(
            waits_for,
            Some("CreateContainerConfigError" | "CreateContainerError" | "RunContainerError")
        )
}
