#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod flow;
mod heir;
mod simulation;
mod site;
mod transit;
mod world;
