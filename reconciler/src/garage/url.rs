//! The URL of an Admin API.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

/// The base URL of an Admin API: `http` or `https`, a host, an optional port and an optional path prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AdminUrl {
    https: bool,
    /// A name, an IPv4 address, or an IPv6 address in brackets.
    host: String,
    port: u16,
    /// Empty, or starts with a slash and does not end with one.
    prefix: String,
}

/// Why a text is not the URL of an Admin API. The messages never repeat the text, which may contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// It cannot be parsed.
    #[error("it is not a valid URL")]
    Invalid,
    /// Another scheme, or none.
    #[error("the URL must start with http:// or https://")]
    Scheme,
    /// It has a user name or a password.
    #[error("the URL must not contain a user name or password")]
    Credentials,
    /// It has a query or a fragment.
    #[error("the URL must not contain a query or fragment")]
    Query,
}

impl AdminUrl {
    /// Whether calls use TLS.
    pub const fn is_https(&self) -> bool {
        self.https
    }

    /// The host name or IP address, without brackets.
    pub fn host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// The port, or the scheme's default.
    pub const fn port(&self) -> u16 {
        self.port
    }
}

impl FromStr for AdminUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let text = text.trim();
        let https = match text.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase()).as_deref() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err(UrlError::Scheme),
        };
        let url = reqwest::Url::parse(text).map_err(|_| UrlError::Invalid)?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(UrlError::Credentials);
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(UrlError::Query);
        }
        let (host, port) = url.host_str().zip(url.port_or_known_default()).ok_or(UrlError::Invalid)?;
        // The URL standard allows characters, such as those of `${HOST}`, that no host name has.
        if !host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c)) {
            return Err(UrlError::Invalid);
        }
        Ok(Self { https, host: host.to_owned(), port, prefix: url.path().trim_end_matches('/').to_owned() })
    }
}

impl From<SocketAddr> for AdminUrl {
    fn from(address: SocketAddr) -> Self {
        let host = if address.is_ipv6() { format!("[{}]", address.ip()) } else { address.ip().to_string() };
        Self { https: false, host, port: address.port(), prefix: String::new() }
    }
}

/// Without a trailing slash, and without the port if it is the scheme's default.
impl fmt::Display for AdminUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, default) = if self.https { ("https", 443) } else { ("http", 80) };
        write!(f, "{scheme}://{}", self.host)?;
        if self.port != default {
            write!(f, ":{}", self.port)?;
        }
        f.write_str(&self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_normalized_or_refused_with_its_cause() {
        for (text, parsed) in [
            ("http://garage.storage.svc:3903/", Ok("http://garage.storage.svc:3903")),
            (" HTTPS://Garage.example:443/admin/ ", Ok("https://garage.example/admin")),
            ("http://[fd00::1]:3903", Ok("http://[fd00::1]:3903")),
            ("garage.example:3903", Err(UrlError::Scheme)),
            ("ftp://garage.example", Err(UrlError::Scheme)),
            ("https://me:password@garage.example", Err(UrlError::Credentials)),
            ("https://garage.example/?token=1", Err(UrlError::Query)),
            ("https://garage.example:port", Err(UrlError::Invalid)),
            ("https://${HOST}", Err(UrlError::Invalid)),
        ] {
            assert_eq!(
                text.parse::<AdminUrl>().map(|url| url.to_string()),
                parsed.map(str::to_owned),
                "{text}"
            );
        }
    }
}
