//! Shows that no decision depends on a message: with nonsense in place of each, a reconcile stores the same facts and takes the same
//! actions.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use holdfast_crds::reports::conditions::Condition;
use serde_json::{Value, json};

use super::pools::World;
use super::reconcile::Scene;
use crate::act::Action;
use crate::decision::actions::Source;
use crate::decision::{Decision, Input, Plans};

/// It names a member and has the separators of real messages, so that a reader of messages would draw a wrong conclusion.
const NONSENSE: &str = "fast/kn-1 site-a-storage-0 gyre; now: and gimble. In `the` wabe=mimsy";

/// The fields that hold words.
const WORDS: [&str; 6] = ["message", "proofSummary", "warnings", "position", "waitingFor", "why"];

fn garble(value: &mut Value, is_words: bool) {
    match value {
        Value::String(text) if is_words => NONSENSE.clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(|item| garble(item, is_words)),
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(name, it)| garble(it, WORDS.contains(&name.as_str())));
        }
        _ => {}
    }
}

fn garbled(mut value: Value) -> Value {
    garble(&mut value, false);
    value
}

/// The conditions from which a disk replacement is decided in the same reconcile.
fn garble_plans(plans: &mut Plans) {
    fn one<R>(condition: Option<&mut Condition<R>>) {
        if let Some(condition) = condition {
            NONSENSE.clone_into(&mut condition.message);
        }
    }
    one(plans.site.condition.as_mut());
    one(plans.proof.condition.as_mut());
    one(plans.maintenance.out_of_service.as_mut());
    one(plans.maintenance.identity_replaced.as_mut());
    one(plans.removal.condition.as_mut());
    one(plans.federation.as_mut().map(|it| &mut it.verified));
}

/// What is stored, without its words.
fn facts(decision: &Decision) -> Value {
    let conditions =
        decision.status.conditions.iter().map(|(kind, it)| (kind, it.status.as_str(), it.reason));
    let mut fields = garbled(json!(decision.status.fields));
    // The stored ones, whose next values are listed beside them.
    fields["conditions"] = Value::Null;
    json!([fields, conditions.collect::<Vec<_>>(), decision.status.removed_conditions])
}

/// The actions, without the words that they write. Only the words of a GarageNode's conditions need to be restored.
fn actions(decision: &Decision) -> Vec<(Source, Action)> {
    let all =
        decision.actions.iter().flat_map(|batch| batch.actions.iter().map(|it| (batch.source, it.clone())));
    let without_words = |(source, mut action): (Source, Action)| {
        match &mut action {
            Action::Event(event) => event.note.clear(),
            Action::MergeStatus { status, .. } => {
                let fields = status.as_object_mut().unwrap();
                fields.remove("conditions");
                if fields.is_empty() {
                    return None;
                }
            }
            _ => {}
        }
        Some((source, action))
    };
    all.filter_map(without_words).collect()
}

pub(super) fn check(world: &World, scene: &Scene, decision: &Decision) {
    let (input, mut observation) = (scene.input(), scene.observation.clone());
    let view = &mut observation.kubernetes;
    if let Some(status) = &mut Arc::make_mut(&mut view.cluster).status {
        // The migration has read the true messages.
        let inherited = status.inherited.clone();
        *status = serde_json::from_value(garbled(json!(status))).unwrap();
        status.inherited = inherited;
    }
    for node in view.garage_nodes.iter_mut().flat_map(|nodes| Arc::make_mut(nodes).values_mut()) {
        *node = Arc::new(serde_json::from_value(garbled(json!(**node))).unwrap());
    }
    let stored = garbled(input.stored.clone());
    let again = world.decide_from(
        scene,
        &Input { observation: &observation, stored: &stored, ..input },
        garble_plans,
    );
    assert_eq!(actions(&again), actions(decision));
    assert_eq!(facts(&again), facts(decision));
}
