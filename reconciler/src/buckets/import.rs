//! What a GarageKey may import (B17). An access key ID is public, so it must not be the value of a confidential entry.

use holdfast_crds::buckets::names::{Credentials, IMPORTABLE};
use holdfast_crds::buckets::{BucketScope, GarageBucketStatus, GarageKey, GarageKeyStatus, ImportKey, Name};
use holdfast_crds::ids::Quoted;
use holdfast_crds::names::h32;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;

use super::Failure;
use super::directory::Directory;
use super::entries::holders;
use crate::garage::buckets::KeyInfo;

/// Starts the hash that is shown in place of a confidential ID. No access key ID has a colon.
pub(crate) const MASK: &str = "sha256:";

pub(crate) fn mask(id: &str) -> String {
    format!("{MASK}{}", h32(id))
}

/// Whether a value has the form of the IDs that Garage or AWS generate.
pub(super) fn is_generated_id(value: &str) -> bool {
    let has_form = |prefix: &str, length: usize, is_allowed: fn(&u8) -> bool| {
        value
            .strip_prefix(prefix)
            .is_some_and(|rest| rest.len() == length && rest.as_bytes().iter().all(is_allowed))
    };
    has_form("GK", 24, u8::is_ascii_hexdigit) || has_form("AKIA", 16, u8::is_ascii_alphanumeric)
}

/// Whether an entry has a name such as `access-key-id`, `AWS_ACCESS_KEY_ID` or `accesskey`.
fn is_id_entry(entry: &str) -> bool {
    let name: String =
        entry.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect();
    name.ends_with("keyid") || (name.ends_with("accesskey") && !name.contains("secret"))
}

pub(crate) fn is_labelled(source: &Secret) -> bool {
    source.labels().get(IMPORTABLE).is_some_and(|value| value == "true")
}

/// The command that allows any entry of a Secret as an ID.
pub(crate) fn label_command(source: &Name) -> String {
    format!("kubectl label secret {} -n {} {IMPORTABLE}=true", source.name, source.namespace)
}

/// Whether the ID of imported credentials may be shown. The error quotes no value.
pub(crate) fn check_id(
    credentials: &Credentials,
    import: &ImportKey,
    name: &Name,
    source: Option<&Secret>,
) -> Result<(), Failure> {
    let [id_entry, secret_entry] = import.entries().map(Quoted);
    let kind = source.and_then(|source| source.type_.as_deref()).unwrap_or_default();
    let why = if ["kubernetes.io/service-account-token", "bootstrap.kubernetes.io/token"].contains(&kind) {
        format!("it has the type {kind}; put S3 credentials in an Opaque Secret")
    } else if credentials.id == credentials.secret.0 {
        format!("its entries {id_entry} and {secret_entry} have the same value; correct them")
    } else if is_generated_id(&credentials.id) {
        return Ok(());
    } else if is_generated_id(&credentials.secret.0) {
        format!(
            "its entry {secret_entry} contains an access key ID, so the two entries seem to be swapped; correct them"
        )
    } else if is_id_entry(id_entry.0) || source.is_some_and(is_labelled) {
        return Ok(());
    } else {
        format!(
            "its entry {id_entry} would be shown as the access key ID in the status and in Events, and may be confidential; if it is \
             not, run: {}",
            label_command(name)
        )
    };
    Err(Failure::new(format!("Secret {name} cannot be imported: {why}")))
}

/// Refuses the entries that hold a token or the RPC secret of a GarageCluster.
pub(crate) fn check_source(
    import: &ImportKey,
    source: &Name,
    cluster: &GarageCluster,
) -> Result<(), Failure> {
    let (spec, name) = (&cluster.spec, Name::of(cluster));
    let admin =
        spec.admin.iter().flat_map(|admin| [&admin.admin_token_secret_ref, &admin.metrics_token_secret_ref]);
    let remote = spec.connect_to.iter().flat_map(|to| [&to.admin_token_secret_ref, &to.rpc_secret_ref]);
    let mut used =
        admin.chain(remote).chain(spec.network.iter().map(|network| &network.rpc_secret_ref)).flatten();
    match used.find(|used| {
        Name::new(&name.namespace, &used.name) == *source && import.entries().contains(&used.key.as_str())
    }) {
        Some(used) => Err(Failure::new(format!(
            "Secret {source} cannot be imported: GarageCluster {name} uses its entry {}; name the entries of an S3 key",
            Quoted(&used.key)
        ))),
        None => Ok(()),
    }
}

/// B4 for importing a key that Garage has. Its owner can change its expiry, and delete it.
pub(crate) fn check_existing(key: &GarageKey, info: &KeyInfo, directory: &Directory) -> Result<(), Failure> {
    let is_reached =
        |id: &str| holders(key, id, directory).any(|holder| directory.reaches(key, Some(holder)));
    if directory.scope(key) == Some(BucketScope::Cluster) {
        return Ok(());
    }
    match info.buckets.iter().find(|bucket| bucket.permissions.any() && !is_reached(&bucket.id)) {
        Some(bucket) => Err(Failure::new(format!(
            "B4: spec.importKey names key {}, which has permissions on bucket {}, and this namespace may not refer to that \
             bucket; use other credentials, or ask for a GarageReferenceGrant for each bucket of the key",
            info.access_key_id,
            bucket.global_aliases.first().unwrap_or(&bucket.id)
        ))),
        None => Ok(()),
    }
}

/// Replaces a confidential ID in the status of its key.
pub(crate) fn conceal_in_key(status: &mut GarageKeyStatus, id: &str) {
    let masked = mask(id);
    for field in
        [&mut status.key_id, &mut status.access_key_id].into_iter().flatten().filter(|field| *field == id)
    {
        field.clone_from(&masked);
    }
    for condition in &mut status.conditions {
        condition.message = condition.message.replace(id, &masked);
    }
    status.recovery.take_if(|recovery| recovery.evidence.is_some());
}

/// Replaces the IDs whose hashes are `masked` in the status of a bucket.
pub(crate) fn conceal_in_bucket(
    status: &mut GarageBucketStatus,
    masked: &std::collections::BTreeSet<String>,
) {
    let aliases = status
        .local_aliases
        .iter_mut()
        .chain(&mut status.managed_local_aliases)
        .map(|local| &mut local.key_id);
    let ids = (status.keys.iter_mut().map(|key| &mut key.key_id))
        .chain(aliases)
        .chain(&mut status.managed_key_grants)
        .chain(status.resolutions.iter_mut().filter_map(|resolution| resolution.id.as_mut()));
    for id in ids.filter(|id| masked.contains(&mask(id))) {
        let hash = mask(id);
        for condition in &mut status.conditions {
            condition.message = condition.message.replace(&*id, &hash);
        }
        *id = hash;
    }
}
