//! The volumes of a member on PersistentVolumeClaims, and which changes to them are forbidden.
//!
//! A GarageNode describes its volumes in `spec.storage`. The default group derives that field from the GarageCluster, so
//! admission and the reconciler read both forms through [`Volumes`].

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::VolumeMount;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::ids::Quoted;
use crate::names::{DiskLayout, clean_path, overlap};
use crate::operations::remedies::{Remedies, Remedy};
use crate::resources::spec::{LayoutPolicy, VolumeSpec, VolumeType};
use crate::resources::v1beta2::{GarageClusterSpec, StorageTier};
use crate::text::units::Quantity;

#[cfg(test)]
mod tests;

/// Where a Pod mounts the metadata volume.
pub const METADATA_MOUNT: &str = "/data/metadata";
/// The size of a volume that the spec gives none.
const DEFAULT_SIZE: &str = "10Gi";

/// The same for a gateway.
const GATEWAY_SIZE: &str = "1Gi";

/// The granted size of each volume whose claim has ever been bound, by the volume's name.
pub type BoundVolumes = BTreeMap<String, Quantity>;

/// A member of the default group that differs from what the group generates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupMember {
    /// The name that the group generates for this position.
    pub slot: String,
    /// The name of the member's GarageNode.
    pub garage_node: String,
    /// The `existingClaim` of each volume that has one, by the volume's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub existing_claims: BTreeMap<String, String>,
}

/// The volumes of one member.
#[derive(Debug, Clone, PartialEq)]
pub struct Volumes {
    /// The metadata volume, which holds the member's identity.
    pub metadata: Volume,
    /// The data volumes, in the order of the spec.
    pub data: Vec<Volume>,
}

/// One volume of a member.
#[derive(Debug, Clone, PartialEq)]
pub struct Volume {
    /// Its name in the Pod: `metadata`, `data` or `data-K`.
    pub name: String,
    /// Its mount path.
    pub mount: String,
    /// The claim behind it.
    pub claim: Claim,
    /// Its directory on an `existingClaim`, if that is not the root.
    pub sub_path: Option<String>,
    /// The bytes that Garage may put there, if the member has several data directories.
    pub capacity: Option<u64>,
    /// Garage writes no new blocks to it.
    pub read_only: bool,
}

/// Where the claim of a volume comes from.
#[derive(Debug, Clone, PartialEq)]
pub enum Claim {
    /// The user created the claim of this name. The operator never changes it.
    Existing(String),
    /// The operator creates it.
    Managed(Box<ClaimSpec>),
}

/// A claim that the operator creates.
#[derive(Debug, Clone, PartialEq)]
pub struct ClaimSpec {
    /// The requested size.
    pub size: Quantity,
    /// The StorageClass; `None` is the cluster's default.
    pub storage_class_name: Option<String>,
    /// The access modes; never empty.
    pub access_modes: Vec<String>,
    /// Selects the PersistentVolumes that it can bind.
    pub selector: Option<LabelSelector>,
    /// The user's labels.
    pub labels: BTreeMap<String, String>,
    /// The user's annotations.
    pub annotations: BTreeMap<String, String>,
    /// The backup that it starts from, if it is one of the first claims of its site.
    pub data_source_ref: Option<Value>,
}

/// A volume as a GarageNode writes it.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Written {
    #[serde(flatten)]
    volume: VolumeSpec,
    existing_claim: Option<String>,
    sub_path: Option<String>,
    path: Option<String>,
    capacity: Option<Quantity>,
    read_only: Option<bool>,
}

impl Written {
    /// The API server keeps a null inside a field without a schema, and it means the same as a missing field.
    fn read(field: &str, value: &Value) -> Result<Self, String> {
        let mut value = if value.is_null() { json!({}) } else { value.clone() };
        if let Some(map) = value.as_object_mut() {
            map.retain(|_, value| !value.is_null());
        }
        Self::deserialize(value).map_err(|error| format!("{field} cannot be read: {error}"))
    }

