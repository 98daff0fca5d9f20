//! `replace-claims`: gives a held member new PersistentVolumeClaims, and keeps its old volumes.
//!
//! Every step is derived from the objects as they are now, so an interrupted command continues when it is run again.

pub mod back;
pub mod fresh;
pub mod helper;
pub mod kept;
mod member;
mod plan;
mod run;
#[cfg(test)]
mod sharing_tests;
mod storage;
pub mod supply;
#[cfg(test)]
mod tests;

pub use plan::{METADATA, Selection};
pub use run::{Options, access, disk_job, replace, set_aside};
