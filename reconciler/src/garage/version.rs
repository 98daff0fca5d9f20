//! Versions of Garage. Admission reads them too, so they are defined in `holdfast_crds`.

pub use holdfast_crds::version::{Version, repository, tag};
