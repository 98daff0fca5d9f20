//! What a client of a site's Kubernetes objects can know and ask for: the operator, when it takes the steps of a disk replacement,
//! and `kubectl holdfast`.
//!
//! The two share this module so that they make the same requests and read the same answers. It is not meant for other programs.

pub mod advice;
pub mod api;
pub mod backend;
pub mod content;
mod error;
pub mod machines;
pub mod notice;
pub mod pending;
pub mod request;
mod site;
pub mod verdict;
pub mod writers;

pub use self::api::Api;
pub use self::error::{Error, ErrorKind};
pub use self::site::{Inventory, SiteView};
