//! The desired state: the validated spec, and its comparison with existing objects.

pub(crate) mod compare;
mod garage_config;
pub(crate) mod model;
pub(crate) mod spec;
pub(crate) mod template;
pub(crate) mod toml;
