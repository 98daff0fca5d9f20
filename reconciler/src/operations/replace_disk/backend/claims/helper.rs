//! The Pods that work on the claims of a held member (H33, H46). Garage's image has no shell for that.

use holdfast_crds::names::label;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::plan::{self, Directory, Mounted};
use crate::operations::replace_disk::backend::disk::{self, New};
use crate::operations::replace_disk::helper_pod::spec::copy;
use crate::operations::replace_disk::helper_pod::{DEADLINE_SECONDS, Helper, assign};
use crate::site_requests::Error;
use holdfast_crds::operations::replace_disk::METADATA;
use holdfast_crds::operations::replace_disk::Swap;

const MOUNT_PATH: &str = "/metadata";

/// Where the new volumes of a member may be (N157).
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Nodes<'a> {
    /// On this Node, even if they have to wait for it.
    Only(&'a str),
    /// On any but these.
    Except(Vec<&'a str>),
}

/// The spec of the Pod that changes the metadata claim. The anti-affinity keeps it and Garage apart if the hold ends in the meantime.
pub fn spec(workload: &StatefulSet, claim: &str, new: New, image: &str) -> Value {
    let template = workload.spec.as_ref().and_then(|spec| spec.template.spec.clone()).unwrap_or_default();
    let cordon = json!({"key": "node.kubernetes.io/unschedulable", "operator": "Exists"});
    let tolerations: Vec<Value> =
        template.tolerations.iter().flatten().map(|one| json!(one)).chain([cordon]).collect();
    let member = json!({
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": {"matchLabels": {label::NODE: workload.name_any()}},
    });
    let whole = json!(template);
    let mut spec = Helper { template, image: image.to_owned() }.as_garage();
    spec["tolerations"] = tolerations.into();
    spec["affinity"] =
        json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [member]}});
    copy(&whole, &mut spec, &["nodeSelector"]);
    copy(&whole["affinity"], &mut spec["affinity"], &["nodeAffinity"]);
    spec["volumes"] = json!([{"name": "metadata", "persistentVolumeClaim": {"claimName": claim}}]);
    let directories = plan::directories(workload, METADATA).into_iter().filter(|it| it.name == METADATA);
    spec["containers"][0]["volumeMounts"] = directories.map(|it| it.mount(METADATA, MOUNT_PATH)).collect();
    assign(&mut spec, &disk::on_metadata(new, MOUNT_PATH));
    spec
}

/// The spec of the Pod that checks that the new claims are empty. It is their first consumer, so its Node decides where their volumes
/// are. It therefore has Garage's scheduling rules, and mounts the claims that stay as well.
pub(crate) fn check(
    workload: &StatefulSet,
    mounted: &[Mounted],
    swap: &Swap<'_>,
    nodes: &Nodes<'_>,
    image: &str,
) -> Value {
    let template = json!(workload.spec.as_ref().map(|spec| &spec.template.spec));
    let mut spec = spec(workload, "", New::All, image);
    let scheduling =
        ["affinity", "tolerations", "topologySpreadConstraints", "schedulerName", "runtimeClassName"];
    for field in scheduling {
        spec[field] = template[field].clone();
    }
    // A spread constraint does not count this Pod, which lacks a member's labels, and would let it join another member.
    for constraint in template["topologySpreadConstraints"].as_array().into_iter().flatten() {
        let term =
            json!({"topologyKey": constraint["topologyKey"], "labelSelector": constraint["labelSelector"]});
        let preferred =
            &mut spec["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
        push(preferred, json!({"weight": 100, "podAffinityTerm": term}));
    }
    let name =
        |operator: &str, node: &str| json!({"key": "metadata.name", "operator": operator, "values": [node]});
    let fields: Vec<Value> = match nodes {
        Nodes::Only(node) => vec![name("In", node)],
        Nodes::Except(occupied) => occupied.iter().map(|node| name("NotIn", node)).collect(),
    };
    for field in fields {
        let required =
            &mut spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let mut terms = required["nodeSelectorTerms"].as_array().cloned().unwrap_or_else(|| vec![json!({})]);
        for term in &mut terms {
            push(&mut term["matchFields"], field.clone());
        }
        required["nodeSelectorTerms"] = terms.into();
    }
    let new: Vec<String> =
        directories(mounted).filter(|it| swap.new.includes(&it.name)).map(|it| path(&it.name)).collect();
    require_unused(&mut spec, mounted, &new);
    // It counts from when the Pod has a Node, and covers attaching the volumes.
    spec["activeDeadlineSeconds"] = json!(3 * DEADLINE_SECONDS);
    spec
}

/// The spec of the Pod of `disk --new data`, for data disks that were replaced behind their volumes. `keep` names the others.
pub fn for_new_data(
    workload: &StatefulSet,
    mounted: &[Mounted],
    keep: &[String],
    image: &str,
) -> Result<Value, Error> {
    let data = directories(mounted).filter(|it| it.name != METADATA);
    let data: Vec<_> = data.map(|it| (it.name.clone(), path(&it.name))).collect();
    let staying = disk::staying(&data, keep)?;
    let new: Vec<String> =
        data.into_iter().map(|(_, path)| path).filter(|it| !staying.contains(it)).collect();
    let mut spec = spec(workload, "", New::Data, image);
    require_unused(&mut spec, mounted, &new);
    Ok(spec)
}

fn directories(mounted: &[Mounted]) -> impl Iterator<Item = &Directory> {
    mounted.iter().flat_map(|one| &one.directories)
}

/// Where these Pods mount the directory with this name.
pub(super) fn path(name: &str) -> String {
    format!("/volumes/{name}")
}

/// Mounts all claims, and has the Pod check those at the paths `new`.
fn require_unused(spec: &mut Value, mounted: &[Mounted], new: &[String]) {
    spec["volumes"] = mounted
        .iter()
        .map(|one| json!({"name": one.volume, "persistentVolumeClaim": {"claimName": one.claim}}))
        .collect();
    let mounts = mounted
        .iter()
        .flat_map(|one| one.directories.iter().map(|it| it.mount(&one.volume, &path(&it.name))));
    spec["containers"][0]["volumeMounts"] = mounts.collect();
    let metadata = directories(mounted)
        .find(|it| it.name == METADATA)
        .map(|it| path(&it.name))
        .filter(|it| !new.contains(it));
    // N177: the kubelet creates a missing subdirectory as root.
    let created = directories(mounted).filter(|it| it.sub_path.is_some()).map(|it| path(&it.name));
    let created: Vec<String> = created.filter(|it| new.contains(it)).collect();
    assign(spec, &disk::require_unused(new, &created, metadata.as_deref()));
}

pub(super) fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
