//! The checks of the repository: its architecture, manual, chart, image and scripts, and the programs without a Garage site.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod admin_calls;
mod alerts;
mod architecture;
mod chart;
mod commands;
mod dashboard;
mod docs;
mod first_run;
mod image;
mod install;
mod leftovers;
mod logs;
mod manifests;
mod report;
mod schedule;
mod startup;
mod tiers;
mod traces;
