//! What stays closed or unchanged although the spec allows it: destructive settings, clients, claims in use, and a shared layout.

use holdfast_crds::reports::conditions::PoolsReason;
use rstest::rstest;
use serde_json::{Value, json};

use super::world::{NAME, World, id, now};
use crate::act::{Action, Kind};
use crate::backend::objects::claims_in_use;
use crate::operations::proof::{self, Facts};
use crate::operations::proof_input::for_proof;

const NODES: [&str; 4] = ["kn-1", "kn-2", "kn-3", "kn-4"];

fn edit(world: &mut World, spec: &Value) {
    world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(&mut cluster["spec"], spec));
}

fn settled(mut world: World) -> World {
    world.settle();
    world
}

#[rstest]
#[case::on_the_metadata(json!({"storage": {"metadataSnapshotsDir": "/data/metadata"}}), "metadata_snapshots_dir")]
#[case::on_the_blocks(json!({"storage": {"metadataSnapshotsDir": "data/data/"}}), "metadata_snapshots_dir")]
#[case::tiny_blocks(json!({"blocks": {"size": "1Ki"}}), "block_size")]
fn a_setting_that_destroys_data_is_never_rendered(#[case] spec: Value, #[case] key: &str) {
    for mut world in [World::new(&NODES), World::on_claims(&NODES)] {
        edit(&mut world, &spec);
        world.settle();
        assert!(world.of(Kind::ConfigMap).iter().all(|map| !map["data"].to_string().contains(key)));
        assert_eq!(world.plan().condition.unwrap().reason, PoolsReason::UnsafeChange);
    }
}

#[test]
fn a_member_keeps_its_snapshots_off_its_own_data_path() {
    let mut world = World::on_claims(&NODES);
    let paths = json!([{"path": "/mnt/a", "capacity": "1Gi"}, {"path": "/mnt/b", "capacity": "1Gi"}]);
    edit(&mut world, &json!({"storage": {"metadataSnapshotsDir": "/mnt/b", "data": {"paths": paths}}}));
    world.settle();
    for set in world.of(Kind::StatefulSet) {
        let name = set["spec"]["template"]["spec"]["volumes"][0]["configMap"]["name"].as_str().unwrap();
        let text = world.get(Kind::ConfigMap, name).unwrap()["data"]["garage.toml"].as_str().unwrap();
        assert!(text.contains("metadata_snapshots_dir = \"/data/metadata/snapshots\""), "{text}");
    }
    assert!(
        world.plan().condition.unwrap().message.contains("does not apply this setting to site-a-storage-0")
    );
}

#[test]
fn a_member_that_may_have_deleted_its_database_is_not_restarted() {
    for mut world in [World::new(&NODES), World::on_claims(&NODES)].map(settled) {
        for map in world.of(Kind::ConfigMap).into_iter().cloned().collect::<Vec<_>>() {
            let text = format!(
                "metadata_snapshots_dir = \"/data/metadata\"\n{}",
                map["data"]["garage.toml"].as_str().unwrap()
            );
            world.edit(Kind::ConfigMap, map["metadata"]["name"].as_str().unwrap(), |it| {
                it["data"]["garage.toml"] = text.into();
            });
        }
        let plan = world.plan();
        assert!(plan.obstacle.unwrap().message.contains("its database may exist only until it stops"));
        assert!(plan.rolling.unwrap().refused.unwrap().starts_with("do not restart"));
    }
}

#[test]
fn the_service_selects_no_unlabelled_pod_while_a_member_lacks_a_role() {
    let by_label = |world: &World| crate::site::resources::clients::selection(&world.kubernetes()).by_label;
    let mut world = World::on_claims(&NODES);
    assert!(by_label(&world), "a new site");
    world.settle();
    assert!(!by_label(&world), "an upgrade from a release without the label");
    edit(&mut world, &json!({"storage": {"replicas": 4}, "layoutManagement": {"autoApply": false}}));
    world.settle();
    assert_eq!(
        world.get(Kind::Service, NAME).unwrap()["spec"]["selector"]["garage.rajsingh.info/api-serving"],
        "true"
    );
}