    fn claim(&self, field: &str, default_size: Option<&str>) -> Result<Claim, String> {
        let volume = &self.volume;
        if volume.r#type == Some(VolumeType::EmptyDir) {
            return Err(format!(
                "{field}.type is EmptyDir, which is erased whenever the Pod is replaced: use PersistentVolumeClaim"
            ));
        }
        if let Some(name) = self.existing_claim.as_ref().filter(|name| !name.is_empty()) {
            return Ok(Claim::Existing(name.clone()));
        }
        let Some(size) = volume.size.clone().or_else(|| quantity(default_size?)) else {
            return Err(format!("{field} has no volume: set its size or its existingClaim"));
        };
        if size.bytes().map_err(|error| format!("{field}.size: {error}"))? == 0 {
            return Err(format!("{field}.size is 0: set the size of the volume"));
        }
        let modes = Some(volume.access_modes.clone()).filter(|modes| !modes.is_empty());
        Ok(Claim::Managed(Box::new(ClaimSpec {
            size,
            storage_class_name: volume.storage_class_name.clone(),
            access_modes: modes.unwrap_or_else(|| vec!["ReadWriteOnce".to_owned()]),
            selector: volume.selector.clone(),
            labels: volume.labels.clone(),
            annotations: volume.annotations.clone(),
            data_source_ref: volume.data_source_ref.clone(),
        })))
    }

    fn sub_path(&self, field: &str, claim: &Claim) -> Result<Option<String>, String> {
        let Some(path) = self.sub_path.as_deref().filter(|path| clean_path(path) != ".") else {
            return Ok(None);
        };
        if path.starts_with('/') || path.split('/').any(|part| part == "..") {
            return Err(format!(
                "{field}.subPath is {}: it must be a relative path without '..'",
                Quoted(path)
            ));
        }
        match claim {
            Claim::Existing(_) => Ok(Some(clean_path(path))),
            Claim::Managed(_) => {
                Err(format!("{field}.subPath needs existingClaim: name the claim, or remove subPath"))
            }
        }
    }
}

/// The disk behind a mount of Garage's container: `metadata`, `data` or `data-K`. That is the name of its volume, unless the data is on
/// the claim of the metadata.
pub fn disk_name(mount: &VolumeMount) -> &str {
    if mount.name == "metadata" && mount.mount_path == DiskLayout::DATA_PATH { "data" } else { &mount.name }
}

fn quantity(text: &str) -> Option<Quantity> {
    Quantity::deserialize(json!(text)).ok()
}

impl Volume {
    /// The name of its claim for the member with this GarageNode.
    pub fn claim_name(&self, garage_node: &str) -> String {
        match &self.claim {
            Claim::Existing(name) => name.clone(),
            Claim::Managed(_) => format!("{}-{garage_node}-0", self.name),
        }
    }

    /// What the operator creates for it, if anything.
    pub fn managed(&self) -> Option<&ClaimSpec> {
        match &self.claim {
            Claim::Existing(_) => None,
            Claim::Managed(spec) => Some(spec),
        }
    }
}

impl Volumes {
    /// Reads `spec.storage` of a GarageNode. The error names the field and what to do.
    pub fn of_node(storage: Option<&Value>) -> Result<Self, String> {
        let storage = storage.unwrap_or(&Value::Null);
        let plain = |name: &str, mount: &str, default_size| -> Result<Volume, String> {
            let field = format!("storage.{name}");
            let written = Written::read(&field, &storage[name])?;
            let claim = written.claim(&field, default_size)?;
            let sub_path = written.sub_path(&field, &claim)?;
            Ok(Volume {
                name: name.into(),
                mount: mount.into(),
                claim,
                sub_path,
                capacity: None,
                read_only: false,
            })
        };
        let metadata = plain("metadata", METADATA_MOUNT, Some(DEFAULT_SIZE))?;
        let data = match storage["dataPaths"].as_array().filter(|paths| !paths.is_empty()) {
            None => vec![plain("data", DiskLayout::DATA_PATH, None)?],
            Some(paths) => paths.iter().enumerate().map(data_path).collect::<Result<_, _>>()?,
        };
        let volumes = Self { metadata, data };
        volumes.check()?;
        Ok(volumes)
    }

