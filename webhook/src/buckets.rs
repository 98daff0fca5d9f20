//! Admission of GarageBuckets, GarageKeys and GarageReferenceGrants.
//!
//! References are validated against live reads, so that a grant counts as soon as it is applied. Most objects have no
//! reference to another namespace and need no read. Where there are many buckets or keys, a recent list of them is enough to allow
//! an object: the reconciler checks again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use holdfast_crds::buckets::{Catalog, GarageBucket, GarageKey, Name, Needs, Object, parse_stored};
use holdfast_crds::validate::Fact;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::exchange::Review;
use crate::lookup::Lookups;
use crate::metrics::VerdictLabels;
use crate::refusal::Refusal;
use crate::response::{AdmissionResponse, Denial};
use crate::route::Route;
use crate::spans::shown;
use crate::uid;

/// How many problems one refusal lists.
const LISTED: usize = 5;

/// A list of at least this many objects is reused.
const MANY: usize = 200;
/// For this long.
const RECENT: Duration = Duration::from_secs(60);
const PAGE: u32 = 500;

enum Verdict {
    Allowed(Vec<String>),
    Refused(&'static str, String),
    Undecided(String),
    Unreadable,
}

pub(crate) async fn handle(State(route): State<Route>, review: Review) -> Result<Response, Refusal> {
    let (text, decision) = answer(&review.body, &*route.shared.lookups).await.ok_or(Refusal::NoUid)?;
    route.shared.metrics.decided(&decision, &review.span);
    Ok(review.answer(text, decision.verdict))
}

/// Answers a review; `None` if it has no `uid`.
async fn answer(body: &[u8], lookups: &dyn Lookups) -> Option<(Vec<u8>, VerdictLabels)> {
    let review: Value = serde_json::from_slice(body).unwrap_or_default();
    let request = &review["request"];
    let uid = match request["uid"].as_str().filter(|uid| !uid.is_empty()) {
        Some(uid) => uid.to_owned(),
        None => uid::recover(body)?,
    };
    let kind = Object::KINDS.into_iter().find(|kind| request["kind"]["kind"] == *kind).unwrap_or("other");
    let denied = |denial, message: &str| AdmissionResponse::denied(&uid, denial, message);
    let (verdict, rule, response) = match validate(kind, request, lookups).await {
        Verdict::Allowed(warnings) => ("allowed", "", AdmissionResponse::allowed(&uid, warnings)),
        Verdict::Refused(rule, message) => ("refused", rule, denied(Denial::Refused, &message)),
        Verdict::Undecided(message) => ("undecided", "B3", denied(Denial::Undecided, &message)),
        Verdict::Unreadable => {
            let message =
                "the object does not match the schema of its kind; run garage-holdfast lint on its manifest";
            ("unreadable", "", denied(Denial::Unreadable, message))
        }
    };
    let text = |field: &str| shown(request[field].as_str().unwrap_or_default());
    tracing::debug!(kind, namespace = text("namespace"), name = text("name"), verdict, rule, "admission");
    Some((response.into_review(), VerdictLabels { kind, verdict, rule }))
}

async fn validate(kind: &str, request: &Value, lookups: &dyn Lookups) -> Verdict {
    if matches!(request["operation"].as_str(), Some("DELETE" | "CONNECT")) {
        return Verdict::Allowed(Vec::new());
    }
    let Some(object) = Object::parse(kind, &request["object"]) else { return Verdict::Unreadable };
    // A stored object that cannot be parsed may be replaced by a valid one.
    let old = Object::parse(kind, &request["oldObject"]);
    let mut admission = object.admission(old.as_ref(), None);
    if let Some(needs) = object.needs().filter(|_| admission.refused.is_empty()) {
        let mut catalog = lookups.recent_catalog(&needs).await;
        if !matches!(&catalog, Fact::Known(recent) if object.problems(old.as_ref(), Some(recent)).is_empty())
        {
            catalog = lookups.catalog(&needs).await;
        }
        match catalog {
            Fact::Known(catalog) => admission = object.admission(old.as_ref(), Some(&catalog)),
            Fact::Unknown(why) => {
                return Verdict::Undecided(format!("B3: the references cannot be validated now: {why}"));
            }
        }
    }
    match admission.refused.first() {
        None => {
            let unsupported = object.warnings().into_iter().map(|(_, warning)| warning.to_owned());
            let postponed = admission
                .postponed
                .iter()
                .take(LISTED)
                .map(|it| format!("{it}. Until then, this object is not ready"));
            let ignored = object.ignored(old.as_ref()).into_iter().map(|one| one.message);
            Verdict::Allowed(postponed.chain(unsupported).chain(ignored).collect())
        }
        Some(first) => {
            let listed: Vec<String> =
                admission.refused.iter().take(LISTED).map(ToString::to_string).collect();
            Verdict::Refused(first.rule.id(), listed.join(". "))
        }
    }
}

type Objects<K> = BTreeMap<Name, Arc<K>>;

/// The last long list of one kind.
pub(crate) struct Recent<K>(Mutex<Option<(Instant, Arc<Objects<K>>)>>);

impl<K> Default for Recent<K> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<K: Resource<DynamicType = ()> + DeserializeOwned> Recent<K> {
    fn get(&self) -> Option<Arc<Objects<K>>> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(at, _)| at.elapsed() > RECENT);
        last.as_ref().map(|(_, objects)| objects.clone())
    }

    async fn read(
        &self,
        client: &Client,
        namespaces: &[Option<&str>],
        may_reuse: bool,
    ) -> kube::Result<Objects<K>> {
        if let Some(objects) = self.get().filter(|_| may_reuse) {
            return Ok((*objects).clone());
        }
        let objects = list(client, namespaces).await?;
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) =
            (objects.len() >= MANY).then(|| (Instant::now(), Arc::new(objects.clone())));
        Ok(objects)
    }
}

/// The last long lists of buckets and keys.
#[derive(Default)]
pub(crate) struct Lists {
    buckets: Recent<GarageBucket>,
    keys: Recent<GarageKey>,
}

impl Lists {
    /// Whether they spare a read.
    pub(crate) fn cover(&self, needs: &Needs) -> bool {
        (needs.buckets && self.buckets.get().is_some()) || (needs.keys && self.keys.get().is_some())
    }
}

/// Reads what `needs` names. `watched` limits the namespaces that are searched; empty means all.
pub async fn read_catalog(client: &Client, watched: &[String], needs: &Needs) -> kube::Result<Catalog> {
    read_with(client, watched, needs, (&Lists::default(), false)).await
}

/// The same. It keeps long lists in `lists`, and uses those if it `may_reuse` them.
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
    let named: Vec<Option<&str>> = needs.grants.iter().map(|one| Some(one.as_str())).collect();
    catalog.grants = list(client, if needs.buckets || needs.keys { &everywhere } else { &named }).await?;
    if catalog
        .grants
        .values()
        .flat_map(|grant| &grant.spec.from)
        .any(|from| from.namespace_selector.is_some())
    {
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
