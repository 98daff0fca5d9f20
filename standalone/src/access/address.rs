//! The address of an Admin API, as an administrator writes it.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use holdfast_reconciler::garage::AdminUrl;

use super::PORT;
use crate::Failure;

/// An address as it was given. A name may lead to several nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Address {
    host: String,
    port: u16,
    /// Set for a node behind a reverse proxy: HTTPS, or a path prefix.
    url: Option<AdminUrl>,
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.url {
            Some(url) => url.fmt(f),
            None if self.host.contains(':') => write!(f, "[{}]:{}", self.host, self.port),
            None => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self { host: address.ip().to_canonical().to_string(), port: address.port(), url: None }
    }
}

impl Address {
    pub(crate) fn parse(text: &str, port: u16) -> Result<Self, Failure> {
        let wrong = |why: &str| {
            // What precedes an @ may be a password, and a query may be a token.
            let shown = text.rsplit('@').next().and_then(|rest| rest.split('?').next()).unwrap_or_default();
            Failure::usage(format!(
                "address {shown:?}: {why}; use the HOST, HOST:PORT or https:// URL of an Admin API, such as 10.0.0.1:{PORT}"
            ))
        };
        if text.starts_with('/') || text.starts_with("unix:") {
            return Err(wrong("Unix sockets are not supported"));
        }
        if text.contains('@') && !text.contains("://") {
            return Err(wrong("omit the part before the @, and do not use the RPC port"));
        }
        let bare = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
        if text.contains("://") && bare.contains(['/', '@']) {
            let url = text.parse::<AdminUrl>().map_err(|why| wrong(&why.to_string()))?;
            return Ok(Self { host: url.host().to_owned(), port: url.port(), url: Some(url) });
        }
        let (host, port) = if let Ok(address) = bare.parse::<SocketAddr>() {
            (address.ip().to_string(), address.port())
        } else if let Ok(ip) = bare.trim_matches(['[', ']']).parse::<IpAddr>() {
            (ip.to_string(), port)
        } else if let Some((host, port)) = bare.split_once(':') {
            (host.to_owned(), port.parse().map_err(|_| wrong("invalid port"))?)
        } else {
            (bare.to_owned(), port)
        };
        if host.is_empty() || !host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c)) {
            return Err(wrong("invalid host name"));
        }
        Ok(Self { host, port, url: None })
    }

    /// Where it leads now: a restarted container may have another address under its name. A URL leads to one node.
    pub(crate) async fn resolve(&self) -> Vec<SocketAddr> {
        let lookup = tokio::net::lookup_host((self.host.as_str(), self.port));
        let found = tokio::time::timeout(Duration::from_secs(4), lookup).await;
        found.into_iter().flatten().flatten().take(if self.url.is_some() { 1 } else { usize::MAX }).collect()
    }

    /// Whether the user's text refers to this address.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        self.host == name || self.to_string() == name
    }

    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    pub(crate) const fn url(&self) -> Option<&AdminUrl> {
        self.url.as_ref()
    }

    pub(crate) fn is_https(&self) -> bool {
        self.url.as_ref().is_some_and(AdminUrl::is_https)
    }
}
