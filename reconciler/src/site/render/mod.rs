//! Renders a site's objects exactly as garage-operator does, so that a site can move between the two operators (N2).

pub mod config;
pub(crate) mod disk_check;
mod disk_watch;
pub mod engine;
pub(crate) mod garage_toml;
pub mod labels;
pub mod pod;
pub mod services;
pub(crate) mod sub_paths;

/// The empty volume that takes the place of the ServiceAccount's token in a container.
const NO_TOKEN: &str = "holdfast-no-token";
