//! Exit codes, shared by the standalone commands and `kubectl holdfast`.

/// Something could not be read or written.
pub const ERROR: u8 = 1;
/// A command line that was not understood.
pub const USAGE: u8 = 2;
/// The operation cannot continue automatically, or the request is refused: an administrator must act.
pub const ACT: u8 = 3;
/// Time ran out.
pub const TIMEOUT: u8 = 4;
/// Nothing to wait for, because nothing was requested.
pub const NOTHING: u8 = 5;
/// A storage node was not queried, so nothing is proven.
pub const UNASKED: u8 = 6;
/// Ctrl-C, by the shell's convention.
pub const INTERRUPTED: u8 = 130;
