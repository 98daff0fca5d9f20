//! The controllers, one for each kind that the operator reconciles.

pub mod cluster;
