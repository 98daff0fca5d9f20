#![allow(clippy::unwrap_used, clippy::panic)]

use base64::Engine as _;
use holdfast_crds::buckets::Name;
use holdfast_crds::names::annotation::cluster::{CHANGE_RPC_SECRET, RPC_IDENTITY_SHA256};
use holdfast_crds::names::rpc_fingerprint;
use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::act::Kind;
use crate::site::tests::world::{NAME, NAMESPACE, World, id, now};

const NODES: [&str; 3] = ["kn-1", "kn-2", "kn-3"];
const SECRET: &str = "site-a-rpc-secret";

/// Nothing but the objects survives a reconcile.
struct RpcSecretSite {
    world: World,
    keys: Result<Keys, String>,
    entropy: u8,
}

impl RpcSecretSite {
    fn new(on_claims: bool) -> Self {
        let mut world = if on_claims { World::on_claims(&NODES) } else { World::new(&NODES) };
        world.settle();
        let mut site = Self { world, keys: Ok(Keys::default()), entropy: 0 };
        site.edit(&json!({"status": {"redundancy": {}}}));
        site
    }

    fn edit(&mut self, patch: &Value) {
        self.world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(cluster, patch));
    }

    fn request(&mut self, token: Option<&str>) {
        self.edit(&json!({"metadata": {"annotations": {CHANGE_RPC_SECRET: token}}}));
    }

    fn source(&mut self, value: &str) {
        let data = json!({"rpc-secret": base64::engine::general_purpose::STANDARD.encode(value)});
        self.world
            .put(Kind::Secret, json!({"metadata": {"name": "rpc", "namespace": NAMESPACE}, "data": data}));
        self.edit(&json!({"spec": {"network": {"rpcSecretRef": {"name": "rpc", "key": "rpc-secret"}}}}));
    }

    /// Stores the record, and performs at most this many actions before the operator is killed.
    fn reconcile(&mut self, actions: usize) -> Decision {
        self.entropy += 1;
        // The change does not depend on the nodes' reports, so no process of the model is started.
        let mut scene = self.world.scene_with(self.world.observe(), &self.world.storage);
        (scene.keys, scene.entropy) = (self.keys.clone(), [self.entropy; 32]);
        let plans = self.world.decide_and_store(&scene).plans;
        let budgets = plans.site.actions.iter().filter(|it| it.name().contains("PodDisruptionBudget"));
        budgets.for_each(|action| self.world.perform(action));
        let decision = plans.rpc_secret;
        decision.actions.iter().take(actions).for_each(|action| self.world.perform(action));
        self.world.settle();
        decision
    }

    fn finish(&mut self, actions: usize) -> (Reason, String) {
        let last = (0..12).map(|_| self.reconcile(actions)).last().unwrap().condition.unwrap();
        (last.reason, last.message)
    }

    fn recorded(&self) -> String {
        self.world.kubernetes().cluster.annotation(RPC_IDENTITY_SHA256).unwrap().to_owned()
    }

    /// The UID of each Pod, and the fingerprint of the secret that it would start with.
    fn pods(&self) -> Vec<(Option<String>, Option<String>)> {
        let view = self.world.kubernetes();
        view.pods
            .iter()
            .map(|pod| {
                (pod.metadata.uid.clone(), rpc::of_pod(&view, pod.spec.as_ref().unwrap()).and_then(|it| it.1))
            })
            .collect()
    }

    /// Requests a change, and expects that nothing happens.
    fn refusal(&mut self) -> (Reason, String) {
        let before = (self.recorded(), self.pods());
        self.request(Some("one"));
        let outcome = self.finish(usize::MAX);
        assert_eq!((self.recorded(), self.pods()), before, "{outcome:?}");
        outcome
    }
}

