//! The unserved `v1alpha1` in a ConversionReview (C11).
//!
//! No client can use this version, but the API server still asks for it: for its watch cache, for objects that were stored in it,
//! and for field managers that last wrote in it. Its fields are those of v1beta1, so it is converted as v1beta1 with another name.

use super::raw::{Converter, Failed};
use super::scan::Scanner;
use super::{ConvertError, Problem, Version};

/// Its `apiVersion`.
const V1ALPHA1: &str = "garage.rajsingh.info/v1alpha1";

/// A version that the API server may ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Desired {
    Served(Version),
    V1alpha1,
}

impl Desired {
    pub(super) fn from_api_version(api_version: &str) -> Option<Self> {
        let served = Version::from_api_version(api_version).map(Self::Served);
        served.or_else(|| (api_version == V1ALPHA1).then_some(Self::V1alpha1))
    }
}

/// Converts the value at the scanner's position. On an error `out` is unchanged.
pub(super) fn convert_next(
    converter: &mut Converter,
    scanner: &mut Scanner<'_>,
    to: Desired,
    out: &mut Vec<u8>,
) -> Result<(), Failed> {
    match to {
        Desired::Served(to) => to_served(converter, scanner, to, out),
        Desired::V1alpha1 => {
            let mut flat = Vec::new();
            to_served(converter, scanner, Version::V1beta1, &mut flat)?;
            converter.rename_version(&flat, V1ALPHA1, out).map_err(Failed::Text)
        }
    }
}

fn to_served(
    converter: &mut Converter,
    scanner: &mut Scanner<'_>,
    to: Version,
    out: &mut Vec<u8>,
) -> Result<(), Failed> {
    let start = scanner.pos;
    match converter.convert_next(scanner, to, out) {
        Err(Failed::Object(ConvertError { problem: Problem::UnknownVersion(from), .. }))
            if from == V1ALPHA1 =>
        {
            let (object, mut flat) = (scanner.slice(start, scanner.pos), Vec::new());
            converter
                .rename_version(object, Version::V1beta1.api_version(), &mut flat)
                .map_err(Failed::Text)?;
            converter.convert(&flat, to, out).map_err(Failed::Object)
        }
        other => other,
    }
}
