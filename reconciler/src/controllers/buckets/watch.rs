//! Keeps the directory current.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::channel::oneshot;
use holdfast_crds::buckets::{GarageBucket, GarageKey, GarageReferenceGrant, Name, names};
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::api::DynamicObject;
use kube::core::PartialObjectMeta;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::filing::{Cataloged, Source, file};
use super::{Kind, Shared, kubernetes, lock, records, triggers};
use crate::buckets::tenancy::Identity;

fn take<K: Cataloged>(shared: &Shared, name: &Name, stored: Option<DynamicObject>) {
    if let Some(stored) = stored {
        let is_deleting = stored.metadata.deletion_timestamp.is_some();
        let is_missed = shared.decide(|directory| K::get(directory, name).is_none());
        {
            let mut attempts = lock(&shared.attempts);
            let watched = &mut attempts.entry((K::QUEUE, name.clone())).or_default().deletion;
            *watched = is_deleting.then(|| watched.unwrap_or((Instant::now(), is_missed)));
        }
        file::<K>(shared, stored, Source::Watch);
        return;
    }
    shared.queues[K::QUEUE as usize].set(name, false);
    lock(&shared.attempts).remove(&(K::QUEUE, name.clone()));
    let mut directory = shared.edit();
    if let Some(old) = K::put(&mut directory, name, None) {
        directory.set_readable(old.uid().unwrap_or_default(), true);
        old.enqueue_related(shared, &directory);
    }
}

fn take_namespace(shared: &Shared, name: &Name, stored: Option<PartialObjectMeta<Namespace>>) {
    let mut directory = shared.edit();
    directory.set_terminating(
        &name.name,
        stored.as_ref().is_some_and(|stored| stored.metadata.deletion_timestamp.is_some()),
    );
    match stored.as_ref().and_then(|stored| Identity::of(&stored.metadata)) {
        Some(identity) => directory.identities.namespaces.insert(name.name.clone(), identity),
        None => directory.identities.namespaces.remove(&name.name),
    };
    if stored.is_none() {
        // Its retained keys are no longer expected.
        let recorded = directory.records::<GarageKey>().values().map(|record| &record.object);
        recorded
            .filter(|key| key.namespace().as_ref() == Some(&name.name))
            .for_each(|key| shared.enqueue(Kind::Unowned, &key.cluster()));
    }
    let labels = stored.map(|namespace| namespace.metadata.labels.unwrap_or_default());
    let grants = directory.set_namespace(&name.name, labels);
    if !grants.is_empty() && shared.queues[0].is_open() {
        triggers::access_changed(shared, [name.name.clone()]);
        for grant in &grants {
            shared.enqueue(Kind::Grant, grant);
        }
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

        let recorded =
            namespace.map_or_else(|| Api::all(client.clone()), |one| Api::namespaced(client.clone(), one));
        watches.add("records", recorded, Some(names::RECORD), records::take);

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
                shared.enqueue(Kind::Key, &key);
            }
        };
        watches.add("generated Secrets", secrets, Some(names::SECRET_OWNER), take_secret);

        let clusters =
            namespace.map_or_else(|| Api::all(client.clone()), |one| Api::namespaced(client.clone(), one));
        let mut generations = BTreeMap::new();
        let take_cluster =
            move |shared: &Shared, name: &Name, stored: Option<PartialObjectMeta<GarageCluster>>| {
                if let Some(identity) = stored.as_ref().and_then(|cluster| Identity::of(&cluster.metadata)) {
                    shared.edit().identities.clusters.insert(name.clone(), identity);
                } else {
                    shared.edit().identities.clusters.remove(name);
                    shared.metrics.unowned(name, None);
                }
                let annotations = stored.as_ref().map(|cluster| cluster.annotations().clone());
                if shared.edit().set_confirmations(name, annotations.unwrap_or_default()) {
                    triggers::unconfirmed(shared, name);
                }
                let generation = stored.map(|cluster| (cluster.metadata.uid, cluster.metadata.generation));
                let old = match generation.clone() {
                    Some(generation) => generations.insert(name.clone(), generation),
                    None => generations.remove(name),
                };
                if old != generation {
                    for kind in [Kind::Handle, Kind::Unowned] {
                        shared.queues[kind as usize].set(name, generation.is_some());
                    }
                    shared.enqueue(Kind::Handle, name);
                    if old.is_none() {
                        shared.enqueue(Kind::Unowned, name);
                        triggers::records_of(shared, name);
                    }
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
                                error = crate::site_objects::caches::explain(&error),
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
