//! HTTPS for an Admin API behind a reverse proxy. Garage itself serves only plain HTTP.

use std::sync::Arc;
use std::time::Duration;

use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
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

/// An HTTPS client. Like the plain one, it follows no redirect, uses no proxy and keeps no connection.
#[derive(Debug, Clone)]
pub(super) struct Https(legacy::Client<HttpsConnector<HttpConnector>, reqwest::Body>);

/// The certificates of a PEM bundle.
pub(super) fn roots_in(pem: &[u8]) -> Result<RootCertStore, CaError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem.strip_prefix(b"\xef\xbb\xbf").unwrap_or(pem)) {
        roots.add(certificate.map_err(|_| CaError::Invalid)?).map_err(|_| CaError::Invalid)?;
    }
    if roots.is_empty() { Err(CaError::Empty) } else { Ok(roots) }
}

impl Https {
    /// Trusts `roots` and the system's root certificates. If the system has none, calls fail with
    /// [`TlsError::UnknownIssuer`].
    pub(super) fn new(mut roots: RootCertStore, connect: Duration) -> Result<Self, Error> {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|_| Error::Tls(TlsError::Handshake))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(connect));
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(config)
            .https_only()
            .enable_http1()
            .wrap_connector(tcp);
        Ok(Self(legacy::Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector)))
    }

    /// Sends the request and returns when the response's headers have arrived.
    pub(super) async fn execute(&self, request: reqwest::Request) -> Result<reqwest::Response, Error> {
        let request = http::Request::try_from(request).map_err(|_| Error::Refused)?;
        match self.0.request(request).await {
            Ok(response) => Ok(response.map(reqwest::Body::wrap).into()),
            Err(error) if error.is_connect() => Err(tls_cause(&error).map_or(Error::Refused, Error::Tls)),
            Err(_) => Err(Error::Cut),
        }
    }
}

fn tls_cause(error: &(dyn std::error::Error + 'static)) -> Option<TlsError> {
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
        Some(io) => tls_cause(io.get_ref()?),
        None => tls_cause(error.source()?),
    }
}
