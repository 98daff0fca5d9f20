//! The TLS settings that the servers and clients of the tests start from.
#![expect(clippy::expect_used, reason = "only a provider without cipher suites has no protocol version")]

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVerifier};

#[expect(deprecated, reason = "see rustls in Cargo.toml")]
pub(crate) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Sets the provider for libraries that name none, unless the process has one already.
pub(crate) fn install_provider() {
    let _ = provider().install_default();
}

pub(crate) fn client() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider().into())
        .with_safe_default_protocol_versions()
        .expect("ring has cipher suites")
}

/// A builder of a server's settings.
///
/// # Panics
/// Never with this provider.
pub fn server() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    ServerConfig::builder_with_provider(provider().into())
        .with_safe_default_protocol_versions()
        .expect("ring has cipher suites")
}
