//! The tests of the public interface and of the generated files.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod admission;
mod budget;
mod crd;
mod lists;
mod names;
mod reference;
mod releases;
