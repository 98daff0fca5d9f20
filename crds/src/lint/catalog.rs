//! Gives each bucket or key a [`Catalog`] of only what its references concern, so that no check reads the whole input.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::buckets::{
    BucketTarget, Catalog, GarageBucket, GarageKey, GarageReferenceGrant, GarageReferenceGrantSpec,
    GrantFrom, GrantTo, Grants, Name, Needs, Object, Referrer, set,
};

/// The namespace of a grant that may be applied to any namespace.
pub(super) const UNPLACED: &str = "";

/// A grant with at most this many entries in `from` is split by its targets.
const FEW: usize = 8;

/// Buckets, keys and grants by what refers to them.
#[derive(Default)]
pub(super) struct Index {
    /// The [`parts`] of the grants. The namespace of each name is a [`shelf`].
    grants: Grants,
    /// By the cluster, and each alias or ID.
    buckets: BTreeMap<(Name, String), Vec<Arc<GarageBucket>>>,
    keys: BTreeMap<(Name, String), Vec<Arc<GarageKey>>>,
    /// The labels of each namespace.
    pub(super) namespaces: BTreeMap<String, BTreeMap<String, String>>,
}

/// Where the parts of a namespace's grants are that concern one name or bucket ID, or with `""` any.
fn shelf(namespace: &str, target: &str) -> String {
    format!("{namespace}/{target}")
}

/// Splits a grant into small ones that together allow the same, each with the one name or bucket ID that it concerns, or `""`.
fn parts(spec: &GarageReferenceGrantSpec) -> Vec<(&str, GarageReferenceGrantSpec)> {
    let part = |from: &[GrantFrom], to| GarageReferenceGrantSpec { from: from.to_vec(), to };
    if spec.from.len() > FEW || spec.to.is_empty() {
        // Each part repeats `to`, so a longer `to` gets fewer parts.
        return spec
            .from
            .chunks(spec.to.len().max(1))
            .map(|from| ("", part(from, spec.to.clone())))
            .collect();
    }
    let mut all = Vec::new();
    for entry in &spec.to {
        let plain = GrantTo { bucket_ids: Vec::new(), ..entry.clone() };
        for id in &entry.bucket_ids {
            all.push((
                id.as_str(),
                part(&spec.from, vec![GrantTo { bucket_ids: vec![id.clone()], ..plain.clone() }]),
            ));
        }
        all.push((set(entry.name.as_ref()).unwrap_or_default(), part(&spec.from, vec![plain])));
    }
    all
}

impl Index {
    pub(super) fn add_grant(&mut self, namespace: &str, spec: &GarageReferenceGrantSpec) {
        for (target, part) in parts(spec) {
            // Equal parts get one name, and are kept once.
            let name = Name::new(&shelf(namespace, target), &serde_json::json!(part).to_string());
            self.grants.insert(name, Arc::new(GarageReferenceGrant::new("", part)));
        }
    }

    pub(super) fn add_bucket(&mut self, bucket: &Arc<GarageBucket>) {
        for name in [Some(bucket.alias()), bucket.id(), bucket.pinned_id()].into_iter().flatten() {
            self.buckets.entry((bucket.cluster(), name.to_owned())).or_default().push(bucket.clone());
        }
    }

    pub(super) fn add_key(&mut self, key: &Arc<GarageKey>) {
        for id in key.ids() {
            self.keys.entry((key.cluster(), id.to_owned())).or_default().push(key.clone());
        }
    }
}

/// The aliases and IDs that an object names in its cluster, and the objects that it names.
fn named(object: &Object) -> (Vec<(Name, String)>, Vec<Name>) {
    let (cluster, names, references): (_, Vec<&str>, _) = match object {
        Object::Bucket(bucket) => (
            bucket.cluster(),
            bucket.pinned_id().into_iter().chain(bucket.id()).collect(),
            bucket.references(),
        ),
        Object::Key(key) => {
            let buckets = key.spec.bucket_permissions.iter().filter_map(|entry| match entry.target(key)? {
                BucketTarget::Id(name) | BucketTarget::Alias(name) => Some(name),
                BucketTarget::Object(_) => None,
            });
            let imported = key.spec.import_key.iter().filter_map(|import| set(import.access_key_id.as_ref()));
            (key.cluster(), buckets.chain(imported).collect(), key.references())
        }
        Object::Grant(_) => return (Vec::new(), Vec::new()),
    };
    let names = names.into_iter().map(|name| (cluster.clone(), name.to_owned()));
    (names.collect(), references.into_iter().map(|(_, name)| name).collect())
}

