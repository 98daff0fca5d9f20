//! Finds what a bucket or key asks for without any effect (B25). Admission and `lint` warn of it, and the status lists it.

use std::time::Duration;

use kube::ResourceExt as _;

use super::names::{
    ACCEPT_DRIFT, ADOPT, CLEANUP_DONE, CLEANUP_OLDER_THAN, CLEANUP_UPLOADS, DESTROY_ON_DELETE, NEW_KEY,
    RECREATE_MISSING, REPLACEMENT_NONCE, RESOLVED_IMPORT, USED_REVISION,
};
use super::{BucketDeletionPolicy, BucketTarget, GarageBucket, GarageKey, Object, SecretTemplate, set};
use crate::ids::Quoted;
use crate::names::PREFIX;
use crate::reports::conditions::{AccessReason, ConditionType};
use crate::text::units::DurationText;

const OF_A_BUCKET: [&str; 4] = [ACCEPT_DRIFT, CLEANUP_UPLOADS, CLEANUP_OLDER_THAN, CLEANUP_DONE];
const OF_A_KEY: [&str; 6] =
    [ACCEPT_DRIFT, DESTROY_ON_DELETE, NEW_KEY, REPLACEMENT_NONCE, RESOLVED_IMPORT, USED_REVISION];

/// The part of an object that has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    /// A field of `spec`.
    Field(&'static str),
    Annotation(String),
}

/// A request that has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ignored {
    pub(crate) place: Place,
    /// The request, the reason and the next step.
    pub message: String,
}

#[derive(Default)]
struct Found(Vec<Ignored>);

impl Found {
    fn field(&mut self, is_ignored: bool, field: &'static str, message: &str) {
        if is_ignored {
            self.0.push(Ignored { place: Place::Field(field), message: format!("spec.{field}{message}") });
        }
    }

    fn annotation(&mut self, key: &str, why: &str) {
        let message = format!("the annotation {} has no effect{why}", Quoted(key));
        self.0.push(Ignored { place: Place::Annotation(key.to_owned()), message });
    }

    fn annotations(&mut self, object: &impl kube::Resource, known: &[&str]) {
        for (key, value) in object.annotations().iter().filter(|(key, _)| key.starts_with(PREFIX)) {
            let why = match key.as_str() {
                key if key.starts_with(ADOPT) || key == RECREATE_MISSING => {
                    " on this object; set it on the GarageCluster".to_owned()
                }
                key if !known.contains(&key) => {
                    " on an object of this kind; check its spelling, or remove it".to_owned()
                }
                ACCEPT_DRIFT | DESTROY_ON_DELETE | NEW_KEY
                    if !["true", "false"].contains(&value.as_str()) =>
                {
                    format!(" with the value {}; set it to \"true\"", Quoted(value))
                }
                _ => continue,
            };
            self.annotation(key, &why);
        }
    }

    fn bucket(&mut self, bucket: &GarageBucket) {
        self.annotations(bucket, &OF_A_BUCKET);
        let annotations = bucket.annotations();
        match (annotations.contains_key(CLEANUP_UPLOADS), annotations.get(CLEANUP_OLDER_THAN)) {
            (false, Some(_)) => {
                self.annotation(CLEANUP_OLDER_THAN, &format!(" without {CLEANUP_UPLOADS}; set that too"));
            }
            (true, Some(age)) if bucket.cleanup_age().is_none() => self.annotation(
                CLEANUP_UPLOADS,
                &format!(", because {CLEANUP_OLDER_THAN} is {}; set a duration such as 48h", Quoted(age)),
            ),
            _ => {}
        }
        self.field(
            bucket.spec.website.as_ref().is_some_and(|website| website.enabled.is_none()),
            "website",
            " has no effect without enabled: true; add that, or remove the field",
        );
    }

    fn key(&mut self, key: &GarageKey, old: Option<&GarageKey>) {
        self.annotations(key, &OF_A_KEY);
        let spec = &key.spec;
        if spec.deletion_policy == BucketDeletionPolicy::Retain
            && key.annotations().get(DESTROY_ON_DELETE).is_some_and(|value| value == "true")
        {
            self.annotation(DESTROY_ON_DELETE, " with spec.deletionPolicy: Retain; set that to Delete");
        }
        if let Some(import) = &spec.import_key {
            self.field(
                import.secret_ref.is_none() && import.entries() != ["access-key-id", "secret-access-key"],
                "importKey",
                " names entries of a Secret, which has no effect with inline credentials; remove accessKeyIdKey and secretAccessKeyKey",
            );
        }
        let current = old.unwrap_or(key).status.as_ref().and_then(|status| status.revision);
        if let Some((asked, current)) = revision(key).zip(current) {
            let next = current.saturating_add(1);
            let message = format!(
                ".revision {asked} has no effect, because the key has revision {current}; set {next} for new credentials"
            );
            self.field(asked < current, "rotation", &message);
            let was_withdrawn = old.is_some_and(|old| revision(old) < Some(current))
                || key.annotations().get(USED_REVISION) == Some(&current.to_string());
            self.field(
                asked == current && was_withdrawn,
                "rotation",
                &format!("{message}, or remove the annotation {USED_REVISION} to keep these"),
            );
        }
        if let Some(template) = &spec.secret_template {
            self.template(key, template);
        }
    }

