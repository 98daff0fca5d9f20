//! The Kubernetes objects that all members share: Secrets, Services, disruption budgets and the ServiceMonitor.

pub(crate) mod admin_token;
pub(crate) mod clients;
mod drain_guard;
pub(crate) mod eviction;
pub(crate) mod foreign_budget;
pub(crate) mod foreign_service;
pub(crate) mod monitoring;
pub(crate) mod objects;
pub(crate) mod owners;
pub(crate) mod rpc;
pub(crate) mod secret_data;
pub(crate) mod secrets;