/// What `indexes` know about the references of these versions of one object. Of two objects with one name, the first counts.
pub(super) fn narrow(indexes: &[&Index], versions: &[&Object], needs: &Needs) -> Catalog {
    let mut catalog = Catalog::default();
    let mut targets = BTreeSet::new();
    for (names, references) in versions.iter().map(|object| named(object)) {
        targets.extend(references);
        for (index, name) in indexes.iter().flat_map(|index| names.iter().map(move |name| (index, name))) {
            targets.insert(Name::new(&name.0.namespace, &name.1));
            for bucket in index.buckets.get(name).into_iter().flatten().filter(|_| needs.buckets) {
                catalog.buckets.entry(Name::of(&**bucket)).or_insert_with(|| bucket.clone());
            }
            for key in index.keys.get(name).into_iter().flatten().filter(|_| needs.keys) {
                catalog.keys.entry(Name::of(&**key)).or_insert_with(|| key.clone());
            }
        }
    }
    targets.extend(catalog.buckets.keys().chain(catalog.keys.keys()).cloned());
    targets.retain(|target| target.namespace != needs.namespace);
    let targets = targets.iter().flat_map(|to| [(&*to.namespace, &*to.name), (&*to.namespace, "")]);

    let labels = indexes.iter().find_map(|index| index.namespaces.get(&needs.namespace));
    catalog.namespaces.extend(labels.map(|labels| (needs.namespace.clone(), labels.clone())));
    for (namespace, target) in targets.collect::<BTreeSet<_>>() {
        for (index, within) in indexes.iter().flat_map(|index| [(index, namespace), (index, UNPLACED)]) {
            for (name, _) in index.grants.open_to(&needs.namespace, labels, Some(&shelf(within, target))) {
                catalog.grants.insert(Name::new(namespace, &name.name), index.grants[name].clone());
            }
        }
    }
    catalog
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use proptest::prelude::*;
    use proptest::sample::select;
    use serde_json::{Value, json};

    use super::*;

    fn object(kind: &str, (namespace, name): (&str, &str), mut spec: Value, status: &Value) -> Object {
        spec["clusterRef"] = json!({"name": "site", "namespace": "objects"});
        let metadata = json!({"namespace": namespace, "name": name});
        Object::parse(kind, &json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
    }

    /// The index and the whole catalog of some objects. Each namespace has its name as the label `team`.
    fn both(objects: &[Object]) -> (Index, Catalog) {
        let (mut index, mut all) = (Index::default(), Catalog::default());
        for object in objects {
            match object {
                Object::Bucket(it) => drop(all.buckets.insert(Name::of(&**it), it.clone().into())),
                Object::Key(it) => drop(all.keys.insert(Name::of(&**it), it.clone().into())),
                Object::Grant(it) => drop(all.grants.insert(Name::of(&**it), it.clone().into())),
            }
            let namespace = object.needs().unwrap_or_default().namespace;
            all.namespaces.insert(namespace.clone(), [("team".to_owned(), namespace)].into());
        }
        all.buckets.values().for_each(|bucket| index.add_bucket(bucket));
        all.keys.values().for_each(|key| index.add_key(key));
        all.grants.iter().for_each(|(name, grant)| index.add_grant(&name.namespace, &grant.spec));
        index.namespaces.clone_from(&all.namespaces);
        (index, all)
    }

    #[test]
    fn the_catalog_of_an_object_does_not_grow_with_the_other_tenants() {
        let grant = |name: &str, from: Value, to: Value| {
            object("GarageReferenceGrant", ("objects", name), json!({"from": from, "to": to}), &Value::Null)
        };
        let size = |tenants: usize| {
            let names: Vec<String> = (0..tenants).map(|index| format!("app-{index}")).collect();
            let from = |name: &str| json!({"kind": "GarageKey", "namespace": name});
            let mut all = vec![grant("all", names.iter().map(|name| from(name)).collect(), json!([]))];
            for name in &names {
                let selected =
                    json!({"kind": "GarageKey", "namespaceSelector": {"matchLabels": {"team": name}}});
                let by_alias = json!({"bucketPermissions": [{"globalAlias": name, "read": true}]});
                all.extend([
                    grant(name, json!([from(name), selected]), json!([{"kind": "GarageCluster"}])),
                    grant(
                        &format!("{name}-bucket"),
                        json!([from("app-0")]),
                        json!([{"kind": "GarageBucket", "name": name}]),
                    ),
                    object("GarageBucket", ("objects", name), json!({}), &Value::Null),
                    object("GarageKey", (name, "key"), by_alias, &Value::Null),
                ]);
            }
            let catalog = narrow(&[&both(&all).0], &[&all[4]], &all[4].needs().unwrap());
            assert_eq!(all[4].forbidden(&catalog), []);
            let entries = catalog.grants.values().map(|grant| grant.spec.from.len() + grant.spec.to.len());
            (entries.sum::<usize>(), catalog.buckets.len())
        };
        assert_eq!(size(200), size(20));
    }

    fn any_object() -> impl Strategy<Value = Object> {
        let (namespace, name) = (|| select(&["objects", "a", "b"][..]), || select(&["site", "x", "y"][..]));
        let from = (select(&["GarageBucket", "GarageKey"][..]), namespace(), any::<bool>());
        let from = from.prop_map(|(kind, namespace, is_named)| {
            let selector = json!({"kind": kind, "namespaceSelector": {"matchLabels": {"team": namespace}}});
            if is_named { json!({"kind": kind, "namespace": namespace}) } else { selector }
        });
        let kind = select(&["GarageCluster", "GarageBucket", "GarageKey"][..]);
        let to = (
            kind,
            prop::option::of(name()),
            prop::option::weighted(0.2, Just("Cluster")),
            name(),
            any::<bool>(),
        );
        let to = to.prop_map(|(kind, name, scope, id, over)| {
            json!({"kind": kind, "name": name, "bucketScope": scope, "bucketIds": [id], "handOver": over})
        });
        let grant = (prop::collection::vec(from, 1..12), prop::collection::vec(to, 0..4));
        let grant = grant.prop_map(|(from, to)| ("GarageReferenceGrant", json!({"from": from, "to": to})));
        let other = (0..5, namespace(), name()).prop_map(|(form, namespace, name)| match form {
            0 => ("GarageBucket", json!({"bucketId": name})),
            1 => ("GarageKey", json!({"importKey": {"accessKeyId": name}})),
            2 => ("GarageKey", json!({"bucketPermissions": [{"globalAlias": name}]})),
            3 => ("GarageKey", json!({"bucketPermissions": [{"bucketId": name}]})),
            _ => (
                "GarageKey",
                json!({"bucketPermissions": [{"bucketRef": {"name": name, "namespace": namespace}}]}),
            ),
        });
        (prop_oneof![grant, other], (namespace(), name()), prop::option::of(name())).prop_map(
            |((kind, spec), name, id)| object(kind, name, spec, &json!({"bucketId": id, "accessKeyId": id})),
        )
    }

    proptest! {
        #[test]
        fn the_catalog_of_an_object_decides_as_the_whole_one(objects in prop::collection::vec(any_object(), 1..20)) {
            let (index, all) = both(&objects);
            for (object, needs) in objects.iter().filter_map(|object| Some((object, object.needs()?))) {
                prop_assert_eq!(object.forbidden(&narrow(&[&index], &[object], &needs)), object.forbidden(&all));
            }
        }
    }
}
