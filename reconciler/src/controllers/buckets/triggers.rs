//! Finds the objects that a change affects.

use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::{GarageBucket, GarageKey, Name, Referrer};

use super::{Kind, Shared};
use crate::buckets::directory::{Directory, Indexed, Link};
use crate::buckets::loss::State;

/// Grants that are applied together cause one round.
const GATHER: Duration = Duration::from_millis(500);

/// The other namespaces that an object refers to.
fn other_namespaces(object: &impl Referrer) -> impl Iterator<Item = String> {
    let own = Name::of(object).namespace;
    object.references().into_iter().map(|(_, to)| to.namespace).filter(move |namespace| *namespace != own)
}

/// The status of a grant lists its users.
fn grants_of(shared: &Shared, directory: &Directory, user: &impl Referrer) {
    for namespace in other_namespaces(user) {
        let grants = directory.grants.range(Name::new(&namespace, "")..).map(|(name, _)| name);
        grants
            .take_while(|name| name.namespace == namespace)
            .for_each(|name| shared.enqueue(Kind::Grant, name));
    }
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

/// Enqueues the objects that a grant may affect, whenever the permitted references change.
pub(super) async fn follow_access(shared: Arc<Shared>) -> &'static str {
    fn is_affected(object: &impl Referrer) -> bool {
        is_in_transit(object) || other_namespaces(object).next().is_some()
    }
    loop {
        shared.access.notified().await;
        shared.decide(|directory| {
            directory.records::<GarageKey>().keys().for_each(|name| shared.enqueue(Kind::Record, name));
            let buckets = directory.buckets.iter().filter(|(_, bucket)| is_affected(&***bucket));
            buckets.for_each(|(name, _)| shared.enqueue(Kind::Bucket, name));
            let keys = directory.keys.iter().filter(|(_, key)| is_affected(&***key));
            keys.for_each(|(name, _)| shared.enqueue(Kind::Key, name));
        });
        tokio::time::sleep(GATHER).await;
    }
}