#[rstest]
#[ignore = "ci: it repeats a scenario for each fault"]
fn every_member_gets_the_new_secret_once_for_each_token_wherever_the_operator_is_killed(
    #[values(false, true)] on_claims: bool,
    #[values(1, usize::MAX)] actions: usize,
) {
    let mut site = RpcSecretSite::new(on_claims);
    let layout = site.world.layout.clone();
    for token in ["one", "two"] {
        let (old, before) = (site.recorded(), site.pods());
        site.request(Some(token));
        let (reason, message) = site.finish(actions);
        assert_eq!(reason, Reason::Completed, "{message}");
        let (new, after) = (site.recorded(), site.pods());
        assert!(new != old && after.len() == 3);
        assert!(
            after
                .iter()
                .all(|(uid, secret)| secret.as_ref() == Some(&new) && before.iter().all(|it| it.0 != *uid))
        );
        assert!(site.world.plan().condition.unwrap().is_true() && site.world.layout == layout);
        site.finish(actions);
        assert_eq!(site.pods(), after);
    }
}

#[test]
fn a_named_secret_is_changed_only_to_another_valid_value() {
    let mut site = RpcSecretSite::new(true);
    let old =
        site.world.get(Kind::Secret, SECRET).unwrap()["data"]["rpc-secret"].as_str().unwrap().to_owned();
    let old = String::from_utf8(base64::engine::general_purpose::STANDARD.decode(old).unwrap()).unwrap();
    site.source(&old);
    site.world.settle();
    for pod in &site.world.kubernetes().pods {
        site.world.perform(&pods::delete(pod));
    }
    site.world.settle();
    assert!(site.refusal().1.contains("still has the secret in use"));
    site.source("abc");
    assert!(site.refusal().1.contains("64 hexadecimal"));
    site.source(&"cd".repeat(32));
    assert_eq!((site.finish(1).0, site.recorded()), (Reason::Completed, rpc_fingerprint(&[0xcd; 32])));
    // A revert has put the leaked value back.
    site.source(&old);
    site.request(Some("two"));
    assert_eq!((site.finish(1).0, site.recorded()), (Reason::Refused, rpc_fingerprint(&[0xcd; 32])));
}

#[test]
fn a_change_ends_although_the_new_secret_was_restored_by_hand() {
    let mut site = RpcSecretSite::new(true);
    site.request(Some("one"));
    (0..3).for_each(|_| drop(site.reconcile(usize::MAX)));
    site.world.edit(Kind::Secret, SECRET, |secret| secret["metadata"]["annotations"] = json!({}));
    site.world.settle();
    site.world.perform(&pods::delete(&site.world.kubernetes().pods[0]));
    site.world.settle();
    assert_eq!(site.finish(usize::MAX).0, Reason::Completed);
}

#[rstest]
#[case(json!({"spec": {"layoutManagement": {"siteRole": "Follower"}}}), "other sites share the secret")]
#[case(json!({"spec": {"storage": {"resources": {"limits": {"memory": "3Gi"}}}}}), "does not run the current spec")]
#[case(json!({"metadata": {"annotations": {"garage.rajsingh.info/rebuild": "t"}}}), "rolling rebuild")]
#[case(json!({"metadata": {"generation": 2}, "spec": {"logging": {"level": "debug"}},
    "status": {"memberRollout": {"settledGeneration": 1, "observedGeneration": 2, "since": "2026-01-01T00:00:00Z"}}}), "a rollout")]
fn it_does_not_begin_on_a_site_that_is_federated_or_changing(#[case] patch: Value, #[case] words: &str) {
    let mut site = RpcSecretSite::new(true);
    site.edit(&patch);
    site.world.settle();
    let (_, message) = site.refusal();
    assert!(message.contains(words), "{message}");
}

#[test]
fn it_does_not_begin_beside_a_foreign_node_or_without_the_keys() {
    let mut site = RpcSecretSite::new(true);
    site.keys = Err("not listed".to_owned());
    assert_eq!(site.refusal().0, Reason::Waiting);
    site.keys = Ok(Keys::default());
    let role = site.world.layout.roles.values().next().unwrap().clone();
    site.world.layout.roles.insert(id(0xee), role);
    assert!(site.refusal().1.contains("would be cut off"));
}

