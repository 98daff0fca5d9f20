//! Which bucket a GarageBucket means, what must change in it, and its status.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::buckets::names::reservation_alias;
use holdfast_crds::buckets::names::{CLEANUP_DONE, CLEANUP_UPLOADS};
use holdfast_crds::buckets::{
    BucketDeletionPolicy, BucketKeyStatus, GarageBucket, GarageBucketStatus, GarageKey, LifecycleRule,
    LifecycleRuleStatus, LocalAliasStatus, Name, QuotaUsage, WebsiteConfig, set,
};
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::text::units::binary_size;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::directory::{Directory, Link};
use super::entries::{self, Entry};
use super::handover::{bucket_predecessor, consent};
use super::permissions::{Declared, Pair, revoke_first};
use super::{Change, Failure, Listing, SHOWN, condition, rotation, union, with_alias};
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
pub(crate) fn creation(
    bucket: &GarageBucket,
    listing: &Listing,
    directory: &Directory,
) -> Result<Call, Failure> {
    check_alias(bucket, bucket.alias(), listing, directory)
        .map(|()| Call::CreateBucket { alias: reservation(bucket) })
}

/// A bucket is never adopted by its name alone.
pub(crate) fn check_alias(
    bucket: &GarageBucket,
    alias: &str,
    listing: &Listing,
    directory: &Directory,
) -> Result<(), Failure> {
    let Some(id) = with_alias(listing, alias) else { return Ok(()) };
    let cluster = bucket.cluster();
    let previous = directory.last_owner::<GarageBucket>(&cluster, id).map(Name::of);
    let is_managed = directory.owner::<GarageBucket>(&cluster, id).is_some();
    let pin = format!("set spec.bucketId to {id}, and copy the bucket's quotas and website into the spec");
    let listed = format!(
        "have its ID added to bucketIds on the GarageCluster entry of the GarageReferenceGrant in namespace {}, then {pin}",
        cluster.namespace
    );
    let alternative = match previous {
        Some(previous) if bucket.id().is_some() && directory.may_take_over(bucket, &previous) => format!(
            ". This object already has a bucket; to continue that of GarageBucket {previous} instead, delete this object and apply \
             it again"
        ),
        _ if bucket.id().is_some() => String::new(),
        _ if !is_managed && directory.may_pin(bucket, id) => format!(". To manage that bucket, {pin}"),
        Some(previous) if !directory.may_take_over(bucket, &previous) => {
            let or = if is_managed { String::new() } else { format!("; or {listed}") };
            format!(
                ". To move the bucket of GarageBucket {previous} here, {}{or}",
                consent(bucket, &previous, directory)
            )
        }
        _ if is_managed => String::new(),
        _ => format!(". To manage that bucket, {listed}"),
    };
    Err(Failure::new(format!(
        "another bucket has the alias {alias}; set another spec.globalAlias{alternative}"
    )))
}

/// Whether a GarageBucket may use its cluster and manage the bucket that it names, and need not wait for it.
pub(crate) fn check_access(bucket: &GarageBucket, directory: &Directory) -> Result<(), Failure> {
    directory.check_grant(bucket, holdfast_crds::buckets::ToKind::GarageCluster, &bucket.cluster())?;
    directory.check_pinned_id(bucket)?;
    if let Some(previous) = bucket_predecessor(bucket, directory) {
        return Err(Failure::handover(format!(
            "another bucket has the alias {}: that of GarageBucket {}. This object takes it over, with its content, when that one \
             is deleted. For a separate bucket, set another spec.globalAlias",
            bucket.alias(),
            Name::of(previous)
        )));
    }
    let owner = bucket.pinned_id().or(bucket.id()).and_then(|id| directory.owner(&bucket.cluster(), id));
    Ok(bucket.check_owner(owner)?)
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
        let alias = self.after.managed_global_alias.as_deref();
        super::differences(&self.changes, |_| alias, skipped, self.unreadable.as_ref())
    }
}

