//! The subcommands other than `serve`.

pub(crate) mod check_disks;
pub(crate) mod choose_engine;
pub(crate) mod convert;
pub(crate) mod copy;
pub(crate) mod crds;
pub(crate) mod disk_task;
pub(crate) mod lint;
pub(crate) mod live;
pub(crate) mod postpone;
pub(crate) mod switch_layout;
pub(crate) mod watch_disks;
