//! N170: notes every event other than the outage of a single node.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::h16;
use holdfast_crds::reports::catch_up::{Doubt, History};
use holdfast_crds::reports::disruption::run_hash;
use holdfast_crds::reports::status::NodeLocalService;

use super::Signals;
use crate::observe::evaluate::Room;
use crate::operations::disruption::{Input, catch_up};
use crate::operations::proof::{Facts, OTHER_SIZE, Timings, resized};

/// The recorded size of a file system follows a change of more than `1 / DRIFT`.
const DRIFT: u64 = 100;

pub(super) fn doubt(history: &mut History, doubt: Doubt, applies: bool) {
    history.doubts.extend(applies.then_some(doubt));
}

/// Notes what is known even while Garage does not answer.
pub(super) fn note_site(history: &mut History, input: &Input<'_>, signals: &Signals<'_>) {
    doubt(history, Doubt::Hold, input.service.is_some_and(NodeLocalService::is_under_way));
    doubt(history, Doubt::Mode, signals.has_other_mode);
    doubt(history, Doubt::Metadata, signals.suspects_metadata || signals.has_older_database);
}

pub(super) fn note_nodes(history: &mut History, facts: &Facts<'_>, signals: &Signals<'_>, timings: &Timings) {
    let roles = &facts.core.layout.roles;
    history.nodes.retain(|id, _| roles.contains_key(id));
    history.away.retain(|id| roles.contains_key(id));
    for id in roles.keys().filter(|id| facts.storage.contains(id) || signals.pages.contains_key(id)) {
        let has_crashed = has_crashed(history, facts, signals, timings, *id);
        let has_restarted = note_process(history, facts, *id);
        note_counters(history, facts, signals, *id);
        if facts.storage.contains(id) {
            note_disks(history, facts, *id);
            note_image(history, facts, signals, *id);
            doubt(history, Doubt::Crash, has_restarted && has_crashed);
            // A node that has just started may be the one that reports who is up.
            history.away.extend((has_restarted || !facts.up(*id) && !facts.answers(*id)).then_some(*id));
        }
    }
    doubt(history, Doubt::SeveralAway, history.away.len() > 1);
    doubt(history, Doubt::BlockErrors, catch_up::lacking(facts).is_some());
    // A new site has no block that it could have lost before.
    let is_empty = |id| signals.pages.get(id).is_some_and(|page| !page.has_references);
    if !facts.storage.is_empty()
        && facts.storage.iter().all(is_empty)
        && history.doubts.remove(&Doubt::Unobserved)
    {
        history.doubts.insert(Doubt::Layout);
    }
}

/// Whether a restart since the last observation is one that may repeat: it was within the Pod, and either during a rollout or after
/// less time than the timers would have waited for the previous process.
fn has_crashed(
    history: &History,
    facts: &Facts<'_>,
    signals: &Signals<'_>,
    timings: &Timings,
    id: NodeId,
) -> bool {
    let pod = facts.site.pods.get(&id).filter(|pod| pod.restarts > 0);
    let Some((node, pod)) = history.nodes.get(&id).zip(pod) else { return false };
    let has_skipped_one = node.process != Some(run_hash(&pod.uid, pod.restarts - 1, ""));
    let stable = timings.anti_entropy + facts.quiet_period(timings);
    signals.is_rolling_out
        || has_skipped_one
        || node.restarted_at.is_some_and(|at| facts.now.seconds_since(at) < stable)
}

/// Returns whether the node has restarted.
fn note_process(history: &mut History, facts: &Facts<'_>, id: NodeId) -> bool {
    let node = history.nodes.entry(id).or_default();
    let Some(process) = facts.site.pods.get(&id).map(|pod| run_hash(&pod.uid, pod.restarts, "")) else {
        return false;
    };
    if node.process.replace(process.clone()).is_none_or(|before| before == process) {
        return false;
    }
    (node.refused, node.key_changes, node.restarted_at) = (0, 0, Some(facts.now));
    true
}

fn note_counters(history: &mut History, facts: &Facts<'_>, signals: &Signals<'_>, id: NodeId) {
    let Some(page) = signals.pages.get(&id) else { return };
    let node = history.nodes.entry(id).or_default();
    // A lower count is that of a new process, which the status of its Pod does not show yet.
    let has_risen = |then: &mut u64, now: u64| std::mem::replace(then, now) != now && now > 0;
    history.keys_changed |= has_risen(&mut node.key_changes, page.key_changes);
    let was_refused = has_risen(&mut node.refused, page.refused.to(facts.storage.iter().copied()));
    doubt(history, Doubt::RefusedWrite, was_refused);
}

fn note_image(history: &mut History, facts: &Facts<'_>, signals: &Signals<'_>, id: NodeId) {
    let image_of = |id: &NodeId| signals.images.get(facts.site.pods.get(id)?.uid.as_str());
    let Some(image) = image_of(&id) else { return };
    let digest = h16(image);
    let before = history.nodes.entry(id).or_default().image.replace(digest.clone());
    let is_first = facts.storage.iter().all(|other| *other == id || image_of(other) != Some(image));
    doubt(history, Doubt::NewImage, is_first && before.is_some_and(|before| before != digest));
}

fn note_disks(history: &mut History, facts: &Facts<'_>, id: NodeId) {
    let Some(seen) = facts.node(id) else { return };
    let node = history.nodes.entry(id).or_default();
    let mut is_other = false;
    for (then, now) in [
        (&mut node.data_total, seen.incarnation.data_total),
        (&mut node.metadata_total, seen.incarnation.metadata_total),
    ] {
        is_other |= resized(*then, now, OTHER_SIZE);
        if then.is_none() || resized(*then, now, DRIFT) {
            *then = now;
        }
    }
    doubt(history, Doubt::FileSystem, is_other);
    doubt(history, Doubt::FullDisk, matches!(seen.room, Room::None(_)));
}
