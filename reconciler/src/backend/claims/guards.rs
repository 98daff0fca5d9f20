//! Keeps out of a StatefulSet what would start its member on another disk or leave it without a Node (N64, N65).
//!
//! Admission refuses most of these changes. They are checked again here because the webhook may have been down, and because an
//! eviction can create a Pod from the template at any time.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::claims::Volumes;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use serde_json::json;

use super::{separation, volumes};
use crate::observe::KubernetesView;
use crate::site::desired::model::{OnClaims, Site};
use crate::site::members::record::Record;
use crate::site::members::scheduling::{self, Rules, typed};
use crate::site::problem::Problem;

/// Applies all guards to the members of a site.
pub(crate) fn keep(
    site: &mut Site,
    view: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    held: Option<&MemberName>,
    problems: &mut Vec<Problem>,
) {
    let by_hand = site.by_hand;
    for member in &mut site.claims {
        let Some(record) = records.get(&member.member_name).filter(|record| record.has_data()) else {
            continue;
        };
        // A held member has no Pod, and may be given other disks on another Node.
        let is_held =
            crate::backend::of(&member.member_name).is_stopped(view) && held == Some(&member.member_name);
        keep_volumes(member, view, record, is_held, problems);
        if !is_held && !by_hand {
            keep_placement(member, view, record, problems);
        }
    }
    keep_claims_apart(&mut site.claims, view, problems);
}

fn keep_volumes(
    member: &mut OnClaims,
    view: &KubernetesView,
    record: &Record,
    is_held: bool,
    problems: &mut Vec<Problem>,
) {
    let running = view
        .stateful_sets
        .get(member.name())
        .and_then(|set| volumes::of_stateful_set(set, member.volumes.as_ref()?));
    let Some((running, wanted)) = running.zip(member.volumes.as_ref()) else { return };
    let mut running = running.as_bound(&volumes::bound(view, record));
    if view.cluster.rebuild().allows_changes() {
        running = running.as_rebuilt(wanted);
    }
    let forbidden = running.forbidden_changes(wanted, is_held, Some(Remedies::of(&view.cluster)));
    if !forbidden.is_empty() {
        let message = format!(
            "{} keeps its StatefulSet as it is, because {}",
            member.member_name,
            forbidden.join("; ")
        );
        problems.push(Problem::new(PoolsReason::UnsafeChange, message));
        member.volumes = None;
    }
}

/// Two processes on one disk destroy it. The member that mounts the claim already keeps it.
fn keep_claims_apart(members: &mut [OnClaims], view: &KubernetesView, problems: &mut Vec<Problem>) {
    let wanted = |member: &OnClaims| -> Vec<String> {
        member.volumes.iter().flat_map(Volumes::all).map(|volume| volume.claim_name(member.name())).collect()
    };
    let mut mounted: BTreeMap<String, &str> = BTreeMap::new();
    for (name, set) in view.stateful_sets.iter() {
        mounted.extend(volumes::mounted_claims(set).map(|claim| (claim, name.as_str())));
    }
    let mut askers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for member in members.iter() {
        for claim in wanted(member) {
            askers.entry(claim).or_default().push(member.name().to_owned());
        }
    }
    for member in members {
        let taken = wanted(member).into_iter().find_map(|claim| {
            let other = match mounted.get(&claim) {
                Some(user) => Some(*user).filter(|user| *user != member.name()),
                None => askers.get(&claim)?.iter().map(String::as_str).find(|other| *other != member.name()),
            };
            Some((other?, claim))
        });
        if let Some((other, claim)) = taken {
            let message = format!(
                "the operator does not apply GarageNode {}: claim {claim} is also a volume of {other}, and two members must never \
                 share a disk. Give each member its own claims",
                member.member_name
            );
            problems.push(Problem::new(PoolsReason::ConfigurationInvalid, message));
            member.volumes = None;
        }
    }
}

/// Whether the requested rules keep the member off a Node in a way that the applied ones do not. Taints that Kubernetes sets for a
/// Node's current state do not count.
fn newly_excludes(
    applied: &Rules,
    requested: &Rules,
    view: &KubernetesView,
    member: &MemberName,
    node: &Node,
) -> bool {
    let tolerates = |rules: &Rules| rules.untolerated(node).all(scheduling::is_about_state);
    let is_new = |rule| applied.excluding(view, member, node) != Some(rule);
    applied.selects(node)
        && tolerates(applied)
        && (!tolerates(requested) || requested.excluding(view, member, node).is_some_and(is_new))
}

/// Local volumes tie a member to its Node, and the operator cannot tell which volumes are local.
fn keep_placement(
    member: &mut OnClaims,
    view: &KubernetesView,
    record: &Record,
    problems: &mut Vec<Problem>,
) {
    let template =
        view.stateful_sets.get(member.name()).and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let node = record.last_node().and_then(|name| view.nodes.get(name));
    let Some((mut applied, node)) = template.map(Rules::of).zip(node) else { return };
    applied.affinity = separation::of_user(&view.cluster, applied.affinity);
    let requested = Rules {
        selector: member.node_selector.clone(),
        affinity: typed(member.template.affinity.as_ref()),
        tolerations: typed(member.template.tolerations.as_ref()).unwrap_or_default(),
        spread: typed(member.template.topology_spread_constraints.as_ref()).unwrap_or_default(),
    };
    if !newly_excludes(&applied, &requested, view, &member.member_name, node) {
        return;
    }
    problems.push(Problem::new(
        PoolsReason::UnsafeChange,
        format!(
            "{} keeps its scheduling rules, because the new ones exclude its Node {}, and local volumes \
             cannot move. Correct them. To move the member on purpose, {}set spec.updateStrategy.type to OnDelete",
            member.member_name,
            node.name_any(),
            if Remedies::of(&view.cluster).permit(Remedy::Hold) { "hold it first or " } else { "" }
        ),
    ));
    if requested.anti_affinity() != applied.anti_affinity()
        || requested.affinity.as_ref().and_then(|it| it.node_affinity.as_ref())
            != applied.affinity.as_ref().and_then(|it| it.node_affinity.as_ref())
    {
        member.template.affinity = applied.affinity.map(|affinity| json!(affinity));
    }
    if requested.spread != applied.spread {
        member.template.topology_spread_constraints =
            (!applied.spread.is_empty()).then(|| json!(applied.spread));
    }
    member.node_selector = applied.selector;
    member.template.tolerations = (!applied.tolerations.is_empty()).then(|| json!(applied.tolerations));
}
