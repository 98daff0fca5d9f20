//! The Secrets of a GarageKey: the generated one, and the copy of imported credentials (B12).

use std::collections::BTreeMap;

use crate::site::updates::running_config::setting;
use holdfast_crds::buckets::names::{self, Credentials};
use holdfast_crds::buckets::{
    BucketTarget, Catalog, GarageKey, ImportKey, Name, SecretEntry, SecretKey, check_key_material,
};
use holdfast_crds::names::label;
use holdfast_crds::text::encoding::decode;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::ObjectMeta;
use kube::{Resource as _, ResourceExt as _};

use super::Failure;

const ID_ENTRY: &str = "access-key-id";
const SECRET_ENTRY: &str = "secret-access-key";

/// Where clients reach a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Addresses {
    /// The URL of the S3 API. A handle may have none.
    pub s3: Option<String>,
    pub region: String,
    /// The suffix of website host names.
    pub web_domain: Option<String>,
    /// The members have no web endpoint.
    pub is_web_disabled: bool,
}

impl Addresses {
    /// B30: replaces the settings of the spec with those that most of these configurations have. In a tie, the first one wins.
    pub(crate) fn as_running(&self, configurations: &[String]) -> Self {
        let value = |text: &str, section: &str, key: &str| {
            let lines = text.split_once(&format!("\n[{section}]"))?.1.split("\n[").next()?;
            serde_json::from_str::<String>(setting(lines, key)?).ok()
        };
        let read =
            |text: &String| Some((value(text, "s3_api", "s3_region")?, value(text, "s3_web", "root_domain")));
        let all: Vec<_> = configurations.iter().filter_map(read).collect();
        match all.iter().rev().max_by_key(|one| all.iter().filter(|other| other == one).count()).cloned() {
            Some((region, web_domain)) => Self { region, web_domain, ..self.clone() },
            None => self.clone(),
        }
    }
}

/// The text of an entry, without surrounding white space.
pub(crate) fn entry(secret: &Secret, name: &str) -> Option<String> {
    let text = decode(&secret.data.as_ref()?.get(name)?.0).ok()?;
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}

pub(crate) fn is_controlled_by(secret: &ObjectMeta, key: &GarageKey) -> bool {
    let mut owners = secret.owner_references.iter().flatten();
    owners.any(|owner| owner.controller == Some(true) && Some(&owner.uid) == key.metadata.uid.as_ref())
}

/// Whether a Secret contains this value in one of its entries.
pub(crate) fn contains(secret: &Secret, value: &str) -> bool {
    secret.data.iter().flatten().any(|(_, entry)| entry.0 == value.as_bytes())
}

/// Whether this is a copy of imported credentials that has lost its owner, as after a restore.
pub(crate) fn is_left_snapshot(secret: &Secret) -> bool {
    secret.owner_references().is_empty() && secret.labels().contains_key(names::IMPORT_SNAPSHOT)
}

/// A key writes a Secret that it controls, or a generated one without an owner that already has its credentials.
pub(crate) fn check_owner(
    secret: &Secret,
    key: &GarageKey,
    credentials: &Credentials,
) -> Result<(), Failure> {
    let is_left = secret.owner_references().is_empty()
        && secret.labels().contains_key(names::SECRET_OWNER)
        && key.ids().chain([credentials.id.as_str()]).any(|id| contains(secret, id));
    if is_left || is_controlled_by(&secret.metadata, key) {
        return Ok(());
    }
    Err(Failure::new(format!(
        "Secret {} exists and does not belong to this GarageKey, so the operator does not overwrite it; delete that \
         Secret, or set another spec.secretTemplate.name",
        Name::of(secret)
    )))
}

fn owned(
    key: &GarageKey,
    name: &str,
    mut labels: BTreeMap<String, String>,
    data: BTreeMap<String, String>,
) -> Secret {
    // Applications and policies select Secrets by this value.
    labels.entry(label::APP_MANAGED_BY.to_owned()).or_insert_with(|| label::MANAGED_BY_WORKLOAD.to_owned());
    let owner = key
        .controller_owner_ref(&())
        .map(|owner| OwnerReference { block_owner_deletion: Some(true), ..owner });
    Secret {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            namespace: key.namespace(),
            labels: Some(labels),
            owner_references: Some(owner.into_iter().collect()),
            ..ObjectMeta::default()
        },
        data: Some(data.into_iter().map(|(name, value)| (name, ByteString(value.into_bytes()))).collect()),
        ..Secret::default()
    }
}

/// Reads credentials from the source that `import` names, or without `import` from the copy.
pub(crate) fn credentials(secret: &Secret, import: Option<&ImportKey>) -> Result<Credentials, Failure> {
    let name = Name::of(secret);
    let read = |entry_name: &str| {
        let missing = || Failure::new(format!("Secret {name} has no entry {entry_name}; add it"));
        entry(secret, entry_name).ok_or_else(missing)
    };
    let [id, key] = import.map_or([ID_ENTRY, SECRET_ENTRY], ImportKey::entries);
    let credentials = Credentials { id: read(id)?, secret: SecretKey(read(key)?) };
    check_key_material(&credentials)
        .map_err(|what| Failure::new(format!("Secret {name} cannot be imported: {what}")))?;
    Ok(credentials)
}

