//! V22: warns about an image whose tag has no Garage version, or an untested one.

use super::about::{About, Warning};
use super::view::ClusterView;
use crate::ids::Quoted;
use crate::text::version::{UNTESTED, Version};

/// The warning for a site with members whose `spec.image` is set to such an image.
pub(super) fn warning(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>) -> Option<Warning> {
    let has_members = !new.pools.is_empty() || new.declares_claims();
    let image = new.image.as_deref().filter(|image| !image.is_empty() && has_members)?;
    let is_changed = old.is_none_or(|old| old.image != new.image);
    if !is_changed {
        return None;
    }
    let text = match Version::of_image(image) {
        None => format!(
            "spec.image: the tag of {} names no Garage version, so the operator cannot refuse a downgrade or another major \
             version; use a version tag, and pin it with a digest (REPOSITORY:v2.5.0@sha256:...)",
            Quoted(image)
        ),
        Some(version) if !version.is_tested() => format!("spec.image is Garage {version}, {UNTESTED}"),
        Some(_) => return None,
    };
    Some(About::Field(&["spec", "image"]).warn(text))
}
