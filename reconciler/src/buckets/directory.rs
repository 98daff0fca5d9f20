//! The catalog with the operator's records, indexed so that no decision scans all objects.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use holdfast_crds::buckets::names::{ADOPT, RECREATE_MISSING};
use holdfast_crds::buckets::{
    BucketTarget, Catalog, GarageBucket, GarageKey, GarageReferenceGrant, Name, Recovery, Referrer, ToKind,
    oldest_owner,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Resource;

use super::import::MASK;
use super::loss::State;
use super::record::Record;
use super::tenancy::Identities;

/// Something by which an object is found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    /// It has this ID in Garage, or names it as its own.
    Id(String),
    /// A bucket has this alias, or asks for it.
    Alias(String),
    /// An entry names this object of the other kind.
    Refers(Name),
    /// An entry names this alias or ID, or the status records a pair with this ID.
    Uses(String),
    /// A key has permissions on all buckets of this cluster.
    AllBuckets(Name),
    /// A key has this name, or was renamed from it.
    Named(Name),
    /// A key writes this Secret, or imports it.
    Secret(Name),
    /// An imported key has this name in any namespace.
    Imported(String),
    /// A new key of this cluster imports credentials or was renamed, and may mean any other key.
    Arriving(Name),
    /// A key of this cluster is being deleted.
    Deleting(Name),
    /// Garage is expected to have its bucket or key in this cluster.
    Known(Name),
    /// It waits for the confirmation of a loss in this cluster.
    Vanished(Name),
}

#[derive(Debug, Default)]
struct Index(BTreeMap<Link, BTreeSet<Name>>);

impl Index {
    fn replace(&mut self, name: &Name, old: Vec<Link>, new: Vec<Link>) {
        for link in old {
            if self.0.get_mut(&link).is_some_and(|names| names.remove(name) && names.is_empty()) {
                self.0.remove(&link);
            }
        }
        for link in new {
            self.0.entry(link).or_default().insert(name.clone());
        }
    }

    fn get(&self, link: &Link) -> impl Iterator<Item = &Name> + use<'_> {
        self.0.get(link).into_iter().flatten()
    }

    fn masked_ids(&self) -> impl Iterator<Item = &String> {
        self.0.range(Link::Id(MASK.to_owned())..).map_while(|(link, _)| match link {
            Link::Id(id) if id.starts_with(MASK) => Some(id),
            _ => None,
        })
    }
}

/// The indexes and records of one kind.
#[derive(Debug)]
pub(crate) struct Section<K> {
    objects: Index,
    /// By the name of their Secret.
    records: BTreeMap<Name, Record<K>>,
    recorded: Index,
}

impl<K> Default for Section<K> {
    fn default() -> Self {
        Self { objects: Index::default(), records: BTreeMap::new(), recorded: Index::default() }
    }
}

/// A GarageBucket or a GarageKey.
pub(crate) trait Indexed: Referrer + Resource<DynamicType = ()> + Clone + 'static {
    fn of(directory: &Directory) -> (&BTreeMap<Name, Arc<Self>>, &Section<Self>);
    fn of_mut(directory: &mut Directory) -> (&mut BTreeMap<Name, Arc<Self>>, &mut Section<Self>);
    fn links(&self) -> Vec<Link>;
    fn conditions(&self) -> &[Condition];
    fn recovery(&self) -> Option<&Recovery>;
    /// When it took its bucket or key over from another namespace.
    fn moved_at(&self) -> Option<jiff::Timestamp>;
}

fn common_links(object: &impl Indexed) -> impl Iterator<Item = Link> {
    let ids = object.garage_ids().into_iter().map(|id| Link::Id(id.to_owned()));
    let named = object.references().into_iter().filter(|(kind, _)| *kind != ToKind::GarageCluster);
    let (state, is_live) = (State::of(object), object.meta().deletion_timestamp.is_none());
    let is_known = is_live && object.garage_id().is_some() && state != State::WrittenOff;
    ids.chain(named.map(|(_, name)| Link::Refers(name)))
        .chain(is_known.then(|| Link::Known(object.cluster_name())))
        .chain((is_live && state.code().is_some()).then(|| Link::Vanished(object.cluster_name())))
}

impl Indexed for GarageBucket {
    fn of(directory: &Directory) -> (&BTreeMap<Name, Arc<Self>>, &Section<Self>) {
        (&directory.catalog.buckets, &directory.buckets)
    }

    fn of_mut(directory: &mut Directory) -> (&mut BTreeMap<Name, Arc<Self>>, &mut Section<Self>) {
        (&mut directory.catalog.buckets, &mut directory.buckets)
    }

    fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }

    fn recovery(&self) -> Option<&Recovery> {
        self.status.as_ref()?.recovery.as_ref()
    }

    fn moved_at(&self) -> Option<jiff::Timestamp> {
        Some(self.status.as_ref()?.moved_from.as_ref()?.time.timestamp())
    }

    fn links(&self) -> Vec<Link> {
        let aliases = self.current_alias().into_iter().chain([self.alias()]);
        let paired = self.status.iter().flat_map(|status| &status.managed_key_grants);
        common_links(self)
            .chain(self.pinned_id().map(|id| Link::Id(id.to_owned())))
            .chain(aliases.map(|alias| Link::Alias(alias.to_owned())))
            .chain(paired.cloned().map(Link::Uses))
            .collect()
    }
}

impl Indexed for GarageKey {
    fn of(directory: &Directory) -> (&BTreeMap<Name, Arc<Self>>, &Section<Self>) {
        (&directory.catalog.keys, &directory.keys)
    }

    fn of_mut(directory: &mut Directory) -> (&mut BTreeMap<Name, Arc<Self>>, &mut Section<Self>) {
        (&mut directory.catalog.keys, &mut directory.keys)
    }

    fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }

    fn recovery(&self) -> Option<&Recovery> {
        self.status.as_ref()?.recovery.as_ref()
    }

    fn moved_at(&self) -> Option<jiff::Timestamp> {
        Some(self.status.as_ref()?.moved_from.as_ref()?.time.timestamp())
    }

    fn links(&self) -> Vec<Link> {
        let (name, cluster) = (Name::of(self), self.cluster());
        let mut links: Vec<Link> = common_links(self).collect();
        for entry in &self.spec.bucket_permissions {
            if let Some(BucketTarget::Id(named) | BucketTarget::Alias(named)) = entry.target(self) {
                links.push(Link::Uses(named.to_owned()));
            }
        }
        links.extend(
            self.status.iter().flat_map(|status| &status.managed_bucket_grants).cloned().map(Link::Uses),
        );
        if self.spec.all_buckets.is_some() || self.status.as_ref().is_some_and(|status| status.cluster_wide) {
            links.push(Link::AllBuckets(cluster.clone()));
        }
        if let Some(import) = &self.spec.import_key {
            links.push(Link::Imported(name.name.clone()));
            links.extend(import.secret_ref.as_ref().map(|source| Link::Secret(source.resolve(self))));
        }
        if self.id().is_none() && (self.spec.import_key.is_some() || self.spec.renamed_from.is_some()) {
            links.push(Link::Arriving(cluster.clone()));
        }
        links.extend(self.metadata.deletion_timestamp.is_some().then_some(Link::Deleting(cluster)));
        links.extend(self.spec.renamed_from.as_ref().map(|previous| Link::Named(previous.resolve(self))));
        links.push(Link::Secret(Name::new(&name.namespace, self.secret_name())));
        links.push(Link::Named(name));
        links
    }
}

/// Everything that the decisions about buckets and keys read.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    catalog: Catalog,
    buckets: Section<GarageBucket>,
    keys: Section<GarageKey>,
    /// The namespaces that are being deleted.
    terminating: BTreeSet<String>,
    /// The annotations of each GarageCluster that confirm an adoption or a loss.
    confirmations: BTreeMap<Name, BTreeMap<String, String>>,
    pub identities: Identities,
}

impl Deref for Directory {
    type Target = Catalog;

    fn deref(&self) -> &Catalog {
        &self.catalog
    }
}

fn set<V>(all: &mut BTreeMap<Name, V>, name: &Name, value: Option<V>) -> Option<V> {
    match value {
        Some(value) => all.insert(name.clone(), value),
        None => all.remove(name),
    }
}

impl Directory {
    /// Adds, replaces or removes an object, and returns the previous one.
    pub(crate) fn set<K: Indexed>(&mut self, name: &Name, object: Option<Arc<K>>) -> Option<Arc<K>> {
        let (objects, section) = K::of_mut(self);
        let links = object.as_deref().map_or_default(K::links);
        let old = set(objects, name, object);
        section.objects.replace(name, old.as_deref().map_or_default(K::links), links);
        old
    }

    /// The same for the record in the Secret `name`.
    pub(crate) fn set_record<K: Indexed>(
        &mut self,
        name: &Name,
        record: Option<Record<K>>,
    ) -> Option<Record<K>> {
        let section = K::of_mut(self).1;
        let links = |record: Option<&Record<K>>| {
            let deleted = record
                .filter(|record| record.is_deleted)
                .map(|record| Link::Deleting(record.object.cluster_name()));
            record.into_iter().flat_map(|record| record.object.links()).chain(deleted).collect()
        };
        let new = links(record.as_ref());
        let old = set(&mut section.records, name, record);
        section.recorded.replace(name, links(old.as_ref()), new);
        old
    }

