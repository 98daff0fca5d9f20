//! U9: whether the new claims of a rebuilt member can get volumes. It would stay stopped until they do. Pure functions.

use holdfast_crds::ids::Quoted;
use holdfast_crds::storage::claims::{ClaimSpec, Volume, Volumes};
use holdfast_crds::text::units::amount;
use k8s_openapi::api::core::v1::PersistentVolume;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::ResourceExt as _;

use super::kept;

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
        let is_known =
            |name: &str| self.class(name).is_some() || self.volumes.iter().any(|it| class_of(it) == name);
        let Some((unknown, _)) = claims(wanted, true).find(|(name, _)| !is_known(name)) else {
            return Ok(());
        };
        let known: Vec<String> = self.classes.iter().take(10).map(StorageClass::name_any).collect();
        let known = if known.is_empty() {
            "create it first".to_owned()
        } else {
            format!("use one of {}", known.join(", "))
        };
        Err(format!("there is no StorageClass {}; {known}", Quoted(unknown)))
    }

    /// Checks that each claim of a class without a provisioner has a free volume that is large enough.
    pub fn has_volumes(&self, wanted: &Volumes, replaces_data: bool) -> Result<(), String> {
        self.knows_classes(wanted)?;
        let mut free: Vec<&PersistentVolume> = self.volumes.iter().filter(|it| kept::is_free(it)).collect();
        free.sort_by_key(|volume| size_of(volume));
        let is_manual = |name: &str| self.class(name).is_none_or(|class| class.provisioner == NO_PROVISIONER);
        for (class, claim) in claims(wanted, replaces_data).filter(|(name, _)| is_manual(name)) {
            let fits = |volume: &&PersistentVolume| {
                class_of(volume) == class && size_of(volume) >= amount(claim.size.as_str())
            };
            let Some(index) = free.iter().position(fits) else {
                return Err(format!(
                    "StorageClass {} has no provisioner, and no free PersistentVolume of {} or more; create one for each new claim",
                    Quoted(class),
                    claim.size
                ));
            };
            free.remove(index);
        }
        Ok(())
    }
}