    /// Reads `spec.storage` of a gateway, which has no data volume. If its metadata is in an `emptyDir`, this also returns that.
    pub fn of_gateway(storage: Option<&Value>) -> Result<(Self, Option<Value>), String> {
        let mut written = Written::read("metadata", &storage.unwrap_or(&Value::Null)["metadata"])?;
        let empty_dir = written.volume.r#type.take_if(|it| *it == VolumeType::EmptyDir);
        let empty_dir = empty_dir
            .map(|_| written.volume.size.as_ref().map_or(json!({}), |size| json!({ "sizeLimit": size })));
        let claim = written.claim("metadata", Some(GATEWAY_SIZE))?;
        let metadata = Volume {
            name: "metadata".into(),
            mount: METADATA_MOUNT.into(),
            sub_path: written.sub_path("metadata", &claim)?,
            claim,
            capacity: None,
            read_only: false,
        };
        Ok((Self { metadata, data: Vec::new() }, empty_dir))
    }

    /// The volumes of each member of the default group.
    pub fn of_group(tier: &StorageTier) -> Result<Self, String> {
        Self::of_node(Some(&group_storage(tier)?))
    }

    /// Every volume, metadata first.
    pub fn all(&self) -> impl Iterator<Item = &Volume> {
        std::iter::once(&self.metadata).chain(&self.data)
    }

    /// These volumes as far as they exist: without the added data paths whose claim never had a volume, and with no more than the
    /// size that each claim has. A mistyped class or size can therefore be corrected. `bound` is `status.boundVolumes`.
    #[must_use]
    pub fn as_bound(mut self, bound: &BoundVolumes) -> Self {
        while bound.contains_key("data-0")
            && self.data.last().is_some_and(|last| !bound.contains_key(&last.name))
        {
            self.data.pop();
        }
        for volume in std::iter::once(&mut self.metadata).chain(&mut self.data) {
            if let (Claim::Managed(spec), Some(size)) = (&mut volume.claim, bound.get(&volume.name))
                && size.bytes().ok() < spec.size.bytes().ok()
            {
                spec.size = size.clone();
            }
        }
        self
    }

    /// Whether `data_dir` is a list.
    pub fn has_paths(&self) -> bool {
        self.data.iter().any(|volume| volume.name != "data")
    }

    /// N177: whether the metadata and the data are two directories of one claim.
    pub fn has_one_claim(&self) -> bool {
        self.metadata.managed().is_none()
            && self.data.iter().any(|volume| volume.claim == self.metadata.claim)
    }

    fn check(&self) -> Result<(), String> {
        if self.data.iter().all(|volume| volume.read_only) {
            return Err("every data path is readOnly, so Garage cannot start: add a writable path".to_owned());
        }
        let mut claims = BTreeMap::new();
        for (index, volume) in self.all().enumerate() {
            if let Some(other) = self.all().take(index).find(|other| overlap(&other.mount, &volume.mount)) {
                return Err(format!(
                    "the mount paths {} and {} overlap: choose paths that are not inside each other",
                    Quoted(&other.mount),
                    Quoted(&volume.mount)
                ));
            }
            if let Claim::Existing(name) = &volume.claim
                && let Some(other) = claims.insert(name, volume)
                && other.sub_path.as_ref().zip(volume.sub_path.as_ref()).is_none_or(|(a, b)| overlap(a, b))
            {
                return Err(format!(
                    "claim {} is used for two volumes: give each its own, or give the metadata and the data each a subPath that is not \
                     inside the other",
                    Quoted(name)
                ));
            }
        }
        Ok(())
    }

