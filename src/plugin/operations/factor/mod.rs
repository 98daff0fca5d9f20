//! `raise-factor`: requests a higher replication factor, or rolls that back, and the verdict of `wait --for factor`.

use holdfast_crds::names::annotation::cluster::RAISE_FACTOR;
use holdfast_crds::operations::factor::{FactorPhase, FactorRequest, fit};
use holdfast_crds::operations::removal;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::claims::{group_size, is_manual};
use holdfast_crds::text::units::count;
use serde_json::{Value, json};

use crate::cli::{Goal, WaitFlags};
use crate::cluster::{Cluster, SiteView};
use crate::operands::OfSite;
use crate::verdict::{self, Verdict, not_yet, words};
use crate::{Failure, print, report, request, wait};
use holdfast_reconciler::site_requests::writers;
use holdfast_terminal::code;

/// The command line.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    of: OfSite,
    /// The factor that the members run with
    #[arg(long, value_name = "FACTOR", required_unless_present = "roll_back")]
    from: Option<u8>,
    /// The higher factor
    #[arg(long, value_name = "FACTOR", required_unless_present = "roll_back")]
    to: Option<u8>,
    /// The new size of the default group [default: as many more members as the factor needs]
    #[arg(long, value_name = "MEMBERS")]
    replicas: Option<u8>,
    /// Withdraw the request and return to the old factor. This is possible until the new layout is applied
    #[arg(long, conflicts_with_all = ["from", "to", "replicas"])]
    roll_back: bool,
    /// Do not ask. This confirms the downtime, and that you have a backup
    #[arg(short = 'y', long)]
    yes: bool,
    /// Check the site and show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitFlags,
}

/// One change of the GarageCluster.
#[derive(Debug, PartialEq, Eq)]
struct Edit {
    request: Option<FactorRequest>,
    factor: u8,
    replicas: Option<usize>,
    /// What it does.
    text: String,
}

/// Runs the command.
pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let name = arguments.of.site(api).await?;
    let site = Box::pin(api.site(&name)).await?;
    let edit = match arguments.from.zip(arguments.to) {
        Some((from, to)) => {
            let request = format!("{from}-to-{to}")
                .parse()
                .map_err(|error| Failure::with(code::USAGE, format!("{error}")))?;
            raise(&site, request, arguments.replicas.map(usize::from))?
        }
        None => Some(roll_back(&site)?),
    };
    match edit {
        Some(edit) => {
            let asks = edit.request.is_some() && !arguments.yes && !arguments.dry_run;
            perform(api, &site, &edit, asks, arguments.dry_run).await?;
        }
        None => print(&format!("{}: this change is already requested\n", site.name()))?,
    }
    if arguments.dry_run {
        return Ok(());
    }
    wait::after_request(api, &name, Goal::Factor, &arguments.wait).await
}

/// `withdraw raise-replication-factor`, while the factor has to return with it.
pub(crate) async fn withdraw(api: &Cluster, site: &SiteView, dry_run: bool) -> Result<(), Failure> {
    perform(api, site, &roll_back(site)?, false, dry_run).await
}

async fn perform(
    api: &Cluster,
    site: &SiteView,
    edit: &Edit,
    asks: bool,
    dry_run: bool,
) -> Result<(), Failure> {
    let name = site.cluster.metadata.name.as_deref().unwrap_or_default();
    print(&format!("{}: {}\n", site.name(), edit.text))?;
    api.patch_site(name, &edit.patch(site), true).await?;
    if let Some(manager) = writers::manages_spec(&site.cluster) {
        return Err(Failure::expected(
            code::ACT,
            format!(
                "Nothing was changed, because {manager:?} applies the spec and would undo this. The checks passed, so make this change in \
                 its manifest, in one commit:\n{}",
                edit.in_manifest()
            ),
        ));
    }
    if dry_run {
        return print("Dry run: nothing was changed.\n");
    }
    if asks {
        request::ask("\nYou confirm the downtime, and that you have a backup.")?;
    }
    api.patch_site(name, &edit.patch(site), false).await?;
    print(&format!(
        "Requested. If you keep a manifest, change it too:\n{}  next: run `kubectl holdfast wait{} --for factor`\n",
        edit.in_manifest(),
        site.arguments()
    ))
}

