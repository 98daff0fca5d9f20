//! `kubectl holdfast migrate`: checks whether the sites of garage-operator can be adopted, prints the steps, and confirms the result
//! (N83). With `--back`, it does the same for the way back. It only reads, and needs neither the chart nor its CRDs.

mod back;
mod checks;
mod image;
mod installation;
mod inventory;
mod move_in;
mod network;
mod steps;
#[cfg(test)]
mod tests;
mod wait;

use std::fmt::Write as _;
use std::time::Duration;

use self::checks::Findings;
use self::inventory::Inventory;
use self::steps::{Instruction, Tools};
use crate::cli::{Operator, Target};
use crate::cluster::Cluster;
use crate::freshness::Checker;
use crate::{Failure, print};
use holdfast_terminal::code;

/// The arguments of `migrate`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Check the way back instead
    #[arg(long)]
    back: bool,
    /// Exit with code 3 unless the migration is complete
    #[arg(long)]
    verify: bool,
    /// Wait until the next step is due, something blocks the migration, or it is complete
    #[arg(long)]
    wait: bool,
    /// Maximum time to wait, such as 90s, 30m or 12h [default: no limit]
    #[arg(long, value_parser = holdfast_terminal::duration, requires = "wait")]
    timeout: Option<Duration>,
    /// The StatefulSet or the Deployment to move.
    #[command(flatten)]
    from: move_in::Origin,
    /// Where the operator is.
    #[command(flatten)]
    operator: Operator,
}

impl Arguments {
    const fn direction(&self) -> Direction {
        if self.back { Direction::Back } else { Direction::Here }
    }
}

/// How far the migration is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// Something must be resolved first.
    Blocked,
    /// There are steps to run.
    Ready,
    /// The steps were run, and the operator has yet to confirm a site.
    Adopting,
    Complete,
}

/// Which operator is to run the sites.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Here,
    Back,
}

/// The result of one check.
struct Report {
    verdict: Verdict,
    /// What is installed.
    operators: Vec<String>,
    found: Findings,
    conclusion: String,
    steps: Vec<Instruction>,
}

/// Prints the report. With `--verify`, only a complete migration is a success.
pub(crate) async fn run(api: &Cluster, target: &Target, arguments: &Arguments) -> Result<(), Failure> {
    if let Some(text) = Box::pin(move_in::requested_manifests(api, target, &arguments.from)).await? {
        return print(&text);
    }
    let check =
        async || match Box::pin(move_in::check(api, target, &arguments.from, arguments.direction())).await? {
            Some(report) => Ok(report),
            None => Box::pin(check_operators(api, target, arguments)).await,
        };
    let (report, is_due) = if arguments.wait {
        wait::until_due(arguments.timeout, check).await?
    } else {
        (check().await?, true)
    };
    print(&report.text())?;
    if !is_due {
        return Err(Failure::with(
            code::TIMEOUT,
            "no step became due in time; run this command again to wait longer",
        ));
    }
    conclude(report.verdict, arguments.verify)
}

/// Checks the migration from garage-operator, or the way back.
async fn check_operators(api: &Cluster, target: &Target, arguments: &Arguments) -> Result<Report, Failure> {
    let (direction, lease) = (arguments.direction(), arguments.operator.lease.clone());
    if target.namespace.is_some() {
        return Err(Failure::with(
            code::USAGE,
            "migrate checks all namespaces, because all sites share the CRDs and move together; leave out -n, or name what \
             runs Garage with --statefulset or --deployment",
        ));
    }
    let mut inventory = Inventory::read(api).await?;
    let has_no_site =
        inventory.cluster_crd().is_none() || inventory.has_usable_crd() && inventory.clusters.is_empty();
    if has_no_site && inventory.previous.is_empty() && inventory.webhooks.is_empty() {
        return Err(Failure::with(
            code::NOTHING,
            "found neither garage-operator nor a GarageCluster; for a Garage without an operator, use --statefulset or --deployment",
        ));
    }
    let has_sites = inventory.has_usable_crd() && !inventory.clusters.is_empty();
    if direction == Direction::Here && inventory.is_switched() && has_sites {
        // An old status confirms nothing, so the sites are read again after the operator was seen running.
        let mut sites = api.sites(None, true).await?;
        Box::pin(Checker::new(api, lease).annotate(&mut sites)).await;
        inventory = Inventory::read(api).await?;
        for site in sites {
            let notices = site
                .notices
                .iter()
                .filter(|notice| notice.is_doubt())
                .map(|notice| format!("{}: {}", site.name(), notice.message));
            inventory.doubts.extend(notices);
        }
    }
    Ok(match direction {
        Direction::Here => report(&inventory, &Tools::new(target)),
        Direction::Back => back::report(&inventory, &Tools::new(target)),
    })
}

