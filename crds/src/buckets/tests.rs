#![allow(clippy::unwrap_used, clippy::needless_pass_by_value)]

use std::sync::Arc;

use serde_json::{Value, json};

use super::admission::Admission;
use super::*;

const ID: &str = "1f6159cb4aa8302f335cf567d8bb036a27d87fe2ddedccd803bc7f3028930299";

fn object(kind: &str, namespace: &str, name: &str, mut spec: Value, status: Value) -> Object {
    if spec.get("clusterRef").is_none() {
        spec["clusterRef"] = json!({"name": "garage", "namespace": "garage"});
    }
    let value = json!({"metadata": {"name": name, "namespace": namespace}, "spec": spec, "status": status});
    Object::parse(kind, &value).unwrap()
}

fn bucket(namespace: &str, spec: Value) -> Object {
    object("GarageBucket", namespace, "data", spec, Value::Null)
}

fn key(namespace: &str, spec: Value) -> Object {
    object("GarageKey", namespace, "app", spec, Value::Null)
}

fn grant(spec: Value) -> Object {
    object("GarageReferenceGrant", "garage", "grant", spec, Value::Null)
}

fn catalog(objects: Vec<Object>) -> Catalog {
    let mut catalog = Catalog::default();
    catalog.namespaces.insert("apps".to_owned(), [("team".to_owned(), "web".to_owned())].into());
    for object in objects {
        match object {
            Object::Bucket(one) => drop(catalog.buckets.insert(Name::of(&*one), Arc::from(one))),
            Object::Key(one) => drop(catalog.keys.insert(Name::of(&*one), Arc::from(one))),
            Object::Grant(one) => drop(catalog.grants.insert(Name::of(&*one), Arc::from(one))),
        }
    }
    catalog
}

fn rules(object: &Object, old: Option<&Object>, catalog: Option<&Catalog>) -> Vec<&'static str> {
    object.problems(old, catalog).iter().map(|problem| problem.rule.id()).collect()
}

#[test]
fn derived_keys_and_reservation_aliases_match_the_recorded_ones() {
    let rpc: [u8; 32] = std::array::from_fn(|i| u8::try_from(i).unwrap());
    let web = Name::new("apps", "web-key");
    for (name, id, secret) in [
        (
            &web,
            "GK4ae5553973758043f9e1edc7",
            "f804659a8d54d4b1c7a343961381ac640bb0acc1caa3d3ed3b6bc97e54ef4b92",
        ),
        (
            &Name::new("remote", "backups"),
            "GKcbf7bd2665068c4ff37c09e2",
            "be3c1f9892bd6fcd1930483dd13196541fe9aadba9ad2c1abac51acc4bbadd76",
        ),
    ] {
        let derived = names::derive(&rpc, name, None);
        assert_eq!((derived.id.as_str(), derived.secret.0.as_str()), (id, secret));
        assert!(!format!("{derived:?}").contains(secret));
    }
    assert_eq!(
        names::derive(&rpc, &web, Some("11111111-2222-4333-8444-555555555555")).id,
        "GK66db22db1c08d4b7b64a0531"
    );
    assert_eq!(
        names::reservation_alias(&Name::new("garage", "full"), "201b6117-6ac1-4f3d-ba05-5bf16708282d"),
        "garage-rsv-5042f2b647368bdac59d98ad68aa6203"
    );
    assert_eq!(
        hex::encode(names::salted(&rpc, "00ff")),
        "875fb9bc81d82c43303331b10fdd09f41a94da0e4db0de3fd9e47c2497993dce"
    );
    assert_eq!(names::import_snapshot("imported"), "imported-import-snapshot");
    assert!(crate::ids::is_dns_label(&names::import_snapshot(&"a.b".repeat(40))));
}

