//! The commands that request, follow and cancel operations.

pub mod cancel;
pub mod content;
pub mod factor;
pub mod federation;
pub mod rebuild;
pub mod removal;
pub mod replace_disk;
pub mod withdraw;
