#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::needless_pass_by_value)]
//! Cases in which the conversion must match that of garage-operator.

use serde_json::{Value, json};

use super::*;

fn cluster(version: Version, spec: Value) -> Value {
    json!({
        "apiVersion": version.api_version(), "kind": "GarageCluster",
        "metadata": { "name": "site-a", "namespace": "objects" }, "spec": spec,
    })
}

fn v1(spec: Value) -> Value {
    cluster(Version::V1beta1, spec)
}

fn v2(spec: Value) -> Value {
    cluster(Version::V1beta2, spec)
}

fn with(mut object: Value, annotations: Value) -> Value {
    object["metadata"]["annotations"] = annotations;
    object
}

#[track_caller]
fn up(object: Value) -> Value {
    convert_value(&object, Version::V1beta2).unwrap()
}

#[track_caller]
fn down(object: Value) -> Value {
    convert_value(&object, Version::V1beta1).unwrap()
}

/// `v1beta1 <-> v1beta2`, both ways.
#[track_caller]
fn pair(old: Value, new: Value) {
    assert_eq!(up(old.clone()), new, "to v1beta2");
    assert_eq!(down(new), old, "to v1beta1");
}

#[test]
fn a_storage_tier_is_flat_in_v1beta1_and_needs_no_annotation() {
    pair(
        v1(
            json!({"zone": "rack-1", "replicas": 3, "resources": {}, "storage": {"data": {"size": "1Ti"}, "env": []}}),
        ),
        v2(
            json!({"zone": "rack-1", "storage": {"replicas": 3, "resources": {}, "data": {"size": "1Ti"}, "env": []}}),
        ),
    );
}

#[test]
fn sixteen_fields_move_between_the_top_of_spec_and_the_tier() {
    let fields = [
        ("replicas", json!(3)),
        ("resources", json!({"limits": {"cpu": "1"}})),
        ("nodeSelector", json!({"disk": "fast"})),
        ("tolerations", json!([{"operator": "Exists"}])),
        ("affinity", json!({"nodeAffinity": {}})),
        ("topologySpreadConstraints", json!([{"maxSkew": 1}])),
        ("podAnnotations", json!({"a": "b"})),
        ("podLabels", json!({"a": "b"})),
        ("priorityClassName", json!("high")),
        ("securityContext", json!({"runAsUser": 1})),
        ("containerSecurityContext", json!({"runAsUser": 1})),
        ("podDisruptionBudget", json!({"minAvailable": 1})),
        ("capacityReservePercent", json!(5)),
        ("initContainers", json!([{"name": "unlock"}])),
        ("extraContainers", json!([{"name": "ddns"}])),
        ("extraVolumes", json!([{"name": "keys"}])),
    ];
    assert_eq!(fields.clone().map(|(name, _)| name), fields::FLAT);
    for (name, value) in fields {
        pair(v1(json!({name: value})), v2(json!({"storage": {name: value}})));
        // A gateway keeps no data.
        if name != "capacityReservePercent" {
            pair(v1(json!({"gateway": true, name: value})), v2(json!({"gateway": {name: value}})));
        }
    }
}

#[test]
fn nothing_is_added_to_an_empty_or_partial_object() {
    pair(v1(json!({})), v2(json!({})));
    pair(v1(json!({"zone": "a"})), v2(json!({"zone": "a"})));
    pair(v1(json!(null)), v2(json!(null)));
    pair(v1(json!({"replicas": null})), v2(json!({"storage": {"replicas": null}})));
    pair(v1(json!({"storage": {}})), v2(json!({"storage": {}})));
    pair(v1(json!({"storage": null, "gateway": null})), v2(json!({"storage": null, "gateway": null})));
    let bare = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageCluster", "metadata": {}});
    assert_eq!(
        up(bare.clone()),
        json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {}})
    );
    assert_eq!(down(up(bare.clone())), bare);
}

#[test]
fn a_handle_has_no_tier_in_either_version() {
    let connect = json!({"clusterRef": {"name": "main"}});
    pair(v1(json!({"connectTo": connect})), v2(json!({"connectTo": connect})));
    // Pod fields and zero replicas on it are kept, although v1beta2 has no place for them.
    let old = v1(
        json!({"connectTo": connect, "replicas": 0, "resources": {}, "storage": {"pvcRetentionPolicy": {}}}),
    );
    let new = up(old.clone());
    assert_eq!(new["spec"], json!({"connectTo": connect}));
    assert_eq!(down(new), old);
}

