//! `kubectl holdfast migrate`: checks whether the sites of garage-operator can be adopted, prints the steps, and confirms the result
//! (N83). It only reads, and needs neither the chart nor its CRDs.

mod checks;
mod inventory;
mod steps;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use self::checks::Findings;
use self::inventory::Inventory;
use self::steps::{Step, Tools};
use crate::cli::Target;
use crate::cluster::Cluster;
use crate::freshness::Checker;
use crate::operator::LeaseName;
use crate::{Failure, code, print};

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

/// Prints the report. With `verify`, only a complete migration is a success.
pub async fn run(
    api: &Cluster,
    target: &Target,
    verify: bool,
    lease: Option<LeaseName>,
) -> Result<(), Failure> {
    if target.namespace.is_some() {
        return Err(Failure::with(
            code::USAGE,
            "migrate checks all namespaces, because all sites share the CRDs and move together; leave out -n",
        ));
    }
    let mut inventory = Inventory::read(api).await?;
    let has_no_site =
        inventory.cluster_crd().is_none() || inventory.has_usable_crd() && inventory.clusters.is_empty();
    if has_no_site && inventory.previous.is_empty() && inventory.webhooks.is_empty() {
        return Err(Failure::with(code::NOTHING, "found neither garage-operator nor a GarageCluster"));
    }
    if inventory.is_switched() && inventory.has_usable_crd() && !inventory.clusters.is_empty() {
        // An old status confirms nothing, so the sites are read again after the operator was seen running.
        let mut sites = api.sites(None, true).await?;
        Box::pin(Checker::new(api, lease).annotate(&mut sites)).await;
        inventory = Inventory::read(api).await?;
        for site in sites {
            let notices = site.notices.iter().map(|notice| format!("{}: {}", site.name(), notice.message));
            inventory.doubts.extend(notices);
        }
    }
    let (verdict, text) = report(&inventory, &Tools::new(target));
    print(&text)?;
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

fn report(inventory: &Inventory, tools: &Tools) -> (Verdict, String) {
    let Findings { sites, blockers, warnings, pending } = checks::check(inventory);
    let steps = steps::remaining(inventory, tools);
    let verdict = if !blockers.is_empty() {
        Verdict::Blocked
    } else if !steps.is_empty() {
        Verdict::Ready
    } else if pending.is_empty() {
        Verdict::Complete
    } else {
        Verdict::Adopting
    };
    let mut text = String::new();
    for (title, lines) in [
        ("Operators", &checks::operators(inventory)),
        ("Sites", &sites),
        ("Warnings", &warnings),
        ("Blockers", &blockers),
        ("Not confirmed yet", &pending),
    ] {
        if !lines.is_empty() {
            let _ = writeln!(text, "{title}");
            for line in lines {
                // Names and messages come from the cluster, and must not control the terminal.
                let _ = writeln!(text, "  - {}", line.replace(char::is_control, " "));
            }
            text.push('\n');
        }
    }
    text.push_str(match verdict {
        Verdict::Blocked if inventory.previous_runs() => "Do not migrate yet. Nothing was changed.\n",
        Verdict::Blocked => {
            "garage-operator is not running, and this operator cannot take over everything. Start garage-operator again if a blocker \
             needs it, and never run both.\n"
        }
        Verdict::Ready => "Ready to migrate. Nothing was changed. Run these steps without a pause:\n",
        Verdict::Adopting => "The migration is not confirmed yet. Run this command again in a minute.\n",
        Verdict::Complete => "The migration is complete.\n",
    });
    let steps = match verdict {
        Verdict::Ready => [steps, vec![steps::confirm(tools)]].concat(),
        // These block claims in the whole cluster, whatever else is wrong.
        Verdict::Blocked if !inventory.previous_runs() => steps::delete_webhooks(inventory, tools, &[]),
        Verdict::Complete => steps::afterwards(inventory, tools),
        Verdict::Blocked | Verdict::Adopting => Vec::new(),
    };
    for (index, Step { what, commands }) in steps.iter().enumerate() {
        let _ = writeln!(text, "\n{}. {what}", index + 1);
        for command in commands {
            let _ = writeln!(text, "     {command}");
        }
    }
    (verdict, text)
}
