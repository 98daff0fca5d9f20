//! Which bucket a GarageBucket means, what must change in it, and its status.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_crds::buckets::names::{CLEANUP_OLDER_THAN, CLEANUP_UPLOADS, reservation_alias};
use holdfast_crds::buckets::{
    BucketDeletionPolicy, BucketKeyStatus, Catalog, GarageBucket, GarageBucketStatus, LifecycleRule,
    LifecycleRuleStatus, LocalAliasStatus, Name, Permissions, QuotaUsage, ToKind, WebsiteConfig, set,
};
use holdfast_crds::conditions::ConditionType;
use holdfast_crds::units::DurationText;
use kube::ResourceExt as _;

use super::permissions::{Other, Pair, revoke_first};
use super::{Change, Failure, Listing, condition, union, with_alias};
use crate::garage::buckets::{BucketInfo, Call, Quotas};

pub(crate) fn reservation(bucket: &GarageBucket) -> String {
    reservation_alias(&Name::of(bucket), bucket.metadata.uid.as_deref().unwrap_or_default())
}

/// The ID that the spec or the status names.
pub(crate) fn known_id(bucket: &GarageBucket) -> Result<Option<&str>, Failure> {
    match (bucket.pinned_id(), bucket.id()) {
        (Some(pinned), Some(managed)) if pinned != managed => Err(Failure::new(format!(
            "spec.bucketId differs from the bucket that this object manages; set it to {managed}, or remove it"
        ))),
        (pinned, managed) => Ok(pinned.or(managed)),
    }
}

/// The bucket that an interrupted creation left.
pub(crate) fn reserved<'a>(bucket: &GarageBucket, listing: &'a Listing) -> Option<&'a str> {
    with_alias(listing, &reservation(bucket))
}

/// Creates the bucket under an alias that only this object can have (B8).
pub(crate) fn creation(bucket: &GarageBucket, listing: &Listing) -> Result<Call, Failure> {
    check_alias(bucket.alias(), listing).map(|()| Call::CreateBucket { alias: reservation(bucket) })
}

/// A bucket is never adopted by its name.
pub(crate) fn check_alias(alias: &str, listing: &Listing) -> Result<(), Failure> {
    match with_alias(listing, alias) {
        Some(_) => Err(Failure::new(format!(
            "another bucket has the alias {alias}; set another spec.globalAlias, or manage that bucket with a new \
             GarageBucket whose spec.bucketId is the ID that `garage bucket info {alias}` shows"
        ))),
        None => Ok(()),
    }
}

/// What an existing bucket needs.
#[derive(Debug)]
pub(crate) struct Plan {
    /// The status to store before the changes.
    pub before: GarageBucketStatus,
    pub changes: Vec<Change>,
    /// The status after all changes, without what [`observe`] adds.
    pub after: GarageBucketStatus,
    /// An entry of the spec that cannot be applied. The rest is.
    pub failure: Option<Failure>,
    /// A GarageKey of a managed pair that cannot be parsed.
    unreadable: Option<Name>,
}

impl Plan {
    /// What keeps an inherited object from being adopted.
    pub(crate) fn differences(&self) -> Vec<String> {
        let skipped = self.failure.as_ref().map(|failure| failure.message.as_str());
        super::differences(&self.changes, skipped, self.unreadable.as_ref())
    }
}

