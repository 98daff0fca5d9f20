//! H50: whether the new claims of a member can get volumes. It would stay stopped until they do. Pure functions.

use holdfast_crds::ids::Quoted;
use holdfast_crds::storage::claims::{ClaimSpec, Volume, Volumes};
use holdfast_crds::text::units::amount;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use serde_json::json;

use super::kept;
use crate::site::members::scheduling::{self, typed};

const IS_DEFAULT: &str = "storageclass.kubernetes.io/is-default-class";
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";

/// What a Kubernetes cluster offers to claims.
#[derive(Debug, Default)]
pub struct Supply {
    /// All StorageClasses.
    pub classes: Vec<StorageClass>,
    /// All PersistentVolumes.
    pub volumes: Vec<PersistentVolume>,
}

fn class_of(volume: &PersistentVolume) -> &str {
    volume.spec.as_ref().and_then(|spec| spec.storage_class_name.as_deref()).unwrap_or_default()
}

fn size_of(volume: &PersistentVolume) -> Option<i128> {
    amount(&volume.spec.as_ref()?.capacity.as_ref()?.get("storage")?.0)
}

/// The claims that a turn creates, each with its class. Which class is the default is left to Kubernetes.
fn claims(wanted: &Volumes, replaces_data: bool) -> impl Iterator<Item = (&str, &ClaimSpec)> {
    let replaced = wanted.all().take(if replaces_data { usize::MAX } else { 1 });
    replaced
        .filter_map(Volume::managed)
        .filter_map(|claim| Some((claim.storage_class_name.as_deref()?, claim)))
}

impl Supply {
    fn class(&self, name: &str) -> Option<&StorageClass> {
        self.classes.iter().find(|class| class.name_any() == name)
    }

    /// Refuses a mistyped class. Volumes that are created manually can have a class for which no StorageClass exists.
    pub fn knows_classes(&self, wanted: &Volumes) -> Result<(), String> {
        claims(wanted, true).try_for_each(|(name, _)| self.knows_class(name))
    }

    fn knows_class(&self, name: &str) -> Result<(), String> {
        if self.class(name).is_some() || self.volumes.iter().any(|it| class_of(it) == name) {
            return Ok(());
        }
        let known: Vec<String> = self.classes.iter().take(10).map(StorageClass::name_any).collect();
        let known = if known.is_empty() {
            "create it first".to_owned()
        } else {
            format!("use one of {}", known.join(", "))
        };
        Err(format!("there is no StorageClass {}; {known}", Quoted(name)))
    }

    /// Checks that each claim of a class without a provisioner has a free volume that is large enough, on any Node.
    pub fn has_volumes(&self, wanted: &Volumes, replaces_data: bool) -> Result<(), String> {
        let claim = |(class, claim): (&str, &ClaimSpec)| {
            let requests = json!({"storage": claim.size.as_str()});
            typed(Some(&json!({"spec": {"storageClassName": class, "resources": {"requests": requests}}})))
        };
        self.knows_classes(wanted)?;
        self.serves(&claims(wanted, replaces_data).filter_map(claim).collect::<Vec<_>>(), None)
    }

    /// Checks that Kubernetes could bind all of these claims for a Pod on the Node. A provisioner is trusted to create what is asked.
    pub(crate) fn serves(&self, claims: &[PersistentVolumeClaim], node: Option<&Node>) -> Result<(), String> {
        let is_usable = |it: &&PersistentVolume| kept::is_free(it) && node.is_none_or(|node| is_on(it, node));
        let mut free: Vec<&PersistentVolume> = self.volumes.iter().filter(is_usable).collect();
        // Kubernetes takes a volume that is reserved for the claim, and otherwise the smallest.
        free.sort_by_key(|it| (it.spec.as_ref().is_none_or(|spec| spec.claim_ref.is_none()), size_of(it)));
        let is_default = |it: &&StorageClass| it.annotations().get(IS_DEFAULT).is_some_and(|it| it == "true");
        let default = self.classes.iter().filter(is_default).max_by_key(|it| it.creation_timestamp());
        for claim in claims {
            let named = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.clone());
            let class = named.or_else(|| default.map(StorageClass::name_any)).unwrap_or_default();
            if !class.is_empty() {
                self.knows_class(&class)?;
            }
            let state = match self.class(&class) {
                Some(it) if it.provisioner != NO_PROVISIONER => continue,
                Some(_) => "has no provisioner",
                None => "does not exist",
            };
            let Some(index) = free.iter().position(|it| class_of(it) == class && fits(it, claim)) else {
                return Err(format!(
                    "StorageClass {} {state}, and there is no free PersistentVolume of {} or more{}; create one for each new claim",
                    Quoted(&class),
                    requested(claim).unwrap_or_default(),
                    node.map_or_default(|node| format!(" on Node {}", node.name_any()))
                ));
            };
            free.remove(index);
        }
        Ok(())
    }
}

