//! Reads the buckets, keys and grants that a validation needs, and keeps long lists for the next requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use holdfast_crds::buckets::{Catalog, GarageBucket, GarageKey, Grants, Name, Needs, parse_stored};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::Instant;

/// A list of at least this many buckets or keys is reused.
const MANY: usize = 200;
/// So is one of this many grants, which every object of a tenant needs.
const MANY_GRANTS: usize = 25;
/// For this long.
const RECENT: Duration = Duration::from_secs(60);
/// For this long, it is not read again only to confirm a warning.
const NEW: Duration = Duration::from_secs(5);
const PAGE: u32 = 500;

type Objects<K> = BTreeMap<Name, Arc<K>>;

/// The last long list of one kind.
#[derive(Default)]
struct Recent<T, const LONG: usize>(Mutex<Option<(Instant, T)>>);

impl<T: Clone, const LONG: usize> Recent<T, LONG> {
    fn with<R>(&self, read: impl FnOnce(&(Instant, T)) -> R) -> Option<R> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(at, _)| at.elapsed() > RECENT);
        last.as_ref().map(read)
    }

    fn age(&self) -> Option<Duration> {
        self.with(|(at, _)| at.elapsed())
    }

    async fn read<K>(&self, client: &Client, namespaces: &[Option<&str>], may_reuse: bool) -> kube::Result<T>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
        T: FromIterator<(Name, Arc<K>)>,
    {
        if let Some(objects) = self.with(|(_, objects)| may_reuse.then(|| objects.clone())).flatten() {
            return Ok(objects);
        }
        let listed = list(client, namespaces).await?;
        let is_long = listed.len() >= LONG;
        let objects: T = listed.into_iter().collect();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) =
            is_long.then(|| (Instant::now(), objects.clone()));
        Ok(objects)
    }
}

/// The last long lists, each of all watched namespaces.
#[derive(Default)]
pub(crate) struct Lists {
    buckets: Recent<Objects<GarageBucket>, MANY>,
    keys: Recent<Objects<GarageKey>, MANY>,
    grants: Recent<Grants, MANY_GRANTS>,
}

impl Lists {
    /// The age of each list that spares a read.
    fn ages(&self, needs: &Needs) -> impl Iterator<Item = Duration> {
        let (buckets, keys) = (self.buckets.age(), self.keys.age());
        [buckets.filter(|_| needs.buckets), keys.filter(|_| needs.keys), self.grants.age()]
            .into_iter()
            .flatten()
    }

    #[cfg(test)]
    pub(crate) fn age_grants(&self, by: Duration) {
        self.grants.0.lock().unwrap_or_else(PoisonError::into_inner).iter_mut().for_each(|(at, _)| *at -= by);
    }

    /// Whether they spare a read.
    pub(crate) fn cover(&self, needs: &Needs) -> bool {
        self.ages(needs).next().is_some()
    }

    /// Whether they were read moments ago, as happens while many objects are applied.
    pub(crate) fn are_new(&self, needs: &Needs) -> bool {
        self.ages(needs).max().is_some_and(|age| age < NEW)
    }
}

/// Reads what `needs` names, in the `watched` namespaces or else in all. It keeps long lists in `lists`, and uses those if it `may_reuse` them.
pub(crate) async fn read_with(
    client: &Client,
    watched: &[String],
    needs: &Needs,
    (lists, may_reuse): (&Lists, bool),
) -> kube::Result<Catalog> {
    let everywhere: Vec<Option<&str>> =
        if watched.is_empty() { vec![None] } else { watched.iter().map(|one| Some(one.as_str())).collect() };

    let mut catalog = Catalog::default();
    if needs.buckets {
        catalog.buckets = lists.buckets.read(client, &everywhere, may_reuse).await?;
    }
    if needs.keys {
        catalog.keys = lists.keys.read(client, &everywhere, may_reuse).await?;
    }
    catalog.grants = lists.grants.read(client, &everywhere, may_reuse).await?;
    if catalog.grants.have_selectors() {
        let named = ListParams::default().fields(&format!("metadata.name={}", needs.namespace));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Namespace"));
        for namespace in
            Api::<DynamicObject>::all_with(client.clone(), &resource).list_metadata(&named).await?
        {
            catalog.namespaces.insert(needs.namespace.clone(), namespace.metadata.labels.unwrap_or_default());
        }
    }
    Ok(catalog)
}

async fn list<K>(client: &Client, namespaces: &[Option<&str>]) -> kube::Result<Objects<K>>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
{
    let (resource, mut all) = (ApiResource::erase::<K>(&()), BTreeMap::new());
    for namespace in namespaces {
        let api: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
            None => Api::all_with(client.clone(), &resource),
        };
        let mut params = ListParams::default().limit(PAGE);
        loop {
            let page = api.list(&params).await?;
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            for DynamicObject { mut metadata, mut data, .. } in page.items {
                (metadata.managed_fields, metadata.annotations) = (None, None);
                data["metadata"] = json!(metadata);
                all.extend(parse_stored::<K>(&data).map(|(object, _)| (Name::of(&object), Arc::new(object))));
            }
            if params.continue_token.is_none() {
                break;
            }
        }
    }
    Ok(all)
}
