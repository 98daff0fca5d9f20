//! Connects to the API server as kubectl does: through the kubeconfig's proxy, or else through the environment's unless `NO_PROXY`
//! lists the API server.
//!
//! kube's proxy features are not used, because they also apply `NO_PROXY` to the kubeconfig's proxy, which kubectl does not.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::Uri;
use hyper::rt::{Read, Write};
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, ConfigExt as _};
use kube::{Client, Config};
use rustls::ClientConfig;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use secrecy::ExposeSecret;
use tower::{BoxError, Service, ServiceBuilder};

/// The client of a configuration. The error says what is wrong, in words.
pub fn client(mut config: Config) -> Result<Client, String> {
    let proxy = chosen(&config, |name| std::env::var(name).ok());
    let in_words = |error: &dyn std::fmt::Display| error.to_string();
    config.proxy_url = None;
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    let Some(proxy) = proxy else {
        let client = match Client::try_from(config.clone()) {
            Err(error) if has_old_certificate(&error) => through(&config, connector),
            client => client.map_err(BoxError::from),
        };
        return client.map_err(|error| in_words(&error));
    };
    let to = proxy.uri().clone();
    let client = match to.scheme_str() {
        Some("socks5" | "socks5h") => {
            let socks = SocksV5::new(to, connector);
            through(
                &config,
                match proxy.raw_auth() {
                    Some((user, password)) => socks.with_auth(user.to_owned(), password.to_owned()),
                    None => socks,
                },
            )
        }
        Some("https") => {
            let tls = HttpsConnectorBuilder::new()
                .with_provider_and_native_roots(holdfast_reconciler::garage::crypto_provider())
                .map_err(|error| in_words(&error))?;
            through(&config, tunnel(&proxy, tls.https_only().enable_http1().wrap_connector(connector)))
        }
        Some("http") => through(&config, tunnel(&proxy, connector)),
        _ => return Err(format!("the proxy {to} has an unsupported scheme: use http, https or socks5")),
    };
    client.map_err(|error| in_words(&error))
}

fn tunnel<C>(proxy: &Intercept, connector: C) -> Tunnel<C> {
    let tunnel = Tunnel::new(proxy.uri().clone(), connector);
    match proxy.basic_auth() {
        Some(auth) => tunnel.with_auth(auth.clone()),
        None => tunnel,
    }
}

/// Builds kube's client for a configuration with a custom connector.
fn through<C>(config: &Config, connector: C) -> Result<Client, BoxError>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + Read + Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    let mut https = HttpsConnectorBuilder::new().with_tls_config(tls(config)?).https_or_http();
    if let Some(name) = &config.tls_server_name {
        https = https.with_server_name_resolver(FixedServerNameResolver::new(name.clone().try_into()?));
    }
    let mut connector = TimeoutConnector::new(https.enable_http1().wrap_connector(connector));
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    let http = hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(http);
    Ok(Client::new(service, config.default_namespace.clone()))
}

/// Whether the client certificate has X.509 version 1, which rustls cannot compare with its key. The error has no type of its own.
fn has_old_certificate(error: &kube::Error) -> bool {
    matches!(error, kube::Error::RustlsTls(cause) if cause.to_string().contains("UnsupportedCertVersion"))
}

