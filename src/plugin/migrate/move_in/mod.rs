//! `kubectl holdfast migrate --statefulset NAME` and `--deployment NAME`: moves a Garage that runs without an operator, such as that of
//! a Helm chart, to this operator (N176). It only reads, and derives the next step from what it finds.

mod access;
mod back;
mod checks;
mod config;
mod controller;
mod facts;
mod fence;
mod garage;
mod manifests;
mod members;
mod removal;
mod services;
mod steps;
#[cfg(test)]
mod tests;
mod workload;

use clap::{Args, ValueEnum};

use self::controller::Controller;
use self::facts::Facts;
use super::steps::Tools;
use super::{Direction, Report, Verdict};
use crate::Failure;
use crate::cli::Target;
use crate::cluster::Cluster;
use holdfast_terminal::code;

/// The arguments of `migrate` for a StatefulSet or a Deployment.
#[derive(Debug, Args)]
pub(crate) struct Origin {
    /// Move the Garage that this StatefulSet runs, such as that of Garage's Helm chart
    #[arg(long = "statefulset", value_name = "NAME", group = "workload")]
    stateful_set: Option<String>,
    /// Move the Garage that this Deployment runs
    #[arg(long, value_name = "NAME", group = "workload")]
    deployment: Option<String>,
    /// Name of the new GarageCluster [default: the Helm release, or else the StatefulSet or the Deployment]
    #[arg(long, requires = "workload")]
    name: Option<String>,
    /// Print these manifests instead of the report
    #[arg(long, value_enum, requires = "workload", conflicts_with_all = ["back", "verify", "wait"])]
    print: Option<Manifests>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Manifests {
    /// The GarageCluster and its GarageNodes
    Site,
    /// The admission policies that keep the old Pods from returning; do not put them into Git
    Policies,
    /// A GarageBucket and a GarageKey for each bucket and key, with deletionPolicy: Retain
    Buckets,
}

impl Origin {
    /// `None` if it names nothing.
    async fn read(&self, api: &Cluster, target: &Target) -> Result<Option<Facts>, Failure> {
        let (kind, name) = match (&self.stateful_set, &self.deployment) {
            (Some(name), _) => (Controller::StatefulSet, name),
            (None, Some(name)) => (Controller::Deployment, name),
            (None, None) => return Ok(None),
        };
        if target.all_namespaces {
            let why = format!("select the namespace of the {kind} with -n, and leave out -A");
            return Err(Failure::with(code::USAGE, why));
        }
        Box::pin(Facts::read(api, target, kind, name, self.name.as_deref())).await.map(Some)
    }
}

/// The report, if a StatefulSet or a Deployment is named.
pub(super) async fn check(
    api: &Cluster,
    target: &Target,
    from: &Origin,
    direction: Direction,
) -> Result<Option<Report>, Failure> {
    Ok(from.read(api, target).await?.map(|facts| steps::report(&facts, &Tools::new(target), direction).0))
}

/// What `--print` asks for, if anything.
pub(super) async fn requested_manifests(
    api: &Cluster,
    target: &Target,
    from: &Origin,
) -> Result<Option<String>, Failure> {
    let Some(which) = from.print else { return Ok(None) };
    let Some(facts) = from.read(api, target).await? else { return Ok(None) };
    let text = match which {
        Manifests::Buckets => Some(Box::pin(access::print(&facts, target)).await?),
        // The policies only protect, so a blocker does not withhold them.
        Manifests::Policies => fence::manifests(&facts),
        Manifests::Site => {
            let (report, text) = steps::report(&facts, &Tools::new(target), Direction::Here);
            text.filter(|_| report.verdict != Verdict::Blocked)
        }
    };
    match text {
        Some(_) => Ok(text),
        None if facts.object.is_none() => Err(Failure::with(
            code::NOTHING,
            format!(
                "{} {} is gone, so nothing describes the site any longer; use `kubectl get` for its objects",
                facts.kind, facts.name
            ),
        )),
        None => {
            Err(Failure::with(code::ACT, "there are blockers; run this command without --print to see them"))
        }
    }
}