pub(crate) fn plan(bucket: &GarageBucket, info: &BucketInfo, catalog: &Catalog) -> Plan {
    let stored = bucket.status.clone().unwrap_or_default();
    let is_settled =
        stored.observed_generation == bucket.metadata.generation && bucket.id() == Some(&info.id);
    let (mut before, mut after) = (stored.clone(), stored.clone());
    let (mut changes, mut failure, mut unreadable) = (Vec::new(), None, None);
    let id = || info.id.clone();

    let mut key_id = |name: &Name| {
        let found = key_id(bucket, name, catalog);
        found.map_err(|why| failure = failure.take().or(Some(why))).ok()
    };
    let entries = bucket.spec.key_permissions.iter();
    let declared: BTreeMap<String, Permissions> = entries
        .filter_map(|entry| Some((key_id(&entry.key_ref.resolve(bucket))?, entry.permissions)))
        .collect();
    let namespace = Name::of(bucket).namespace;
    let local = bucket.spec.local_aliases.iter().filter_map(|entry| {
        let key_id = key_id(&Name::new(&namespace, &entry.key_ref))?;
        Some(LocalAliasStatus { key_id, alias: entry.alias.clone(), key_name: Some(entry.key_ref.clone()) })
    });
    after.managed_local_aliases = union(&local.collect::<Vec<_>>(), &[]);
    before.managed_local_aliases = union(&stored.managed_local_aliases, &after.managed_local_aliases);
    after.managed_key_grants = declared.keys().cloned().collect();
    before.managed_key_grants = union(&stored.managed_key_grants, &after.managed_key_grants);

    // While a GarageKey is missing, it is unknown which recorded key it stood for.
    let is_incomplete = failure.as_ref().is_some_and(|failure| failure.is_waiting);
    let is_kept = |key: &str| is_incomplete && catalog.key_with_id(&bucket.cluster(), key).is_none();
    for key in &before.managed_key_grants {
        if is_kept(key) {
            after.managed_key_grants = union(&after.managed_key_grants, std::slice::from_ref(key));
            continue;
        }
        let owner = catalog.key_with_id(&bucket.cluster(), key);
        if let Some(owner) = owner.filter(|owner| !catalog.is_readable(*owner)) {
            unreadable = Some(Name::of(owner));
            after.managed_key_grants = union(&after.managed_key_grants, std::slice::from_ref(key));
        }
        let pair = Pair {
            bucket: &info.id,
            key,
            have: info.key(key).map(|key| key.permissions).unwrap_or_default(),
            seen: stored
                .keys
                .iter()
                .find(|seen| seen.key_id == *key)
                .map(|seen| seen.permissions)
                .unwrap_or_default(),
            own: declared.get(key).copied().unwrap_or_default(),
            other: owner.map(|owner| Other::key(catalog, owner, bucket, info)).unwrap_or_default(),
        };
        // The deletion of a key revokes its permissions first, and that must last.
        let is_deleting = owner.is_some_and(|owner| owner.metadata.deletion_timestamp.is_some());
        let needed = pair.changes().filter(|change| !is_deleting || matches!(change.call, Call::Deny { .. }));
        changes.extend(needed.map(|change| Change { is_drift: change.is_drift && is_settled, ..change }));
    }
    revoke_first(&mut changes);

    let mut push = |call, is_drift| changes.push(Change { call, is_drift });
    let (website, quotas) = (website(bucket), quotas(bucket));
    if website != info.website_config || quotas != info.quotas {
        push(Call::UpdateBucket { bucket: id(), website, quotas }, is_settled);
    }

    // An interrupted rename is finished first, because the status can record only two aliases.
    let has = |alias: &str| info.global_aliases.iter().any(|one| one == alias);
    let alias =
        set(stored.pending_global_alias.as_ref()).filter(|pending| has(pending)).unwrap_or(bucket.alias());
    if !has(alias) {
        before.pending_global_alias = Some(alias.to_owned());
        push(Call::AddAlias { bucket: id(), alias: alias.to_owned(), key: None }, is_settled);
    }
    for old in stored
        .managed_global_alias
        .iter()
        .chain([&reservation(bucket)])
        .filter(|old| *old != alias && has(old))
    {
        push(Call::RemoveAlias { bucket: id(), alias: old.clone(), key: None }, false);
    }
    (after.managed_global_alias, after.pending_global_alias) = (Some(alias.to_owned()), None);

    let same = |a: &LocalAliasStatus, b: &LocalAliasStatus| a.key_id == b.key_id && a.alias == b.alias;
    let exists = |local: &LocalAliasStatus| {
        info.key(&local.key_id).is_some_and(|key| key.bucket_local_aliases.contains(&local.alias))
    };
    for local in after.managed_local_aliases.iter().filter(|local| !exists(local)) {
        let is_drift = is_settled && stored.local_aliases.iter().any(|seen| same(seen, local));
        push(
            Call::AddAlias { bucket: id(), alias: local.alias.clone(), key: Some(local.key_id.clone()) },
            is_drift,
        );
    }
    for local in stored.managed_local_aliases.iter().filter(|local| exists(local)) {
        if after.managed_local_aliases.iter().any(|wanted| same(wanted, local)) {
            continue;
        }
        if is_kept(&local.key_id) {
            after.managed_local_aliases = union(&after.managed_local_aliases, std::slice::from_ref(local));
        } else {
            push(
                Call::RemoveAlias {
                    bucket: id(),
                    alias: local.alias.clone(),
                    key: Some(local.key_id.clone()),
                },
                false,
            );
        }
    }

    if let Some(rules) = lifecycle(bucket) {
        after.lifecycle_rules = rules
            .iter()
            .map(|rule| LifecycleRuleStatus { id: rule.id.clone(), status: rule.status })
            .collect();
        if !rules.is_empty() {
            before.lifecycle_rules.clone_from(&after.lifecycle_rules);
        }
        if !info.has_rules(rules) {
            let was_applied = condition(&stored.conditions, ConditionType::LifecycleConfigured)
                .is_some_and(|one| one.status == "True");
            push(Call::SetLifecycle { bucket: id(), rules: rules.to_vec() }, is_settled && was_applied);
        }
    }
    (before.bucket_id, after.bucket_id) = (Some(id()), Some(id()));
    Plan { before, changes, after, failure, unreadable }
}