#[test]
fn connect_to_with_volumes_or_replicas_is_a_storage_tier() {
    let connect = json!({"clusterRef": {"name": "main"}});
    pair(
        v1(json!({"connectTo": connect, "replicas": 1})),
        v2(json!({"connectTo": connect, "storage": {"replicas": 1}})),
    );
    pair(
        v1(json!({"connectTo": connect, "storage": {"data": {}}})),
        v2(json!({"connectTo": connect, "storage": {"data": {}}})),
    );
}

#[test]
fn a_storage_tier_that_would_look_like_a_handle_comes_back() {
    let connect = json!({"clusterRef": {"name": "main"}});
    for tier in
        [json!({}), json!({"replicas": 0}), json!({"replicas": 0, "nodeLocalPools": [{"name": "fast"}]})]
    {
        let new = v2(json!({"connectTo": connect, "storage": tier}));
        let old = down(new.clone());
        assert!(old["metadata"]["annotations"][CARRIED_ANNOTATION].is_string());
        assert_eq!(up(old), new);
    }
}

#[test]
fn a_gateway_alone_is_gateway_true_without_a_carrier() {
    pair(
        v1(
            json!({"connectTo": {}, "gateway": true, "replicas": 2, "storage": {"metadata": {"size": "1Gi"}}}),
        ),
        v2(json!({"connectTo": {}, "gateway": {"replicas": 2, "metadata": {"size": "1Gi"}}})),
    );
    pair(v1(json!({"gateway": true})), v2(json!({"gateway": {}})));
}

#[test]
fn a_gateway_alone_is_carried_if_it_holds_what_v1beta1_cannot() {
    for key in ["rpcPublicAddr", "readinessProbe", "env", "envFrom", "somethingNew"] {
        let new = v2(json!({"connectTo": {}, "gateway": {"replicas": 2, key: {}}}));
        let old = down(new.clone());
        assert_eq!(old["spec"], json!({"connectTo": {}, "gateway": true, "replicas": 2}));
        let annotations = &old["metadata"]["annotations"];
        assert_eq!(annotations[GATEWAY_ANNOTATION], json!({"replicas": 2, key: {}}).to_string());
        assert_eq!(annotations[MARKER_ANNOTATION], GATEWAY_WORD);
        assert_eq!(up(old), new);
    }
}

#[test]
fn both_tiers_give_the_storage_view_and_the_whole_gateway_in_the_carrier() {
    pair(
        with(
            v1(json!({"replicas": 3, "zone": "a"})),
            json!({
                "keep": "me",
                GATEWAY_ANNOTATION: r#"{"replicas":2,"resources":{}}"#,
                MARKER_ANNOTATION: "gateway-tier-present",
            }),
        ),
        with(
            v2(json!({"storage": {"replicas": 3}, "zone": "a", "gateway": {"replicas": 2, "resources": {}}})),
            json!({"keep": "me"}),
        ),
    );
}

#[test]
fn pools_are_carried_and_the_marker_keeps_the_words_of_others() {
    pair(
        with(
            v1(json!({"replicas": 0})),
            json!({
                MARKER_ANNOTATION: "other,gateway-tier-present,node-local-pools-present",
                GATEWAY_ANNOTATION: "{}",
                POOLS_ANNOTATION: r#"[{"name":"fast"}]"#,
            }),
        ),
        with(
            v2(json!({"storage": {"replicas": 0, "nodeLocalPools": [{"name": "fast"}]}, "gateway": {}})),
            json!({MARKER_ANNOTATION: "other"}),
        ),
    );
}

#[test]
fn an_empty_carrier_restores_nothing_and_leaves_the_marker_alone() {
    let annotations = json!({GATEWAY_ANNOTATION: "", MARKER_ANNOTATION: "gateway-tier-present"});
    pair(
        with(v1(json!({"replicas": 3})), annotations.clone()),
        with(v2(json!({"storage": {"replicas": 3}})), annotations),
    );
}

