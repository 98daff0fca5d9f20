//! HTTPS for an Admin API behind a reverse proxy. Garage itself serves only plain HTTP.

use std::sync::Arc;

use holdfast_crds::text::encoding::decode_lossy;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{CertificateError, ClientConfig, RootCertStore};

use super::error::{Error, TlsError};

/// Why a CA bundle cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CaError {
    /// It has no `CERTIFICATE` block.
    #[error("the CA bundle contains no PEM certificate")]
    Empty,
    /// A block cannot be parsed.
    #[error("the CA bundle contains an invalid certificate")]
    Invalid,
}

/// The certificates of a PEM bundle.
pub(super) fn roots_in(pem: &[u8]) -> Result<RootCertStore, CaError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(decode_lossy(pem).as_bytes()) {
        roots.add(certificate.map_err(|_| CaError::Invalid)?).map_err(|_| CaError::Invalid)?;
    }
    if roots.is_empty() { Err(CaError::Empty) } else { Ok(roots) }
}

/// The cryptography of every TLS client.
#[expect(deprecated, reason = "see rustls in Cargo.toml")]
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// The TLS settings of a client that trusts `roots`. They name their provider, so the process needs no default one.
pub(super) fn config(roots: RootCertStore) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(Arc::new(crypto_provider()));
    let builder =
        builder.with_safe_default_protocol_versions().map_err(|_| Error::Tls(TlsError::Handshake))?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

/// The failure of TLS among the causes of an error.
pub(super) fn cause(error: &(dyn std::error::Error + 'static)) -> Option<TlsError> {
    if let Some(error) = error.downcast_ref::<rustls::Error>() {
        let rustls::Error::InvalidCertificate(certificate) = error else { return Some(TlsError::Handshake) };
        return Some(match certificate {
            CertificateError::UnknownIssuer => TlsError::UnknownIssuer,
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                TlsError::WrongName
            }
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => TlsError::Expired,
            _ => TlsError::InvalidCertificate,
        });
    }
    // `io::Error::source` skips the error that it wraps.
    match error.downcast_ref::<std::io::Error>() {
        Some(io) => cause(io.get_ref()?),
        None => cause(error.source()?),
    }
}