impl Edit {
    /// Admission checks it against the object as it is by then.
    fn patch(&self, site: &SiteView) -> Value {
        let mut patch = json!({
            "metadata": {"uid": site.cluster.metadata.uid, "annotations": {RAISE_FACTOR: self.request.map(|it| it.to_string())}},
            "spec": {"replication": {"factor": self.factor}},
        });
        if let Some(replicas) = self.replicas {
            patch["spec"]["storage"] = json!({"replicas": replicas});
        }
        patch
    }

    fn in_manifest(&self) -> String {
        let annotation = match self.request {
            Some(request) => format!("add the annotation {RAISE_FACTOR}: {request}"),
            None => format!("remove the annotation {RAISE_FACTOR}"),
        };
        let replicas = self.replicas.map(|replicas| format!("  set spec.storage.replicas to {replicas}\n"));
        format!(
            "  {annotation}\n  set spec.replication.factor to {}\n{}",
            self.factor,
            replicas.unwrap_or_default()
        )
    }
}

fn members(site: &SiteView) -> Vec<&GarageNode> {
    site.members().collect()
}

/// `None` if exactly this is requested already.
fn raise(site: &SiteView, request: FactorRequest, replicas: Option<usize>) -> Result<Option<Edit>, Failure> {
    let FactorRequest { from, to } = request;
    if site.cluster.factor_request().and_then(Result::ok) == Some(request) && replicas.is_none() {
        return Ok(None);
    }
    let refuse = |why: String| {
        Failure::with(code::ACT, format!("the factor of {} cannot be raised: {why}", site.name()))
    };
    if let Some(change) = site.cluster.factor_change_under_way() {
        return Err(refuse(format!("{}; wait until that has ended", change.describe())));
    }
    let (nodes, group) = (members(site), group_size(&site.cluster.spec));
    let missing = usize::from(to).saturating_sub(nodes.len());
    if replicas.is_some_and(|replicas| replicas < group || is_manual(&site.cluster.spec)) {
        return Err(Failure::with(
            code::USAGE,
            format!("--replicas can only enlarge the default group, which has {group} members"),
        ));
    }
    let replicas = replicas.or((group > 0 && missing > 0).then_some(group + missing));
    let mut cluster = site.cluster.clone();
    cluster.spec.replication.get_or_insert_default().factor = Some(to.into());
    if let Some((tier, replicas)) = cluster.spec.storage.as_mut().zip(replicas) {
        tier.replicas = i32::try_from(replicas).ok();
    }
    let all = fit::check_site(&cluster, &nodes, request, false).map_err(refuse)?;
    let text = format!(
        "raise the replication factor from {from} to {to}, on {} ({} new) in {}.\n\
         \x20 1. Prove the site, and take a metadata snapshot of each member.\n\
         \x20 2. Restart all members with factor {to}, keeping their old layout files, and apply a new layout. Until then you can roll back.\n\
         \x20 3. Serve clients again once the metadata has synced, and prove the new copies.\n\
         Downtime: {}. Stop the writers if you can, or you may have to clean up interrupted uploads.\n{}.",
        count(all.len(), "member"),
        all.len() - nodes.len(),
        count(fit::zones(&all), "zone"),
        fit::downtime(&cluster, request, all.len()),
        fit::UNSUPPORTED
    );
    Ok(Some(Edit { request: Some(request), factor: to, replicas, text }))
}

/// The request that the operator has not taken past the point of no return.
pub(crate) fn reversible(cluster: &GarageCluster) -> Option<FactorRequest> {
    let request = cluster.factor_request()?.ok()?;
    match cluster.factor_change().filter(|change| change.phase.is_open()) {
        Some(change) => change.phase.is_reversible().then_some(request),
        None => (removal::fit::factor(cluster) == usize::from(request.from)).then_some(request),
    }
}

