//! Keeps the catalog current, and wakes the objects that a change affects.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, PoisonError};

use futures::channel::{mpsc, oneshot};
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use holdfast_crds::buckets::{
    Catalog, GarageBucket, GarageKey, GarageReferenceGrant, Name, Referrer, ToKind, names, parse_stored,
};
use holdfast_crds::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::api::DynamicObject;
use kube::core::PartialObjectMeta;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::task::JoinSet;

use super::{Kind, Shared, kubernetes, lock};
use crate::buckets::key::needs_listing;

type Request = ObjectRef<DynamicObject>;

/// The work queue of one kind. Its store has only names.
pub(super) struct Queue {
    kind: Kind,
    names: Mutex<Writer<DynamicObject>>,
    sender: mpsc::UnboundedSender<Request>,
    /// `None` once the controller runs.
    receiver: Mutex<Option<mpsc::UnboundedReceiver<Request>>>,
}

impl Queue {
    pub(super) fn new(kind: Kind) -> Self {
        let (sender, receiver) = mpsc::unbounded();
        Self { kind, names: Writer::new(kind.resource()).into(), sender, receiver: Some(receiver).into() }
    }

    pub(super) fn open(&self) -> (Store<DynamicObject>, BoxStream<'static, Result<Request, Infallible>>) {
        let mut names = lock(&self.names);
        let store = names.as_reader();
        // A store is ready only after a listing.
        let listing = store.state().into_iter().map(|object| watcher::Event::InitApply((*object).clone()));
        for event in [watcher::Event::Init].into_iter().chain(listing).chain([watcher::Event::InitDone]) {
            names.apply_watcher_event(&event);
        }
        (store, stream::iter(lock(&self.receiver).take()).flatten().map(Ok).boxed())
    }

    fn is_open(&self) -> bool {
        lock(&self.receiver).is_none()
    }

    fn set(&self, name: &Name, exists: bool) {
        let object = DynamicObject::new(&name.name, &self.kind.resource()).within(&name.namespace);
        let event = if exists { watcher::Event::Apply(object) } else { watcher::Event::Delete(object) };
        lock(&self.names).apply_watcher_event(&event);
    }

    pub(super) fn wake(&self, name: &Name) {
        // The receiver is gone only while the process stops.
        let _ = self
            .sender
            .unbounded_send(ObjectRef::new_with(&name.name, self.kind.resource()).within(&name.namespace));
    }
}

/// What a reconcile reads of an object, apart from its status.
pub(super) fn face(object: &impl Resource) -> u64 {
    let (meta, mut hasher) = (object.meta(), DefaultHasher::new());
    (&meta.uid, meta.generation, &meta.annotations, &meta.labels, meta.deletion_timestamp.is_some())
        .hash(&mut hasher);
    hasher.finish()
}

/// A kind in the catalog.
pub(super) trait Cataloged:
    Resource<DynamicType = ()> + DeserializeOwned + Clone + Send + Sync + 'static
{
    const QUEUE: Kind;
    fn all(catalog: &mut Catalog) -> &mut BTreeMap<Name, Arc<Self>>;
    /// What other objects read of its status.
    fn published(&self) -> [Option<&str>; 3];
    fn wake_related(&self, shared: &Shared, catalog: &Catalog);
}

fn crosses_namespaces(object: &impl Referrer) -> bool {
    let own = Name::of(object).namespace;
    object.references().iter().any(|(_, to)| to.namespace != own)
}

fn wake_where<K>(
    shared: &Shared,
    kind: Kind,
    all: &BTreeMap<Name, Arc<K>>,
    is_affected: impl Fn(&K) -> bool,
) {
    all.iter().filter(|(_, object)| is_affected(object)).for_each(|(name, _)| shared.wake(kind, name));
}

fn wake_grants(shared: &Shared, catalog: &Catalog, user: &impl Referrer) {
    wake_where(shared, Kind::Grant, &catalog.grants, |_| crosses_namespaces(user));
}

/// After a change of who may refer to what.
fn wake_across_namespaces(shared: &Shared, catalog: &Catalog) {
    wake_where(shared, Kind::Bucket, &catalog.buckets, crosses_namespaces);
    wake_where(shared, Kind::Key, &catalog.keys, crosses_namespaces);
}

impl Cataloged for GarageBucket {
    const QUEUE: Kind = Kind::Bucket;

    fn all(catalog: &mut Catalog) -> &mut BTreeMap<Name, Arc<Self>> {
        &mut catalog.buckets
    }

    fn published(&self) -> [Option<&str>; 3] {
        let status = self.status.as_ref();
        [
            self.id(),
            status.and_then(|one| one.managed_global_alias.as_deref()),
            status.and_then(|one| one.website_url.as_deref()),
        ]
    }

