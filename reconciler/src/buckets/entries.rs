//! The bucket or key that each entry of a spec refers to (B6).
//!
//! An entry that cannot be resolved keeps its previous targets. A new one refers to what the same edit removed, because that is
//! how a rename appears until the renamed object exists.

use std::collections::BTreeSet;

use holdfast_crds::buckets::{
    BucketScope, BucketTarget, GarageBucket, GarageKey, Name, Permissions, Problem, Reference, Resolution,
    ToKind,
};
use holdfast_crds::ids::Quoted;

use super::directory::{Directory, Link};
use super::handover::{bucket_predecessor, bucket_successor};
use super::{Failure, Listing, with_alias};

#[derive(Debug, Clone)]
pub(super) enum State {
    /// It names this ID.
    Resolved(String),
    /// No grant allows it.
    Denied(Problem),
    Unresolved(Failure),
}

#[derive(Debug, Clone)]
pub(super) struct Entry {
    name: String,
    pub permissions: Permissions,
    /// The alias, for an entry of `localAliases`.
    pub local_alias: Option<String>,
    pub state: State,
    /// The IDs that it refers to. `None` until the status has been consulted.
    ids: Option<Vec<String>>,
    /// The GarageBucket through which another namespace reaches the bucket.
    object: Option<Name>,
}

impl Entry {
    pub(super) fn ids(&self) -> &[String] {
        self.ids.as_deref().unwrap_or_default()
    }

    pub(super) fn refers_to(&self, id: &str) -> bool {
        self.ids().iter().any(|one| one == id)
    }

    pub(super) fn resolved(&self) -> Option<&str> {
        match &self.state {
            State::Resolved(id) => Some(id),
            State::Denied(_) | State::Unresolved(_) => None,
        }
    }

    /// Whether it names this GarageKey.
    pub(super) fn names(&self, key: &Name) -> bool {
        self.name == key_entry(key) && !matches!(self.state, State::Denied(_))
    }
}

fn key_entry(key: &Name) -> String {
    format!("keyRef {key}")
}

fn bucket_entry(bucket: &Name) -> String {
    format!("bucketRef {bucket}")
}

/// The GarageKey that a stored entry of a bucket names.
pub(super) fn key_of(stored: &Resolution) -> Option<Name> {
    let (namespace, name) = stored.entry.strip_prefix("keyRef ")?.split_once('/')?;
    Some(Name::new(namespace, name))
}

/// Fills in the unresolved entries. Without any `stored`, a new one refers to what is `recorded` or `suspected`.
fn follow(entries: &mut [Entry], stored: &[Resolution], recorded: &[String], suspected: &[String]) {
    if entries.iter().all(|entry| entry.ids.is_some()) {
        return;
    }
    let names: BTreeSet<&String> = entries.iter().map(|entry| &entry.name).collect();
    let resolved: BTreeSet<&String> = entries.iter().flat_map(Entry::ids).collect();
    let removed = stored.iter().filter(|old| !names.contains(&old.entry)).filter_map(|old| old.id.as_ref());
    let mut orphans: BTreeSet<&String> =
        if stored.is_empty() { recorded.iter().collect() } else { removed.collect() };
    orphans.retain(|id| !resolved.contains(id));
    orphans.extend(suspected.iter().filter(|_| stored.is_empty()));
    let orphans: Vec<String> = orphans.into_iter().cloned().collect();
    for entry in entries.iter_mut().filter(|entry| entry.ids.is_none()) {
        let mut own = stored.iter().filter(|old| old.entry == entry.name).peekable();
        entry.ids = Some(if own.peek().is_some() {
            own.filter_map(|old| old.id.clone()).collect()
        } else {
            orphans.clone()
        });
    }
}

/// What the status records of these entries.
pub(super) fn resolutions(
    entries: &[Entry],
    stored: &[Resolution],
    is_kept: impl Fn(&str) -> bool,
) -> Vec<Resolution> {
    let (mut all, mut names) = (Vec::new(), BTreeSet::new());
    for entry in entries.iter().filter(|entry| names.insert(&entry.name)) {
        let object = |id: &String| match entry.state {
            State::Resolved(_) => entry
                .object
                .clone()
                .map(|Name { namespace, name }| Reference { name, namespace: Some(namespace) }),
            _ => stored.iter().filter(|old| old.id.as_ref() == Some(id)).find_map(|old| old.object.clone()),
        };
        let first = all.len();
        let kept = entry.ids().iter().filter(|id| is_kept(id));
        all.extend(kept.map(|id| Resolution {
            entry: entry.name.clone(),
            id: Some(id.clone()),
            object: object(id),
        }));
        if all.len() == first {
            all.push(Resolution { entry: entry.name.clone(), ..Resolution::default() });
        }
    }
    all
}