fn roll_back(site: &SiteView) -> Result<Edit, Failure> {
    let Some(FactorRequest { from, to }) = reversible(&site.cluster) else {
        return Err(
            match site
                .cluster
                .factor_change()
                .filter(|it| (FactorPhase::Applying..=FactorPhase::Completed).contains(&it.phase))
            {
                Some(change) => Failure::with(
                    code::ACT,
                    format!(
                        "factor {} cannot be rolled back in phase {}, because its layout may be applied",
                        change.to, change.phase
                    ),
                ),
                None => Failure::with(
                    code::NOTHING,
                    format!("{} has no change of the factor to roll back", site.name()),
                ),
            },
        );
    };
    // The members that were added for the change would otherwise take data under the old factor.
    let has_role = |node: &&GarageNode| node.status.as_ref().is_some_and(|status| status.in_layout);
    let last = site.members().filter(has_role).filter_map(|node| removal::ordinal(&site.cluster, node)).max();
    let replicas = last.map(|last| last + 1).filter(|needed| *needed < group_size(&site.cluster.spec));
    let removed = if replicas.is_some() { ", and remove the members that were added for it" } else { "" };
    Ok(Edit {
        request: None,
        factor: from,
        replicas,
        text: format!("withdraw the change to factor {to}, return to {from}{removed}."),
    })
}

/// While all members restart, the other conditions advise steps that would be wrong. The change itself comes first instead.
pub(crate) fn lead(cluster: &GarageCluster, conditions: &mut [report::Condition]) {
    let is_interrupted = |phase: FactorPhase| {
        phase.is_closed() || matches!(phase, FactorPhase::Opening | FactorPhase::RollingBack)
    };
    let own = ConditionType::ReplicationFactorRaised.as_str();
    let is_working = conditions.iter().any(|it| it.kind == own && it.weight == Some(Urgency::Working));
    if !is_working || !cluster.factor_change().is_some_and(|change| is_interrupted(change.phase)) {
        return;
    }
    for condition in conditions.iter_mut().filter(|it| it.kind != own && it.weight == Some(Urgency::Waiting))
    {
        condition.next = Some(format!("Nothing: this is expected while the members restart. See {own}."));
        (condition.weight, condition.urgency) = (Some(Urgency::Working), Some(Urgency::Working.word()));
    }
    conditions.sort_by_key(|it| it.kind != own);
}

/// The verdict of `wait --for factor`.
pub(crate) fn verdict(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    let (request, change) = (cluster.factor_request().and_then(Result::ok), cluster.factor_change());
    let reported = cluster.condition(ConditionType::ReplicationFactorRaised);
    let is_unseen = reported.is_none_or(|it| it.observed_generation < cluster.metadata.generation);
    match change.map(|change| (change.phase, change.request())) {
        None if request.is_none() => {
            Verdict::Nothing("no change of the replication factor is requested".to_owned())
        }
        Some((FactorPhase::Completed, done)) if request.is_none_or(|it| it == done) => {
            Verdict::Reached(reported.map_or_default(words))
        }
        Some((FactorPhase::RolledBack, undone)) if request.is_none_or(|it| it.to == undone.from) => {
            Verdict::Reached(reported.map_or_default(words))
        }
        Some((FactorPhase::Completed | FactorPhase::RolledBack, _)) | None if is_unseen => {
            Verdict::Waiting("the operator has not seen the request yet".to_owned())
        }
        // Only the proof knows whether it needs an administrator. Blocks are expected to be missing while they are copied.
        Some((FactorPhase::Proving | FactorPhase::Verifying, _)) => {
            match (verdict::evaluate(site, Goal::Redundancy), not_yet(site, reported)) {
                (Verdict::Act(message), _) => Verdict::Act(message),
                (_, own) => own,
            }
        }
        _ => not_yet(site, reported),
    }
}

#[cfg(test)]
mod tests;
