//! Clients for the plain HTTP servers of the tests. reqwest's own constructors panic without a default TLS provider, and read the
//! system's root certificates each time.

/// A builder of a client that trusts no certificate.
pub fn builder() -> reqwest::ClientBuilder {
    crate::tls::install_provider();
    reqwest::Client::builder().tls_certs_only([])
}

/// A client with the default settings.
///
/// # Panics
/// Never with these settings.
#[expect(clippy::expect_used, reason = "as reqwest::Client::new")]
pub fn client() -> reqwest::Client {
    builder().build().expect("the settings are valid")
}

/// Sends a GET request.
pub async fn get(url: impl reqwest::IntoUrl) -> reqwest::Result<reqwest::Response> {
    client().get(url).send().await
}
