//! The request and the record of each operation, and the table that says which may run beside which.

pub mod content;
pub mod factor;
pub mod federation;
pub mod gateways;
pub mod off_site;
pub mod operation;
pub mod rebuild;
pub mod remedies;
pub mod removal;
pub mod replace_disk;
pub mod requests;
pub mod rollout;
pub mod rpc_secret;
pub mod schedule;
pub mod transit;
