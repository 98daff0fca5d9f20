//! Gives a held member new PersistentVolumeClaims, and keeps its old volumes.
//!
//! Every step is derived from the objects as they are now, so it can be interrupted anywhere.

mod aside;
mod back;
pub mod copy;
pub mod fresh;
pub mod helper;
pub mod kept;
mod member;
pub mod plan;
mod storage;
pub mod supply;
#[cfg(test)]
mod tests;

pub use self::member::Member;
