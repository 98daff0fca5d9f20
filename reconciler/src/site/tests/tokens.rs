//! A changed admin or metrics token, from the source Secret to the last restart.

use std::sync::OnceLock;

use base64::Engine as _;
use holdfast_crds::names::annotation::cluster::OUT_OF_SERVICE;
use holdfast_crds::operations::rollout::MemberRollout;
use holdfast_crds::reports::conditions::OldTokenReason as Reason;
use rstest::rstest;
use serde_json::{Value, json};

use super::world::{NAME, World};
use crate::act::Kind;
use crate::observe::Observation;
use crate::operations::rollout::RolloutDecision;

const NODES: [&str; 3] = ["kn-1", "kn-2", "kn-3"];
const SOURCE: &str = "site-a-admin";
const ADMIN: &str = "admin-token";
const METRICS: &str = "metrics-token";
const ORIGINAL: &str = "example-admin-token";

/// Only the objects survive a reconcile, so each one is like the first after a restart.
struct TokenSite {
    world: World,
}

impl TokenSite {
    fn new(on_claims: bool) -> Self {
        static SETTLED: [OnceLock<World>; 2] = [OnceLock::new(), OnceLock::new()];
        let world = SETTLED[usize::from(on_claims)].get_or_init(|| {
            let mut site =
                Self { world: if on_claims { World::on_claims(&NODES) } else { World::new(&NODES) } };
            site.set(METRICS, "example-metrics-token");
            site.edit(&json!({"admin": {"metricsTokenSecretRef": {"name": SOURCE, "key": METRICS}}}));
            site.world.settle();
            assert_eq!(site.restarts(), 0);
            site.world
        });
        Self { world: world.clone() }
    }

    fn set(&mut self, key: &str, token: &str) {
        let encoded = base64::engine::general_purpose::STANDARD.encode(token);
        self.world.edit(Kind::Secret, SOURCE, |secret| secret["data"][key] = encoded.into());
    }

    fn edit(&mut self, patch: &Value) {
        let generation = self.world.kubernetes().cluster.metadata.generation.unwrap() + 1;
        self.patch(&json!({"metadata": {"generation": generation}, "spec": patch}));
    }

    /// An earlier release has seen the change, and has updated the workloads.
    fn changed_under_an_earlier_release(&mut self) {
        self.set(ADMIN, "second");
        self.world.settle();
        self.patch(&json!({"status": {"memberRollout": {"settledTokens": null}}}));
    }

    fn patch(&mut self, patch: &Value) {
        self.world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(cluster, patch));
    }

    fn record(&self) -> MemberRollout {
        self.world.kubernetes().cluster.status.as_ref().unwrap().member_rollout.clone().unwrap()
    }

    fn decide(&mut self, observation: Observation) -> RolloutDecision {
        let mut scene = self.world.scene_of(observation);
        scene.timings.leaves = 0;
        self.world.reconcile(&scene).plans.rollout.unwrap()
    }

    /// Reconciles after the longest wait for a restarted member to catch up.
    fn reconcile(&mut self) -> RolloutDecision {
        self.world.advance(720);
        let step = self.decide(self.world.observe());
        if step.delete.is_some() {
            self.world.settle();
        }
        step
    }

    fn restart_one(&mut self) {
        assert!((0..8).any(|_| self.reconcile().delete.is_some()), "no member restarts");
    }

    /// Counts the restarts until three reconciles in a row change neither the rollout nor the wait for a restarted member.
    fn restarts(&mut self) -> usize {
        let progress = |world: &World| {
            let status = &world.get(Kind::GarageCluster, NAME).unwrap()["status"];
            [status["memberRollout"].clone(), status["disruption"].clone()]
        };
        let (mut restarts, mut unchanged) = (0, 0);
        for _ in 0..40 {
            let before = progress(&self.world);
            restarts += usize::from(self.reconcile().delete.is_some());
            unchanged = if progress(&self.world) == before { unchanged + 1 } else { 0 };
            if unchanged == 3 {
                return restarts;
            }
        }
        panic!("the rollout does not end: {:?}", progress(&self.world));
    }

    fn reported(&mut self) -> Option<(Reason, String)> {
        self.reconcile().old_token.map(|condition| (condition.reason, condition.message))
    }
}

