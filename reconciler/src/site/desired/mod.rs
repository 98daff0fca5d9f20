//! The desired state: the validated spec, and its comparison with existing objects.

pub mod compare;
mod garage_config;
pub mod model;
pub mod spec;
pub(crate) mod template;
pub mod toml;