/// The first entry that is not resolved. Its message says which access it keeps meanwhile.
pub(super) fn first_unresolved(
    entries: &[Entry],
    kept: &str,
    is_kept: impl Fn(&str) -> bool,
) -> Option<Failure> {
    entries.iter().find_map(|entry| {
        let State::Unresolved(failure) = &entry.state else { return None };
        let mut failure = failure.clone();
        if let Some(id) = entry.ids().iter().find(|id| is_kept(id)) {
            failure.message =
                format!("{}. Until then, the entry keeps the permissions {kept} {id:.26}", failure.message);
        }
        Some(failure)
    })
}

pub(super) fn first_denied(entries: &[Entry]) -> Option<Problem> {
    entries.iter().find_map(|entry| match &entry.state {
        State::Denied(problem) => Some(problem.clone()),
        _ => None,
    })
}

/// The entries of `keyPermissions` and `localAliases`.
pub(super) fn of_bucket(bucket: &GarageBucket, directory: &Directory) -> Vec<Entry> {
    let entry = |key: Name, permissions, local_alias| {
        let (state, ids) = match directory.check_grant(bucket, ToKind::GarageKey, &key) {
            Err(problem) => (State::Denied(problem), None),
            Ok(()) => match named_key(bucket, &key, directory) {
                Ok((id, ids)) => (State::Resolved(id), Some(ids)),
                Err(failure) => (State::Unresolved(failure), None),
            },
        };
        Entry { name: key_entry(&key), permissions, local_alias, state, ids, object: None }
    };
    let (spec, namespace) = (&bucket.spec, Name::of(bucket).namespace);
    let permitted =
        spec.key_permissions.iter().map(|one| entry(one.key_ref.resolve(bucket), one.permissions, None));
    let local = spec.local_aliases.iter();
    let local = local.map(|one| {
        entry(Name::new(&namespace, &one.key_ref), Permissions::default(), Some(one.alias.clone()))
    });
    let mut entries: Vec<Entry> = permitted.chain(local).collect();
    if let Some(status) = &bucket.status {
        let aliased = status.managed_local_aliases.iter().map(|local| &local.key_id);
        let recorded: Vec<String> = status.managed_key_grants.iter().chain(aliased).cloned().collect();
        follow(&mut entries, &status.resolutions, &recorded, &[]);
    }
    // An entry without its grant keeps only the keys that the bucket could name.
    let may_name = |id: &String| {
        let owner = directory.last_owner::<GarageKey>(&bucket.cluster(), id);
        owner.is_some_and(|key| directory.allows(bucket, ToKind::GarageKey, &Name::of(key)))
    };
    for entry in entries.iter_mut().filter(|entry| matches!(entry.state, State::Denied(_))) {
        entry.ids.get_or_insert_default().retain(may_name);
    }
    entries
}

/// The current ID of a key, and all of its IDs.
fn named_key(
    bucket: &GarageBucket,
    name: &Name,
    directory: &Directory,
) -> Result<(String, Vec<String>), Failure> {
    let missing = || Failure::waiting(format!("GarageKey {name} does not exist; create it"));
    let key = directory.find::<GarageKey>(name).ok_or_else(missing)?;
    if key.cluster() != bucket.cluster() {
        let message =
            format!("GarageKey {name} belongs to another GarageCluster; name a key of {}", bucket.cluster());
        return Err(Failure::new(message));
    }
    let pending = || Failure::waiting(format!("GarageKey {name} has no key yet; see its Ready condition"));
    let id = key.id().filter(|_| directory.is_owner(key)).ok_or_else(pending)?;
    Ok((id.to_owned(), key.ids().map(str::to_owned).collect()))
}

/// Whether a GarageBucket gives this key access. One that may no longer use its `spec.bucketId` does not (B4).
pub(super) fn gives_access(bucket: &GarageBucket, key: &GarageKey, directory: &Directory) -> bool {
    directory.check_pinned_id(bucket).is_ok() || directory.scope(key) == Some(BucketScope::Cluster)
}

/// The GarageBuckets by which a key can name a bucket: the last one that managed it, and its successor.
pub(super) fn holders<'a>(
    key: &GarageKey,
    id: &str,
    directory: &'a Directory,
) -> impl Iterator<Item = &'a GarageBucket> + use<'a> {
    // The bucket of an earlier namespace is left to the keys that were retained with it (B24).
    let is_live =
        directory.find::<GarageKey>(&Name::of(key)).is_some_and(|live| live.metadata.uid == key.metadata.uid);
    let recorded = || {
        let record = directory.record::<GarageBucket>(&key.cluster(), id)?;
        (!is_live || !record.is_former(directory)).then_some(&record.object)
    };
    let owner = directory.owner::<GarageBucket>(&key.cluster(), id).or_else(recorded);
    let owner = owner.filter(|owner| gives_access(owner, key, directory));
    owner.into_iter().chain(owner.into_iter().filter_map(|owner| bucket_successor(owner, directory)))
}

