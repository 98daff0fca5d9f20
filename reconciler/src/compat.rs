//! The paths and names of earlier releases. New code uses the modules that they point to.

pub mod pool;

pub use crate::controllers::cluster as controller;
pub use crate::maintenance::member as serviced;
pub use crate::maintenance::{hold, refill};
#[cfg(any(test, feature = "simulation"))]
pub use crate::testing::sim;
pub use crate::{load as reading, maintenance as service, requeue as pace};
