//! Hold and replacement together, on the objects of a whole site: the dispatch between them, their interaction with the
//! pools, the patches that are written, and an administrator's changes to the annotations.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod claims;
mod cordon;
mod external_changes;
mod factor;
mod returning;
mod scenario;
mod spent;
mod successor;
mod world;