/// The entries of `bucketPermissions`. `suspected` are buckets that an entry may mean although no status says so.
pub(super) fn of_key(
    key: &GarageKey,
    listing: &Listing,
    suspected: &[String],
    directory: &Directory,
) -> Vec<Entry> {
    let cluster = key.cluster();
    let entries = key.spec.bucket_permissions.iter().filter_map(|entry| {
        let target = entry.target(key)?;
        let (name, (state, ids)) = match &target {
            BucketTarget::Object(name) => (bucket_entry(name), by_object(key, name, directory)),
            BucketTarget::Id(id) => (
                format!("bucketId {id}"),
                by_name(key, &target, listing.contains_key(*id).then_some(*id), directory),
            ),
            BucketTarget::Alias(alias) => {
                (format!("globalAlias {alias}"), by_name(key, &target, with_alias(listing, alias), directory))
            }
        };
        let mut entry =
            Entry { name, permissions: entry.permissions, local_alias: None, state, ids, object: None };
        // A bucket that another namespace has named by its ID is reached only while a grant says so.
        let is_lasting = |holder: &&GarageBucket| {
            holder.pinned_id().is_none() || Name::of(*holder).namespace == cluster.namespace
        };
        entry.object = entry.resolved().filter(|_| super::record::is_needed(key)).and_then(|id| {
            holders(key, id, directory)
                .filter(is_lasting)
                .find(|holder| directory.reaches(key, Some(holder)))
                .map(Name::of)
        });
        Some(entry)
    });
    let mut entries: Vec<Entry> = entries.collect();
    let (stored, recorded) = key
        .status
        .as_ref()
        .map_or_default(|status| (&status.resolutions[..], &status.managed_bucket_grants[..]));
    follow(&mut entries, stored, recorded, suspected);
    entries
}

type Outcome = (State, Option<Vec<String>>);

fn by_object(key: &GarageKey, name: &Name, directory: &Directory) -> Outcome {
    let denied = |problem| (State::Denied(problem), Some(Vec::new()));
    let unresolved = |failure| (State::Unresolved(failure), None);
    if let Err(problem) = directory.check_grant(key, ToKind::GarageBucket, name) {
        // This entry may have followed a rename before its grant has. `may_keep` limits what it keeps.
        let known = key.status.as_ref().map_or(&[][..], |status| &status.resolutions);
        if !known.is_empty() && known.iter().all(|old| old.entry != bucket_entry(name)) {
            return (State::Denied(problem), None);
        }
        // The grant may also have come first.
        let is_renamed = |id: &&String| {
            holders(key, id, directory)
                .any(|holder| directory.allows(key, ToKind::GarageBucket, &Name::of(holder)))
        };
        let stored = known.iter().filter(|old| old.entry == bucket_entry(name));
        return (
            State::Denied(problem),
            Some(stored.filter_map(|old| old.id.as_ref()).filter(is_renamed).cloned().collect()),
        );
    }
    let Some(bucket) = directory.find::<GarageBucket>(name) else {
        return unresolved(Failure::waiting(format!("GarageBucket {name} does not exist; create it")));
    };
    if bucket.cluster() != key.cluster() {
        let message = format!(
            "GarageBucket {name} belongs to another GarageCluster; name a bucket of {}",
            key.cluster()
        );
        return unresolved(Failure::new(message));
    }
    let own = bucket.id().filter(|_| directory.is_owner(bucket));
    let Some(id) = own.or_else(|| bucket_predecessor(bucket, directory)?.id()) else {
        return unresolved(Failure::waiting(format!(
            "GarageBucket {name} has no bucket yet; see its Ready condition"
        )));
    };
    match directory.check_target(key, &BucketTarget::Id(id), None) {
        Err(problem) if !gives_access(bucket, key, directory) => denied(problem),
        _ => (State::Resolved(id.to_owned()), Some(vec![id.to_owned()])),
    }
}

/// Resolves an alias or an ID. `id` is the bucket that Garage has under it.
fn by_name(key: &GarageKey, target: &BucketTarget<'_>, id: Option<&str>, directory: &Directory) -> Outcome {
    let (named, link) = match target {
        BucketTarget::Id(id) => (*id, Link::Id((*id).to_owned())),
        BucketTarget::Alias(alias) => (*alias, Link::Alias((*alias).to_owned())),
        BucketTarget::Object(name) => return by_object(key, name, directory),
    };
    let is_reached = |bucket: &&GarageBucket| directory.reaches(key, Some(bucket));
    // Garage says which bucket an alias means. A GarageBucket that merely asks for the alias gives no access.
    let holder = match id {
        Some(id) => holders(key, id, directory).find(is_reached),
        None => directory
            .linked::<GarageBucket>(&link)
            .filter(|bucket| bucket.cluster() == key.cluster())
            .find(is_reached),
    };
    let state = match (directory.check_target(key, target, holder), id) {
        (Err(problem), _) => State::Denied(problem),
        (Ok(()), Some(id)) => State::Resolved(id.to_owned()),
        (Ok(()), None) => {
            State::Unresolved(Failure::waiting(format!("Garage has no bucket {}; create it", Quoted(named))))
        }
    };
    // An entry that waits for its grant keeps what it stood for, or what it replaces.
    let waits =
        matches!(state, State::Denied(_)) && key.status.as_ref().is_some_and(|it| !it.resolutions.is_empty());
    (state, id.filter(|_| !waits).map(|id| vec![id.to_owned()]))
}