    fn wake_related(&self, shared: &Shared, catalog: &Catalog) {
        let (name, cluster) = (Name::of(self), self.cluster());
        wake_where(shared, Kind::Key, &catalog.keys, |key| {
            let mut named = key.spec.bucket_permissions.iter().filter_map(|entry| entry.bucket_ref.as_ref());
            named.any(|bucket| bucket.name == name.name && bucket.resolve(key) == name)
                || (needs_listing(key) && key.cluster() == cluster)
        });
        wake_grants(shared, catalog, self);
    }
}

impl Cataloged for GarageKey {
    const QUEUE: Kind = Kind::Key;

    fn all(catalog: &mut Catalog) -> &mut BTreeMap<Name, Arc<Self>> {
        &mut catalog.keys
    }

    fn published(&self) -> [Option<&str>; 3] {
        [self.id(), None, None]
    }

    fn wake_related(&self, shared: &Shared, catalog: &Catalog) {
        let reference = (ToKind::GarageKey, Name::of(self));
        wake_where(shared, Kind::Bucket, &catalog.buckets, |bucket| {
            let names_keys = !bucket.spec.key_permissions.is_empty() || !bucket.spec.local_aliases.is_empty();
            names_keys && bucket.references().contains(&reference)
        });
        wake_grants(shared, catalog, self);
    }
}

impl Cataloged for GarageReferenceGrant {
    const QUEUE: Kind = Kind::Grant;

    fn all(catalog: &mut Catalog) -> &mut BTreeMap<Name, Arc<Self>> {
        &mut catalog.grants
    }

    fn published(&self) -> [Option<&str>; 3] {
        [None; 3]
    }

    fn wake_related(&self, shared: &Shared, catalog: &Catalog) {
        wake_across_namespaces(shared, catalog);
    }
}

/// Where a version of an object comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Watch,
    /// The response to a read or write. It counts at once, so the next reconcile sees a claim that was just recorded.
    Response,
}

/// Parses an object and files it in the catalog, unless that has a newer version.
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
    let mut catalog = shared.catalog.write().unwrap_or_else(PoisonError::into_inner);
    let known = K::all(&mut catalog).get(&name).filter(|known| known.uid() == object.uid());
    let is_newer = match known {
        Some(known) => version(known).zip(version(&object)).is_none_or(|(known, new)| new >= known),
        // Only the watch adds objects: a late response must not bring back a deleted one.
        None => source == Source::Watch,
    };
    if is_newer {
        let old = K::all(&mut catalog).insert(name.clone(), Arc::new(object.clone()));
        if is_readable {
            catalog.unreadable.remove(&uid)
        } else {
            catalog.unreadable.insert(uid)
        };
        let is_changed = old.as_ref().is_none_or(|old| face(&**old) != face(&object));
        if is_changed {
            shared.queues[K::QUEUE as usize].set(&name, true);
            shared.wake(K::QUEUE, &name);
        }
        let is_news = is_changed || old.as_ref().is_some_and(|old| old.published() != object.published());
        if is_news && shared.queues[K::QUEUE as usize].is_open() {
            let old = old.as_deref().filter(|old| old.meta().generation != object.meta().generation);
            old.into_iter().chain([&object]).for_each(|version| version.wake_related(shared, &catalog));
        }
    }
    Some(object)
}

fn take<K: Cataloged>(shared: &Shared, name: &Name, stored: Option<DynamicObject>) {
    if let Some(stored) = stored {
        file::<K>(shared, stored, Source::Watch);
        return;
    }
    shared.queues[K::QUEUE as usize].set(name, false);
    lock(&shared.attempts).remove(&(K::QUEUE, name.clone()));
    let mut catalog = shared.catalog.write().unwrap_or_else(PoisonError::into_inner);
    if let Some(old) = K::all(&mut catalog).remove(name) {
        catalog.unreadable.remove(&old.uid().unwrap_or_default());
        old.wake_related(shared, &catalog);
    }
}

fn take_namespace(shared: &Shared, name: &Name, stored: Option<PartialObjectMeta<Namespace>>) {
    let mut catalog = shared.catalog.write().unwrap_or_else(PoisonError::into_inner);
    let labels = stored.map(|namespace| namespace.metadata.labels.unwrap_or_default());
    let old = match labels.clone() {
        Some(labels) => catalog.namespaces.insert(name.name.clone(), labels),
        None => catalog.namespaces.remove(&name.name),
    };
    let has_selector =
        |grant: &GarageReferenceGrant| grant.spec.from.iter().any(|from| from.namespace_selector.is_some());
    if old != labels && catalog.grants.values().any(|grant| has_selector(grant)) && shared.queues[0].is_open()
    {
        wake_across_namespaces(shared, &catalog);
        wake_where(shared, Kind::Grant, &catalog.grants, has_selector);
    }
}