#[rstest]
fn a_changed_token_is_rolled_out_and_reported_until_the_last_member_has_it(
    #[values(false, true)] on_claims: bool,
    #[values((ADMIN, "admin", "metrics"), (METRICS, "metrics", "admin"))] token: (&str, &str, &str),
) {
    let (key, changed, unchanged) = token;
    let members = if on_claims {
        [0, 1, 2].map(|n| format!("site-a-storage-{n}"))
    } else {
        NODES.map(|n| format!("fast/{n}"))
    };
    let mut site = TokenSite::new(on_claims);
    assert_eq!(site.reported(), None);
    let before = site.record();
    site.set(key, "second");
    for done in 0..3 {
        let (reason, message) = site.reported().expect("the old token is not reported");
        let expected = format!("the old {changed} token still works on {}. ", members[done..].join(", "));
        assert!(message.starts_with(&expected) && !message.contains(unchanged), "{message}");
        assert_eq!(reason, Reason::RollingOut);
        site.restart_one();
    }
    assert_eq!((site.restarts(), site.reported()), (0, None));
    let after = site.record();
    assert_ne!(after.settled_tokens, before.settled_tokens);
    assert_eq!(MemberRollout { settled_tokens: before.settled_tokens.clone(), ..after }, before);
}

#[rstest]
fn a_token_that_was_changed_before_an_upgrade_or_a_migration_waits_for_the_command_in_the_message(
    #[values(false, true)] is_migrated: bool,
    #[values(None, Some("RollingUpdate"))] strategy: Option<&str>,
) {
    let mut site = TokenSite::new(true);
    site.edit(&json!({"updateStrategy": {"type": strategy}}));
    site.reconcile();
    site.changed_under_an_earlier_release();
    if is_migrated {
        site.patch(&json!({"status": {"memberRollout": null}}));
    }
    assert_eq!(site.restarts(), 0);
    let (reason, message) = site.reported().expect("the old token is not reported");
    assert_eq!(reason, Reason::ManualActionNeeded, "{message}");

    let patch: Value = serde_json::from_str(message.split('\'').nth(1).unwrap()).unwrap();
    assert_ne!(patch["spec"]["updateStrategy"]["type"], json!(strategy), "the spec would not change");
    site.edit(&patch["spec"]);
    assert_eq!((site.restarts(), site.reported()), (3, None));
}

#[test]
fn a_further_change_after_an_upgrade_is_rolled_out() {
    let mut site = TokenSite::new(true);
    site.changed_under_an_earlier_release();
    assert_eq!(site.restarts(), 0);
    site.set(ADMIN, "third");
    assert_eq!((site.restarts(), site.reported()), (3, None));
}

#[rstest]
#[case::back(ORIGINAL, 1)]
#[case::again("third", 3)]
fn a_token_that_changes_during_its_rollout_reaches_every_member(
    #[case] token: &str,
    #[case] restarts: usize,
) {
    let mut site = TokenSite::new(true);
    site.set(ADMIN, "second");
    site.restart_one();
    site.set(ADMIN, token);
    assert_eq!((site.restarts(), site.reported()), (restarts, None));
}

#[test]
fn a_token_that_is_changed_back_in_time_restarts_no_member_that_is_outdated_for_another_reason() {
    let mut site = TokenSite::new(true);
    site.world.edit(Kind::GarageCluster, NAME, |it| it["spec"]["logging"] = json!({"level": "debug"}));
    site.set(ADMIN, "second");
    assert_eq!(site.reported().map(|(reason, _)| reason), Some(Reason::RollingOut));
    site.set(ADMIN, ORIGINAL);
    assert_eq!((site.restarts(), site.reported()), (0, None));
}