fn key_id(bucket: &GarageBucket, name: &Name, catalog: &Catalog) -> Result<String, Failure> {
    catalog.check_grant(bucket, ToKind::GarageKey, name)?;
    let key = catalog
        .keys
        .get(name)
        .ok_or_else(|| Failure::waiting(format!("GarageKey {name} does not exist; create it")))?;
    if key.cluster() != bucket.cluster() {
        return Err(Failure::new(format!(
            "GarageKey {name} belongs to another GarageCluster; name a key of {}",
            bucket.cluster()
        )));
    }
    let id = key.id().filter(|id| catalog.check_key_owner(key, id).is_ok());
    id.map(str::to_owned)
        .ok_or_else(|| Failure::waiting(format!("GarageKey {name} has no key yet; see its Ready condition")))
}

fn website(bucket: &GarageBucket) -> Option<WebsiteConfig> {
    let website = bucket.spec.website.as_ref().filter(|website| website.enabled == Some(true))?;
    Some(WebsiteConfig {
        index_document: set(website.index_document.as_ref()).unwrap_or("index.html").to_owned(),
        error_document: set(website.error_document.as_ref()).map(str::to_owned),
    })
}

fn quotas(bucket: &GarageBucket) -> Quotas {
    let quotas = bucket.spec.quotas.clone().unwrap_or_default();
    let max_size = quotas.max_size.and_then(|size| i64::try_from(size.bytes().ok()?).ok());
    Quotas { max_size, max_objects: quotas.max_objects }
}

/// The rules that the bucket must have; `None` if the operator leaves them alone.
pub(crate) fn lifecycle(bucket: &GarageBucket) -> Option<&[LifecycleRule]> {
    let is_recorded = bucket.status.as_ref().is_some_and(|status| {
        !status.lifecycle_rules.is_empty()
            || condition(&status.conditions, ConditionType::LifecycleConfigured).is_some()
    });
    bucket.spec.lifecycle.as_ref().map(|lifecycle| &lifecycle.rules[..]).or(is_recorded.then_some(&[]))
}

/// The cleanup that the annotations request.
pub(crate) fn cleanup(bucket: &GarageBucket, id: &str) -> Option<Call> {
    bucket.annotations().get(CLEANUP_UPLOADS)?;
    let age = bucket
        .annotations()
        .get(CLEANUP_OLDER_THAN)
        .and_then(|text| serde_json::from_value::<DurationText>(text.as_str().into()).ok()?.duration().ok());
    let older_than_secs = age.unwrap_or(Duration::from_secs(24 * 3600)).as_secs();
    Some(Call::CleanUploads { bucket: id.to_owned(), older_than_secs })
}

