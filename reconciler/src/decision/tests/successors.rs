//! Nothing is stopped or deleted until its successor is known to work.

use std::sync::Arc;

use holdfast_crds::names::annotation::cluster::{CHANGE_RPC_SECRET, REPLACE_IDENTITY};
use holdfast_crds::reports::conditions::ConditionType::{
    DisruptionAllowed, NodeLocalIdentityReplaced, NodeLocalPoolsReady, RpcSecretChanged,
};
use jiff::SignedDuration;
use serde_json::{Value, from_value, json};

use super::expect;
use super::single::{caught_up, requested};
use crate::act::Kind;
use crate::backend::restart;
use crate::decision::Decision;
use crate::testing::sim::pools::{World, id};
use crate::testing::sim::reconcile::evictable;

/// A site whose templates have an image of the operator that its Pods have not run.
fn upgraded() -> World {
    let mut world = caught_up();
    world.settings.own_image = Some("holdfast:next".to_owned());
    world.settle();
    world
}

/// Reconciles at this second until the trials have ended. Their containers get this state; without one, their Pods are refused.
fn tried(world: &mut World, second: i64, state: Option<&Value>) -> Decision {
    let mut pods = std::collections::BTreeMap::new();
    let reconcile = |_| {
        let mut scene = world.scene();
        (scene.now, scene.trial_pods) = (scene.now + SignedDuration::from_secs(second), pods.clone());
        let decision = world.reconcile(&scene);
        for step in &decision.plans.image_trials {
            step.actions.iter().for_each(|action| world.perform(action));
            match (&step.start, state) {
                (Some(start), Some(state)) => {
                    let mut pod = start.pods[0].value.clone();
                    pod["status"] = json!({"containerStatuses": [{"name": "image-0", "state": state}]});
                    pods.insert(start.pods[0].target().name, Arc::new(from_value(pod).unwrap()));
                }
                (Some(start), None) => world.perform(&start.refused("exceeded quota")),
                (None, _) => {}
            }
        }
        decision
    };
    (0..4).map(reconcile).collect::<Vec<_>>().pop().unwrap()
}

#[test]
fn an_image_that_a_node_cannot_pull_permits_no_drain_until_a_later_trial_passes() {
    let mut world = upgraded();
    expect(&world.reconcile(&world.scene()), DisruptionAllowed, "PreconditionsNotMet", "is trying on Node");
    for (second, state) in [(0, Some(json!({"waiting": {"reason": "ErrImagePull"}}))), (100, None)] {
        let failed = tried(&mut world, second, state.as_ref());
        expect(&failed, DisruptionAllowed, "PreconditionsNotMet", "cannot pull the image holdfast:next");
        assert_eq!(evictable(&world), 0);
    }
    let passed = tried(&mut world, 200, Some(&json!({"terminated": {"exitCode": 0}})));
    assert!(passed.plans.image_trials.is_empty());
    assert_eq!(evictable(&world), 3);
}

#[test]
fn a_trial_that_cannot_be_made_says_so_and_blocks_nothing() {
    let mut world = upgraded();
    let message = tried(&mut world, 0, None).published(NodeLocalPoolsReady).message.clone();
    assert!(message.contains("were not tried") && message.contains("exceeded quota"), "{message}");
    assert_eq!(evictable(&world), 3);
}

#[test]
fn the_rpc_secret_is_deleted_only_behind_a_closed_budget_and_if_its_successors_are_admitted() {
    let mut world = requested(CHANGE_RPC_SECRET, "one");
    let is_refused = |world: &World| {
        let mut scene = world.scene();
        scene.secrets = Err("exceeded quota".to_owned());
        let decision = world.decide(&scene);
        expect(&decision, RpcSecretChanged, "Refused", "exceeded quota");
        assert!(decision.plans.rpc_secret.actions.is_empty());
    };
    is_refused(&world);
    world.objects.retain(|target, _| target.kind != Kind::PodDisruptionBudget);
    world.decide_and_store(&world.scene());
    assert!(world.reconcile(&world.scene()).plans.rpc_secret.actions.is_empty());
    assert_eq!(evictable(&world), 0);
    is_refused(&world);
    assert_eq!(world.decide(&world.scene()).plans.rpc_secret.actions.len(), 2);
}

#[test]
fn a_member_gets_no_role_beside_blocks_on_data_claims_that_it_never_used() {
    let member = "site-a-storage-1";
    let mut world = requested(REPLACE_IDENTITY, &format!("{member}/{}", id(0x22)));
    world.edit(Kind::GarageNode, member, |it| {
        json_patch::merge(
            &mut it["status"],
            &json!({"connected": false, "lastSeen": "2026-11-30T00:10:00Z"}),
        );
    });
    world.edit(Kind::Pod, &format!("{member}-0"), |it| {
        let end = json!({"exitCode": 0, "message": r#"{"blocksFoundAt":"2026-11-30T00:30:00Z"}"#});
        it["status"]["initContainerStatuses"] =
            json!([{"name": "holdfast-check-disks", "state": {"terminated": end}}]);
    });
    for (created, is_refused) in [("2026-11-30T00:00:00Z", false), ("2026-11-30T00:20:00Z", true)] {
        world.edit(Kind::PersistentVolumeClaim, &format!("data-{member}-0"), |it| {
            it["metadata"]["creationTimestamp"] = created.into();
        });
        let message = world.decide(&world.scene()).published(NodeLocalIdentityReplaced).message.clone();
        assert_eq!(message.contains("already holds blocks"), is_refused, "{message}");
    }
}

#[test]
fn a_failed_trial_outlasts_a_reboot() {
    let mut world = upgraded();
    tried(&mut world, 0, Some(&json!({"waiting": {"reason": "ErrImagePull"}})));
    world.edit(Kind::Pod, "site-a-storage-0-0", |it| {
        it["status"]["containerStatuses"][0]["state"] =
            json!({"terminated": {"exitCode": 255, "reason": "Unknown"}});
    });
    for ready in ["Unknown", "True"] {
        world.edit(Kind::Node, "kn-1", |it| it["status"]["conditions"][0]["status"] = ready.into());
        tried(&mut world, 10, None);
    }
    let view = world.kubernetes();
    assert!(restart::obstacle(&view, &view.pods[0], true).unwrap().message.contains("cannot pull"));
}
