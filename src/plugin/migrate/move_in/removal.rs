//! The last steps, which remove the old installation once every node has moved. Pure.

use holdfast_crds::names::ClusterId;
use holdfast_crds::reports::conditions::{ConditionType, FullyReplicatedReason};
use serde_json::Value;

use super::facts::Facts;
use super::garage::Role;
use super::services;
use super::steps::{Outcome, Plan, next, waiting};
use super::workload::{SECRETS, Source};
use crate::migrate::checks::Findings;
use crate::migrate::installation::{GitOps, release};
use crate::migrate::inventory::{condition, name, namespace, text, title};
use crate::migrate::steps::{Tools, step, word, words};
use crate::migrate::{Direction, Verdict};

/// What is left once the StatefulSet or the Deployment is gone.
pub(crate) fn after_removal(facts: &Facts, tools: &Tools, direction: Direction) -> Result<Outcome, String> {
    let cluster = facts.cluster().ok_or_else(|| {
        format!(
            "it is gone, and so is GarageCluster {}; apply the manifests of one of them again",
            facts.site
        )
    })?;
    if direction == Direction::Back {
        return Err("it is gone, so there is no way back by this command".to_owned());
    }
    let tag = ClusterId::new(facts.namespace.clone(), facts.site.clone(), "").cluster_tag();
    let has_moved =
        |role: &Role| role.tags.contains(&tag) && facts.answers.values().flatten().any(|it| it.id == role.id);
    let is_whole = facts
        .garage()
        .is_some_and(|it| it.layout.roles.iter().filter(|it| it.capacity.is_some()).all(has_moved));
    if !is_whole || facts.old_pods().next().is_some() {
        return Err(format!(
            "it does not exist, but GarageCluster {} does not run every node. Correct the name, or see `kubectl holdfast status`",
            facts.site
        ));
    }
    let is_requested = condition(cluster, ConditionType::FullyReplicated.as_str())
        .is_some_and(|it| it["reason"] != FullyReplicatedReason::NotVerified.as_str());
    let verify = tools.plugin(&format!("verify -n {} {}", word(&facts.namespace), word(&facts.site)));
    let proof = (!is_requested).then(|| {
        step(
            "Request a first proof. It also gives each node what it has missed during its restart.",
            vec![verify],
        )
    });
    let policies = if facts.fence.is_empty() {
        String::new()
    } else {
        format!(
            " Its admission policies can stay: they protect the members if a revert in Git brings the {} back.",
            facts.kind
        )
    };
    Ok((Verdict::Complete, format!("The move is complete.{policies}"), Vec::from_iter(proof)))
}

impl Plan<'_> {
    /// The StatefulSet or the Deployment goes last, so that these steps are printed until all have run.
    pub(crate) fn finish(&self, found: &mut Findings) -> Outcome {
        let (facts, kind, kubectl) = (self.facts, self.facts.kind, self.kubectl());
        let tag = ClusterId::new(facts.namespace.clone(), facts.site.clone(), "").cluster_tag();
        if self.members.iter().any(|it| it.role().is_none_or(|role| !role.tags.contains(&tag))) {
            found
                .pending
                .push("the operator has not added its tags to the roles yet, which moves no data".to_owned());
            return waiting(Vec::new());
        }
        let installation = self.installation();
        let hand_over = services::hand_over(&self.workload, self.config, &kubectl);
        let mut steps = Vec::from_iter(self.suspend().filter(|it| !it.commands.is_empty()));
        steps.extend((!hand_over.is_empty()).then(|| {
            let what = format!("Let the Services select only members that serve. The one named {} is the operator's from now on, and all others stay yours. There is no way back from here.", facts.site);
            step(&what, hand_over)
        }));
        let mut commands = Vec::new();
        let what = match (installation.release, self.bystander()) {
            (Some((_, own)), Some(other)) => format!(
                "Remove the {kind}. Its Helm release {own} also contains {}, so take Garage out of that chart. Before that, set \
                 helm.sh/resource-policy: keep on its Services and claims there.",
                title(other)
            ),
            (Some(_), None) => {
                commands.extend(installation.delete_records(self.tools));
                let delete = |it: &Value| {
                    let tool = if namespace(it).is_empty() {
                        self.tools.kubectl()
                    } else {
                        self.tools.kubectl_in(namespace(it))
                    };
                    format!("{tool} delete {} {}", text(&it["kind"]).to_lowercase(), word(name(it)))
                };
                commands.extend(facts.permissions.iter().map(delete));
                "Remove the release. Never run helm uninstall, which would delete its Services, and any claim or Ingress that it has created.".to_owned()
            }
            (None, _) => {
                format!("Remove the {kind}. Do not delete its Services or claims with its manifests.")
            }
        };
        let sources = self.own_sources().filter(|_| self.bystander().is_none());
        let sources = sources.map(|it| format!("{}/{}", text(&it["kind"]).to_lowercase(), name(it)));
        let last: Vec<String> =
            [format!("{}/{}", kind.word(), facts.name)].into_iter().chain(sources).collect();
        commands.push(format!("{kubectl} delete {}", words(last.iter().map(String::as_str))));
        steps.push(step(&what, commands));
        steps.extend(installation.gitops.map(|GitOps { name: tool, .. }| {
            let what = format!("In Git, replace the old installation with the manifests, the copied Secrets and the Services that you keep. The namespace stays, as does a ServiceAccount that the manifests name. Only then resume {tool}.");
            step(&what, Vec::new())
        }));
        next(steps)
    }

    /// The configuration and the RPC secret, if they are part of the Helm release. Applications may use its tokens.
    fn own_sources(&self) -> impl Iterator<Item = &Value> {
        let rpc = self.workload.secret(&SECRETS[0], self.config).ok().flatten();
        let object = |source: Source<'_>| match source {
            Source::Entry(kind, name, _) => self.facts.get(kind, name),
            Source::Literal(_) => None,
        };
        let is_only_ours = |it: &&Value| {
            release(it).is_some()
                && release(it) == release(self.workload.object)
                && it["data"].as_object().is_some_and(|data| data.len() == 1)
        };
        self.workload.config_source().into_iter().chain(rpc).filter_map(object).filter(is_only_ours)
    }

    /// Another workload of the Helm release.
    fn bystander(&self) -> Option<&Value> {
        let (set, all) =
            (self.workload.object, self.facts.inventory.bystanders.iter().chain(&self.facts.objects));
        let mut workloads = all.filter(|it| {
            ["Deployment", "StatefulSet"].contains(&text(&it["kind"]))
                && it["metadata"]["uid"] != set["metadata"]["uid"]
        });
        workloads.find(|it| release(it).is_some() && release(it) == release(set))
    }
}
