//! The one typed model of `garage.rajsingh.info`: types, names, validation rules, conversion.
//!
//! No I/O, no clock, no client. The webhook and the reconciler share it, so that a rule exists once.

pub mod buckets;
pub mod ids;
pub mod lint;
pub mod names;
pub mod operations;
pub mod reports;
pub mod resources;
pub mod storage;
pub mod stored;
pub mod text;
pub mod validate;