#[test]
fn malformed_buckets_keys_and_grants_are_refused() {
    let rule = |rule: Value| bucket("garage", json!({"lifecycle": {"rules": [rule]}}));
    let template = |template: Value| key("garage", json!({"secretTemplate": template}));
    for object in [
        bucket("garage", json!({"globalAlias": "Upper"})),
        bucket("garage", json!({"globalAlias": "10.0.0.1"})),
        bucket("garage", json!({"globalAlias": "garage-rsv-0"})),
        bucket("garage", json!({"bucketId": "1f61"})),
        bucket("garage", json!({"quotas": {"maxSize": "-1Gi"}})),
        bucket("garage", json!({"keyPermissions": [{"keyRef": {"name": "a"}}]})),
        bucket("garage", json!({"clusterRef": {"name": "../secrets"}})),
        rule(json!({"id": "a"})),
        rule(json!({"id": "a", "expirationDate": "2040-01-01T01:00:00Z"})),
        rule(
            json!({"id": "a", "expirationDays": 1, "filter": {"objectSizeGreaterThan": 5, "objectSizeLessThan": 5}}),
        ),
        key("garage", json!({"bucketPermissions": [{"bucketId": ID, "globalAlias": "data", "read": true}]})),
        key("garage", json!({"allBuckets": {}})),
        key("garage", json!({"expiresAt": "2040-01-01T00:00:00Z", "neverExpires": true})),
        key("garage", json!({"importKey": {"secretRef": {"name": "theirs", "namespace": "other"}}})),
        key("garage", json!({"importKey": {"accessKeyId": "GK1234567", "secretAccessKey": "hunter2"}})),
        template(json!({"additionalData": {"region": "x"}})),
        template(json!({"type": "kubernetes.io/service-account-token"})),
        template(json!({"credentialsFileProfile": "a]\n[b"})),
        grant(json!({"from": [{"kind": "GarageKey"}]})),
        key(
            "garage",
            json!({"importKey": {"secretRef": {"name": "a"}, "accessKeyIdKey": "secret-access-key"}}),
        ),
        key("garage", json!({"renamedFrom": {"name": "app"}})),
        key("garage", json!({"rotation": {"revision": 1, "overlap": "1d"}})),
        grant(
            json!({"from": [{"kind": "GarageKey", "namespace": "a"}], "to": [{"kind": "GarageKey", "handOver": true}]}),
        ),
        grant(
            json!({"from": [{"kind": "GarageKey", "namespaceSelector": {}}], "to": [{"kind": "GarageKey", "name": "a", "handOver": true}]}),
        ),
        grant(
            json!({"from": [{"kind": "GarageKey", "namespace": "a"}], "to": [{"kind": "GarageCluster", "bucketIds": ["1f61"]}]}),
        ),
    ] {
        assert_eq!(rules(&object, None, None), ["B1"], "{object:?}");
        assert!(!format!("{:?}", object.problems(None, None)).contains("hunter2"));
        assert_eq!(rules(&object, Some(&object), None), [""; 0], "an existing problem blocks no update");
    }
}

#[test]
fn an_object_keeps_its_cluster_its_bucket_and_its_credentials() {
    let managed = object("GarageBucket", "garage", "data", json!({}), json!({"bucketId": ID}));
    let with = |spec| rules(&bucket("garage", spec), Some(&managed), None);
    assert_eq!(with(json!({"clusterRef": {"name": "other"}})), ["B2"]);
    assert_eq!(with(json!({"bucketId": "0".repeat(64)})), ["B2"]);
    assert_eq!(with(json!({"bucketId": ID, "clusterRef": {"name": "garage"}})), [""; 0]);
    let imported = key("garage", json!({"importKey": {"secretRef": {"name": "old"}}}));
    assert_eq!(rules(&imported, Some(&key("garage", json!({}))), None), ["B2"]);
}

