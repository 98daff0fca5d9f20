//! Changes to running members: their image, configuration and tokens, and the guards on each.

pub(crate) mod adoption;
pub(crate) mod engine;
pub(crate) mod factor_change;
pub(crate) mod image;
mod mounted;
pub(crate) mod rollout_facts;
pub(crate) mod rpc_timeout;
pub(crate) mod running_config;
pub(crate) mod snapshot_default;
pub(crate) mod tokens;
pub(crate) mod upgrade;
