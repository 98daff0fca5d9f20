//! What a member gets without a setting.

use rstest::rstest;
use serde_json::{Value, json};

use super::written::add_claim;
use super::{FIRST, NODES, as_before_the_defaults, edit, settled, template};
use crate::act::Kind;
use crate::testing::sim::pools::World;

fn site(change: &Value) -> World {
    let mut world = World::on_claims(&NODES);
    edit(&mut world, |spec| json_patch::merge(spec, change));
    world.settle();
    world
}

/// The user, the `fsGroup` and the memory request of the first member.
fn identity(world: &World) -> Value {
    let pod = template(world, FIRST)["spec"].take();
    let garage = &pod["containers"][0];
    json!([
        garage["securityContext"]["runAsUser"],
        pod["securityContext"]["fsGroup"],
        garage["resources"]["requests"]["memory"]
    ])
}

#[rstest]
#[case::nothing(json!({}), json!([65532, 65532, "512Mi"]))]
#[case::other_fields(json!({"securityContext": {"fsGroup": 7}, "containerSecurityContext": {"readOnlyRootFilesystem": true},
    "resources": {"requests": {"cpu": "1"}}}), json!([65532, 7, "512Mi"]))]
#[case::root(json!({"securityContext": {"runAsUser": 0}}), json!([null, null, "512Mi"]))]
#[case::assigned_user(json!({"securityContext": {"runAsNonRoot": true}}), json!([null, null, "512Mi"]))]
#[case::lower_limit(json!({"resources": {"limits": {"memory": "300Mi"}}}), json!([65532, 65532, null]))]
fn a_new_member_gets_a_user_and_a_memory_request_unless_the_spec_decides(
    #[case] storage: Value,
    #[case] expected: Value,
) {
    assert_eq!(identity(&site(&json!({"storage": storage}))), expected);
}

#[rstest]
fn a_member_keeps_its_user_also_without_its_stateful_set(
    #[values(true, false)] is_new: bool,
    #[values(false, true)] moves_to_other_claims: bool,
) {
    let mut world = settled();
    if !is_new {
        as_before_the_defaults(&mut world);
        world.settle();
    }
    let expected = if is_new { json!([65532, 65532, "512Mi"]) } else { json!([null, null, null]) };
    assert_eq!(identity(&world), expected);
    world.remove(Kind::StatefulSet, FIRST);
    world.remove(Kind::Pod, &format!("{FIRST}-0"));
    if moves_to_other_claims {
        for volume in ["metadata", "data"] {
            add_claim(&mut world, volume);
            world.edit(Kind::GarageNode, FIRST, |node| {
                node["spec"]["storage"][volume] = json!({"existingClaim": volume});
            });
        }
    }
    world.settle();
    assert_eq!(template(&world, FIRST).to_string().contains(r#""claimName":"data""#), moves_to_other_claims);
    assert_eq!(identity(&world), expected);
}

#[test]
fn only_a_pod_from_before_the_defaults_asks_for_a_rollout() {
    let mut world = settled();
    edit(&mut world, |spec| spec["logging"] = json!({"level": "warn"}));
    world.settle();
    assert!(!world.plan().rolling.unwrap().lacks_defaults);
    as_before_the_defaults(&mut world);
    world.settle();
    for ordinal in 0..3 {
        assert!(world.plan().rolling.unwrap().lacks_defaults);
        world.remove(Kind::Pod, &format!("site-a-storage-{ordinal}-0"));
        world.settle();
    }
    let rolling = world.plan().rolling.unwrap();
    assert!(!rolling.lacks_defaults && rolling.members.unwrap().iter().all(|it| it.is_current));
}

#[rstest]
#[case::nothing(json!({}), json!(false), false)]
#[case::own_account(json!({"serviceAccountName": "own"}), Value::Null, true)]
#[case::sidecar(json!({"storage": {"extraContainers": [{"name": "dns", "image": "dns"}]}}), Value::Null, true)]
#[case::discovery(json!({"serviceAccountName": "own", "discovery": {"kubernetes": {"enabled": true}}}), Value::Null, false)]
fn garage_has_a_token_only_for_discovery(
    #[case] spec: Value,
    #[case] automount: Value,
    #[case] is_covered: bool,
) {
    let pod = template(&site(&spec), FIRST)["spec"].take();
    let mut mounts = pod["containers"][0]["volumeMounts"].as_array().unwrap().iter();
    let covers = mounts.any(|it| it["mountPath"] == "/var/run/secrets/kubernetes.io/serviceaccount");
    assert_eq!((&pod["automountServiceAccountToken"], covers), (&automount, is_covered));
}

#[rstest]
#[case::inside(json!({}), "site-a")]
#[case::load_balancer(json!({"network": {"service": {"type": "LoadBalancer"}}}), "site-a-internal")]
#[case::node_port(json!({"network": {"service": {"type": "NodePort"}}}), "site-a-internal")]
#[case::asked(json!({"network": {"service": {"type": "NodePort", "exposeAdmin": true}}}), "site-a")]
#[case::federated(json!({"network": {"service": {"type": "NodePort"}}, "layoutManagement": {"siteRole": "Writer"}}), "site-a")]
fn exactly_one_service_has_the_admin_port_and_it_is_public_only_on_request(
    #[case] change: Value,
    #[case] expected: &str,
) {
    let with_admin = |world: &World| -> Vec<Value> {
        let has_port =
            |it: &&Value| it["spec"]["ports"].as_array().unwrap().iter().any(|it| it["name"] == "admin");
        world
            .of(Kind::Service)
            .into_iter()
            .filter(has_port)
            .map(|it| it["metadata"]["name"].clone())
            .collect()
    };
    let mut world = settled();
    edit(&mut world, |spec| json_patch::merge(spec, &change));
    world.settle();
    assert_eq!(with_admin(&world), [expected]);
    let status = &world.get(Kind::GarageCluster, "site-a").unwrap()["status"];
    assert_eq!(status["endpoints"]["admin"], format!("{expected}.objects.svc.cluster.local:3903"));
    edit(&mut world, |spec| spec["network"] = json!({}));
    world.settle();
    assert_eq!(with_admin(&world), ["site-a"]);
}

#[rstest]
#[case::stricter(json!({"runAsNonRoot": true}), json!(65532))]
#[case::mistake(json!({"runAsUser": 1000}), Value::Null)]
fn an_edit_of_the_security_context_can_be_reverted(#[case] context: Value, #[case] meanwhile: Value) {
    let mut world = settled();
    for (context, user) in [(context, meanwhile), (Value::Null, json!(65532))] {
        edit(&mut world, |spec| {
            json_patch::merge(&mut spec["storage"], &json!({"securityContext": context}));
        });
        world.settle();
        assert_eq!(identity(&world)[0], user);
    }
}

#[rstest]
#[case::the_default(65532, json!(65532))]
#[case::root(0, Value::Null)]
fn claims_remember_whether_their_files_are_those_of_the_default_user(
    #[case] user: i64,
    #[case] expected: Value,
) {
    let mut world = settled();
    if user != 0 {
        as_before_the_defaults(&mut world);
    }
    edit(&mut world, |spec| spec["storage"]["securityContext"] = json!({"runAsUser": user}));
    for kinds in [&[Kind::Pod][..], &[Kind::Pod, Kind::StatefulSet]] {
        world.settle();
        world.objects.retain(|target, _| !kinds.contains(&target.kind));
        world.settle();
        edit(&mut world, |spec| json_patch::merge(&mut spec["storage"], &json!({"securityContext": null})));
    }
    assert_eq!(identity(&world)[0], expected);
}