#[test]
fn live_fields_of_an_edge_gateway_win_over_the_carrier() {
    let new = v2(json!({"connectTo": {}, "gateway": {
        "replicas": 2, "resources": {"a": 1}, "podDisruptionBudget": {}, "env": [1], "metadata": {"size": "1Gi"},
    }}));
    let mut old = down(new);
    let spec = old["spec"].as_object_mut().unwrap();
    spec.insert("replicas".into(), json!(5));
    spec.insert("nodeSelector".into(), json!({"a": "b"}));
    spec.remove("resources");
    spec.remove("podDisruptionBudget");
    spec.remove("storage");
    assert_eq!(
        up(old)["spec"]["gateway"],
        json!({"replicas": 5, "nodeSelector": {"a": "b"}, "env": [1], "metadata": {"size": "1Gi"}})
    );
}

#[test]
fn the_carrier_wins_for_pools_and_for_a_gateway_beside_storage() {
    let new = v2(
        json!({"storage": {"replicas": 0, "nodeLocalPools": [{"name": "fast"}]}, "gateway": {"replicas": 2}}),
    );
    let mut old = down(new);
    old["spec"]["replicas"] = json!(4);
    old["spec"]["storage"] = json!({"nodeLocalPools": [{"name": "smuggled"}]});
    let back = up(old.clone());
    assert_eq!(
        back["spec"],
        json!({"storage": {"replicas": 4, "nodeLocalPools": [{"name": "fast"}]}, "gateway": {"replicas": 2}})
    );
    assert_eq!(down(back), old, "and what v1beta1 said there is not lost");
}

#[test]
fn storage_fields_beside_gateway_true_are_kept() {
    let old = v1(json!({"connectTo": {}, "gateway": true, "capacityReservePercent": 5, "storage": {
        "data": {"size": "1Ti"}, "env": [], "metadata": null, "metadataFsync": false,
    }}));
    let new = up(old.clone());
    assert_eq!(new["spec"], json!({"connectTo": {}, "gateway": {"metadata": null}}));
    assert_eq!(down(new.clone()), old);
    assert_eq!(up(down(new.clone())), new);
}

