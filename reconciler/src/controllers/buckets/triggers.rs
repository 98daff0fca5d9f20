//! Finds the objects that a change affects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::{GarageBucket, GarageKey, Name, Referrer};

use super::{Kind, Shared, lock};
use crate::buckets::directory::{Directory, Indexed, Link};
use crate::buckets::loss::State;

/// Grants that are applied together cause one round.
const GATHER: Duration = Duration::from_millis(500);

/// The status of a grant lists its users.
fn grants_of(shared: &Shared, directory: &Directory, user: &impl Referrer) {
    directory.grants_used_by(user).into_iter().for_each(|name| shared.enqueue(Kind::Grant, name));
}

/// Whether an object waits for a handover, or may be about to make one.
fn is_in_transit(object: &impl Referrer) -> bool {
    object.garage_id().is_none() || object.meta().deletion_timestamp.is_some()
}

pub(super) fn around_bucket(shared: &Shared, directory: &Directory, bucket: &GarageBucket) {
    let name = Name::of(bucket);
    let mut of_keys = vec![Link::Refers(name.clone()), Link::AllBuckets(bucket.cluster())];
    for link in bucket.links() {
        let (Link::Id(named) | Link::Alias(named)) = &link else { continue };
        of_keys.push(Link::Uses(named.clone()));
        let others =
            directory.linked::<GarageBucket>(&link).filter(|other| is_in_transit(*other)).map(Name::of);
        others.filter(|other| *other != name).for_each(|other| shared.enqueue(Kind::Bucket, &other));
    }
    for link in &of_keys {
        directory.linked::<GarageKey>(link).for_each(|key| shared.enqueue(Kind::Key, &Name::of(key)));
        directory
            .linked_records::<GarageKey>(link)
            .for_each(|(record, _)| shared.enqueue(Kind::Record, record));
    }
    grants_of(shared, directory, bucket);
}

pub(super) fn around_key(shared: &Shared, directory: &Directory, key: &GarageKey) {
    let name = Name::of(key);
    for link in key.ids().map(|id| Link::Uses(id.to_owned())).chain([Link::Refers(name.clone())]) {
        directory
            .linked::<GarageBucket>(&link)
            .for_each(|bucket| shared.enqueue(Kind::Bucket, &Name::of(bucket)));
    }
    for link in key.links() {
        let link = match link {
            Link::Id(_) | Link::Named(_) | Link::Secret(_) => link,
            // Only its Secret tells which key an import means.
            Link::Arriving(cluster) => Link::Deleting(cluster),
            Link::Deleting(cluster) => Link::Arriving(cluster),
            _ => continue,
        };
        let others = directory.linked::<GarageKey>(&link).filter(|other| is_in_transit(*other)).map(Name::of);
        others.filter(|other| *other != name).for_each(|other| shared.enqueue(Kind::Key, &other));
        directory
            .linked_records::<GarageKey>(&link)
            .for_each(|(record, _)| shared.enqueue(Kind::Record, record));
    }
    // A key has lost its object, or may have found one again.
    if directory.find::<GarageKey>(&name).is_none()
        || (key.id().is_some() && shared.metrics.has_unowned(&key.cluster()))
    {
        shared.enqueue(Kind::Unowned, &key.cluster());
    }
    grants_of(shared, directory, key);
}

/// Enqueues the records of a cluster's keys.
pub(super) fn records_of(shared: &Shared, cluster: &Name) {
    shared.decide(|directory| {
        let own = directory.records::<GarageKey>().iter().filter(|(_, one)| one.object.cluster() == *cluster);
        own.for_each(|(name, _)| shared.enqueue(Kind::Record, name));
    });
}

/// Enqueues every bucket and key of a cluster.
pub(super) fn of_cluster(shared: &Shared, cluster: &Name) {
    records_of(shared, cluster);
    shared.decide(|directory| {
        let buckets = directory.buckets.iter().filter(|(_, one)| one.cluster() == *cluster);
        buckets.for_each(|(name, _)| shared.enqueue(Kind::Bucket, name));
        let keys = directory.keys.iter().filter(|(_, one)| one.cluster() == *cluster);
        keys.for_each(|(name, _)| shared.enqueue(Kind::Key, name));
    });
}

/// Enqueues the objects of a cluster that may be waiting for a confirmation.
pub(super) fn unconfirmed(shared: &Shared, cluster: &Name) {
    fn of<K: Indexed>(shared: &Shared, directory: &Directory, kind: Kind, cluster: &Name) {
        for (name, object) in K::of(directory).0 {
            let is_waiting = is_in_transit(&**object) || State::of(&**object).is_missing();
            if is_waiting && object.cluster_name() == *cluster {
                shared.enqueue(kind, name);
            }
        }
    }
    shared.decide(|directory| {
        of::<GarageBucket>(shared, directory, Kind::Bucket, cluster);
        of::<GarageKey>(shared, directory, Kind::Key, cluster);
    });
}

/// Notes that the objects of these namespaces may refer to more or less than before.
pub(super) fn access_changed(shared: &Shared, namespaces: impl IntoIterator<Item = String>) {
    lock(&shared.regranted).extend(namespaces);
    shared.access.notify_one();
}

/// Whether a change of what these namespaces may refer to concerns an object directly. One that is being deleted or has moved also
/// depends on the grants of its successor or predecessor.
fn is_regranted(object: &impl Indexed, namespaces: &BTreeSet<String>) -> bool {
    let own = object.meta().namespace.as_deref().unwrap_or_default();
    let leaves = || object.references().iter().any(|(_, to)| to.namespace != own);
    object.meta().deletion_timestamp.is_some()
        || object.moved_at().is_some()
        || (namespaces.contains(own) && (is_in_transit(object) || leaves()))
}

/// Enqueues the objects that a grant may affect, whenever the permitted references change.
pub(super) async fn follow_access(shared: Arc<Shared>) -> &'static str {
    loop {
        shared.access.notified().await;
        let namespaces = std::mem::take(&mut *lock(&shared.regranted));
        shared.decide(|directory| {
            for (name, bucket) in directory.buckets.iter().filter(|(_, it)| is_regranted(&***it, &namespaces))
            {
                shared.enqueue(Kind::Bucket, name);
                around_bucket(&shared, directory, bucket);
            }
            for (name, key) in directory.keys.iter().filter(|(_, it)| is_regranted(&***it, &namespaces)) {
                shared.enqueue(Kind::Key, name);
                around_key(&shared, directory, key);
            }
            // A record can outlive its object, or precede it.
            for record in directory.records::<GarageBucket>().values() {
                if is_regranted(&record.object, &namespaces) {
                    around_bucket(&shared, directory, &record.object);
                }
            }
            for (name, record) in directory.records::<GarageKey>() {
                let has_object = directory.keys.contains_key(&Name::of(&record.object));
                if !has_object || is_regranted(&record.object, &namespaces) {
                    shared.enqueue(Kind::Record, name);
                }
            }
        });
        tokio::time::sleep(GATHER).await;
    }
}