/// Whether deleting the object may delete its bucket (B11).
pub(crate) fn may_delete(bucket: &GarageBucket, catalog: &Catalog) -> bool {
    bucket.spec.deletion_policy == BucketDeletionPolicy::Delete
        && catalog.check_pinned_id(bucket).is_ok()
        && match bucket.id() {
            Some(id) => catalog.check_bucket_owner(bucket, id).is_ok() && !is_shared(bucket, id, catalog),
            // It never managed the bucket that it names.
            None => bucket.pinned_id().is_none(),
        }
}

/// Whether an object names the bucket through another GarageCluster, such as a handle (B5). Bucket IDs are random, so
/// the same ID is the same bucket.
fn is_shared(bucket: &GarageBucket, id: &str, catalog: &Catalog) -> bool {
    let mut all = catalog.buckets.values();
    all.any(|other| other.id().or(other.pinned_id()) == Some(id) && other.cluster() != bucket.cluster())
}

/// Adds what Garage reports. `web_domain` is the suffix of website host names.
pub(crate) fn observe(status: &mut GarageBucketStatus, info: &BucketInfo, web_domain: Option<&str>) {
    let nonzero = |number: i64| (number != 0).then_some(number);
    let percent =
        |used: i64, limit: Option<i64>| used.saturating_mul(100).checked_div(limit?).and_then(nonzero);
    let managed = status.managed_global_alias.as_ref().filter(|alias| info.global_aliases.contains(alias));
    status.global_alias = managed.or(info.global_aliases.first()).cloned();
    status.created_at = info.created;
    status.size = Some(size(info.bytes));
    status.incomplete_uploads = nonzero(info.unfinished_multipart_uploads);
    status.incomplete_upload_parts = nonzero(info.unfinished_multipart_upload_parts);
    status.incomplete_upload_bytes = nonzero(info.unfinished_multipart_upload_bytes);
    status.quota_usage = Some(QuotaUsage {
        size_bytes: nonzero(info.bytes),
        size_limit: info.quotas.max_size.and_then(nonzero),
        size_percent: percent(info.bytes, info.quotas.max_size),
        object_count: nonzero(info.objects),
        object_limit: info.quotas.max_objects.and_then(nonzero),
        object_percent: percent(info.objects, info.quotas.max_objects),
    });
    status.website_enabled = Some(info.website_config.is_some());
    status.website_config.clone_from(&info.website_config);
    let host = info.website_config.as_ref().and(status.global_alias.as_ref()).zip(web_domain);
    status.website_url =
        host.map(|(alias, domain)| format!("http://{alias}.{}", domain.trim_start_matches('.')));
    let mut keys: Vec<_> = info.keys.iter().collect();
    keys.sort_by_key(|key| &key.access_key_id);
    status.keys = keys
        .iter()
        .map(|key| BucketKeyStatus {
            key_id: key.access_key_id.clone(),
            name: key.name.clone(),
            permissions: key.permissions,
        })
        .collect();
    let local = keys.iter().flat_map(|key| {
        key.bucket_local_aliases.iter().map(|alias| LocalAliasStatus {
            key_id: key.access_key_id.clone(),
            alias: alias.clone(),
            key_name: Some(key.name.clone()),
        })
    });
    status.local_aliases = union(&local.collect::<Vec<_>>(), &[]);
}

#[allow(clippy::cast_precision_loss)] // One decimal is shown.
fn size(bytes: i64) -> String {
    let mut value = bytes as f64;
    let mut unit = None;
    for larger in ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"] {
        if value >= 1024.0 {
            (value, unit) = (value / 1024.0, Some(larger));
        }
    }
    unit.map_or_else(|| format!("{bytes} B"), |unit| format!("{value:.1} {unit}"))
}