/// The exit code of a report.
fn conclude(verdict: Verdict, verify: bool) -> Result<(), Failure> {
    match verdict {
        Verdict::Blocked => {
            Err(Failure::with(code::ACT, "resolve the blockers, then run this command again"))
        }
        Verdict::Ready | Verdict::Adopting if verify => {
            Err(Failure::with(code::ACT, "the migration is not complete"))
        }
        _ => Ok(()),
    }
}

fn report(inventory: &Inventory, tools: &Tools) -> Report {
    let found = checks::check(inventory);
    let mut steps = steps::remaining(inventory, tools);
    let (verdict, conclusion) = if !found.blockers.is_empty() {
        steps.clear();
        if inventory.previous_runs() {
            (Verdict::Blocked, "Do not migrate yet. Nothing was changed.")
        } else {
            // These block claims in the whole cluster, whatever else is wrong.
            steps.extend(steps::delete_webhooks(inventory, tools));
            (
                Verdict::Blocked,
                "garage-operator is not running, and this operator cannot take over everything. Start garage-operator again if a \
                 blocker needs it, and never run both.",
            )
        }
    } else if !steps.is_empty() {
        steps.push(tools.confirm("--verify"));
        (Verdict::Ready, "Ready to migrate. Nothing was changed. Run these steps without a pause:")
    } else if !found.decisions.is_empty() {
        (
            Verdict::Adopting,
            "The migration is not confirmed yet. Resolve what is waiting for you, then run this command again.",
        )
    } else if !found.pending.is_empty() {
        (Verdict::Adopting, "The migration is not confirmed yet. Run this command again with --wait.")
    } else {
        steps = steps::afterwards(inventory, tools);
        (Verdict::Complete, "The migration is complete.")
    };
    Report { operators: checks::operators(inventory), found, ..Report::new(verdict, conclusion, steps) }
}

/// Names and messages come from the cluster, and must not control the terminal.
fn plain(line: &str) -> String {
    line.replace(char::is_control, " ")
}

impl Report {
    fn new(verdict: Verdict, conclusion: &str, steps: Vec<Instruction>) -> Self {
        Self {
            verdict,
            operators: Vec::new(),
            found: Findings::default(),
            conclusion: conclusion.to_owned(),
            steps,
        }
    }

    fn text(&self) -> String {
        let Self { operators, found, conclusion, steps, .. } = self;
        let mut text = String::new();
        let sections: [(&str, &[String]); 6] = [
            ("Operators", operators),
            ("Sites", &found.sites),
            ("Warnings", &found.warnings),
            ("Blockers", &found.blockers),
            ("Waiting for you", &found.decisions),
            ("Not confirmed yet", &found.pending),
        ];
        for (title, lines) in sections.into_iter().filter(|(_, lines)| !lines.is_empty()) {
            let _ = writeln!(text, "{title}");
            for line in lines {
                let _ = writeln!(text, "  - {}", plain(line));
            }
            text.push('\n');
        }
        let _ = writeln!(text, "{conclusion}");
        for (index, Instruction { what, commands }) in steps.iter().enumerate() {
            let _ = writeln!(text, "\n{}. {}", index + 1, plain(what));
            for command in commands {
                let _ = writeln!(text, "     {command}");
            }
        }
        text
    }
}