fn requested(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(&claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0)
}

fn is_on(volume: &PersistentVolume, node: &Node) -> bool {
    let required = volume.spec.as_ref().and_then(|spec| spec.node_affinity.as_ref()?.required.as_ref());
    required.is_none_or(|it| it.node_selector_terms.iter().any(|term| scheduling::matches(term, node)))
}

fn fits(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> bool {
    let Some((offer, wanted)) = volume.spec.as_ref().zip(claim.spec.as_ref()) else { return false };
    let is_for_claim = match (&offer.claim_ref, wanted.selector.clone()) {
        (Some(it), _) => (&it.namespace, &it.name) == (&claim.metadata.namespace, &claim.metadata.name),
        (None, Some(selector)) => Selector::try_from(selector).is_ok_and(|it| it.matches(volume.labels())),
        (None, None) => true,
    };
    let modes = offer.access_modes.as_deref().unwrap_or_default();
    is_for_claim
        && volume.metadata.deletion_timestamp.is_none()
        && offer.volume_mode.as_deref() != Some("Block")
        && size_of(volume) >= requested(claim).and_then(amount)
        && wanted.access_modes.iter().flatten().all(|mode| modes.contains(mode))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::from_value;

    use super::*;

    #[test]
    fn only_a_volume_that_the_claim_could_bind_on_its_node_counts() {
        let node: Node =
            from_value(json!({"metadata": {"name": "kn-2", "labels": {"host": "kn-2"}}})).unwrap();
        let claims: Vec<PersistentVolumeClaim> =
            from_value(json!([{"metadata": {"name": "data", "namespace": "objects"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}}}}]))
            .unwrap();
        let on = |node: &str| json!({"nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "host", "operator": "In", "values": [node]}]}]}}});
        for (spec, is_served) in [
            (on("kn-2"), true),
            (on("kn-3"), false),
            (json!({"claimRef": {"namespace": "objects", "name": "data"}}), true),
            (json!({"claimRef": {"namespace": "objects", "name": "other"}}), false),
            (json!({"capacity": {"storage": "4Gi"}}), false),
            (json!({"accessModes": ["ReadOnlyMany"]}), false),
            (json!({"volumeMode": "Block"}), false),
            (json!({"storageClassName": "other"}), false),
        ] {
            let mut volume = json!({"status": {"phase": "Available"},
                "spec": {"storageClassName": "local", "capacity": {"storage": "5Gi"}, "accessModes": ["ReadWriteOnce"]}});
            json_patch::merge(&mut volume["spec"], &spec);
            let class = json!({"metadata": {"name": "local", "annotations": {IS_DEFAULT: "true"}}, "provisioner": NO_PROVISIONER});
            let supply = Supply {
                classes: vec![from_value(class).unwrap()],
                volumes: vec![from_value(volume).unwrap()],
            };
            assert_eq!(supply.serves(&claims, Some(&node)).is_ok(), is_served, "{spec}");
        }
    }

    #[test]
    fn a_mistyped_class_is_answered_with_those_that_exist() {
        let claims: Vec<PersistentVolumeClaim> =
            from_value(json!([{"spec": {"storageClassName": "sdd"}}])).unwrap();
        let class = json!({"metadata": {"name": "ssd"}, "provisioner": NO_PROVISIONER});
        let supply = Supply { classes: vec![from_value(class).unwrap()], volumes: Vec::new() };
        let refusal = supply.serves(&claims, None).unwrap_err();
        assert!(refusal.contains("sdd") && refusal.ends_with("use one of ssd"), "{refusal}");
    }
}
