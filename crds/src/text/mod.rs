//! Reads and writes text: arguments, encodings, JSON, lists, manifests, shell words, quantities and versions.

pub mod argument;
pub mod encoding;
pub mod json;
pub(crate) mod lenient;
pub mod list;
pub mod manifest;
pub mod shell;
pub mod units;
pub mod version;
