//! The known grants, indexed by the namespaces that they allow, so that no check reads the grants of other tenants.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use super::{GarageReferenceGrant, GrantFrom, Name, set};

type Labels = BTreeMap<String, String>;

/// Something that every namespace has which an entry of `from` includes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Audience {
    Named(String),
    Labelled(String, String),
    /// A selector without `matchLabels`.
    Any,
}

impl Audience {
    fn of(entry: &GrantFrom) -> Self {
        let label = || entry.namespace_selector.as_ref()?.match_labels.as_ref()?.first_key_value();
        match (set(entry.namespace.as_ref()), label()) {
            (Some(namespace), _) => Self::Named(namespace.to_owned()),
            (None, Some((key, value))) => Self::Labelled(key.clone(), value.clone()),
            (None, None) => Self::Any,
        }
    }

    fn with(namespace: &str, labels: Option<&Labels>) -> impl Iterator<Item = Self> {
        let labelled =
            labels.into_iter().flatten().map(|(key, value)| Self::Labelled(key.clone(), value.clone()));
        labelled.chain([Self::Named(namespace.to_owned()), Self::Any])
    }
}

/// GarageReferenceGrants by name. A clone shares them.
#[derive(Debug, Clone, Default)]
pub struct Grants {
    all: Arc<BTreeMap<Name, Arc<GarageReferenceGrant>>>,
    by_audience: Arc<BTreeMap<Audience, BTreeSet<Name>>>,
}

impl Deref for Grants {
    type Target = BTreeMap<Name, Arc<GarageReferenceGrant>>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl FromIterator<(Name, Arc<GarageReferenceGrant>)> for Grants {
    fn from_iter<I: IntoIterator<Item = (Name, Arc<GarageReferenceGrant>)>>(all: I) -> Self {
        let mut grants = Self::default();
        grants.extend(all);
        grants
    }
}

impl Extend<(Name, Arc<GarageReferenceGrant>)> for Grants {
    fn extend<I: IntoIterator<Item = (Name, Arc<GarageReferenceGrant>)>>(&mut self, all: I) {
        for (name, grant) in all {
            self.insert(name, grant);
        }
    }
}

impl Grants {
    /// Adds or replaces a grant, and returns the previous one.
    pub fn insert(
        &mut self,
        name: Name,
        grant: Arc<GarageReferenceGrant>,
    ) -> Option<Arc<GarageReferenceGrant>> {
        let old = self.remove(&name);
        let index = Arc::make_mut(&mut self.by_audience);
        for entry in &grant.spec.from {
            index.entry(Audience::of(entry)).or_default().insert(name.clone());
        }
        Arc::make_mut(&mut self.all).insert(name, grant);
        old
    }

    /// Removes a grant, and returns it.
    pub fn remove(&mut self, name: &Name) -> Option<Arc<GarageReferenceGrant>> {
        let old = Arc::make_mut(&mut self.all).remove(name)?;
        let index = Arc::make_mut(&mut self.by_audience);
        for audience in old.spec.from.iter().map(Audience::of) {
            if index.get_mut(&audience).is_some_and(|names| names.remove(name) && names.is_empty()) {
                index.remove(&audience);
            }
        }
        Some(old)
    }

    /// Whether a grant selects namespaces by their labels.
    pub fn have_selectors(&self) -> bool {
        self.by_audience.last_key_value().is_some_and(|(last, _)| !matches!(last, Audience::Named(_)))
    }

    /// The grants that may include the namespace `from` with these labels: those in the namespace `within`, or all. One can come twice.
    pub fn open_to<'a>(
        &'a self,
        from: &str,
        labels: Option<&Labels>,
        within: Option<&str>,
    ) -> impl Iterator<Item = (&'a Name, &'a GarageReferenceGrant)> {
        let names = Audience::with(from, labels).filter_map(|audience| self.by_audience.get(&audience));
        let names = names.flat_map(move |names| {
            let rest = names.range(Name::new(within.unwrap_or_default(), "")..);
            rest.take_while(move |name| within.is_none_or(|within| name.namespace == within))
        });
        names.filter_map(|name| Some((name, &**self.all.get(name)?)))
    }
}
