//! Reads the buckets, keys, grants and namespaces of a live cluster into an [`Index`], each list at most once.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::Live;
use super::catalog::Index;
use crate::buckets::{GarageReferenceGrant, Name, Needs, parse_stored};
use crate::validate::Fact;

const GRANT: &str = "GarageReferenceGrant";

#[derive(Default)]
pub(super) struct Stored {
    /// What remains when the input is applied.
    pub(super) kept: Index,
    /// The grants that the input replaces.
    pub(super) replaced: Index,
    has_selectors: bool,
    /// Whether each list could be read, by its kind and namespace.
    lists: BTreeMap<(&'static str, Option<String>), bool>,
}

impl Stored {
    /// Reads what an object needs, and returns whether all of that is known.
    pub(super) fn load(
        &mut self,
        live: &dyn Live,
        needs: &Needs,
        is_replaced: &dyn Fn(&Name) -> bool,
    ) -> bool {
        let list =
            |this: &mut Self, kind, namespace: Option<&str>| this.list(live, kind, namespace, is_replaced);
        // The user may be allowed to read the grants of only some namespaces.
        let has_grants = list(self, GRANT, None)
            || !needs.buckets && !needs.keys && needs.grants.iter().all(|it| list(self, GRANT, Some(it)));
        has_grants
            && (!needs.buckets || list(self, "GarageBucket", None))
            && (!needs.keys || list(self, "GarageKey", None))
            && (!self.has_selectors || list(self, "Namespace", None))
    }

    fn list(
        &mut self,
        live: &dyn Live,
        kind: &'static str,
        namespace: Option<&str>,
        is_replaced: &dyn Fn(&Name) -> bool,
    ) -> bool {
        let key = (kind, namespace.map(str::to_owned));
        if let Some(is_known) = self.lists.get(&key) {
            return *is_known;
        }
        let listed = live.list(kind, namespace);
        self.lists.insert(key, matches!(listed, Fact::Known(_)));
        let Fact::Known(objects) = listed else { return false };
        for object in objects.iter().flat_map(|json| serde_json::from_str::<Value>(json)) {
            self.add(kind, &object, is_replaced);
        }
        true
    }

    fn add(&mut self, kind: &str, object: &Value, is_replaced: &dyn Fn(&Name) -> bool) -> Option<()> {
        match kind {
            "GarageBucket" => self.kept.add_bucket(&Arc::new(parse_stored(object)?.0)),
            "GarageKey" => self.kept.add_key(&Arc::new(parse_stored(object)?.0)),
            GRANT => {
                let grant: GarageReferenceGrant = parse_stored(object)?.0;
                let name = Name::of(&grant);
                self.has_selectors |= grant.spec.from.iter().any(|from| from.namespace_selector.is_some());
                let index = if is_replaced(&name) { &mut self.replaced } else { &mut self.kept };
                index.add_grant(&name.namespace, &grant.spec);
            }
            _ => {
                let labels = serde_json::from_value(object["metadata"]["labels"].clone()).unwrap_or_default();
                self.kept.namespaces.insert(object["metadata"]["name"].as_str()?.to_owned(), labels);
            }
        }
        Some(())
    }
}
