//! The state inside Garage: the layout, connections between peers, and the background workers.

pub(crate) mod connect;
pub(crate) mod disk_check;
pub(crate) mod layout;
pub(crate) mod layout_file;
pub mod lifecycle;
pub(crate) mod lifecycle_guard;
pub mod speed;
pub(crate) mod workers;
