//! The replacement of a member's disks: its request, its confirmations, its record, and the volumes that it keeps.

mod kept;
mod record;
mod request;
pub mod successor;
mod swap;
#[cfg(test)]
mod tests;

pub use self::kept::{KeptRecord, RETAIN};
pub use self::record::{Record, Step, VolumeOfClaim};
pub(crate) use self::request::check_confirmation;
pub use self::request::{DiskRequest, Question};
pub use self::swap::{METADATA, Selection, Swap, is_storage};
