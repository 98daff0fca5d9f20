//! Finds out where each node of the old installation runs now. Pure.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::label;
use holdfast_crds::resources::node::GarageNode;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::config::Config;
use super::controller::Controller;
use super::facts::Facts;
use super::garage::{Answer, Role};
use super::workload::Workload;
use crate::migrate::checks::Findings;
use crate::migrate::inventory::{label_of, name, text};

/// One ordinal of a StatefulSet, or the node of a Deployment.
pub(crate) struct Member<'a> {
    facts: &'a Facts,
    pub ordinal: usize,
    /// The claims of its metadata and of its data.
    pub claims: [String; 2],
    /// The directories on those claims that are not their roots.
    pub sub_paths: [Option<String>; 2],
    pub old: Option<&'a Value>,
    /// The GarageNode that names its metadata claim, and the Pod of that.
    pub node: Option<&'a Value>,
    pub new: Option<&'a Value>,
}

/// One member for each ordinal that has a Pod or a GarageNode, and at least `fewest`.
pub(crate) fn read<'a>(
    workload: &Workload<'a>,
    config: &Config,
    fewest: usize,
) -> Result<Vec<Member<'a>>, String> {
    let facts = workload.facts;
    let claim = |node: &'a Value| text(&node["spec"]["storage"]["metadata"]["existingClaim"]);
    let ordinal = |text: &str| text.rsplit_once(&format!("{}-", facts.name))?.1.parse::<usize>().ok();
    let known = facts.old_pods().map(name).chain(facts.garage_nodes().map(claim)).filter_map(ordinal);
    let replicas = workload.object["spec"]["replicas"].as_u64().and_then(|it| usize::try_from(it).ok());
    // A StatefulSet cannot have had more Pods than the namespace has claims.
    let count =
        known.map(|it| it.saturating_add(1)).chain(replicas).chain([fewest, 1]).max().unwrap_or_default();
    let count = count.min(facts.all("PersistentVolumeClaim").count().max(1));
    let is_single = facts.kind == Controller::Deployment;
    let member = |ordinal: usize| {
        let (metadata, data) =
            (workload.claim(config, "metadata_dir", ordinal)?, workload.claim(config, "data_dir", ordinal)?);
        let (claims, sub_paths) = ([metadata.0, data.0], [metadata.1, data.1]);
        let node = facts.garage_nodes().find(|it| claim(it) == claims[0]);
        let new = node.and_then(|node| facts.get("Pod", &format!("{}-0", name(node))));
        let old = facts.old_pods().find(|it| is_single || name(it) == format!("{}-{ordinal}", facts.name));
        Ok(Member { facts, ordinal, claims, sub_paths, old, node, new })
    };
    (0..if is_single { 1 } else { count }).map(member).collect()
}

impl<'a> Member<'a> {
    pub(crate) fn old_name(&self) -> String {
        match (self.old, self.facts.kind) {
            (Some(pod), _) => name(pod).to_owned(),
            (None, Controller::StatefulSet) => format!("{}-{}", self.facts.name, self.ordinal),
            (None, Controller::Deployment) => format!("{}-*", self.facts.name),
        }
    }

    /// `spec.storage` of its GarageNode.
    pub(crate) fn storage(&self) -> Value {
        let [metadata, data] = [0, 1].map(|it| match &self.sub_paths[it] {
            Some(path) => json!({"existingClaim": self.claims[it], "subPath": path}),
            None => json!({"existingClaim": self.claims[it]}),
        });
        json!({"metadata": metadata, "data": data})
    }

    /// Its one or two claims.
    pub(crate) fn distinct_claims(&self) -> &[String] {
        &self.claims[..if self.claims[0] == self.claims[1] { 1 } else { 2 }]
    }

    pub(crate) fn node_name(&self) -> String {
        self.node
            .map_or_else(|| format!("{}-node-{}", self.facts.site, self.ordinal), |it| name(it).to_owned())
    }

    pub(crate) fn pod(&self) -> Option<&'a Value> {
        self.old.or(self.new)
    }

    /// What its process says, or why that is not known.
    pub(crate) fn answer(&self) -> Result<&'a Answer, String> {
        let pod = self.pod().map_or_else(|| self.old_name(), |it| name(it).to_owned());
        match self.facts.answers.get(&pod) {
            Some(Ok(answer)) => Ok(answer),
            Some(Err(why)) => Err(format!("Garage in Pod {pod} could not be asked: {why}")),
            None if self.old.is_none() && self.node.is_some() => {
                Err(format!("member {} does not run yet", self.node_name()))
            }
            None => Err(format!("Pod {pod} does not run")),
        }
    }

    /// The identity in the annotation of its GarageNode, and the UID of the claim that this is about.
    pub(crate) fn declared(&self) -> Option<(NodeId, String)> {
        GarageNode::deserialize(self.node?).ok()?.moved_in().map(|(id, uid)| (id, uid.to_owned()))
    }

    /// The old Pod is the authority while it runs.
    pub(crate) fn id(&self) -> Option<NodeId> {
        let running = self.answer().ok().map(|it| it.id);
        running.filter(|_| self.old.is_some()).or_else(|| Some(self.declared()?.0)).or(running)
    }

    pub(crate) fn role(&self) -> Option<&'a Role> {
        self.facts.garage()?.layout.roles.iter().find(|it| Some(it.id) == self.id())
    }

    pub(crate) fn claim_uid(&self) -> &'a str {
        self.facts.get("PersistentVolumeClaim", &self.claims[0]).map_or("", |it| text(&it["metadata"]["uid"]))
    }

    /// Whether the operator sends clients to it.
    pub(crate) fn serves(&self) -> bool {
        self.new.is_some_and(|pod| label_of(pod, label::API_SERVING).is_some())
    }
}

/// Nodes that share a Kubernetes Node must be able to start there again, because their volumes may be local (N200).
pub(crate) fn allow_shared_nodes(members: &[Member<'_>], spec: &mut Value, found: &mut Findings) {
    let mut machines = BTreeSet::new();
    let mut of_members = members.iter().filter_map(|it| it.pod()?["spec"]["nodeName"].as_str());
    if let Some(shared) = of_members.find(|it| !machines.insert(*it)) {
        spec["replication"]["allowSharedNodes"] = true.into();
        found.warnings.push(format!(
            "several of its Pods run on Node {shared}, so the site gets spec.replication.allowSharedNodes; remove that field after the move"
        ));
    }
}
