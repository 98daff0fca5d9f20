//! `kubectl holdfast migrate --statefulset NAME`: moves a Garage that a StatefulSet runs, such as that of its Helm chart, to this
//! operator (N176). It only reads, and derives the next step from what it finds.

mod access;
mod back;
mod checks;
mod config;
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

use self::facts::Facts;
use super::steps::Tools;
use super::{Direction, Verdict, conclude, render};
use crate::cli::Target;
use crate::cluster::Cluster;
use crate::{Failure, print};
use holdfast_terminal::code;

/// The arguments of `migrate` for a StatefulSet.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Move the Garage that this StatefulSet runs, such as that of Garage's Helm chart
    #[arg(long = "statefulset", value_name = "NAME")]
    pub stateful_set: Option<String>,
    /// Name of the new GarageCluster [default: the Helm release, or else the StatefulSet]
    #[arg(long, requires = "stateful_set")]
    name: Option<String>,
    /// Print these manifests instead of the report
    #[arg(long, value_enum, requires = "stateful_set", conflicts_with_all = ["back", "verify"])]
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

/// Prints the report or the manifests. With `verify`, only a complete move is a success.
pub(crate) async fn run(
    api: &Cluster,
    target: &Target,
    name: &str,
    arguments: &Arguments,
    direction: Direction,
    verify: bool,
) -> Result<(), Failure> {
    if target.all_namespaces {
        return Err(Failure::with(
            code::USAGE,
            "select the namespace of the StatefulSet with -n, and leave out -A",
        ));
    }
    let facts = Box::pin(Facts::read(api, target, name, arguments.name.as_deref())).await?;
    if arguments.print == Some(Manifests::Buckets) {
        return print(&Box::pin(access::print(&facts, target)).await?);
    }
    let report = steps::report(&facts, &Tools::new(target), direction);
    if arguments.print.is_none() {
        print(&render(&[], &report.found, &report.conclusion, &report.steps))?;
        return conclude(report.verdict, verify);
    }
    // The policies only protect, so a blocker does not withhold them.
    let manifests = if arguments.print == Some(Manifests::Policies) {
        fence::manifests(&facts)
    } else {
        report.manifests.filter(|_| report.verdict != Verdict::Blocked)
    };
    match manifests {
        Some(text) => print(&text),
        None if facts.set.is_none() => Err(Failure::with(
            code::NOTHING,
            format!(
                "StatefulSet {name} is gone, so nothing describes the site any longer; use `kubectl get` for its objects"
            ),
        )),
        None => {
            Err(Failure::with(code::ACT, "there are blockers; run this command without --print to see them"))
        }
    }
}