/// The TLS settings. The API server accepts a client certificate of version 1, so that is presented without the comparison.
fn tls(config: &Config) -> Result<ClientConfig, BoxError> {
    match config.rustls_client_config() {
        Err(error) if has_old_certificate(&error) => {}
        settings => return Ok(settings?),
    }
    let pem = |data: Option<&str>, file: Option<String>| -> Result<Vec<u8>, BoxError> {
        match (data, file) {
            (Some(data), _) => Ok(BASE64_STANDARD.decode(data.split_whitespace().collect::<String>())?),
            (None, Some(file)) => Ok(std::fs::read(file)?),
            (None, None) => Err("the credential plugin returns a certificate of X.509 version 1; make it return one of version 3".into()),
        }
    };
    let mut anonymous = config.clone();
    let user = &mut anonymous.auth_info;
    let chain = pem(user.client_certificate_data.take().as_deref(), user.client_certificate.take())?;
    let key =
        pem(user.client_key_data.take().as_ref().map(ExposeSecret::expose_secret), user.client_key.take())?;
    let chain = CertificateDer::pem_slice_iter(&chain).collect::<Result<_, _>>()?;
    let key = any_supported_type(&PrivateKeyDer::from_pem_slice(&key)?)?;
    let mut settings = anonymous.rustls_client_config()?;
    settings.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)));
    Ok(settings)
}

/// The proxy to take. `config` has the kubeconfig's, else that of the environment.
fn chosen(config: &Config, environment: impl Fn(&str) -> Option<String>) -> Option<Intercept> {
    let proxy = config.proxy_url.as_ref()?;
    let named =
        |names: [&str; 2]| names.into_iter().find_map(|name| environment(name).filter(|v| !v.is_empty()));
    let of_environment =
        named(["HTTPS_PROXY", "https_proxy"]).is_some_and(|value| value.parse().ok().as_ref() == Some(proxy));
    let matcher = Matcher::builder().all(proxy.to_string());
    if !of_environment {
        return matcher.build_lossy().intercept(&config.cluster_url);
    }
    // As in Go, a proxy from the environment is never used for localhost.
    let host = config.cluster_url.host()?.trim_matches(['[', ']']);
    let is_here = host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let matcher = matcher.no(named(["NO_PROXY", "no_proxy"]).unwrap_or_default()).build_lossy();
    if is_here { None } else { matcher.intercept(&config.cluster_url) }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The proxy to a cluster by `proxy-url` of the kubeconfig, `HTTPS_PROXY` and `NO_PROXY`.
    fn taken(cluster: &str, kubeconfig: &str, proxy: &str, no_proxy: &str) -> Option<String> {
        let mut config = Config::new(cluster.parse().unwrap());
        // What kube reads of the two.
        let first = [kubeconfig, proxy].into_iter().find(|url| !url.is_empty());
        config.proxy_url = first.map(|url| url.parse().unwrap());
        let environment = |name: &str| match name {
            "HTTPS_PROXY" => Some(proxy.to_owned()),
            "no_proxy" => Some(no_proxy.to_owned()),
            _ => None,
        };
        chosen(&config, environment).map(|proxy| proxy.uri().to_string())
    }

    #[test]
    fn the_proxy_is_the_one_that_kubectl_would_take() {
        let (far, proxy) = ("https://api.example.com:6443", "http://proxy:3128");
        assert_eq!(taken(far, "", "", ""), None);
        assert_eq!(taken(far, "", proxy, "").as_deref(), Some("http://proxy:3128/"));
        assert_eq!(taken(far, "", "proxy:3128", "").as_deref(), Some("http://proxy:3128/"));
        for no_proxy in ["*", "example.com", ".example.com,", "10.0.0.0/8, api.example.com"] {
            assert_eq!(taken(far, "", proxy, no_proxy), None, "{no_proxy}");
        }
        assert!(taken(far, "", proxy, "example.org,10.0.0.0/8").is_some());
        assert_eq!(taken("https://10.1.2.3:6443", "", proxy, "10.0.0.0/8"), None);
        for here in ["https://127.0.0.1:6443", "https://localhost:6443", "https://[::1]:6443"] {
            assert_eq!(taken(here, "", proxy, ""), None, "{here}");
        }
        // The kubeconfig's proxy is explicit, so it overrides the environment.
        assert_eq!(taken(far, "socks5://here:1080", proxy, "*").as_deref(), Some("socks5://here:1080/"));
        assert_eq!(taken("https://127.0.0.1:1", proxy, "", "*").as_deref(), Some("http://proxy:3128/"));
    }
}
