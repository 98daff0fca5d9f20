//! Code that only tests and benchmarks use: the simulation, the models and the fixtures.

#[cfg(test)]
pub(crate) mod fixtures;
#[cfg(test)]
mod models;
pub mod sim;
