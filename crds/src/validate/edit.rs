//! The change of one annotation.

use super::about::About;

/// An annotation's old and new value. V3: only a change is validated.
#[derive(Clone, Copy)]
pub(super) struct Edit<'v> {
    pub(super) key: &'static str,
    pub(super) old: Option<&'v str>,
    pub(super) new: Option<&'v str>,
}

impl<'v> Edit<'v> {
    /// The new value where it is not the old one.
    pub(super) fn set(self) -> Option<&'v str> {
        self.new.filter(|_| self.changed())
    }

    /// The annotation as the subject of a refusal or a warning.
    pub(super) const fn about(self) -> About {
        About::Annotation(self.key)
    }

    pub(super) fn changed(self) -> bool {
        self.old != self.new
    }
}