#[test]
fn a_stopped_member_is_not_started_while_another_pod_uses_its_claim() {
    let (mut world, member) = (settled(World::on_claims(&NODES)), "site-a-storage-1");
    world.edit(Kind::StatefulSet, member, |set| set["spec"]["replicas"] = json!(0));
    world.controllers();
    for (phase, starts) in [("Running", false), ("Succeeded", true)] {
        let volume =
            json!({"name": "it", "persistentVolumeClaim": {"claimName": format!("data-{member}-0")}});
        let pod = json!({"metadata": {"name": "rsync"}, "spec": {"nodeName": "kn-2", "containers": [], "volumes": [volume]}, "status": {"phase": phase}});
        let mut observation = world.observe();
        observation.kubernetes.refused_pods =
            claims_in_use(&observation.kubernetes, Ok(&[serde_json::from_value(pod).unwrap()]));
        let plan = world.plan_on(&observation);
        let is_start = |action: &Action| matches!(action, Action::Update(it) if it.kind == Kind::StatefulSet && it.value["spec"]["replicas"] == 1);
        assert_eq!(plan.actions.iter().any(is_start), starts);
        assert_eq!(
            plan.condition.unwrap().message.contains("Pod rsync uses its claim data-site-a-storage-1-0"),
            !starts
        );
    }
}

/// A site and a running node of another, whose role has the tags of this site's members or of its own.
fn federated(copies_tags: bool) -> (World, impl Fn(&World) -> crate::observe::Observation) {
    let mut world = settled(World::on_claims(&NODES));
    let mut role = world.layout.roles[&id(0x11)].clone();
    role.tags.retain(|tag| copies_tags && tag.starts_with("cluster"));
    role.tags.extend((!copies_tags).then(|| "cluster-uid:west".to_owned()));
    world.layout.roles.insert(id(0xee), role);
    world.queues = world.layout.roles.keys().map(|id| (*id, 0)).collect();
    let observe = |world: &World| {
        let mut observation = world.observe();
        let core = observation.garage.core.as_mut().unwrap();
        core.nodes.insert(id(0xee), core.nodes[&id(0x11)].clone());
        observation.garage.block_errors.insert(id(0x11), Ok(crate::observe::BlockErrors::default()));
        observation
    };
    (world, observe)
}

#[rstest]
fn only_a_writer_changes_a_layout_that_shows_another_site(#[values(false, true)] copies_tags: bool) {
    for (role, changes) in [(None, false), (Some("Writer"), true)] {
        let (mut world, observe) = federated(copies_tags);
        edit(&mut world, &json!({"layoutManagement": {"siteRole": role}}));
        world.layout.roles.get_mut(&id(0x11)).unwrap().zone = "assigned by hand".to_owned();
        let plan = world.plan_on(&observe(&world));
        assert_eq!(
            plan.actions.iter().any(|action| matches!(action, Action::ApplyLayout { .. })),
            changes,
            "{role:?}"
        );
    }
}

#[rstest]
fn a_node_that_runs_elsewhere_is_remote_although_it_has_the_tags_of_the_writer(
    #[values(Some("Writer"), None)] role: Option<&str>,
) {
    let (mut world, observe) = federated(true);
    edit(&mut world, &json!({"layoutManagement": {"siteRole": role}}));
    let observation = observe(&world);
    let site = for_proof(&observation.kubernetes, &world.memory(&observation));
    let now = holdfast_crds::reports::status::Time::new(now());
    let facts = Facts::read(&site, &observation.garage, now, &proof::Settings::default()).unwrap();
    assert!(facts.federated && !facts.local.contains(&id(0xee)));
    // Without a `siteRole`, a lost GarageNode is just as likely.
    let message = world.plan_on(&observation).condition.unwrap().message;
    assert_eq!(message.contains("no GarageNode"), role.is_none(), "{message}");
}
