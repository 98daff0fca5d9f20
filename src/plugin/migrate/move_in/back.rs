//! The way back to the StatefulSet or the Deployment. Pure.

use holdfast_crds::names::{GROUP, label};
use serde_json::Value;

use super::members::Member;
use super::steps::{Outcome, Plan, blocked, next, waiting};
use super::workload::SECRETS;
use super::{checks, controller, fence};
use crate::migrate::Verdict;
use crate::migrate::checks::Findings;
use crate::migrate::inventory::{is_deleted, label_of, name, text};
use crate::migrate::steps::{step, word, words};

impl Plan<'_> {
    /// The lowest ordinal returns first, because a StatefulSet starts its Pods in order.
    pub(crate) fn back(&self, found: &mut Findings) -> Outcome {
        let (facts, kubectl, set) = (self.facts, self.kubectl(), word(&self.facts.name));
        let kind = facts.kind.word();
        let created = |it: &Value| text(&it["metadata"]["creationTimestamp"]).to_owned();
        if let Some(service) = facts.all("Service").find(|it| {
            let is_kept = it["spec"]["clusterIP"] == "None" && it["metadata"]["ownerReferences"].is_null();
            let is_taken = label_of(it, label::CLUSTER) == Some(&facts.site)
                && !is_kept
                && facts.cluster().is_none_or(|cluster| created(it) < created(cluster));
            is_taken
                || label_of(it, label::CLUSTER).is_none()
                    && !it["spec"]["selector"][label::API_SERVING].is_null()
        }) {
            found.blockers.push(format!("Service {} was handed over, and would not reach the old Pods; restore its selector, or finish the move", name(service)));
            return blocked();
        }
        let is_ending = |it: &&Member<'_>| {
            it.node.is_none() && facts.get("Pod", &format!("{}-0", it.node_name())).is_some()
        };
        if let Some(member) = self.members.iter().find(is_ending) {
            found.pending.push(format!(
                "Pod {}-0 has outlived its GarageNode, and Pod {} can start only once it is gone; delete it if it does not end",
                member.node_name(),
                member.old_name()
            ));
            return waiting(Vec::new());
        }
        let waits = checks::garage(&self.workload, &self.members, found);
        let delete = |nodes: &[&Value]| {
            format!(
                "{kubectl} delete garagenodes.{GROUP} {} --cascade=foreground",
                words(nodes.iter().map(|it| name(it)))
            )
        };
        // A member that does not run is the one to bring back, whatever else is wrong.
        let moved = || self.members.iter().filter(|it| it.old.is_none_or(is_deleted));
        let is_down = |member: &&Member<'_>| member.answer().is_err();
        let Some(member) = moved().find(is_down).or_else(|| moved().next().filter(|_| waits.is_empty()))
        else {
            found.pending = waits;
            return if found.pending.is_empty() {
                self.clean_up()
            } else {
                waiting(self.connect().into_iter().collect())
            };
        };
        // The StatefulSet starts no Pod while one with a lower ordinal is refused.
        if moved().any(|it| it.ordinal < member.ordinal) {
            found.blockers.push(format!("member {} is down, and its Pod can return only after those before it, which would stop a second node; start that member first", member.node_name()));
        }
        if !found.blockers.is_empty() {
            return blocked();
        }
        let waiting = self.members.iter().filter(|it| it.ordinal <= member.ordinal);
        let nodes: Vec<&Value> = waiting
            .filter(|it| it.old.is_some() || it.ordinal == member.ordinal)
            .filter_map(|it| it.node)
            .collect();
        let replicas = self
            .members
            .iter()
            .filter(|it| it.old.is_some())
            .map(|it| it.ordinal)
            .chain([member.ordinal])
            .max()
            .unwrap_or_default()
            + 1;
        // After a rollout whose Pods were refused, two ReplicaSets would each start one.
        let mut commands = Vec::from_iter(controller::stop_overlap(facts, self.workload.object, &kubectl));
        commands.extend((!nodes.is_empty()).then(|| delete(&nodes)));
        commands.push(format!("{kubectl} scale {kind} {set} --replicas={replicas}"));
        // After refused Pods, the controller would try again only after minutes, unless it changes.
        if self.workload.object["spec"]["replicas"] == replicas {
            commands.push(format!(
                "{kubectl} annotate --overwrite {kind} {set} {GROUP}/returning={}",
                word(text(&self.workload.object["metadata"]["resourceVersion"]))
            ));
        }
        next(vec![step(
            &format!(
                "Give the claims of {} back to Pod {}. Its role stays.",
                member.node_name(),
                member.old_name()
            ),
            commands,
        )])
    }

    fn clean_up(&self) -> Outcome {
        let (facts, kubectl) = (self.facts, self.kubectl());
        let nodes = self
            .members
            .iter()
            .filter_map(|it| it.node)
            .map(|it| format!("garagenodes.{GROUP}/{}", name(it)));
        let cluster = facts.cluster().map(|it| format!("garageclusters.{GROUP}/{}", name(it)));
        let copies = SECRETS.iter().filter_map(|it| facts.get("Secret", &it.copy(&facts.site)));
        let copies = copies.map(|it| format!("secret/{}", name(it)));
        let objects: Vec<String> = nodes.chain(cluster).chain(copies).collect();
        let delete = (!objects.is_empty()).then(|| {
            format!("{kubectl} delete {} --cascade=foreground", words(objects.iter().map(String::as_str)))
        });
        let commands: Vec<String> = delete.into_iter().chain(fence::delete(facts, self.tools)).collect();
        if commands.is_empty() {
            return (Verdict::Complete, format!("The {} runs every node.", facts.kind), Vec::new());
        }
        next(vec![step(
            "Remove the manifests, also from Git. The claims stay, as do any tags on the roles.",
            commands,
        )])
    }
}