/// Starts the watches, and returns when each has listed its objects once.
pub(super) async fn start(shared: &Arc<Shared>, tasks: &mut JoinSet<&'static str>) {
    let client = &shared.context.client;
    let mut watches = Watches { shared, tasks, listed: Vec::new() };
    watches.add("Namespaces", Api::all(client.clone()), None, take_namespace);
    let named = &shared.settings.namespaces;
    for namespace in named.iter().map(|one| Some(one.as_str())).chain(named.is_empty().then_some(None)) {
        let api = |kind: Kind| kubernetes::api(client, kind, namespace);
        watches.add("GarageBuckets", api(Kind::Bucket), None, take::<GarageBucket>);
        watches.add("GarageKeys", api(Kind::Key), None, take::<GarageKey>);
        watches.add("GarageReferenceGrants", api(Kind::Grant), None, take::<GarageReferenceGrant>);

        let secrets =
            namespace.map_or_else(|| Api::all(client.clone()), |one| Api::namespaced(client.clone(), one));
        let mut owners = BTreeMap::new();
        let take_secret = move |shared: &Shared, name: &Name, stored: Option<PartialObjectMeta<Secret>>| {
            let owner = stored
                .iter()
                .flat_map(kube::ResourceExt::owner_references)
                .find(|owner| owner.kind == Kind::Key.name());
            let owner = owner.map(|owner| Name::new(&name.namespace, &owner.name));
            let known = match owner {
                Some(owner) => owners.insert(name.clone(), owner),
                None => owners.remove(name),
            };
            // A Secret that is seen for the first time was just written by its key's reconcile.
            if let Some(key) = known {
                shared.wake(Kind::Key, &key);
            }
        };
        watches.add("generated Secrets", secrets, Some(names::SECRET_OWNER), take_secret);

        let clusters =
            namespace.map_or_else(|| Api::all(client.clone()), |one| Api::namespaced(client.clone(), one));
        let mut generations = BTreeMap::new();
        let take_cluster =
            move |shared: &Shared, name: &Name, stored: Option<PartialObjectMeta<GarageCluster>>| {
                let generation = stored.map(|cluster| (cluster.metadata.uid, cluster.metadata.generation));
                let old = match generation.clone() {
                    Some(generation) => generations.insert(name.clone(), generation),
                    None => generations.remove(name),
                };
                if old != generation {
                    shared.queues[Kind::Handle as usize].set(name, generation.is_some());
                    shared.wake(Kind::Handle, name);
                }
            };
        watches.add("GarageClusters", clusters, None, take_cluster);
    }
    futures::future::join_all(watches.listed).await;
}

struct Watches<'a> {
    shared: &'a Arc<Shared>,
    tasks: &'a mut JoinSet<&'static str>,
    listed: Vec<oneshot::Receiver<()>>,
}

impl Watches<'_> {
    /// Calls `take` with each version of an object, and with `None` when it is gone.
    fn add<K>(
        &mut self,
        kind: &'static str,
        api: Api<K>,
        label: Option<&str>,
        mut take: impl FnMut(&Shared, &Name, Option<K>) + Send + 'static,
    ) where
        K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        let config = watcher::Config {
            label_selector: label.map(str::to_owned),
            ..watcher::Config::default().page_size(200)
        };
        let mut events = watcher(api, config).default_backoff().boxed();
        let (shared, (listed, is_listed)) = (self.shared.clone(), oneshot::channel());
        self.listed.push(is_listed);
        self.tasks.spawn(async move {
            let (mut known, mut unseen) = (BTreeSet::new(), BTreeSet::new());
            let (mut listed, mut is_failing) = (Some(listed), false);
            while let Some(event) = events.next().await {
                match event {
                    Ok(watcher::Event::Init) => unseen.clone_from(&known),
                    Ok(watcher::Event::Apply(object) | watcher::Event::InitApply(object)) => {
                        let name = Name::of(&object);
                        take(&shared, &name, Some(object));
                        unseen.remove(&name);
                        known.insert(name);
                        is_failing = false;
                    }
                    Ok(watcher::Event::Delete(object)) => {
                        known.remove(&Name::of(&object));
                        take(&shared, &Name::of(&object), None);
                    }
                    Ok(watcher::Event::InitDone) => {
                        for name in std::mem::take(&mut unseen) {
                            known.remove(&name);
                            take(&shared, &name, None);
                        }
                        drop(listed.take());
                        is_failing = false;
                    }
                    Err(error) => {
                        if !std::mem::replace(&mut is_failing, true) {
                            tracing::warn!(
                                kind,
                                error = crate::caches::explain(&error),
                                "watch for buckets and keys failed; retrying"
                            );
                        }
                    }
                }
            }
            kind
        });
    }
}
