//! What a site consists of, rendered exactly as the full operator of this API group does it, so that it can take
//! a site over or hand it over (N2).

pub mod config;
pub mod garage_toml;
pub mod labels;
pub mod pod;
pub mod services;
pub mod toml;
