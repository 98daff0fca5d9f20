//! `remove` and `wait --for removal`. The request is an annotation of the member's GarageNode, which the webhook validates.

use holdfast_crds::names::annotation::node::{ACKNOWLEDGE_LOST_SOURCE, DRAIN};
use holdfast_crds::operations::removal::{self, RemovalPhase};
use holdfast_crds::operations::requests::RemovalRequestKind;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::resources::node::GarageNode;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::cli::{Goal, WaitFlags};
use crate::cluster::{Cluster, SiteView};
use crate::operands::OfMember;
use crate::request::{self, Mode, Plan, find};
use crate::verdict::{Verdict, not_requested, not_yet, words};
use crate::{Failure, print, wait};
use holdfast_terminal::code;

/// The arguments of `remove`.
#[derive(Debug, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Arguments {
    #[command(flatten)]
    of: OfMember,
    /// The member is dead and its disk is lost. Sets acknowledge-lost-source to the member's identity
    #[arg(long, conflicts_with = "withdraw")]
    lost: bool,
    /// Withdraw the request, so that the member gets its role back
    #[arg(long, conflicts_with = "wait")]
    withdraw: bool,
    /// Do not prompt for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    /// Submit a server-side dry run without persisting the change
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitFlags,
}

pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let cluster = arguments.of.site(api).await?;
    let site = Box::pin(api.site(&cluster)).await?;
    let node = find(&site, arguments.of.member())?;
    let plan = if arguments.withdraw { withdraw(&site, node) } else { ask(&site, node, arguments.lost) }?;
    if !(arguments.withdraw || arguments.yes || arguments.dry_run) {
        request::confirm(&plan)?;
    }
    api.patch_garage_node(&node.name_any(), &patch(node, &plan), arguments.dry_run).await?;
    let then = match Mode::of(arguments.dry_run, arguments.wait.wait) {
        Mode::DryRun => "  dry run: nothing was stored\n".to_owned(),
        Mode::Write => format!("  next: {}\n", plan.then),
        Mode::WriteAndWait => String::new(),
    };
    print(&format!("{}: {}\n{then}", site.name(), plan.means))?;
    wait::after_request(api, &cluster, Goal::Removal, &arguments.wait).await
}

/// `cancel` for a removal.
pub(crate) async fn cancel(
    api: &Cluster,
    site: &SiteView,
    member: &str,
    dry_run: bool,
) -> Result<(), Failure> {
    let node = find(site, member)?;
    let plan = withdraw(site, node)?;
    api.patch_garage_node(&node.name_any(), &patch(node, &plan), dry_run).await?;
    let then =
        if dry_run { "dry run: nothing was stored".to_owned() } else { format!("next: {}", plan.then) };
    print(&format!("{}: {}\n  {then}\n", site.name(), plan.means))
}

/// The UID makes the patch fail if the GarageNode was recreated meanwhile.
fn patch(node: &GarageNode, plan: &Plan) -> Value {
    let mut annotations = json!({plan.key: plan.value});
    for (key, value) in &plan.also {
        annotations[key] = json!(value);
    }
    json!({"metadata": {"uid": node.uid(), "annotations": annotations}})
}

fn name(node: &GarageNode) -> String {
    node.member().map_or_default(|member| member.to_string())
}

fn ask(site: &SiteView, node: &GarageNode, lost: bool) -> Result<Plan, Failure> {
    let (member, refuse) = (name(node), |why: String| Failure::with(code::ACT, why));
    let Some(record) = site.cluster.member_removal().filter(|record| record.accepts_requests) else {
        return Err(refuse(format!(
            "the operator does not remove members of {}: it is older than this plugin, has not reconciled the site yet, or runs \
             with members.manage=false",
            site.name()
        )));
    };
    if record.ignored_requests.iter().any(|it| !it.by_replicas && it.garage_node == node.name_any()) {
        return Err(refuse(format!(
            "{member} has an earlier {DRAIN} annotation that the operator ignores: remove it with --withdraw, wait a few seconds and \
             try again"
        )));
    }
    let identity = node.node_id().filter(|_| lost);
    if lost && identity.is_none() {
        return Err(refuse(format!("{member} records no identity, so its removal needs no --lost")));
    }
    let (means, cost) = match identity {
        Some(id) => (
            format!("{member} will be removed, and the disk of its identity {id} is given up"),
            "The other members restore the missing copies among themselves. Keep the disk until the removal completes, if you can.",
        ),
        None => (
            format!("{member} will be removed"),
            "Its data moves to the other members. Then it is stopped, and claims follow pvcRetentionPolicy.whenScaled.",
        ),
    };
    Ok(Plan {
        key: DRAIN,
        value: Some("true".to_owned()),
        also: identity.map(|id| (ACKNOWLEDGE_LOST_SOURCE, Some(id.to_string()))).into_iter().collect(),
        means,
        then: format!(
            "keep its disk until `kubectl holdfast wait{} --for removal` reports that it is free",
            site.arguments()
        ),
        warnings: Vec::new(),
        cost,
    })
}

