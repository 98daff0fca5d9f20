//! The commands that request, follow and cancel operations.

pub(crate) mod cancel;
pub(crate) mod content;
pub(crate) mod copy;
pub(crate) mod factor;
pub(crate) mod federation;
pub(crate) mod rebuild;
pub(crate) mod removal;
pub(crate) mod replace_disk;
pub(crate) mod withdraw;
