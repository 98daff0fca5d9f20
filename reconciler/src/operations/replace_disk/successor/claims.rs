//! A4: the claims of a successor, the Node that gets their volumes, and what would keep the successor from starting.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::ids::{KubernetesNodeName, MemberName};
use holdfast_crds::operations::replace_disk::{Record, Selection, Step};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::Volumes;
use holdfast_crds::storage::placement::occupied_nodes;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;
use serde_json::json;

use crate::act::Action;
use crate::backend::separation::NEEDS_A_NODE;
use crate::controller_runtime::admission::Freed;
use crate::observe::KubernetesView;
use crate::operations::replace_disk::backend::claims::helper::{self, Nodes};
use crate::operations::replace_disk::backend::claims::supply::Supply;
use crate::operations::replace_disk::backend::claims::{Member, fresh, plan};
use crate::operations::replace_disk::backend::{Disks, image};
use crate::operations::replace_disk::check;
use crate::operations::replace_disk::next::Next;
use crate::site::members::scheduling::Rules;
use crate::site_requests::machines::Machine;
use crate::site_requests::{Api, Error, SiteView};

/// The scheduling rules of a successor, and the Nodes that they are evaluated on.
struct Placement<'a> {
    site: &'a SiteView,
    record: &'a Record,
    successor: &'a Member,
    rules: Rules,
    view: KubernetesView,
}

impl<'a> Placement<'a> {
    async fn read(
        api: &Api,
        site: &'a SiteView,
        record: &'a Record,
        successor: &'a Member,
    ) -> Result<Self, Error> {
        let rules = Rules::of(&successor.pod().spec.unwrap_or_default());
        let mut nodes: Vec<Node> = site.machines.nodes.values().cloned().collect();
        if !rules.anti_affinity().is_empty() || !rules.spread.is_empty() {
            nodes = api.nodes().await?;
        } else if let Some(target) = &record.to_node {
            nodes.extend(api.node(target.as_str()).await?);
        }
        let nodes: BTreeMap<_, _> = nodes.into_iter().map(|node| (node.name_any(), Arc::new(node))).collect();
        let view = KubernetesView::of_pods(site.cluster.clone(), &site.machines.pods, nodes);
        Ok(Self { site, record, successor, rules, view })
    }

    /// The Node that is named, or else that of the member.
    fn first_choice(&self) -> Option<&'a str> {
        let own = self.site.record_of(&self.record.member).and_then(GarageNode::last_node);
        self.record.to_node.as_ref().map(KubernetesNodeName::as_str).or(own)
    }

    fn rule_against(&self, node: &Node) -> Option<&'static str> {
        self.rules.excluding(&self.view, &self.successor.name, node)
    }

    /// N157: the successor leaves the member's Node only on request, or if its rules keep it away from there.
    fn nodes(&self) -> Nodes<'a> {
        let is_allowed =
            |name: &&str| self.view.nodes.get(*name).is_some_and(|it| self.rule_against(it).is_none());
        match self.first_choice() {
            Some(name) if self.record.to_node.is_some() || is_allowed(&name) => Nodes::Only(name),
            own => {
                let occupied = occupied_nodes(&self.site.cluster, self.site.members(), &self.record.member);
                Nodes::Except(occupied.into_keys().chain(own).collect())
            }
        }
    }

    /// Why the successor could not run on a Node, as a clause with the next step.
    fn obstacle(&self, node: &Node, supply: &Supply, claims: &[PersistentVolumeClaim]) -> Option<String> {
        let name = node.name_any();
        if let Some(rule) = self.rule_against(node) {
            let is_apart = self.site.cluster.spec.keeps_members_apart();
            let or_share = if is_apart { format!(". {NEEDS_A_NODE}") } else { String::new() };
            return Some(format!(
                "the {rule} of its Pod keeps it off Node {name}; change that rule in spec.storage, or add a Node{or_share}"
            ));
        }
        if Machine::of(Some(node)) != Machine::Ready {
            return Some(format!("Node {name} is not Ready; fix that, or name another with to-node"));
        }
        if let Some(taint) = self.rules.untolerated(node).next() {
            return Some(format!(
                "Node {name} has the taint {}; remove it, or name another Node with to-node",
                taint.key
            ));
        }
        supply.serves(claims, Some(node)).err()
    }

    /// The same for all Nodes that it may use.
    fn lack(&self, supply: &Supply, claims: &[PersistentVolumeClaim]) -> Option<String> {
        let first = self.first_choice().and_then(|name| self.view.nodes.get(name));
        let Nodes::Except(others) = self.nodes() else { return self.obstacle(first?, supply, claims) };
        let free = self
            .view
            .nodes
            .values()
            .filter(|it| !others.contains(&&*it.name_any()) && self.rule_against(it).is_none());
        let obstacles: Vec<String> =
            free.map(|node| self.obstacle(node, supply, claims)).collect::<Option<_>>()?;
        obstacles.into_iter().next().or_else(|| self.obstacle(first?, supply, claims))
    }
}

fn missing(successor: &Member) -> Result<Vec<PersistentVolumeClaim>, Error> {
    let absent = successor.selected(&Selection::All).filter(|(_, found)| found.claim.is_none());
    absent.map(|(mounted, found)| successor.empty_claim(mounted, found)).collect()
}