    /// The changes in `next` that would move a member with data to another disk, or that are impossible for its claims. Each
    /// entry names the value, the reason and the next step. While the member `is_held`, it may be given another
    /// `existingClaim`. With `remedies`, the next step is one that the site can take.
    pub fn forbidden_changes(&self, next: &Self, is_held: bool, remedies: Option<Remedies>) -> Vec<String> {
        let change = |before: &Volume| {
            let name = &before.name;
            let Some(after) = next.all().find(|after| after.name == *name) else {
                return Some(format!(
                    "volume {name} at {} is no longer listed, but it holds data: list it again, with readOnly to stop new writes",
                    Quoted(&before.mount)
                ));
            };
            if after.mount != before.mount {
                return Some(format!(
                    "volume {name} would move from {} to {}, where Garage does not look for its data: keep the order and the \
                     paths of the list, and add new paths at its end",
                    Quoted(&before.mount),
                    Quoted(&after.mount)
                ));
            }
            claim_change(name, &before.claim, &after.claim, is_held, remedies).or_else(|| {
                (before.sub_path != after.sub_path && !is_held).then(|| {
                    format!("volume {name} would be another directory of its claim, without its files: set its subPath back")
                })
            })
        };
        self.all().filter_map(change).collect()
    }
}

fn claim_change(
    name: &str,
    before: &Claim,
    after: &Claim,
    is_held: bool,
    remedies: Option<Remedies>,
) -> Option<String> {
    const HOLD_FIRST: &str = "hold the member first, then name the new claim in existingClaim";
    let class = |spec: &ClaimSpec| {
        spec.storage_class_name
            .as_deref()
            .map_or_else(|| "the default".to_owned(), |it| Quoted(it).to_string())
    };
    match (before, after) {
        (Claim::Managed(before), Claim::Managed(after)) => {
            if before.storage_class_name != after.storage_class_name {
                Some(format!(
                    "the storageClassName of volume {name} would change from {} to {}, but a claim keeps its class: set it back",
                    class(before),
                    class(after)
                ))
            } else if after.size.bytes().ok() < before.size.bytes().ok() {
                let (from, to) = (before.size.as_str(), after.size.as_str());
                Some(format!(
                    "the size of volume {name} would fall from {from} to {to}, but a claim cannot shrink: set it to {from} or more"
                ))
            } else {
                None
            }
        }
        (Claim::Existing(before), Claim::Existing(after)) if before == after => None,
        (_, Claim::Existing(_)) if is_held => None,
        _ => Some(format!(
            "volume {name} would be another claim, which is another disk: set it back. To replace a disk, {}",
            remedies.map_or(HOLD_FIRST, |it| it.advise(Remedy::Hold, HOLD_FIRST))
        )),
    }
}

fn data_path((index, value): (usize, &Value)) -> Result<Volume, String> {
    let field = format!("storage.dataPaths[{index}]");
    let written = Written::read(&field, value)?;
    let path = written.path.clone().filter(|path| !path.is_empty());
    let path = path.unwrap_or_else(|| format!("/data/data-{index}"));
    if !path.starts_with('/') || clean_path(&path) == "/" {
        return Err(format!("{field}.path is {}: it must be an absolute directory below /", Quoted(&path)));
    }
    if written.sub_path.as_ref().is_some_and(|it| !it.is_empty()) {
        return Err(format!("{field} cannot have a subPath: give each data path a whole claim"));
    }
    let read_only = written.read_only == Some(true);
    let capacity = written.capacity.as_ref().or(written.volume.size.as_ref()).map(Quantity::bytes);
    let capacity = capacity.transpose().map_err(|error| format!("{field}: {error}"))?;
    if capacity.is_none() && !read_only {
        return Err(format!("{field} has no size, and Garage needs the capacity of each data path: set it"));
    }
    Ok(Volume {
        name: format!("data-{index}"),
        mount: path,
        claim: written.claim(&field, None)?,
        sub_path: None,
        capacity,
        read_only,
    })
}