pub(crate) fn plan(bucket: &GarageBucket, info: &BucketInfo, directory: &Directory, now: Timestamp) -> Plan {
    let (stored, cluster) = (bucket.status.clone().unwrap_or_default(), bucket.cluster());
    let is_settled =
        stored.observed_generation == bucket.metadata.generation && bucket.id() == Some(&info.id);
    let (mut before, mut after) = (stored.clone(), stored.clone());
    let (mut changes, mut unreadable) = (Vec::new(), None);
    let id = || info.id.clone();

    let entries = entries::of_bucket(bucket, directory);
    let failure = entries::first_denied(&entries)
        .map(Failure::from)
        .or_else(|| entries::first_unresolved(&entries, "of key", |_| true));
    after.resolutions = entries::resolutions(&entries, &stored.resolutions, |_| true);
    before.resolutions.clone_from(&after.resolutions);
    let local = entries.iter().filter_map(|entry| {
        let key_id = entry.resolved()?.to_owned();
        let key_name = directory.owner::<GarageKey>(&cluster, &key_id).map(kube::ResourceExt::name_any);
        Some(LocalAliasStatus { key_id, alias: entry.local_alias.clone()?, key_name })
    });
    after.managed_local_aliases = union(&local.collect::<Vec<_>>(), &[]);
    before.managed_local_aliases = union(&stored.managed_local_aliases, &after.managed_local_aliases);

    // A rotation copies permissions to the new key, so a recorded pair covers every ID of its key.
    let declared = entries.iter().filter(|entry| entry.permissions.any()).filter_map(Entry::resolved);
    let recorded = stored.managed_key_grants.iter().map(String::as_str);
    let named = stored
        .resolutions
        .iter()
        .filter(|old| old.id.as_ref().is_some_and(|id| stored.managed_key_grants.contains(id)));
    let named = named
        .filter_map(|old| directory.find::<GarageKey>(&entries::key_of(old)?))
        .filter(|key| key.cluster() == cluster && rotation::is_rotated(key));
    let owners = recorded.clone().filter_map(|key| directory.last_owner::<GarageKey>(&cluster, key));
    let rotated = owners.chain(named).flat_map(GarageKey::ids);
    let managed: BTreeSet<&str> = declared.chain(recorded).chain(rotated).collect();
    before.managed_key_grants = managed.iter().map(|key| (*key).to_owned()).collect();
    after.managed_key_grants.clear();
    let have: BTreeMap<_, _> =
        info.keys.iter().map(|key| (key.access_key_id.as_str(), key.permissions)).collect();
    let seen: BTreeMap<_, _> = stored.keys.iter().map(|key| (key.key_id.as_str(), key.permissions)).collect();
    for key in managed {
        let owner = directory.owner::<GarageKey>(&cluster, key);
        let unparsed = owner.filter(|owner| !directory.is_readable(*owner));
        unreadable = unreadable.or(unparsed.map(Name::of));
        let pair = Pair {
            bucket: &info.id,
            key,
            have: have.get(key).copied().unwrap_or_default(),
            seen: seen.get(key).copied().unwrap_or_default(),
            own: Declared::by(&entries, key),
            other: Declared::of_key(&cluster, key, info, directory, now),
        };
        if pair.own.keeps_any() || unparsed.is_some() {
            after.managed_key_grants.push(key.to_owned());
        }
        // The deletion of a key revokes its permissions, and that must last.
        let is_deleting = owner.is_none_or(|owner| owner.metadata.deletion_timestamp.is_some());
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
        if entries
            .iter()
            .any(|entry| entry.local_alias.as_ref() == Some(&local.alias) && entry.refers_to(&local.key_id))
        {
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
    let older_than_secs = bucket.cleanup_age()?.as_secs();
    let is_done = bucket.annotations().get(CLEANUP_DONE) == cleanup_token(bucket).as_ref();
    (!is_done).then(|| Call::CleanUploads { bucket: id.to_owned(), older_than_secs })
}

/// B32: identifies a request for a cleanup.
pub(crate) fn cleanup_token(bucket: &GarageBucket) -> Option<String> {
    Some(format!("{}/{}s", bucket.annotations().get(CLEANUP_UPLOADS)?, bucket.cleanup_age()?.as_secs()))
}

/// Whether deleting the object may delete its bucket (B11).
pub(crate) fn may_delete(bucket: &GarageBucket, directory: &Directory) -> bool {
    bucket.spec.deletion_policy == BucketDeletionPolicy::Delete
        && directory.check_pinned_id(bucket).is_ok()
        && match bucket.id() {
            Some(id) => directory.is_owner(bucket) && !is_shared(bucket, id, directory),
            // It never managed the bucket that it names.
            None => bucket.pinned_id().is_none(),
        }
}

/// Whether an object names the bucket through another GarageCluster, such as a handle (B5). Bucket IDs are random, so
/// the same ID is the same bucket.
fn is_shared(bucket: &GarageBucket, id: &str, directory: &Directory) -> bool {
    directory.linked::<GarageBucket>(&Link::Id(id.to_owned())).any(|other| {
        other.cluster() != bucket.cluster() && (other.id().is_some() || directory.may_pin(other, id))
    })
}

/// Whether any member counts an object or an unfinished upload (B11). Garage itself would delete a bucket that has only uploads.
pub(crate) fn has_content(info: &BucketInfo) -> bool {
    info.objects > 0 || info.unfinished_uploads > 0 || info.unfinished_multipart_uploads > 0
}

/// Why a deleted GarageBucket waits, and how to keep its bucket.
pub(crate) fn blocked(bucket: &GarageBucket, info: &BucketInfo, directory: &Directory) -> String {
    let mut asking = directory
        .linked::<GarageBucket>(&Link::Alias(bucket.alias().to_owned()))
        .filter(|other| other.asks_for(bucket) && directory.scope(*other).is_some());
    let asking = asking.next().map(|other| {
        format!(". GarageBucket {} asks for it; see the Ready condition of that object", Name::of(other))
    });
    let Name { namespace, name } = Name::of(bucket);
    let content =
        if info.objects <= 0 && has_content(info) { "has unfinished uploads" } else { "is not empty" };
    format!(
        "bucket {} ({}) {content}, so it stays in Garage and keeps working. A GarageBucket with that alias in this namespace takes \
         the bucket up again{}. To release this object and keep the bucket, run: kubectl patch garagebucket {name} -n {namespace} \
         --type merge -p '{{\"spec\":{{\"deletionPolicy\":\"Retain\"}}}}'",
        bucket.current_alias().unwrap_or(bucket.alias()),
        info.id,
        asking.unwrap_or_default()
    )
}

/// Adds what Garage reports. `web_domain` is the suffix of website host names.
pub(crate) fn observe(status: &mut GarageBucketStatus, info: &BucketInfo, web_domain: Option<&str>) {
    let nonzero = |number: i64| (number != 0).then_some(number);
    let percent =
        |used: i64, limit: Option<i64>| used.saturating_mul(100).checked_div(limit?).and_then(nonzero);
    let managed = status.managed_global_alias.as_ref().filter(|alias| info.global_aliases.contains(alias));
    status.global_alias = managed.or(info.global_aliases.first()).cloned();
    status.created_at = info.created;
    status.size = Some(binary_size(info.bytes));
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
        .take(SHOWN)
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
