//! Why a call has no usable response. Messages are fixed phrases that contain no URL, body or token.

use super::answers::Silence;

/// Why a call has no usable answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No connection was made: certainly not executed.
    #[error("could not connect")]
    Refused,
    /// No complete response within the deadline. The request may still be executed; a delay of 80 s has been observed.
    #[error("no answer in time")]
    Timeout,
    /// The connection ended within the call. What was asked may have been done.
    #[error("the connection was interrupted")]
    Cut,
    /// An answer other than 2xx.
    #[error("answered HTTP {code} {kind}")]
    Status {
        /// The HTTP status.
        code: u16,
        /// Garage's own error code.
        kind: StatusKind,
    },
    /// A response that is not JSON, lacks a key, contradicts itself or is too long.
    #[error("sent a response that cannot be read")]
    Malformed,
    /// The asked endpoint answered, the node that it was asked about did not.
    #[error("{}", silence_phrase(*.0))]
    Node(Silence),
    /// A request that cannot be made (a token with a line break in it). Nothing was sent.
    #[error("the request cannot be made: the admin token is not a valid header value")]
    BadToken,
    /// No TLS connection was made. Nothing was sent.
    #[error("could not connect: {0}")]
    Tls(TlsError),
}

/// Why no TLS connection was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// No trusted CA signed the certificate.
    #[error("the server's certificate is not signed by a trusted CA")]
    UnknownIssuer,
    /// The certificate is for other names.
    #[error("the server's certificate is not valid for this host name")]
    WrongName,
    /// The certificate has expired or is not valid yet.
    #[error("the server's certificate has expired or is not valid yet")]
    Expired,
    /// The certificate is invalid for another reason, for example because it is a CA's own.
    #[error("the server's certificate is not a valid server certificate")]
    InvalidCertificate,
    /// The server does not speak TLS, or ended the handshake.
    #[error("the TLS handshake failed")]
    Handshake,
}

/// Garage's `code` of a refusal, as far as we act on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum StatusKind {
    /// Missing or wrong token.
    AccessDenied,
    /// A request that Garage does not take.
    InvalidRequest,
    /// Also every refusal of `ApplyClusterLayout`.
    InternalError,
    /// The bucket does not exist.
    NoSuchBucket,
    /// The key does not exist.
    NoSuchAccessKey,
    /// The bucket cannot be deleted.
    BucketNotEmpty,
    /// The access key ID is in use, or was once.
    KeyAlreadyExists,
    /// Anything else, or a body that is not Garage's.
    Other,
}

impl std::fmt::Display for StatusKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::AccessDenied => "AccessDenied",
            Self::InvalidRequest => "InvalidRequest",
            Self::InternalError => "InternalError",
            Self::NoSuchBucket => "NoSuchBucket",
            Self::NoSuchAccessKey => "NoSuchAccessKey",
            Self::BucketNotEmpty => "BucketNotEmpty",
            Self::KeyAlreadyExists => "KeyAlreadyExists",
            Self::Other => "(unknown code)",
        })
    }
}

impl Error {
    /// Whether the call certainly did nothing: connection refused, 4xx, `Not connected`. Everything
    /// else may have been executed, or may be later.
    pub(crate) const fn certainly_not_executed(self) -> bool {
        match self {
            Self::Refused | Self::Tls(_) | Self::BadToken | Self::Node(Silence::NotConnected) => true,
            Self::Status { code, .. } => code >= 400 && code < 500,
            Self::Timeout | Self::Cut | Self::Malformed | Self::Node(_) => false,
        }
    }

    /// Why the node that was asked about has no answer.
    pub(crate) const fn silence(self) -> Silence {
        match self {
            Self::Node(silence) => silence,
            Self::Timeout => Silence::TimedOut,
            Self::Refused
            | Self::Tls(_)
            | Self::Cut
            | Self::Status { .. }
            | Self::Malformed
            | Self::BadToken => Silence::Failed,
        }
    }
}

/// A fixed phrase for why a node did not answer.
pub(crate) const fn silence_phrase(silence: Silence) -> &'static str {
    match silence {
        Silence::NotConnected => "not connected",
        Silence::TimedOut => "no answer in time",
        Silence::Failed => "answered with an error",
        Silence::Missing => "missing from the answer",
    }
}
