//! V22: warns about an image whose tag has no Garage version.

use super::about::{About, Warning};
use super::view::ClusterView;
use crate::ids::Quoted;
use crate::version::Version;

/// The warning for a site with members whose `spec.image` is set to such an image.
pub(super) fn warning(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>) -> Option<Warning> {
    let has_members = !new.pools.is_empty() || new.declares_claims();
    let image = new.image.as_deref().filter(|image| !image.is_empty() && has_members)?;
    let is_changed = old.is_none_or(|old| old.image != new.image);
    (is_changed && Version::of_image(image).is_none()).then(|| {
        About::Field(&["spec", "image"]).warn(format!(
            "spec.image: the tag of {} names no Garage version, so the operator cannot refuse a downgrade or another major \
             version; use a version tag, and pin it with a digest (REPOSITORY:v2.5.0@sha256:...)",
            Quoted(image)
        ))
    })
}
