//! V22: an image whose Garage version cannot be told.

use super::view::ClusterView;
use crate::ids::Quoted;
use crate::version::Version;

/// The warning for a site with pools whose `spec.image` is set to such an image.
pub(super) fn warning(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>) -> Option<String> {
    let image = new.image.as_deref().filter(|image| !image.is_empty() && !new.pools.is_empty())?;
    let is_changed = old.is_none_or(|old| old.image != new.image);
    (is_changed && Version::of_image(image).is_none()).then(|| {
        format!(
            "spec.image: the tag of {} names no Garage version, so a downgrade or another major version cannot be refused; \
             use a version tag, with a digest to pin it (REPOSITORY:v2.5.0@sha256:...)",
            Quoted(image)
        )
    })
}