/// Whether the user writes the GarageNodes. The policy of the storage tier wins over that of the cluster.
pub fn is_manual(spec: &GarageClusterSpec) -> bool {
    let of_tier = spec.storage.as_ref().and_then(|tier| tier.layout_policy.as_deref());
    match of_tier.filter(|policy| !policy.is_empty()) {
        Some(policy) => policy == "Manual",
        None => spec.layout_policy == Some(LayoutPolicy::Manual),
    }
}

/// The number of members that the default group asks for.
pub fn group_size(spec: &GarageClusterSpec) -> usize {
    let tier = spec.storage.as_ref().filter(|_| !is_manual(spec) && spec.connect_to.is_none());
    tier.map_or(0, |tier| usize::try_from(tier.effective_replicas()).unwrap_or(0))
}

/// The name of the default group's GarageNode with this ordinal.
pub fn slot_name(cluster: &str, ordinal: usize) -> String {
    format!("{cluster}-storage-{ordinal}")
}

/// A volume of a tier, as a generated GarageNode has it.
fn generated_volume(volume: Option<&VolumeSpec>, default_size: &str) -> VolumeSpec {
    let volume = volume.cloned().unwrap_or_default();
    VolumeSpec {
        r#type: volume.r#type.or(Some(VolumeType::PersistentVolumeClaim)),
        size: volume.size.or_else(|| quantity(default_size)),
        volume_claim_template_spec: None,
        paths: Vec::new(),
        ..volume
    }
}

/// `spec.storage` of the gateways with this `spec.gateway.metadata`.
pub fn gateway_storage(metadata: Option<&VolumeSpec>) -> Value {
    json!({ "metadata": generated_volume(metadata, GATEWAY_SIZE) })
}

/// `spec.storage` of the default group's GarageNodes.
pub fn group_storage(tier: &StorageTier) -> Result<Value, String> {
    let plain = |volume| generated_volume(volume, DEFAULT_SIZE);
    let (metadata, data) = (plain(tier.metadata.as_ref()), plain(tier.data.as_ref()));
    let paths = tier.data.as_ref().map_or(&[][..], |data| &data.paths);
    if paths.is_empty() {
        return Ok(json!({ "metadata": metadata, "data": data }));
    }
    let mut entries = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        // What a path's own volume leaves out comes from `data`.
        let mut volume = json!(data);
        if let Some(capacity) = &path.capacity {
            volume["size"] = json!(capacity);
        }
        let own = path.volume.iter().filter_map(Value::as_object).flatten();
        for (key, value) in own.filter(|(_, value)| !value.is_null()) {
            volume[key] = value.clone();
        }
        let volume = Written::read(&format!("storage.data.paths[{index}].volume"), &volume)?.volume;
        entries.push(Written {
            capacity: path.capacity.clone().filter(|capacity| Some(capacity) != volume.size.as_ref()),
            volume,
            existing_claim: None,
            sub_path: None,
            path: Some(path.path.clone()),
            read_only: path.read_only.filter(|read_only| *read_only),
        });
    }
    Ok(json!({ "metadata": metadata, "dataPaths": entries }))
}

/// The capacity of the role of each member of the default group.
pub fn group_capacity(tier: &StorageTier) -> Result<Quantity, String> {
    let volumes = Volumes::of_group(tier)?;
    let declared = tier.data.as_ref().and_then(|data| data.size.clone());
    let of_paths = || {
        let writable = volumes.data.iter().filter(|volume| !volume.read_only);
        writable.filter_map(|volume| volume.capacity).reduce(u64::saturating_add).map(Quantity::from_bytes)
    };
    let whole = declared.or_else(of_paths).or_else(|| quantity(DEFAULT_SIZE));
    let whole = whole.ok_or_else(|| "storage.data has no size: set it".to_owned())?;
    let reserve = u128::try_from(tier.capacity_reserve_percent.unwrap_or(0)).unwrap_or(0).min(99);
    if reserve == 0 {
        return Ok(whole);
    }
    let bytes = whole.bytes().map_err(|error| format!("storage.data.size: {error}"))?;
    Ok(Quantity::from_bytes(u64::try_from(u128::from(bytes) * (100 - reserve) / 100).unwrap_or(bytes)))
}