#[test]
fn gateway_false_is_kept() {
    let old = v1(json!({"gateway": false, "replicas": 3}));
    let new = up(old.clone());
    assert_eq!(new["spec"], json!({"storage": {"replicas": 3}}));
    assert_eq!(new["metadata"]["annotations"], json!({CARRIED_ANNOTATION: r#"{"/spec/gateway":false}"#}));
    assert_eq!(down(new), old);
}

#[test]
fn a_v1beta1_gateway_of_another_shape_is_never_taken_for_a_tier() {
    let old = v1(json!({"gateway": {"replicas": 2}, "replicas": 3}));
    let new = up(old.clone());
    assert_eq!(new["spec"], json!({"storage": {"replicas": 3}}));
    assert_eq!(down(new), old);
}

#[test]
fn what_a_v1beta2_object_has_under_reserved_names_is_not_read_as_ours() {
    let new = with(
        v2(json!({"storage": {"replicas": 0, "nodeLocalPools": [{}]}, "replicas": 7, "gateway": true})),
        json!({
            GATEWAY_ANNOTATION: "not json",
            POOLS_ANNOTATION: "[1]",
            MARKER_ANNOTATION: "node-local-pools-present,,x",
            CARRIED_ANNOTATION: "neither",
        }),
    );
    let old = down(new.clone());
    assert_eq!(old["spec"], json!({"replicas": 0}));
    assert_eq!(old["metadata"]["annotations"][POOLS_ANNOTATION], "[{}]");
    assert_eq!(up(old), new);
}

#[test]
fn carried_v1beta1_values_of_an_object_edited_since_are_not_put_back() {
    let old = v1(json!({"connectTo": {}, "gateway": true, "storage": {"data": {"size": "1Ti"}}}));
    let mut new = up(old);
    new["spec"].as_object_mut().unwrap().remove("gateway");
    let handle = down(new.clone());
    assert_eq!(
        handle["spec"],
        json!({"connectTo": {}}),
        "putting storage.data back would make it a storage tier"
    );
    assert_eq!(up(handle), new);
}

#[test]
fn a_place_for_annotations_is_found_or_made_and_left_as_it_was() {
    for metadata in
        [json!(null), json!({}), json!({"annotations": null}), json!({"annotations": 5}), json!("text")]
    {
        let mut new = v2(json!({"storage": {"nodeLocalPools": [{}]}, "gateway": {}}));
        new["metadata"] = metadata;
        assert_eq!(up(down(new.clone())), new);
        new["metadata"] = json!({"annotations": {}});
        let mut without = new.clone();
        without["metadata"] = json!({});
        assert_eq!(up(down(new.clone())), without, "an empty annotations counts as none");
        new.as_object_mut().unwrap().remove("metadata");
        assert_eq!(up(down(new.clone())), without, "none counts as an empty one");
    }
}

/// When another manifest is applied, the API server removes the manager's earlier fields and converts the rest (kubernetes
/// issue 117356): without `metadata` and `spec`, or with the carriers and without a `spec`.
#[test]
fn what_the_api_server_leaves_of_an_object_while_it_applies_another_is_converted() {
    let rest = |version: Version, metadata: Value| {
        json!({
            "apiVersion": version.api_version(), "kind": "GarageCluster", "metadata": metadata,
            "status": {"phase": "Running"},
        })
    };
    let [old, new] = [Version::V1beta1, Version::V1beta2].map(|version| rest(version, json!({})));
    let without = |mut object: Value| {
        object.as_object_mut().unwrap().remove("metadata");
        object
    };
    assert_eq!(up(without(old.clone())), new, "it refuses an object without metadata");
    assert_eq!(down(without(new)), old);
    for annotations in [
        json!({POOLS_ANNOTATION: "[{}]", MARKER_ANNOTATION: POOLS_WORD}),
        json!({GATEWAY_ANNOTATION: "{}", CARRIED_ANNOTATION: r#"{"/spec/storage":{}}"#}),
        json!({CARRIED_ANNOTATION: r#"{"/spec/gateway":false}"#, POOLS_ANNOTATION: "damaged"}),
    ] {
        let metadata = json!({"name": "site-a", "annotations": annotations});
        pair(rest(Version::V1beta1, metadata.clone()), rest(Version::V1beta2, metadata));
    }
}

#[test]
fn an_object_in_the_desired_version_passes_through() {
    let object = with(v1(json!({"gateway": true, "x": 1})), json!({GATEWAY_ANNOTATION: "damaged"}));
    assert_eq!(down(object.clone()), object);
}

#[test]
fn one_label_edited_through_v1beta1_changes_nothing_else() {
    let new = with(
        v2(json!({
            "storage": {"replicas": 0, "env": [{"name": "A"}], "nodeLocalPools": [{"name": "fast"}, {"name": "slow"}]},
            "gateway": {"replicas": 1, "env": [{"name": "B"}]},
            "layoutManagement": {"redundancyVerification": {"onTopologyChange": true}},
        })),
        json!({"note": "x"}),
    );
    let mut old = down(new.clone());
    old["metadata"]["labels"] = json!({"edited": "yes"});
    let mut expected = new;
    expected["metadata"]["labels"] = json!({"edited": "yes"});
    assert_eq!(up(old), expected);
}

#[track_caller]
fn fails(object: Value, to: Version, needles: &[&str]) {
    let message = convert_value(&object, to).unwrap_err().to_string();
    for needle in needles {
        assert!(message.contains(needle), "{message:?} does not say {needle:?}");
    }
}

#[test]
fn a_damaged_annotation_fails_and_names_object_and_annotation() {
    for (key, text) in [
        (GATEWAY_ANNOTATION, "{"),
        (GATEWAY_ANNOTATION, "[]"),
        (GATEWAY_ANNOTATION, "null"),
        (POOLS_ANNOTATION, "no"),
        (POOLS_ANNOTATION, "{}"),
        (CARRIED_ANNOTATION, "{\"/spec\":"),
        (CARRIED_ANNOTATION, "[]"),
        (CARRIED_ANNOTATION, "{\"/spec/storage/data/size\":1}"),
        (CARRIED_ANNOTATION, "{\"spec\":1}"),
        (CARRIED_ANNOTATION, "{\"/metadata/annotations/mine\":\"x\"}"),
    ] {
        fails(
            with(v1(json!({"replicas": 3})), json!({key: text})),
            Version::V1beta2,
            &["GarageCluster objects/site-a", key, "damaged"],
        );
    }
    fails(with(v1(json!({})), json!({POOLS_ANNOTATION: 5})), Version::V1beta2, &["not a string"]);
}

#[test]
fn carriers_without_a_tier_fail() {
    let pools = json!({POOLS_ANNOTATION: "[{}]"});
    let gateway = json!({GATEWAY_ANNOTATION: "{}"});
    let to = Version::V1beta2;
    fails(
        with(v1(json!({"gateway": true})), pools.clone()),
        to,
        &["objects/site-a", POOLS_ANNOTATION, "no storage"],
    );
    fails(with(v1(json!({"connectTo": {}})), pools), to, &[POOLS_ANNOTATION]);
    fails(with(v1(json!({"connectTo": {}})), gateway), to, &[GATEWAY_ANNOTATION, "neither"]);
}

#[test]
fn carriers_alone_say_that_there_is_a_storage_tier() {
    pair(
        with(v1(json!({})), json!({POOLS_ANNOTATION: "[{}]", MARKER_ANNOTATION: "node-local-pools-present"})),
        v2(json!({"storage": {"nodeLocalPools": [{}]}})),
    );
}

#[test]
fn unknown_kinds_versions_and_shapes_fail_by_name() {
    let mut object = v1(json!({}));
    object["kind"] = json!("GarageNode");
    fails(object.clone(), Version::V1beta2, &["GarageNode objects/site-a", "only GarageCluster"]);
    object["kind"] = json!("GarageCluster");
    for (version, needle) in [
        ("garage.rajsingh.info/v1alpha1", "v1alpha1\" is not served"),
        ("garage.rajsingh.info/v1", "unknown version"),
        ("v1beta1", "unknown version"),
        ("", "unknown version"),
    ] {
        object["apiVersion"] = json!(version);
        fails(object.clone(), Version::V1beta2, &["objects/site-a", needle]);
    }
    for value in [json!(null), json!(5), json!([]), json!("x"), json!(true)] {
        fails(value, Version::V1beta1, &["expected a JSON object"]);
    }
}

/// Quadratic work would not end.
#[test]
fn a_known_key_given_a_hundred_thousand_times_among_as_many_others_counts_with_its_last_value() {
    let times = 100_000;
    let repeated = (0..times).map(|i| format!(r#","replicas":{i}"#)).collect::<Vec<_>>().concat();
    let text = format!(
        r#"{{"apiVersion":"garage.rajsingh.info/v1beta2","kind":"GarageCluster","spec":{{"storage":{{"":0{}{repeated}}}}}}}"#,
        r#","":0"#.repeat(times)
    );
    let mut old = Vec::new();
    convert_raw(text.as_bytes(), Version::V1beta1, &mut old).unwrap();
    let old: Value = serde_json::from_slice(&old).unwrap();
    assert_eq!(old["spec"], json!({"replicas": times - 1, "storage": {"": 0}}));
}

#[test]
fn an_object_that_no_api_server_takes_is_refused_by_its_name_and_one_that_just_fits_is_not() {
    let object = |bytes: usize| {
        let head = r#"{"apiVersion":"garage.rajsingh.info/v1beta2","kind":"GarageCluster","metadata":{"name":"site-a","namespace":"objects"},"spec":{"storage":{},"x":""#;
        let end = r#""}}"#;
        format!("{head}{}{end}", "x".repeat(bytes - head.len() - end.len()))
    };
    let mut out = Vec::new();
    convert_raw(object(MAX_OBJECT).as_bytes(), Version::V1beta1, &mut out).unwrap();
    out.clear();
    let error = convert_raw(object(MAX_OBJECT + 1).as_bytes(), Version::V1beta1, &mut out).unwrap_err();
    assert_eq!(error.problem, Problem::TooLarge(MAX_OBJECT + 1));
    assert!(error.to_string().starts_with("GarageCluster objects/site-a: it has 4194305 bytes"), "{error}");
    // In a list the others are not held responsible, and what follows is still read.
    let list = format!(
        r#"{{"kind":"ConversionReview","apiVersion":"apiextensions.k8s.io/v1","request":{{"uid":"u","desiredAPIVersion":"{}","objects":[{},{},{}]}}}}"#,
        Version::V1beta1.api_version(),
        v2(json!({"storage": {}})).to_string().replace("site-a", "site-b"),
        object(MAX_OBJECT + 1),
        v2(json!({"storage": {}})).to_string().replace("site-a", "site-c"),
    );
    let answered = review::answer(list.as_bytes(), &mut out).unwrap();
    assert_eq!((answered.objects, answered.failure), (3, Some(review::Failure::Object(error))));
}

/// V12 compares these annotations byte for byte with those that an earlier release wrote, and C4 restores a stored one only if
/// conversion would write the same text. The inputs are spelled as the API server does: compact, sorted, and with `<` escaped.
#[test]
fn the_bytes_of_the_annotations_never_change() {
    let annotations = |from: Version, to, metadata: &str, spec: &str| {
        let object = format!(
            r#"{{"apiVersion":"{}","kind":"GarageCluster","metadata":{metadata},"spec":{spec}}}"#,
            from.api_version()
        );
        let mut out = Vec::new();
        convert_raw(object.as_bytes(), to, &mut out).unwrap();
        serde_json::from_slice::<Value>(&out).unwrap()["metadata"]["annotations"].take()
    };
    let gateway = r#"{"env":[{"name":"A","value":"\u003cé\u003e\n\"/"}],"replicas":2,"x":1e+21}"#;
    let pools = r#"[{"capacity":"2Ti","name":"fast","x":0.10}]"#;
    for (metadata, spec, expected) in [
        (
            "{}",
            format!(r#"{{"gateway":{gateway},"storage":{{"nodeLocalPools":{pools}}}}}"#),
            json!({
                GATEWAY_ANNOTATION: gateway,
                POOLS_ANNOTATION: pools,
                MARKER_ANNOTATION: "gateway-tier-present,node-local-pools-present",
            }),
        ),
        (
            r#"{"annotations":null}"#,
            format!(r#"{{"gateway":{gateway},"storage":null}}"#),
            json!({
                GATEWAY_ANNOTATION: gateway,
                MARKER_ANNOTATION: "gateway-tier-present",
                CARRIED_ANNOTATION: r#"{"/spec/storage":null,"/metadata/annotations":null}"#,
            }),
        ),
        (
            r#"{"annotations":{"garage.rajsingh.info/holdfast-carried":"\u003c","garage.rajsingh.info/v1beta2-gateway-tier":"x"}}"#,
            r#"{"connectTo":{},"gateway":true,"replicas":1,"storage":{"nodeLocalPools":[]}}"#.to_owned(),
            json!({CARRIED_ANNOTATION: concat!(
                r#"{"/spec/replicas":1,"/spec/gateway":true,"/spec/storage/nodeLocalPools":[],"/spec/storage":{},"#,
                r#""/metadata/annotations/garage.rajsingh.info~1v1beta2-gateway-tier":"x","#,
                r#""/metadata/annotations/garage.rajsingh.info~1holdfast-carried":"\u003c"}"#,
            )}),
        ),
    ] {
        assert_eq!(annotations(Version::V1beta2, Version::V1beta1, metadata, &spec), expected, "{spec}");
    }
    for (spec, carried) in [
        (r#"{"gateway":false,"replicas":3,"storage":{}}"#, r#"{"/spec/gateway":false,"/spec/storage":{}}"#),
        (
            r#"{"affinity":{},"connectTo":{},"gateway":false,"replicas":0,"storage":{"env":["\u0026"]}}"#,
            r#"{"/spec/gateway":false,"/spec/affinity":{},"/spec/replicas":0,"/spec/storage":{"env":["\u0026"]}}"#,
        ),
        (
            r#"{"capacityReservePercent":5,"gateway":true,"storage":{"a/b~":1.50,"data":{"size":"1Ti"},"metadata":{}}}"#,
            r#"{"/spec/capacityReservePercent":5,"/spec/storage/a~1b~0":1.50,"/spec/storage/data":{"size":"1Ti"}}"#,
        ),
    ] {
        let written = annotations(Version::V1beta1, Version::V1beta2, "{}", spec);
        assert_eq!(written, json!({CARRIED_ANNOTATION: carried}), "{spec}");
    }
}