    pub(crate) fn set_grant(
        &mut self,
        name: &Name,
        grant: Option<Arc<GarageReferenceGrant>>,
    ) -> Option<Arc<GarageReferenceGrant>> {
        match grant {
            Some(grant) => self.catalog.grants.insert(name.clone(), grant),
            None => self.catalog.grants.remove(name),
        }
    }

    /// Sets or removes the labels of a namespace, and returns the grants that it may have joined or left.
    pub(crate) fn set_namespace(
        &mut self,
        name: &str,
        labels: Option<BTreeMap<String, String>>,
    ) -> Vec<Name> {
        let old = match labels {
            Some(labels) => self.catalog.namespaces.insert(name.to_owned(), labels),
            None => self.catalog.namespaces.remove(name),
        };
        let new = self.catalog.namespaces.get(name);
        let versions = [old.as_ref(), new].into_iter().filter(|_| old.as_ref() != new);
        let open = versions.flat_map(|labels| self.grants.open_to(name, labels, None));
        let selecting =
            open.filter(|(_, grant)| grant.spec.from.iter().any(|from| from.namespace_selector.is_some()));
        selecting.map(|(name, _)| name.clone()).collect()
    }

    /// Keeps the confirmations among the annotations of a GarageCluster, and returns whether one is new.
    pub(crate) fn set_confirmations(&mut self, cluster: &Name, mut all: BTreeMap<String, String>) -> bool {
        all.retain(|key, _| key.starts_with(ADOPT) || key == RECREATE_MISSING);
        let is_new = all.iter().any(|(key, value)| self.confirmation(cluster, key) != Some(value));
        set(&mut self.confirmations, cluster, Some(all).filter(|all| !all.is_empty()));
        is_new
    }

    pub(crate) fn confirmation(&self, cluster: &Name, key: &str) -> Option<&str> {
        self.confirmations.get(cluster)?.get(key).map(String::as_str)
    }

    pub(crate) fn set_terminating(&mut self, namespace: &str, is_terminating: bool) {
        if is_terminating {
            self.terminating.insert(namespace.to_owned());
        } else {
            self.terminating.remove(namespace);
        }
    }

    /// Whether a namespace exists and is not being deleted.
    pub(crate) fn is_active(&self, namespace: &str) -> bool {
        self.catalog.namespaces.contains_key(namespace) && !self.terminating.contains(namespace)
    }

    pub(crate) fn set_readable(&mut self, uid: String, is_readable: bool) {
        if is_readable {
            self.catalog.unreadable.remove(&uid);
        } else {
            self.catalog.unreadable.insert(uid);
        }
    }

    pub(crate) fn find<K: Indexed>(&self, name: &Name) -> Option<&K> {
        K::of(self).0.get(name).map(|object| &**object)
    }

    pub(crate) fn linked<K: Indexed>(&self, link: &Link) -> impl Iterator<Item = &K> + use<'_, K> {
        K::of(self).1.objects.get(link).filter_map(|name| self.find(name))
    }

    /// Every record, by the name of its Secret.
    pub(crate) fn records<K: Indexed>(&self) -> &BTreeMap<Name, Record<K>> {
        &K::of(self).1.records
    }

    pub(crate) fn linked_records<K: Indexed>(
        &self,
        link: &Link,
    ) -> impl Iterator<Item = (&Name, &Record<K>)> + use<'_, K> {
        K::of(self).1.recorded.get(link).filter_map(|name| self.records().get_key_value(name))
    }

    /// The object that manages a bucket or key.
    pub(crate) fn owner<K: Indexed>(&self, cluster: &Name, id: &str) -> Option<&K> {
        oldest_owner(self.linked(&Link::Id(id.to_owned())), cluster, id)
    }

    /// Whether an object manages the ID that its status records.
    pub(crate) fn is_owner<K: Indexed>(&self, object: &K) -> bool {
        let owner = |id| self.owner::<K>(&object.cluster_name(), id);
        object.garage_id().is_some_and(|id| owner(id).is_none_or(|owner| Name::of(owner) == Name::of(object)))
    }

    pub(crate) fn record<K: Indexed>(&self, cluster: &Name, id: &str) -> Option<&Record<K>> {
        let mut records = self.linked_records::<K>(&Link::Id(id.to_owned())).map(|(_, record)| record);
        records.find(|record| record.object.cluster_name() == *cluster)
    }

    /// The object that manages a bucket or key, or else the recorded one that did.
    pub(crate) fn last_owner<K: Indexed>(&self, cluster: &Name, id: &str) -> Option<&K> {
        self.owner(cluster, id).or_else(|| self.record(cluster, id).map(|record| &record.object))
    }

    /// The hashes that stand for confidential access key IDs (B17).
    pub(crate) fn masked_ids(&self) -> BTreeSet<String> {
        self.keys.objects.masked_ids().chain(self.keys.recorded.masked_ids()).cloned().collect()
    }
}