fn withdraw(site: &SiteView, node: &GarageNode) -> Result<Plan, Failure> {
    let (cluster, member) = (&site.cluster, name(node));
    let is_own = |garage_node: &str| garage_node == node.name_any();
    if cluster.removal().is_some_and(|it| it.phase == RemovalPhase::Cleaning && is_own(&it.garage_node)) {
        return Err(Failure::with(
            code::ACT,
            format!("{member} is already stopped, so its removal can no longer be withdrawn"),
        ));
    }
    let ignored = cluster.member_removal().map_or(&[][..], |record| &record.ignored_requests);
    if removal::written(cluster, node).iter().any(|it| it.by_replicas && !ignored.contains(it)) {
        let position =
            member.rsplit_once('-').and_then(|(_, position)| position.parse::<u16>().ok().map(u32::from));
        let how = position.map_or_else(String::new, |position| {
            format!(
                ", in your manifest or with `kubectl scale garagecluster{} --replicas={}`",
                site.arguments(),
                position + 1
            )
        });
        return Err(Failure::with(
            code::ACT,
            format!("spec.storage.replicas requests the removal of {member}: raise it first{how}"),
        ));
    }
    let keys = RemovalRequestKind::all().map(RemovalRequestKind::key);
    if keys.clone().all(|key| node.annotation(key).is_none()) {
        return Err(Failure::with(code::NOTHING, format!("the removal of {member} is not requested")));
    }
    Ok(Plan {
        key: DRAIN,
        value: None,
        also: keys.filter(|key| *key != DRAIN).map(|key| (key, None)).collect(),
        means: format!("the removal of {member} is withdrawn"),
        then: "when it has its role back, request a proof".to_owned(),
        warnings: Vec::new(),
        cost: "",
    })
}

/// The result of an earlier removal never answers the current request.
pub(crate) fn verdict(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    let reported = cluster.condition(ConditionType::MemberRemoved);
    let requests = removal::requests(cluster, site.members());
    let is_answered = cluster.removal().is_some_and(|it| {
        it.phase == RemovalPhase::Waiting && requests.iter().any(|node| node.name_any() == it.garage_node)
    });
    match reported {
        _ if is_answered || cluster.removal_under_way().is_some() => not_yet(site, reported),
        _ if !requests.is_empty() => Verdict::Waiting("the operator has not seen the request yet".to_owned()),
        Some(reported) if reported.status == "True" => Verdict::Reached(words(reported)),
        Some(reported) => Verdict::Nothing(words(reported)),
        None => not_requested(site, "removal", "remove"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::report::tests::{cluster, id, member};

    /// A site on which the removal of `fast/kn-1` has this phase, and those of `drained` are requested.
    fn site(phase: &str, status: &str, reason: &str, drained: &[u8]) -> SiteView {
        let time = "2026-01-01T00:00:00Z";
        let current =
            json!({"member": "fast/kn-1", "garageNode": member(1).name_any(), "phase": phase, "since": time});
        let status = json!({
            "memberRemoval": {"acceptsRequests": true, "current": current},
            "conditions": [{"type": "MemberRemoved", "status": status, "reason": reason, "message": "m", "lastTransitionTime": time}],
        });
        let nodes = (1..=3).map(|n| {
            let mut node = member(n);
            node.annotations_mut()
                .extend(drained.contains(&n).then(|| (DRAIN.to_owned(), "true".to_owned())));
            node
        });
        SiteView::new(cluster(&json!({}), &status), nodes.collect())
    }

    #[test]
    fn a_finished_removal_does_not_answer_the_next_request() {
        assert!(matches!(verdict(&site("Removed", "True", "Removed", &[])), Verdict::Reached(_)));
        assert!(matches!(verdict(&site("Removed", "True", "Removed", &[2])), Verdict::Waiting(_)));
        assert!(matches!(verdict(&site("Moving", "False", "MovingData", &[1])), Verdict::Waiting(_)));
        assert!(matches!(verdict(&site("Waiting", "False", "Refused", &[1])), Verdict::Act(_)));
        assert!(matches!(verdict(&site("Withdrawn", "False", "Withdrawn", &[])), Verdict::Nothing(_)));
    }

    #[test]
    fn a_lost_member_is_named_by_its_identity_and_a_withdrawal_removes_both_annotations() {
        let site = site("Moving", "False", "MovingData", &[1]);
        let node = find(&site, "kn-1").unwrap();
        let annotations = |plan| patch(node, &plan)["metadata"]["annotations"].clone();
        assert_eq!(annotations(ask(&site, node, false).unwrap()), json!({DRAIN: "true"}));
        assert_eq!(
            annotations(ask(&site, node, true).unwrap()),
            json!({DRAIN: "true", ACKNOWLEDGE_LOST_SOURCE: id(1)})
        );
        assert_eq!(
            annotations(withdraw(&site, node).unwrap()),
            json!({DRAIN: null, ACKNOWLEDGE_LOST_SOURCE: null})
        );
        assert!(find(&site, "kn-9").unwrap_err().what.contains("fast/kn-1, fast/kn-2, fast/kn-3"));
    }

    #[test]
    fn nothing_is_requested_from_an_operator_that_would_take_it_for_another_operators_work() {
        let site = SiteView::new(cluster(&json!({}), &json!({})), vec![member(1)]);
        assert!(ask(&site, &site.nodes[0], false).unwrap_err().what.contains("members.manage=false"));
    }

    #[test]
    fn a_stopped_member_cannot_be_withdrawn() {
        let site = site("Cleaning", "False", "Cleaning", &[1]);
        assert_eq!(withdraw(&site, &site.nodes[0]).unwrap_err().code, code::ACT);
    }
}
