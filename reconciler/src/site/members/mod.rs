//! The members of a site: their records, identities and processes, and whether they would start again.

pub(crate) mod disk_check;
pub(crate) mod disk_watch;
pub mod identity;
pub(crate) mod keys;
pub(crate) mod last_run;
pub(crate) mod member;
pub(crate) mod moved_in;
pub(crate) mod obstacle;
pub mod record;
pub(crate) mod removed;
pub(crate) mod scheduling;
pub(crate) mod startup;
