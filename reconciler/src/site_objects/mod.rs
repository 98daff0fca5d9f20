//! Reads the objects of a site from Kubernetes.

pub mod caches;
pub mod load;
pub(crate) mod node_interest;
