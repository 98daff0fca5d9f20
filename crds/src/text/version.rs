//! Versions of Garage, as its processes and its images write them.

use std::fmt;

/// Follows "Garage VERSION, " in a warning about a version that is not [tested](Version::is_tested).
pub const UNTESTED: &str = "a major version that garage-holdfast is not tested with, so its safety checks may be wrong: use \
     Garage 2, or a release of garage-holdfast that supports this version";

/// The numbers of a version, as many as were written: `v2.5` of an image stands for every 2.5.x.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(Vec<u32>);

impl Version {
    /// Parses `cargo:2.5.0`, `v2.5.0` or `2.5.0-12-g0123abc`. Returns `None` if the text has no version.
    pub fn parse(text: &str) -> Option<Self> {
        let written = text.rsplit(':').next().unwrap_or(text).trim_start_matches('v');
        let parts = written.split(['.', '-', '+']).take(3);
        let numbers: Vec<u32> = parts.map_while(|part| part.parse().ok()).collect();
        (numbers.len() > 1).then_some(Self(numbers))
    }

    /// Parses an image's tag. Returns `None` if it has no version, as with `latest` or only a digest.
    pub fn of_image(image: &str) -> Option<Self> {
        Self::parse(tag(image)?)
    }

    /// Whether it is this minor release or a later one.
    pub fn is_from(&self, major: u32, minor: u32) -> bool {
        self.0.as_slice() >= [major, minor].as_slice()
    }

    /// Whether this release is tested with its major version. The chart's webhook condition repeats the number.
    pub fn is_tested(&self) -> bool {
        self.0.first() == Some(&2)
    }

    /// Whether members of both can work together: Garage says so of those with the same first number.
    pub fn works_with(&self, other: &Self) -> bool {
        self.0.first() == other.0.first()
    }

    /// Whether it certainly is an older one.
    pub fn is_before(&self, other: &Self) -> bool {
        let named = self.0.len().min(other.0.len());
        self.0[..named] < other.0[..named]
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers: Vec<String> = self.0.iter().map(u32::to_string).collect();
        f.write_str(&numbers.join("."))
    }
}

/// Repository of an image, without tag and digest.
pub fn repository(image: &str) -> &str {
    let named = image.split('@').next().unwrap_or(image);
    tag(image).and_then(|tag| named.strip_suffix(tag)?.strip_suffix(':')).unwrap_or(named)
}

/// Tag of an image. A registry's port is none.
pub fn tag(image: &str) -> Option<&str> {
    let named = image.split('@').next()?;
    named.rsplit('/').next()?.split_once(':').map(|(_, tag)| tag)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_version_is_read_as_garage_and_as_its_images_write_it() {
        for text in ["cargo:2.5.0", "v2.5.0", "2.5.0-12-g0123abc", "git:v2.5.0"] {
            assert_eq!(Version::parse(text).unwrap().to_string(), "2.5.0", "{text}");
        }
        for image in ["dxflrs/garage:v2.5.0", "registry.example:5000/garage:2.5.0@sha256:00ff"] {
            assert_eq!(Version::of_image(image).unwrap().to_string(), "2.5.0", "{image}");
        }
        for image in [
            "garage",
            "registry.example:5000/garage",
            "garage:latest",
            "garage@sha256:00ff",
            "garage:20261201",
        ] {
            assert_eq!(Version::of_image(image), None, "{image}");
        }
    }

    #[test]
    fn a_version_that_leaves_numbers_out_is_not_older_than_one_of_its_own() {
        let version = |text| Version::parse(text).unwrap();
        assert!(version("2.0.0").is_before(&version("2.5.0")));
        assert!(version("2.4").is_before(&version("2.5.0")));
        assert!(!version("2.5").is_before(&version("2.5.3")));
        assert!(!version("2.10.0").is_before(&version("2.9.1")));
    }

    #[test]
    fn a_repository_is_distinguished_from_tag_digest_and_port() {
        assert_eq!(
            repository("registry.example:5000/garage:v2.5.0@sha256:00ff"),
            "registry.example:5000/garage"
        );
        assert_eq!(repository("registry.example:5000/garage"), "registry.example:5000/garage");
    }
}
