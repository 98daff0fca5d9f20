//! A disk replacement up to its hold. Every reconcile is also decided with nonsense in place of each message.

use holdfast_crds::names::annotation::cluster::{
    OUT_OF_SERVICE, REPLACE_DISK_REQUEST, REPLACE_DISK_UNVERIFIED,
};
use holdfast_crds::operations::replace_disk::{Question, Step};
use holdfast_crds::reports::conditions::ConditionType::{DiskReplaced, NodeLocalPoolsReady};
use holdfast_crds::reports::details::Details;
use rstest::rstest;
use serde_json::json;

use super::{expect, patch};
use crate::act::Kind;
use crate::decision::Decision;
use crate::observe::Silence;
use crate::site::resources::clients::Seen;
use crate::testing::sim::pools::{World, id};

struct Replacement {
    world: World,
    seen: Seen,
    /// The identities that cannot read their databases.
    failing: &'static [u8],
}

impl Replacement {
    /// Of the member with the identity `0x22`.
    fn requested(on_claims: bool, failing: &'static [u8]) -> (Self, &'static str) {
        let mut world = World::proven(on_claims);
        for node in ["kn-1", "kn-2", "kn-3"] {
            world.edit(Kind::Node, node, |it| {
                it["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
            });
        }
        world.checks_messages = true;
        let mut site = Self { world, seen: Seen::new(), failing };
        site.reconcile();
        site.reconcile();
        let member = if on_claims { "site-a-storage-1" } else { "fast/kn-2" };
        site.annotate(REPLACE_DISK_REQUEST, &format!("{member}/{}", id(0x22)));
        (site, member)
    }

    fn annotate(&mut self, key: &str, value: &str) {
        patch(&mut self.world, &json!({"metadata": {"annotations": {key: value}}}));
    }

    fn reconcile(&mut self) -> Decision {
        self.world.advance(self.world.proof_interval().unwrap_or(10));
        let mut scene = self.world.scene();
        (scene.reads_disks, scene.memory.seen) = (true, self.seen.clone());
        scene
            .observation
            .garage
            .block_errors
            .extend(self.failing.iter().map(|it| (id(*it), Err(Silence::Failed))));
        let decision = self.world.reconcile(&scene);
        self.seen.clone_from(&decision.plans.site.seen);
        decision
    }

    fn details(&self) -> Details {
        self.world.kubernetes().cluster.details().unwrap().clone()
    }

    fn held(&self) -> Option<String> {
        self.world.kubernetes().cluster.annotation(OUT_OF_SERVICE).map(str::to_owned)
    }
}

#[rstest]
fn a_failing_member_is_named_in_a_field_and_held_once_the_open_question_is_answered(
    #[values(false, true)] on_claims: bool,
) {
    let (mut site, member) = Replacement::requested(on_claims, &[0x22]);
    let decision = site.reconcile();
    expect(&decision, NodeLocalPoolsReady, "MemberFails", "");
    expect(&decision, DiskReplaced, "ConfirmUnverified", "fails client requests");
    let details = site.details();
    assert_eq!(
        (details.failing_members, details.affected_member.as_deref()),
        (vec![member.to_owned()], Some(member))
    );
    let question = details.disk_replacement.unwrap().question.unwrap();
    assert_eq!(
        (question.name, question.annotation.as_str(), site.held()),
        (Question::Unverified, REPLACE_DISK_UNVERIFIED, None)
    );

    site.annotate(&question.annotation, &question.value);
    site.reconcile();
    assert_eq!(site.held().as_deref(), Some(member));
    assert_eq!(site.details().disk_replacement.unwrap().question, None);
}

#[test]
fn nobody_is_asked_to_stop_a_member_while_a_second_one_fails() {
    let (mut site, _) = Replacement::requested(true, &[0x22, 0x33]);
    expect(&site.reconcile(), DiskReplaced, "Refused", "another member, site-a-storage-2");
    assert_eq!(site.details().failing_members, ["site-a-storage-1", "site-a-storage-2"]);
}

#[rstest]
fn a_working_member_is_held_after_the_proof_that_the_replacement_says_it_waits_for(
    #[values(false, true)] on_claims: bool,
) {
    let (mut site, member) = Replacement::requested(on_claims, &[]);
    let mut has_waited = false;
    let is_held = (0..60).any(|_| {
        site.reconcile();
        let progress = site.details().disk_replacement.unwrap();
        has_waited |= progress.waits_for_proof
            && progress.waiting_for.is_some()
            && progress.position.contains("step 1 of");
        site.held().is_some()
    });
    assert!(is_held && has_waited, "{:?}", site.details());
    let record = site.world.kubernetes().cluster.disk_replacement().unwrap();
    assert_eq!(
        (record.member.to_string().as_str(), record.step, record.unverified),
        (member, Step::Hold, false)
    );
}