/// The claims that an earlier attempt, or an earlier spec, left with another class or a larger size.
fn outdated(successor: &Member) -> impl Iterator<Item = &PersistentVolumeClaim> {
    let volumes = successor.declared.iter().flat_map(|(_, volumes)| volumes.all());
    let names: Vec<&String> = volumes.filter(|it| successor.is_outdated(it)).map(|it| &it.name).collect();
    let all = successor.mounted.iter().zip(&successor.found);
    all.filter(move |(mounted, _)| names.contains(&&mounted.volume))
        .filter_map(|(_, found)| found.claim.as_ref())
}

/// Deletes those that have no volume, and so hold nothing.
fn delete_unbound<'c>(claims: impl Iterator<Item = &'c PersistentVolumeClaim>) -> Option<Next> {
    let unbound =
        claims.filter(|it| plan::volume_name(it).is_none() && it.metadata.deletion_timestamp.is_none());
    let actions: Vec<Action> = unbound.map(|claim| Action::DeleteClaim(Box::new(claim.clone()))).collect();
    (!actions.is_empty()).then_some(Next::Do(actions))
}

/// Refuses, before anything is created, a successor that could not start.
pub(in crate::operations::replace_disk) async fn check_plan(
    api: &Api,
    site: &SiteView,
    record: &Record,
    member: &Member,
    name: &MemberName,
) -> Result<(), Error> {
    let refuse = |why: String| {
        Err(Error::refused(format!(
            "nothing was changed, and {} stays in service without a successor, because {why}",
            record.member
        )))
    };
    let successor = Box::pin(member.successor(api, site, name)).await?;
    let (claims, placement) = (missing(&successor)?, Placement::read(api, site, record, &successor).await?);
    if let Some(left) = outdated(&successor).find(|claim| plan::volume_name(claim).is_some()) {
        return refuse(format!(
            "an earlier attempt left the claim {claim} with another class or size; run `kubectl delete pvc -n {} {claim}`",
            site.namespace(),
            claim = left.name_any()
        ));
    }
    let supply = Supply { classes: api.storage_classes().await?, volumes: api.volumes().await? };
    if let Some(why) = placement.lack(&supply, &claims) {
        return refuse(why);
    }
    let mut old = member.found.iter().filter_map(|found| found.volume.as_ref());
    if let (Nodes::Only(node), None, false) = (placement.nodes(), &record.to_node, record.is_rebuild)
        && old.any(|volume| fresh::is_provisioned_on(volume, node))
    {
        return refuse(format!(
            "the provisioner would probably create the new volumes on the same disk as the old ones. Choose another class with \
             `kubectl holdfast rebuild CLUSTER`, or name a Node with to-node; name {node} if its provisioner now uses another disk"
        ));
    }
    let mut refusal =
        Box::pin(api.refusal(&successor.pod(), Freed::Nothing)).await.map(|why| format!("its Pod ({why})"));
    for claim in &claims {
        let why = Box::pin(api.refusal(claim, Freed::Nothing)).await;
        refusal = refusal.or(why.map(|why| format!("the claim {} ({why})", claim.name_any())));
    }
    if let Some(all) = fresh::as_one(&claims) {
        // A limit for the size of each claim does not apply to their sum.
        let why =
            Box::pin(api.refusal(&all, Freed::Nothing)).await.filter(|why| why.starts_with("exceeded quota"));
        refusal = refusal.or(why.map(|why| format!("its claims together ({why})")));
    }
    refusal.map_or(Ok(()), |what| {
        refuse(format!(
            "the API server would refuse {what}; that policy or quota must admit both members at once"
        ))
    })
}

/// The state of the successor's claims, in the steps that work on them.
pub(in crate::operations::replace_disk) async fn read(
    api: &Api,
    site: &SiteView,
    record: &Record,
    name: &MemberName,
) -> Result<Disks, Error> {
    if record.step == Step::Cancel && site.cluster.partner_of(name).is_none() {
        let mut claims: Vec<PersistentVolumeClaim> = Vec::new();
        let volumes = site.cluster.group_volumes();
        for volume in volumes.iter().flat_map(Volumes::all) {
            claims.extend(Box::pin(api.get(&volume.claim_name(&name.to_string()))).await?);
        }
        return Ok(Disks { rearrange: Ok(delete_unbound(claims.iter())), ..Disks::default() });
    }
    if record.step != Step::NewDisks {
        return Ok(Disks::default());
    }
    let member = Box::pin(Member::read(api, site, &record.member)).await?;
    let successor = Box::pin(member.successor(api, site, name)).await?;
    let nodes = Placement::read(api, site, record, &successor).await?.nodes();
    let spec =
        helper::check(&successor.workload, &successor.mounted, &record.swap(), &nodes, image(site, record));
    let subject = json!([record.started_at, spec, successor.claim_uids()]);
    let claims = || successor.found.iter().filter_map(|found| found.claim.as_ref());
    let pod: Pod = check::pod(site, &check::name(record), &spec, &subject)?;
    Ok(Disks {
        rearrange: Ok(delete_unbound(outdated(&successor))),
        missing: missing(&successor)?,
        is_deleting: claims().any(|claim| claim.metadata.deletion_timestamp.is_some()),
        retain: successor.retain(&Selection::All),
        pod: Some(pod),
        if_refused: format!(
            "Do not wipe a volume that may be the storage of a member. Mount empty disks there, or run `kubectl delete pvc -n {} {}` so \
             that other volumes are bound",
            site.namespace(),
            claims().map(kube::ResourceExt::name_any).collect::<Vec<_>>().join(" ")
        ),
        ..Disks::default()
    })
}