#[test]
fn a_bucket_that_garage_has_lost_can_be_replaced_by_its_id() {
    for (reason, wanted) in [("EvidenceStored", &["B2"][..]), ("Vanished", &[]), ("NotInGarage", &[])] {
        let condition = json!({"type": "Recoverable", "status": "False", "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let status = json!({"bucketId": ID, "conditions": [condition]});
        let old = object("GarageBucket", "garage", "data", json!({}), status);
        assert_eq!(rules(&bucket("garage", json!({"bucketId": "0".repeat(64)})), Some(&old), None), wanted);
    }
}

#[test]
fn a_reference_to_another_namespace_needs_a_grant_for_its_kind_and_name() {
    let reader = key(
        "apps",
        json!({"bucketPermissions": [{"bucketRef": {"name": "data", "namespace": "garage"}, "read": true}]}),
    );
    let with = |spec| rules(&reader, None, Some(&catalog(vec![grant(spec)])));
    let from = json!([{"kind": "GarageKey", "namespace": "apps"}]);
    assert_eq!(with(json!({"from": from})), [""; 0]);
    assert_eq!(
        with(json!({"from": [{"kind": "GarageKey", "namespaceSelector": {"matchLabels": {"team": "web"}}}]})),
        [""; 0]
    );
    assert_eq!(
        with(json!({"from": [{"kind": "GarageKey", "namespaceSelector": {"matchLabels": {"team": "db"}}}]})),
        ["B3"]
    );
    assert_eq!(with(json!({"from": [{"kind": "GarageBucket", "namespace": "apps"}]})), ["B3"]);
    assert_eq!(
        with(
            json!({"from": from, "to": [{"kind": "GarageCluster"}, {"kind": "GarageBucket", "name": "other"}]})
        ),
        ["B3"]
    );
    let sharing = bucket(
        "apps",
        json!({"keyPermissions": [{"keyRef": {"name": "app", "namespace": "garage"}, "read": true}]}),
    );
    let without_to = catalog(vec![grant(json!({"from": [{"kind": "GarageBucket", "namespace": "apps"}]}))]);
    assert_eq!(rules(&sharing, None, Some(&without_to)), ["B3"], "a grant without `to` covers no keys");
}

#[test]
fn no_route_leads_to_another_namespaces_bucket_or_key() {
    let with = |scope: &str| {
        let from = json!([{"kind": "GarageKey", "namespace": "apps"}, {"kind": "GarageBucket", "namespace": "apps"}]);
        catalog(vec![
            grant(json!({"from": from, "to": [{"kind": "GarageCluster", "bucketScope": scope}]})),
            object("GarageBucket", "other", "theirs", json!({}), json!({"bucketId": ID})),
            object("GarageKey", "other", "theirs", json!({}), json!({"accessKeyId": "GK1234567"})),
            bucket("apps", json!({})),
        ])
    };
    let entry =
        |field: &str, value: &str| key("apps", json!({"bucketPermissions": [{field: value, "read": true}]}));
    let import = json!({"importKey": {"accessKeyId": "GK1234567", "secretAccessKey": "0123456789abcdef"}});
    for (object, referenced, cluster) in [
        (entry("globalAlias", "data"), &[][..], &[][..]),
        (entry("globalAlias", "theirs"), &["B4"], &[]),
        (entry("globalAlias", "unmanaged"), &["B4"], &[]),
        (entry("bucketId", ID), &["B4"], &[]),
        (key("apps", json!({"allBuckets": {"read": true}})), &["B4"], &[]),
        (bucket("apps", json!({"bucketId": ID})), &["B4"], &["B5"]),
        (key("apps", import), &["B5"], &["B5"]),
    ] {
        assert!(object.needs().is_some());
        assert_eq!(rules(&object, None, Some(&with("Referenced"))), referenced, "{object:?}");
        assert_eq!(rules(&object, None, Some(&with("Cluster"))), cluster, "{object:?}");
    }
}

#[test]
fn lint_validates_buckets_and_warns_about_what_is_not_supported() {
    let lint = |kind: &str, spec: &str| {
        let text = format!(
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: {kind}\nmetadata: {{name: data}}\nspec: {spec}\n"
        );
        let report = crate::lint::lint("a.yaml", &text, &crate::lint::Offline);
        let unchecked = report.unchecked.into_iter().map(|one| format!("?{}", one.rules));
        report.findings.into_iter().map(|one| one.rule).chain(unchecked).collect::<Vec<_>>()
    };
    assert_eq!(lint("GarageBucket", "{clusterRef: {name: g}}"), [""; 0]);
    assert_eq!(lint("GarageBucket", "{clusterRef: {name: g}, globalAlias: A}"), ["B1"]);
    assert_eq!(lint("GarageBucket", "{clusterRef: {name: g}, globalAlias: '${A}'}"), ["?placeholder"]);
    assert_eq!(lint("GarageBucket", "{clusterRef: {name: g}, websiteExposure: {}}"), ["unsupported"]);
    assert_eq!(lint("GarageKey", "{clusterRef: {name: g, namespace: other}}"), ["?B3, B4, B5"]);
    assert_eq!(
        lint("GarageKey", "{clusterRef: {name: g}, bucketPermissions: [{bucketRef: a, read: true}]}"),
        ["schema"]
    );
    assert_eq!(lint("GarageAdminToken", "{}"), ["unsupported"]);
}

#[test]
fn the_refusal_of_a_default_alias_says_where_it_comes_from() {
    let problems = object("GarageBucket", "garage", "d1", json!({}), Value::Null).problems(None, None);
    assert!(problems[0].message.contains("defaults to the object's name"), "{problems:?}");
}

#[test]
fn a_renamed_object_is_admitted_beside_its_predecessor() {
    let import = json!({"importKey": {"accessKeyId": "GK1234567", "secretAccessKey": "0123456789abcdef"}});
    let with = |consent: Value| {
        let from = json!([{"kind": "GarageKey", "namespace": "apps"}, {"kind": "GarageBucket", "namespace": "apps"}]);
        let mut to = vec![json!({"kind": "GarageCluster", "bucketIds": [ID]})];
        to.extend(consent.as_array().unwrap().iter().cloned());
        catalog(vec![
            grant(json!({"from": from, "to": to})),
            object(
                "GarageBucket",
                "garage",
                "old",
                json!({}),
                json!({"bucketId": ID, "managedGlobalAlias": "data"}),
            ),
            object("GarageKey", "garage", "old", json!({}), json!({"accessKeyId": "GK1234567"})),
        ])
    };
    let consent = json!([{"kind": "GarageBucket", "name": "old", "handOver": true}, {"kind": "GarageKey", "name": "old", "handOver": true}]);
    for (namespace, without_consent) in [("garage", &[][..]), ("apps", &["B5"])] {
        for object in [bucket(namespace, json!({"bucketId": ID})), key(namespace, import.clone())] {
            assert_eq!(rules(&object, None, Some(&with(json!([])))), without_consent, "{object:?}");
            assert_eq!(rules(&object, None, Some(&with(consent.clone()))), [""; 0], "{object:?}");
        }
    }
    assert_eq!(
        rules(
            &bucket("garage", json!({"bucketId": ID, "globalAlias": "other"})),
            None,
            Some(&with(json!([])))
        ),
        ["B5"]
    );
    let pinned = object("GarageBucket", "apps", "data", json!({"bucketId": ID}), json!({"bucketId": ID}));
    let listed = grant(
        json!({"from": [{"kind": "GarageBucket", "namespace": "apps"}], "to": [{"kind": "GarageCluster", "bucketIds": [ID]}]}),
    );
    assert_eq!(
        rules(&bucket("apps", json!({})), Some(&pinned), Some(&catalog(vec![listed]))),
        ["B4"],
        "a listed ID stays in the spec"
    );
    assert_eq!(
        rules(&bucket("apps", json!({"bucketId": "0".repeat(64)})), None, Some(&with(consent))),
        ["B4"]
    );
}

#[test]
fn a_request_without_an_effect_is_named() {
    let annotated = |mut object: Object, annotations: Value| {
        let annotations = annotations.as_object().unwrap().iter();
        let all = annotations
            .map(|(key, value)| (format!("garage.rajsingh.info/{key}"), value.as_str().unwrap().to_owned()));
        match &mut object {
            Object::Bucket(bucket) => bucket.metadata.annotations = Some(all.collect()),
            Object::Key(key) => key.metadata.annotations = Some(all.collect()),
            Object::Grant(_) => {}
        }
        object
    };
    let (on_bucket, on_key) =
        (|all| annotated(bucket("a", json!({})), all), |all| annotated(key("a", json!({})), all));
    let template = |template: Value| key("a", json!({"secretTemplate": template}));
    let status = json!({"accessKeyId": "K", "revision": 2, "previousKeys": [{"accessKeyId": "J"}]});
    let existing = |spec| object("GarageKey", "a", "app", spec, status.clone());
    let overlap = |overlap: &str| existing(json!({"rotation": {"revision": 2, "overlap": overlap}}));
    let expiring = || existing(json!({"expiresAt": "2030-01-01T00:00:00Z"}));
    for (old, new, words) in [
        (
            None,
            on_bucket(json!({"cleanup-mpu": "now", "cleanup-mpu-older-than": "48h", "accept-drift": "true"})),
            "",
        ),
        (None, on_bucket(json!({"cleanup-mpu": "now", "cleanup-mpu-older-than": "7d"})), "such as 48h"),
        (None, on_bucket(json!({"cleanup-mpu-older-than": "48h"})), "set that too"),
        (None, on_bucket(json!({"new-key": "true"})), "of this kind"),
        (None, on_key(json!({"acept-drift": "true"})), "spelling"),
        (None, on_key(json!({"accept-drift": "True"})), "set it to \"true\""),
        (None, on_key(json!({"adopt-GK1": "a/app"})), "on the GarageCluster"),
        (None, bucket("a", json!({"website": {"indexDocument": "index.html"}})), "enabled: true"),
        (None, bucket("a", json!({"website": {"enabled": false}})), ""),
        (
            None,
            template(
                json!({"bucketNameKey": "bucket", "credentialsFileProfile": "default", "endpointKey": "URL"}),
            ),
            "",
        ),
        (None, template(json!({"credentialsFileProfile": "s3"})), "includeCredentialsFile"),
        (None, template(json!({"regionKey": "REGION", "includeRegion": false})), "includeRegion"),
        (None, template(json!({"includeBucketName": true})), "exactly one bucket"),
        (None, template(json!({"includeWebsiteUrl": true})), "exactly one bucket"),
        (
            None,
            key("a", json!({"importKey": {"accessKeyId": "K", "accessKeyIdKey": "id"}})),
            "inline credentials",
        ),
        (None, existing(json!({"rotation": {"revision": 1}})), "set 3"),
        (Some(overlap("1h")), overlap("2h"), "cannot extend"),
        (Some(overlap("2h")), overlap("1h"), ""),
        (Some(expiring()), existing(json!({})), "neverExpires"),
        (Some(expiring()), existing(json!({"rotation": {"revision": 3}})), ""),
        (
            Some(existing(json!({"permissions": {"createBucket": true}}))),
            existing(json!({})),
            "createBucket: false",
        ),
        (Some(existing(json!({}))), existing(json!({"renamedFrom": {"name": "old"}})), "already has a key"),
        (Some(existing(json!({}))), on_key(json!({"new-key": "true"})), "rotation.revision"),
        (Some(key("a", json!({}))), on_key(json!({"new-key": "true"})), ""),
        (None, on_key(json!({"destroy-on-delete": "true"})), ""),
        (None, on_key(json!({"destroy-on-delete": "yes"})), "with the value"),
    ] {
        let found: Vec<String> = new.ignored(old.as_ref()).into_iter().map(|one| one.message).collect();
        assert!(
            found.len() == usize::from(!words.is_empty()) && found.concat().contains(words),
            "{words:?}: {found:?}"
        );
    }
}

#[test]
fn admission_postpones_only_what_a_grant_can_allow_and_the_reconciler_checks() {
    let from = ["GarageKey", "GarageBucket"].map(|kind| json!({"kind": kind, "namespace": "apps"}));
    let existing = |namespace, spec| {
        object("GarageBucket", namespace, "data", spec, json!({"bucketId": ID, "managedGlobalAlias": "data"}))
    };
    let granting = |scope| {
        catalog(vec![
            grant(json!({"from": from, "to": [{"kind": "GarageCluster", "bucketScope": scope}]})),
            existing("garage", json!({})),
        ])
    };
    let (pinned, unpinned) = (existing("apps", json!({"bucketId": ID})), existing("apps", json!({})));
    for (new, old, scope, rule, is_postponed) in [
        (key("other", json!({})), None, "Cluster", "B3", true),
        (key("apps", json!({"allBuckets": {"read": true}})), None, "Referenced", "B4", true),
        (bucket("apps", json!({"bucketId": ID})), None, "Referenced", "B4", true),
        (bucket("apps", json!({"bucketId": ID})), None, "Cluster", "B5", true),
        (bucket("apps", json!({"bucketId": ID, "globalAlias": "other"})), None, "Cluster", "B5", false),
        (pinned.clone(), Some(&unpinned), "Referenced", "B4", false),
        (unpinned.clone(), Some(&pinned), "Referenced", "B4", false),
    ] {
        let Admission { refused, postponed } = new.admission(old, Some(&granting(scope)));
        assert_eq!(
            (refused.iter().chain(&postponed).next().unwrap().rule.id(), refused.is_empty()),
            (rule, is_postponed),
            "{new:?}"
        );
    }
}

#[test]
fn a_check_reads_only_the_grants_that_can_include_its_namespace() {
    let from = |tenant: &str| {
        [
            json!({"namespace": tenant}),
            json!({"namespaceSelector": {"matchLabels": {"team": tenant}}}),
            json!({"namespaceSelector": {"matchLabels": {"a": "b", "team": tenant}}}),
        ]
    };
    let mut entries: Vec<Value> = ["apps", "web", "other"].into_iter().flat_map(from).collect();
    entries.push(json!({"namespaceSelector": {"matchExpressions": [{"key": "team", "operator": "Exists"}]}}));
    let grants = entries.into_iter().enumerate().map(|(index, mut entry)| {
        entry["kind"] = json!("GarageBucket");
        object("GarageReferenceGrant", "garage", &format!("g{index}"), json!({"from": [entry]}), Value::Null)
    });
    let tenant = bucket("apps", json!({"clusterRef": {"name": "main", "namespace": "garage"}}));
    let mut catalog = catalog(grants.chain([tenant]).collect());
    let read = |catalog: &Catalog, within| {
        let open = catalog.grants.open_to("apps", catalog.namespaces.get("apps"), Some(within));
        open.map(|(name, _)| name.name.clone()).collect::<Vec<_>>()
    };
    assert_eq!(read(&catalog, "garage"), ["g4", "g0", "g9"]);
    assert_eq!(read(&catalog, "elsewhere"), [""; 0]);

    let used = catalog.grants_used_by(&**catalog.buckets.values().next().unwrap());
    assert_eq!(used.iter().map(|name| &*name.name).collect::<Vec<_>>(), ["g0", "g4", "g9"]);
    for (name, grant) in &*catalog.grants {
        assert_eq!(catalog.users(grant).len(), usize::from(used.contains(name)), "{name}");
    }

    let shared = catalog.clone();
    let other = catalog.grants[&Name::new("garage", "g6")].clone();
    catalog.grants.insert(Name::new("garage", "g0"), other);
    catalog.grants.remove(&Name::new("garage", "g9"));
    assert_eq!(read(&catalog, "garage"), ["g4"]);
    assert_eq!(read(&shared, "garage").len(), 3);
}
