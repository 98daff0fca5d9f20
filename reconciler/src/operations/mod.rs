//! The decisions of each operation, and what they share: which others are open, and whether a member can be spared.

pub(crate) mod conflicts;
pub mod content;
pub mod disruption;
pub(crate) mod factor;
pub(crate) mod federation;
pub(crate) mod gateways;
pub mod health;
pub mod last_check;
pub(crate) mod layout_change;
pub mod maintenance;
pub mod off_site;
pub mod proof;
pub(crate) mod proof_input;
pub(crate) mod rebuild;
pub(crate) mod removal;
pub mod replace_disk;
pub mod rollout;
pub(crate) mod rpc_secret;
pub(crate) mod transit;
