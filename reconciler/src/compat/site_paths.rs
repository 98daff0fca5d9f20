//! The earlier paths within [`crate::site`], which re-exports them.

pub use crate::site::SitePlan as PoolStep;
pub use crate::site::desired::{compare, model, spec};
pub use crate::site::members::{identity, record};
pub use crate::site::resources::eviction;
pub use crate::site::runtime::{layout, lifecycle, speed};

/// Moved to `site::resources`.
pub mod clients {
    pub use crate::site::render::services::{SERVES, Selection};
    pub use crate::site::resources::clients::*;
}

/// Moved to `site::report`.
pub mod condition {
    pub use crate::site::problem::{Condition, Problem};
    pub use crate::site::report::condition::*;
}

/// Moved to `site::updates`.
pub mod image {
    pub use crate::site::pods::{garage_image as of_garage, was_started};
    pub use crate::site::updates::image::*;
}

/// Moved to `site::resources`.
pub mod secrets {
    pub use crate::site::render::pod::{Mounted, SecretFile};
    pub use crate::site::resources::secrets::*;
}

/// Moved to `site::report`.
pub mod status {
    pub use crate::site::pods::is_ready;
    pub use crate::site::report::status::*;
}

impl record::Record {
    /// The annotation with which another operator works on this member.
    pub fn other_hand(&self) -> Option<&'static str> {
        self.external_operation()
    }
}
