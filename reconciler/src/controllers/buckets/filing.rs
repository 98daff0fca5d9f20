//! Files the versions of buckets, keys and grants in the directory.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use holdfast_crds::buckets::{
    GarageBucket, GarageKey, GarageReferenceGrant, Name, is_released, parse_stored,
};
use kube::api::DynamicObject;
use kube::{Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Kind, Shared, triggers};
use crate::buckets::directory::Directory;

/// What a reconcile reads of an object, apart from its status.
pub(super) fn face(object: &impl Resource) -> u64 {
    let (meta, mut hasher) = (object.meta(), DefaultHasher::new());
    let deletion = (meta.deletion_timestamp.is_some(), is_released(object));
    (&meta.uid, meta.generation, &meta.annotations, &meta.labels, deletion).hash(&mut hasher);
    hasher.finish()
}

/// A kind in the directory.
pub(super) trait Cataloged:
    Resource<DynamicType = ()> + DeserializeOwned + Clone + Send + Sync + 'static
{
    const QUEUE: Kind;
    fn get<'a>(directory: &'a Directory, name: &Name) -> Option<&'a Self>;
    fn put(directory: &mut Directory, name: &Name, object: Option<Arc<Self>>) -> Option<Arc<Self>>;
    /// What other objects read of its status.
    fn published(&self) -> [Option<&str>; 3];
    fn enqueue_related(&self, shared: &Shared, directory: &Directory);
}

impl Cataloged for GarageBucket {
    const QUEUE: Kind = Kind::Bucket;

    fn get<'a>(directory: &'a Directory, name: &Name) -> Option<&'a Self> {
        directory.find(name)
    }

    fn put(directory: &mut Directory, name: &Name, object: Option<Arc<Self>>) -> Option<Arc<Self>> {
        directory.set(name, object)
    }

    fn published(&self) -> [Option<&str>; 3] {
        let status = self.status.as_ref();
        [
            self.id(),
            status.and_then(|one| one.managed_global_alias.as_deref()),
            status.and_then(|one| one.website_url.as_deref()),
        ]
    }

    fn enqueue_related(&self, shared: &Shared, directory: &Directory) {
        triggers::around_bucket(shared, directory, self);
    }
}

impl Cataloged for GarageKey {
    const QUEUE: Kind = Kind::Key;

    fn get<'a>(directory: &'a Directory, name: &Name) -> Option<&'a Self> {
        directory.find(name)
    }

    fn put(directory: &mut Directory, name: &Name, object: Option<Arc<Self>>) -> Option<Arc<Self>> {
        directory.set(name, object)
    }

    fn published(&self) -> [Option<&str>; 3] {
        [self.id(), None, None]
    }

    fn enqueue_related(&self, shared: &Shared, directory: &Directory) {
        triggers::around_key(shared, directory, self);
    }
}

impl Cataloged for GarageReferenceGrant {
    const QUEUE: Kind = Kind::Grant;

    fn get<'a>(directory: &'a Directory, name: &Name) -> Option<&'a Self> {
        directory.grants.get(name).map(|grant| &**grant)
    }

    fn put(directory: &mut Directory, name: &Name, object: Option<Arc<Self>>) -> Option<Arc<Self>> {
        directory.set_grant(name, object)
    }

    fn published(&self) -> [Option<&str>; 3] {
        [None; 3]
    }

    fn enqueue_related(&self, shared: &Shared, directory: &Directory) {
        triggers::access_changed(shared, directory.audience(self));
    }
}

/// Where a version of an object comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Watch,
    /// The response to a read or write. It counts at once, so the next reconcile sees a claim that was just recorded.
    Response,
}

/// Parses an object and files it in the directory, unless that has a newer version.
pub(super) fn file<K: Cataloged>(shared: &Shared, stored: DynamicObject, source: Source) -> Option<K> {
    let DynamicObject { mut metadata, mut data, .. } = stored;
    metadata.managed_fields = None;
    if let Some(annotations) = &mut metadata.annotations {
        annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
    }
    data["metadata"] = serde_json::to_value(metadata).unwrap_or(Value::Null);
    let (object, is_readable) = parse_stored::<K>(&data)?;
    let (name, uid) = (Name::of(&object), object.uid().unwrap_or_default());
    let version = |object: &K| object.resource_version().and_then(|version| version.parse::<u64>().ok());
    let mut directory = shared.edit();
    let known = K::get(&directory, &name).filter(|known| known.uid() == object.uid());
    let is_newer = match known {
        Some(known) => version(known).zip(version(&object)).is_none_or(|(known, new)| new >= known),
        // Only the watch adds objects: a late response must not bring back a deleted one.
        None => source == Source::Watch,
    };
    if is_newer {
        let old = K::put(&mut directory, &name, Some(Arc::new(object.clone())));
        directory.set_readable(uid, is_readable);
        let is_changed = old.as_ref().is_none_or(|old| face(&**old) != face(&object));
        if is_changed {
            shared.queues[K::QUEUE as usize].set(&name, true);
            shared.enqueue(K::QUEUE, &name);
        }
        let is_news = is_changed || old.as_ref().is_some_and(|old| old.published() != object.published());
        if is_news && shared.queues[K::QUEUE as usize].is_open() {
            let spec = |object: &K| (object.uid(), object.meta().generation);
            let old = old.as_deref().filter(|old| spec(old) != spec(&object));
            old.into_iter().chain([&object]).for_each(|version| version.enqueue_related(shared, &directory));
        }
    }
    Some(object)
}
