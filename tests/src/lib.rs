//! The test environment (the "bed") and the suites that run in it.
//!
//! It runs a real Kubernetes control plane, real Garage processes, and the operator installed from its chart, in private
//! namespaces. It needs no cluster, container runtime or root. Every process ends with the environment.

pub mod admission_api;
pub mod admission_cases;
pub mod agent;
pub mod balancer;
pub mod bed;
pub mod chart;
pub mod claims;
mod cpu;
pub mod deadline;
pub mod demo;
pub mod error;
pub mod http;
pub mod idle;
pub mod load;
pub mod markdown;
pub mod mock_cluster;
pub mod network;
pub mod operator;
pub mod ordinary;
pub mod plugin;
pub mod policies;
pub mod population;
pub mod prometheus;
pub mod proxy;
pub mod queries;
pub mod repairs;
pub mod roles;
pub mod secrets;
pub mod service;
pub mod site;
pub mod soak;
pub mod suite;
pub mod times;
pub mod tls;
pub mod webhook_client;

pub use error::{Error, Result};