    fn template(&mut self, key: &GarageKey, template: &SecretTemplate) {
        let is_on = |switch: Option<bool>| switch == Some(true);
        let (endpoint, file) =
            (template.include_endpoint != Some(false), is_on(template.include_credentials_file));
        let (bucket, website) = (is_on(template.include_bucket_name), is_on(template.include_website_url));
        // The API server fills in the default names.
        for (field, name, default, switch, is_included) in [
            ("endpointKey", &template.endpoint_key, "endpoint", "includeEndpoint", endpoint),
            ("hostKey", &template.host_key, "host", "includeEndpoint", endpoint),
            ("schemeKey", &template.scheme_key, "scheme", "includeEndpoint", endpoint),
            (
                "regionKey",
                &template.region_key,
                "region",
                "includeRegion",
                template.include_region != Some(false),
            ),
            ("bucketNameKey", &template.bucket_name_key, "bucket", "includeBucketName", bucket),
            (
                "credentialsFileKey",
                &template.credentials_file_key,
                "credentials",
                "includeCredentialsFile",
                file,
            ),
            (
                "credentialsFileProfile",
                &template.credentials_file_profile,
                "default",
                "includeCredentialsFile",
                file,
            ),
            ("websiteUrlKey", &template.website_url_key, "website-url", "includeWebsiteUrl", website),
        ] {
            self.field(
                !is_included && set(name.as_ref()).is_some_and(|name| name != default),
                "secretTemplate",
                &format!(".{field} has no effect without {switch}: true; set that, or remove the field"),
            );
        }
        let only = key.only_bucket();
        self.field(
            bucket && !matches!(only, Some(BucketTarget::Object(_) | BucketTarget::Alias(_))),
            "secretTemplate",
            ".includeBucketName has no effect unless the key names exactly one bucket, by bucketRef or globalAlias; put the name in \
             additionalData instead",
        );
        self.field(
            website && !matches!(only, Some(BucketTarget::Object(_))),
            "secretTemplate",
            ".includeWebsiteUrl has no effect unless the key names exactly one bucket, by bucketRef; put the URL in additionalData instead",
        );
    }

    /// The edits of an existing key that change nothing in Garage.
    fn edit(&mut self, old: &GarageKey, new: &GarageKey) {
        let Some(status) = old.status.as_ref().filter(|_| old.id().is_some()) else { return };
        let (before, spec) = (&old.spec, &new.spec);
        let rotates = revision(new) > status.revision;
        self.field(
            before.expires_at.is_some() && spec.expires_at.is_none() && !spec.never_expires && !rotates,
            "expiresAt",
            " was removed, but the key keeps its expiry; set spec.neverExpires: true to remove that",
        );
        self.field(
            before.permissions.is_some_and(|old| old.create_bucket) && spec.permissions.is_none(),
            "permissions",
            " was removed, but the key can still create buckets; set spec.permissions.createBucket: false to revoke that",
        );
        self.field(
            spec.renamed_from.is_some() && spec.renamed_from != before.renamed_from,
            "renamedFrom",
            " has no effect on an object that already has a key; it belongs on the new object of a rename",
        );
        let overlap =
            |key: &GarageKey| key.spec.rotation.as_ref().and_then(|rotation| rotation.overlap().ok());
        self.field(
            !status.previous_keys.is_empty() && !rotates && overlap(old).is_some() && overlap(new) > overlap(old),
            "rotation",
            ".overlap cannot extend a running overlap; restart the applications before the time in the CredentialsCurrent condition",
        );
        let asks = |key: &GarageKey| key.annotations().get(NEW_KEY).is_some_and(|value| value == "true");
        let is_asked = status.conditions.iter().any(|one| {
            one.type_ == ConditionType::Ready.as_str() && one.reason == AccessReason::EvidenceMissing.as_str()
        });
        if asks(new) && !asks(old) && !is_asked {
            self.annotation(
                NEW_KEY,
                " on an object that already has a key; raise spec.rotation.revision for new credentials",
            );
        }
    }
}

fn revision(key: &GarageKey) -> Option<i64> {
    key.spec.rotation.as_ref().map(|rotation| rotation.revision)
}

impl GarageBucket {
    /// The age from which `cleanup-mpu` removes uploads; `None` without that request, or if the age is invalid.
    pub fn cleanup_age(&self) -> Option<Duration> {
        self.annotations().get(CLEANUP_UPLOADS)?;
        let Some(text) = self.annotations().get(CLEANUP_OLDER_THAN) else {
            return Some(Duration::from_hours(24));
        };
        serde_json::from_value::<DurationText>(text.as_str().into()).ok()?.duration().ok()
    }
}

impl Object {
    /// The requests that have no effect. With `old`, the object that this one replaces, that includes the edits without an effect.
    pub fn ignored(&self, old: Option<&Self>) -> Vec<Ignored> {
        let mut found = Found::default();
        let old = if let Some(Self::Key(old)) = old { Some(&**old) } else { None };
        match self {
            Self::Bucket(bucket) => found.bucket(bucket),
            Self::Key(key) => found.key(key, old),
            Self::Grant(_) => {}
        }
        if let (Some(old), Self::Key(new)) = (old, self) {
            found.edit(old, new);
        }
        found.0
    }
}
