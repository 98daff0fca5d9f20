//! The condition `RequestIgnored`: what the object alone shows, and what depends on its cluster or on other objects (B25).

use holdfast_crds::buckets::{BucketTarget, GarageBucket, GarageKey, Object};
use holdfast_crds::reports::conditions::{Condition, IgnoredReason};
use jiff::Timestamp;

use super::directory::Directory;
use super::rotation;
use super::secret::Addresses;

fn condition(object: &Object, more: impl IntoIterator<Item = String>) -> Option<Condition> {
    let all: Vec<String> = object.ignored(None).into_iter().map(|one| one.message).chain(more).collect();
    (!all.is_empty()).then(|| Condition::yes(IgnoredReason::NoEffect, all.join(". ")).written())
}

/// `staleness` is why a requested cleanup of uploads waits.
pub(crate) fn of_bucket(
    bucket: &GarageBucket,
    addresses: &Addresses,
    staleness: Option<&str>,
) -> Option<Condition> {
    let object = Object::Bucket(bucket.clone().into());
    let unsupported = object.warnings().into_iter().filter(|(field, _)| *field != "clusterRef");
    let is_website = bucket.spec.website.as_ref().is_some_and(|website| website.enabled == Some(true));
    let unserved = (is_website && addresses.is_web_disabled).then(|| {
        format!(
            "spec.website has no effect, because GarageCluster {} has no web endpoint; set its spec.webApi.enabled to true",
            bucket.cluster()
        )
    });
    let waiting = staleness.map(|why| {
        format!(
            "cleanup-mpu has no effect yet, because {why}, and a cleanup could then delete completed objects; it runs \
             automatically once every node is up and has caught up"
        )
    });
    condition(&object, unsupported.map(|(_, warning)| warning.to_owned()).chain(unserved).chain(waiting))
}

pub(crate) fn of_key(
    key: &GarageKey,
    addresses: &Addresses,
    directory: &Directory,
    now: Timestamp,
) -> Option<Condition> {
    let (template, mut more) = (key.spec.secret_template.clone().unwrap_or_default(), Vec::new());
    if rotation::is_requested(key) && rotation::would_be_expired(key, now) {
        more.push(
            "spec.rotation.revision has no effect yet, because the new key would be expired; remove spec.expiresAt, or set a later time"
                .to_owned(),
        );
    }
    let names_endpoint = template.endpoint_key.as_ref().is_some_and(|name| name != "endpoint");
    if names_endpoint && template.include_endpoint.is_none() && addresses.s3.is_none() {
        more.push(format!(
            "spec.secretTemplate.endpointKey has no effect, because the S3 endpoint of the handle {} is unknown; set its \
             spec.s3Api.publicEndpoint",
            key.cluster()
        ));
    }
    if let Some(target @ BucketTarget::Object(name)) = &key.only_bucket()
        && template.include_website_url == Some(true)
        && directory.check_target(key, target, None).is_ok()
        && let Some(status) = directory.find::<GarageBucket>(name).and_then(|bucket| bucket.status.as_ref())
        && status.observed_generation.is_some()
        && status.website_url.is_none()
    {
        more.push(format!(
            "spec.secretTemplate.includeWebsiteUrl has no effect, because GarageBucket {name} has no website URL; enable its \
             spec.website, and spec.webApi of the GarageCluster with a rootDomain"
        ));
    }
    condition(&Object::Key(key.clone().into()), more)
}
