//! Why a client cannot do what it was asked to.

/// What kind of obstacle it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// Something could not be read, written or understood.
    Failed,
    /// The API server did not answer, so a retry may succeed.
    Unavailable,
    /// The options do not fit the site or each other.
    Usage,
    /// An administrator must act first.
    Refused,
    /// There is nothing to do.
    Nothing,
}

/// An obstacle, with what to do about it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct Error {
    /// Its kind.
    pub kind: ErrorKind,
    /// One line: what, where, what to do.
    pub what: String,
}

impl Error {
    /// See [`ErrorKind::Failed`].
    pub(crate) fn failed(what: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Failed, what: what.into() }
    }

    /// See [`ErrorKind::Unavailable`].
    pub(crate) fn unavailable(what: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Unavailable, what: what.into() }
    }

    /// See [`ErrorKind::Usage`].
    pub(crate) fn usage(what: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Usage, what: what.into() }
    }

    /// See [`ErrorKind::Refused`].
    pub fn refused(what: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Refused, what: what.into() }
    }

    /// See [`ErrorKind::Nothing`].
    pub fn nothing(what: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Nothing, what: what.into() }
    }
}