#[rstest]
#[case::recoverable("site-a", json!({}), json!({"accessKeyId": "GK1"}), Some(("Recoverable", "True", "EvidenceStored")), true)]
#[case::no_evidence("site-a", json!({}), json!({"accessKeyId": "GK1"}), Some(("Recoverable", "False", "EvidenceNotAllowed")), false)]
#[case::inherited("site-a", json!({}), json!({"accessKeyId": "GK1"}), None, false)]
#[case::through_a_handle("handle", json!({}), json!({"accessKeyId": "GK1"}), None, false)]
#[case::of_another_site("site-b", json!({}), json!({"accessKeyId": "GK1"}), None, true)]
#[case::imported("site-a", json!({"importKey": {"secretRef": {"name": "s"}}}), json!({}), None, true)]
#[case::just_restored("site-a", json!({}), json!({}), None, false)]
#[case::unseen("site-a", json!({}), json!({}), Some(("Ready", "Unknown", "Pending")), false)]
#[case::never_granted("site-a", json!({}), json!({}), Some(("Ready", "False", "ReconcileFailed")), true)]
#[case::unreadable("site-a", json!({"bucketPermissions": 3}), json!({}), None, false)]
fn every_derived_key_must_be_recoverable(
    #[case] cluster: &str,
    #[case] mut spec: Value,
    #[case] mut status: Value,
    #[case] condition: Option<(&str, &str, &str)>,
    #[case] begins: bool,
) {
    spec["clusterRef"] = json!({"name": cluster, "namespace": NAMESPACE});
    status["conditions"] = (condition.iter())
        .map(|(kind, is, reason)| json!({"type": kind, "status": is, "reason": reason, "message": "", "lastTransitionTime": now()}))
        .collect();
    let object = |kind, namespace, name, spec| {
        let object = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind,
            "metadata": {"name": name, "namespace": namespace}, "spec": spec, "status": status});
        serde_json::from_value(object).unwrap()
    };
    let handle =
        object("GarageCluster", NAMESPACE, "handle", json!({"connectTo": {"clusterRef": {"name": NAME}}}));
    let mut site = RpcSecretSite::new(true);
    site.keys = Ok(Keys::at_risk(
        &Name::new(NAMESPACE, NAME),
        &[handle],
        vec![object("GarageKey", "apps", "shop", spec)],
    ));
    site.request(Some("one"));
    let (reason, message) = site.finish(usize::MAX);
    assert_eq!((reason == Reason::Completed, message.contains("apps/shop")), (begins, !begins), "{message}");
}

#[test]
fn a_withdrawal_counts_only_while_the_old_secret_exists() {
    for (actions, is_changed) in [(0, false), (1, true)] {
        let mut site = RpcSecretSite::new(true);
        let old = site.recorded();
        site.request(Some("one"));
        site.reconcile(0);
        site.reconcile(actions);
        site.request(None);
        let last = (0..8).map(|_| site.reconcile(usize::MAX)).last().unwrap();
        assert!(!last.is_open() && last.condition.is_none(), "{last:?}");
        assert!(site.pods().iter().all(|(_, secret)| (*secret != Some(old.clone())) == is_changed));
    }
}

#[test]
fn after_a_long_outage_of_the_operator_the_keys_are_checked_again() {
    let mut site = RpcSecretSite::new(true);
    site.request(Some("one"));
    assert!(site.reconcile(0).is_open());
    site.world.storage.advance(3600);
    site.keys = Err("not listed".to_owned());
    assert_eq!(site.refusal().0, Reason::Waiting);
}

#[test]
fn no_member_restarts_while_one_would_lose_its_claim() {
    let mut site = RpcSecretSite::new(true);
    site.request(Some("one"));
    site.reconcile(0);
    site.reconcile(usize::MAX);
    let uids = |site: &RpcSecretSite| site.pods().into_iter().map(|it| it.0).collect::<Vec<_>>();
    let before = uids(&site);
    site.world.edit(Kind::PersistentVolumeClaim, "data-site-a-storage-1-0", |claim| {
        claim["metadata"]["deletionTimestamp"] = json!(now());
    });
    let (reason, message) = site.finish(usize::MAX);
    assert!(
        reason == Reason::Blocked && message.contains("was deleted") && uids(&site) == before,
        "{message}"
    );
}

#[test]
fn a_request_that_a_new_cluster_came_with_changes_nothing() {
    let mut site = RpcSecretSite::new(true);
    site.edit(&json!({"status": null}));
    assert_eq!(site.refusal().0, Reason::Spent);
}
