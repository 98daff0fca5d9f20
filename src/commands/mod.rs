//! Subcommands that run once and exit.

pub mod check_disks;
pub mod choose_engine;
pub mod convert;
pub mod crds;
pub mod disk_task;
pub mod lint;
pub mod live;
pub mod postpone;
pub mod switch_layout;
