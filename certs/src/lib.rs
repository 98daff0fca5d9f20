//! Certificates of the webhooks, in three independent parts:
//!
//! - [`authority`]: a CA and the leaves it issues; [`state`]: how the replicas share it in one Secret;
//! - [`serving`]: the certificate that this replica serves with, from an authority or from files;
//! - [`inject`]: the bundle in the two places where the API server reads it.
//!
//! [`phase`] is the pure function that chooses the next step of a rotation; [`manage`] is the loop around all of them.
//! Order of a rotation: publish old and new together, read both bundles back, switch the leaves, retire the old one
//! after its last leaf expired.

pub(crate) mod authority;
mod deadline;
pub mod inject;
pub mod manage;
#[cfg(test)]
mod model;
pub mod phase;
pub(crate) mod serving;
pub mod state;
mod watch;

/// The errors of this crate. No message contains key material or raw Secret content.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A key or certificate could not be made.
    #[error("could not generate a certificate: {0}")]
    Generate(#[from] rcgen::Error),
    /// A certificate or key that we were given does not parse or does not fit.
    #[error("{place}: {what}")]
    Malformed {
        /// Which Secret key or file.
        place: String,
        /// What is wrong and what to do.
        what: String,
    },
    /// A file could not be read.
    #[error("{path} could not be read: {source}")]
    File {
        /// Its path.
        path: String,
        /// The cause.
        source: std::io::Error,
    },
    /// The API server refused or was not reached.
    #[error("{what}: {}", refusal(source))]
    Kube {
        /// What was attempted.
        what: &'static str,
        /// Why it failed.
        source: Box<kube::Error>,
    },
    /// The API server did not answer within the deadline.
    #[error("{0}: the API server did not answer in time")]
    Deadline(&'static str),
}

/// A short message for an API error. kube's own repeats the whole response.
fn refusal(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if status.code == 403 => {
            format!("not permitted (RBAC): install the chart's roles ({})", status.message)
        }
        kube::Error::Api(status) => format!("{} ({})", status.message, status.code),
        kube::Error::Service(_) | kube::Error::HyperError(_) => "the API server is unreachable".to_owned(),
        other => other.to_string(),
    }
}