#[rstest]
fn a_missing_or_invalid_token_restarts_no_member(
    #[values(None, Some(""), Some("with.dot"))] token: Option<&str>,
) {
    let mut site = TokenSite::new(true);
    let source = site.world.get(Kind::Secret, SOURCE).unwrap().clone();
    let damage = |site: &mut TokenSite| match token {
        Some(token) => site.set(ADMIN, token),
        None => site.world.remove(Kind::Secret, SOURCE),
    };
    damage(&mut site);
    assert_eq!(site.restarts(), 0);
    site.world.put(Kind::Secret, source.clone());
    site.set(ADMIN, &format!("{ORIGINAL}\n"));
    assert_eq!((site.restarts(), site.reported()), (0, None));

    // It also pauses a rollout.
    site.set(ADMIN, "second");
    site.restart_one();
    damage(&mut site);
    assert_eq!(site.restarts(), 0);
    assert_eq!(site.reported().map(|(reason, _)| reason), Some(Reason::NotObserved));
    site.world.put(Kind::Secret, source);
    site.set(ADMIN, "second");
    assert_eq!((site.restarts(), site.reported()), (2, None));
}

#[rstest]
#[case::suspended(&json!({"maintenance": {"suspended": true}}), "unset spec.maintenance.suspended")]
#[case::on_delete(&json!({"updateStrategy": {"type": "OnDelete"}}), "Delete their Pods")]
fn an_old_token_is_reported_where_the_operator_restarts_no_member(
    #[case] patch: &Value,
    #[case] action: &str,
) {
    let mut site = TokenSite::new(true);
    site.edit(patch);
    site.set(ADMIN, "second");
    assert_eq!(site.restarts(), 0);
    let (reason, message) = site.reported().expect("the old token is not reported");
    assert!(reason == Reason::ManualActionNeeded && message.contains(action), "{message}");
    site.edit(&json!({"maintenance": null, "updateStrategy": null}));
    assert_eq!((site.restarts(), site.reported()), (3, None));
}

#[test]
fn a_changed_token_waits_for_a_held_member() {
    let (mut site, held) = (TokenSite::new(true), "site-a-storage-1");
    site.world.held = holdfast_crds::ids::MemberName::on_claims(held);
    site.world.edit(Kind::StatefulSet, held, |set| set["spec"]["replicas"] = json!(0));
    site.patch(&json!({"metadata": {"annotations": {OUT_OF_SERVICE: held}}}));
    site.world.settle();
    site.set(ADMIN, "second");
    assert_eq!(site.restarts(), 0);
    let (_, message) = site.reported().expect("the old token is not reported");
    assert!(message.contains("on site-a-storage-0, site-a-storage-2. "), "{message}");
    site.world.held = None;
    site.patch(
        &json!({"metadata": {"annotations": {OUT_OF_SERVICE: null}}, "status": {"nodeLocalService": null}}),
    );
    site.world.settle();
    assert_eq!((site.restarts(), site.reported()), (2, None));
}

#[test]
fn a_gateway_with_an_old_token_is_reported_even_if_its_copy_was_deleted() {
    let mut site = TokenSite::new(true);
    let mut gateway = site.world.of(Kind::Pod)[0].clone();
    let mut copies =
        site.world.of(Kind::Secret).into_iter().map(|it| it["metadata"]["name"].as_str().unwrap());
    let copy = copies.find(|name| name.starts_with("site-a-credentials-")).unwrap().to_owned();
    site.set(ADMIN, "second");
    assert_eq!(site.restarts(), 3);
    gateway["metadata"] =
        json!({"name": "gateway-0", "namespace": gateway["metadata"]["namespace"], "uid": "gateway"});
    gateway["status"] = json!({"phase": "Running"});
    let mut observation = site.world.observe();
    observation
        .kubernetes
        .pods
        .push(serde_json::from_value::<k8s_openapi::api::core::v1::Pod>(gateway).unwrap().into());
    observation.kubernetes.secrets.remove(&copy);
    let step = site.decide(observation);
    let condition = step.old_token.expect("the old token is not reported");
    assert_eq!((condition.reason, step.record.member), (Reason::ManualActionNeeded, None));
    assert!(condition.message.contains("No rollout restarts Pod gateway-0"), "{}", condition.message);
}

#[test]
fn a_single_member_is_not_counted_in_the_plural() {
    let mut site = TokenSite { world: World::new(&["kn-1"]) };
    site.world.settle();
    assert_eq!(site.reconcile().condition.message, "the member runs the current configuration");
}
