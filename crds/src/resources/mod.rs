//! The custom resources, their schemas and their conversion.

pub mod convert;
pub mod crd;
pub mod extras;
pub mod managers;
pub mod merge;
pub mod node;
pub mod parse;
pub mod reference;
pub(crate) mod schema;
pub mod spec;
pub mod support;
pub(crate) mod v1beta1;
pub mod v1beta2;