/// The immutable copy of imported credentials.
pub(crate) fn snapshot(key: &GarageKey, credentials: &Credentials) -> Secret {
    let labels = [(names::IMPORT_SNAPSHOT.to_owned(), "true".to_owned())].into();
    let data = [
        (ID_ENTRY.to_owned(), credentials.id.clone()),
        (SECRET_ENTRY.to_owned(), credentials.secret.0.clone()),
    ];
    Secret {
        immutable: Some(true),
        ..owned(key, &names::import_snapshot(&key.name_any()), labels, data.into())
    }
}

/// The Secret that the spec asks for. While its GarageBucket is missing, the entries about it stay as in `stored`.
pub(crate) fn render(
    key: &GarageKey,
    credentials: &Credentials,
    addresses: &Addresses,
    stored: Option<&Secret>,
    catalog: &Catalog,
) -> Result<Secret, Failure> {
    let template = key.spec.secret_template.clone().unwrap_or_default();
    if template.include_endpoint == Some(true) && addresses.s3.is_none() {
        return Err(Failure::new(format!(
            "the S3 endpoint of the handle {} is unknown; set its spec.s3Api.publicEndpoint, or set \
             spec.secretTemplate.includeEndpoint to false",
            key.cluster()
        )));
    }
    let only = key.only_bucket();
    let object = match &only {
        Some(target @ BucketTarget::Object(name)) if catalog.check_target(key, target, None).is_ok() => {
            catalog.buckets.get(name)
        }
        _ => None,
    };
    let is_pending =
        matches!(only, Some(BucketTarget::Object(_))) && object.is_none_or(|bucket| bucket.id().is_none());
    let kept = |name: &str| entry(stored.filter(|_| is_pending)?, name);
    let bucket = match &only {
        Some(BucketTarget::Object(name))
            if object.is_none() && stored.is_none() && template.include_bucket_name == Some(true) =>
        {
            return Err(Failure::waiting(format!(
                "the Secret needs the bucket's name, but GarageBucket {name} does not exist or no \
                 GarageReferenceGrant allows it; create the missing object"
            )));
        }
        Some(BucketTarget::Object(_)) => object.map(|bucket| bucket.alias()),
        Some(BucketTarget::Alias(alias)) => Some(*alias),
        _ => None,
    };
    let (scheme, host) = addresses.s3.as_deref().and_then(|url| url.split_once("://")).unzip();
    let (id, secret) = (&credentials.id, &credentials.secret.0);
    let file = format!("[{}]\naws_access_key_id={id}\naws_secret_access_key={secret}\n", template.profile());
    let data = template.entries().into_iter().filter_map(|(name, entry)| {
        let kept = kept(name);
        let value = match entry {
            SecretEntry::AccessKeyId => id,
            SecretEntry::SecretAccessKey => secret,
            SecretEntry::Endpoint => addresses.s3.as_deref()?,
            SecretEntry::Host => host?,
            SecretEntry::Scheme => scheme?,
            SecretEntry::Region => &addresses.region,
            SecretEntry::Bucket => bucket.or(kept.as_deref())?,
            SecretEntry::CredentialsFile => &file,
            SecretEntry::WebsiteUrl => {
                object.and_then(|bucket| bucket.status.as_ref()?.website_url.as_deref()).or(kept.as_deref())?
            }
            SecretEntry::Fixed(value) => value,
        };
        Some((name.to_owned(), value.to_owned()))
    });
    let mut labels = template.labels.clone();
    let name = key.name_any();
    labels.insert(names::KEY.to_owned(), if name.len() <= 63 { name } else { names::label_safe(&name) });
    labels.insert(names::SECRET_OWNER.to_owned(), key.uid().unwrap_or_default());
    let mut secret = owned(key, key.secret_name(), labels, data.collect());
    secret.type_ = Some(template.secret_type().to_owned());
    let mut annotations = template.annotations.clone();
    if !template.labels.is_empty() || !annotations.is_empty() {
        let keys = serde_json::json!([
            template.labels.keys().collect::<Vec<_>>(),
            annotations.keys().collect::<Vec<_>>()
        ]);
        annotations.insert(names::TEMPLATE_KEYS.to_owned(), keys.to_string());
        secret.metadata.annotations = Some(annotations);
    }
    Ok(secret)
}

/// `stored` with the data of `wanted`. Labels and annotations that no template set are kept.
pub(crate) fn merge(stored: &Secret, wanted: &Secret) -> Secret {
    let mut merged = stored.clone();
    if let Some(recorded) =
        merged.metadata.annotations.as_mut().and_then(|all| all.remove(names::TEMPLATE_KEYS))
    {
        let [labels, annotations]: [Vec<String>; 2] = serde_json::from_str(&recorded).unwrap_or_default();
        merged.labels_mut().retain(|name, _| !labels.contains(name));
        merged.annotations_mut().retain(|name, _| !annotations.contains(name));
    }
    merged.labels_mut().extend(wanted.labels().clone());
    if !wanted.annotations().is_empty() {
        merged.annotations_mut().extend(wanted.annotations().clone());
    }
    if merged.owner_references().is_empty() {
        merged.metadata.owner_references.clone_from(&wanted.metadata.owner_references);
    }
    merged.data.clone_from(&wanted.data);
    merged.type_.clone_from(&wanted.type_);
    merged
}

/// The names of the entries whose values differ.
pub(crate) fn changed_entries(stored: &Secret, wanted: &Secret) -> Vec<String> {
    let (stored, wanted) = (stored.data.clone().unwrap_or_default(), wanted.data.clone().unwrap_or_default());
    let changed = stored.keys().chain(wanted.keys()).filter(|name| stored.get(*name) != wanted.get(*name));
    super::union(&changed.cloned().collect::<Vec<_>>(), &[])
}
