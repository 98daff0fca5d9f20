//! The addresses and tokens of the nodes' Admin APIs, from flags, the environment and Garage's configuration file.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use holdfast_reconciler::garage::Secret;
use serde::Deserialize;

use crate::Failure;

/// The port of Garage's Admin API in its documentation.
const PORT: u16 = 3903;
/// Where Garage looks for its configuration.
const CONFIG: &str = "/etc/garage.toml";

/// Flags that every command has.
#[derive(Debug, Clone, Default, Args)]
pub struct Flags {
    /// Admin API of each storage node, as HOST or HOST:PORT, separated by commas [default: only the node of --config]
    #[arg(long, env = "HOLDFAST_NODES", value_name = "ADDRESS,…", value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// Garage's configuration file, read for the tokens, the port and rpc_timeout_msec [default: /etc/garage.toml, if readable]
    #[arg(short = 'c', long, env = "GARAGE_CONFIG_FILE", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// File that contains the admin token. Alternatively, set GARAGE_ADMIN_TOKEN to the token
    #[arg(long, env = "GARAGE_ADMIN_TOKEN_FILE", value_name = "FILE")]
    pub admin_token_file: Option<PathBuf>,
    /// File that contains the metrics token, if Garage has one. Alternatively, set GARAGE_METRICS_TOKEN to the token
    #[arg(long, env = "GARAGE_METRICS_TOKEN_FILE", value_name = "FILE")]
    pub metrics_token_file: Option<PathBuf>,
    /// The longest rpc_timeout_msec of any node, such as 300s [default: the value in --config, or 300s]
    #[arg(long, value_name = "TIME", value_parser = holdfast_terminal::duration)]
    pub rpc_timeout: Option<Duration>,
    /// State file that stores the proof [default: one file per cluster in ~/.local/state/garage-holdfast]
    #[arg(long, env = "HOLDFAST_STATE", value_name = "FILE")]
    pub state: Option<PathBuf>,
}

/// What opens the nodes, and where they are.
#[derive(Debug, Clone)]
pub struct Access {
    /// As they were given.
    pub addresses: Vec<Address>,
    /// The admin token.
    pub admin: Secret,
    /// The metrics token, where there is one.
    pub metrics: Option<Secret>,
    /// Garage's `rpc_timeout`, where somebody said it.
    pub rpc_timeout: Option<Duration>,
}

/// An address as it was given. A name may lead to several nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    host: String,
    port: u16,
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl Address {
    pub(crate) fn parse(text: &str, port: u16) -> Result<Self, Failure> {
        let wrong = |why: &str| {
            Failure::usage(format!(
                "--nodes {text:?}: {why}; use the HOST or HOST:PORT of an Admin API, such as 10.0.0.1:{PORT}"
            ))
        };
        if text.starts_with("https://") {
            return Err(wrong(
                "Garage's Admin API uses plain HTTP, and a proxy in front of it would hide which node answers",
            ));
        }
        let bare = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
        let host_and_port = if let Ok(address) = bare.parse::<SocketAddr>() {
            (address.ip().to_string(), address.port())
        } else if let Ok(ip) = bare.trim_matches(['[', ']']).parse::<IpAddr>() {
            (ip.to_string(), port)
        } else if let Some((host, port)) = bare.split_once(':') {
            (host.to_owned(), port.parse().map_err(|_| wrong("invalid port"))?)
        } else {
            (bare.to_owned(), port)
        };
        let (host, port) = host_and_port;
        if host.is_empty() || !host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c)) {
            return Err(wrong("invalid host name"));
        }
        Ok(Self { host, port })
    }

    /// Where it leads now: a container that was started anew may have another address under its name.
    pub async fn resolve(&self) -> Vec<SocketAddr> {
        let found = tokio::time::timeout(
            Duration::from_secs(4),
            tokio::net::lookup_host((self.host.as_str(), self.port)),
        )
        .await;
        found.into_iter().flatten().flatten().collect()
    }

    /// Whether a person who writes this means it.
    pub fn is_called(&self, name: &str) -> bool {
        self.host == name || self.to_string() == name
    }
}

/// What of Garage's configuration file matters here.
#[derive(Debug, Default, Deserialize)]
struct Config {
    rpc_timeout_msec: Option<u64>,
    #[serde(default)]
    admin: Admin,
}

#[expect(clippy::struct_field_names, reason = "these are Garage's own names")]
#[derive(Debug, Default, Deserialize)]
struct Admin {
    api_bind_addr: Option<String>,
    admin_token: Option<String>,
    admin_token_file: Option<PathBuf>,
    metrics_token: Option<String>,
    metrics_token_file: Option<PathBuf>,
}

impl Admin {
    /// The Admin API of the machine whose configuration this is.
    fn own(&self) -> Option<SocketAddr> {
        let bound: SocketAddr = self.api_bind_addr.as_deref()?.parse().ok()?;
        let ip = if bound.ip().is_unspecified() { IpAddr::from([127, 0, 0, 1]) } else { bound.ip() };
        Some(SocketAddr::new(ip, bound.port()))
    }
}

impl Access {
    /// Puts flags, environment and file together; the first that says something counts. `variable` reads the environment.
    ///
    /// # Errors
    /// What is missing or cannot be read, and how to give it. Never a token.
    pub fn find(flags: &Flags, variable: impl Fn(&str) -> Option<String>) -> Result<Self, Failure> {
        let config = config(flags.config.as_deref())?;
        let admin = &config.admin;
        let own = admin.own();
        let port = own.map_or(PORT, |own| own.port());
        let given: Vec<&str> =
            flags.nodes.iter().map(|text| text.trim()).filter(|text| !text.is_empty()).collect();
        let mut addresses = Vec::new();
        for text in given {
            let address = Address::parse(text, port)?;
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        if addresses.is_empty() {
            let own = own.ok_or_else(|| {
                Failure::usage(format!(
                    "no nodes given: list the Admin API of each storage node, as in --nodes \
                     10.0.0.1:{PORT},10.0.0.2:{PORT},10.0.0.3:{PORT}"
                ))
            })?;
            addresses.push(Address { host: own.ip().to_string(), port: own.port() });
        }
        let token = |file: Option<&Path>, name: &str, in_config: Option<&str>, its_file: Option<&Path>| {
            let text = match (file, variable(name).filter(|token| !token.trim().is_empty()), in_config) {
                (Some(file), ..) => Some(read_token(file)?),
                (None, Some(token), _) => Some(token),
                (None, None, Some(token)) => Some(token.to_owned()),
                (None, None, None) => its_file.map(read_token).transpose()?,
            };
            Ok(text.map(|text| Secret::new(&text)))
        };
        let admin_token = token(
            flags.admin_token_file.as_deref(),
            "GARAGE_ADMIN_TOKEN",
            admin.admin_token.as_deref(),
            admin.admin_token_file.as_deref(),
        )?;
        let admin_token = admin_token.ok_or_else(|| {
            Failure::usage(
                "no admin token: use --admin-token-file FILE, set GARAGE_ADMIN_TOKEN, or use --config with a Garage configuration \
                 that has admin_token in its [admin] section",
            )
        })?;
        let metrics = token(
            flags.metrics_token_file.as_deref(),
            "GARAGE_METRICS_TOKEN",
            admin.metrics_token.as_deref(),
            admin.metrics_token_file.as_deref(),
        )?;
        let rpc_timeout = flags.rpc_timeout.or_else(|| config.rpc_timeout_msec.map(Duration::from_millis));
        Ok(Self { addresses, admin: admin_token, metrics, rpc_timeout })
    }
}

fn config(named: Option<&Path>) -> Result<Config, Failure> {
    let (file, must) = named.map_or((Path::new(CONFIG), false), |file| (file, true));
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        // Nobody spoke of it, and most that run this are not the user whose file it is.
        Err(_) if !must => return Ok(Config::default()),
        Err(error) => return Err(Failure::error(format!("{}: {error}", file.display()))),
    };
    toml::from_str(&text).map_err(|error| {
        // The line itself may hold a secret.
        let line =
            error.span().map_or(0, |span| text.get(..span.start).unwrap_or_default().lines().count().max(1));
        Failure::error(format!("{}, line {line}: not a valid Garage configuration", file.display()))
    })
}

fn read_token(file: &Path) -> Result<String, Failure> {
    let text = std::fs::read_to_string(file)
        .map_err(|error| Failure::error(format!("{}: {error}", file.display())))?;
    if text.trim().is_empty() {
        return Err(Failure::error(format!("{}: the token is empty", file.display())));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use super::*;

    fn flags(nodes: &[&str], config: Option<&Path>) -> Flags {
        Flags {
            nodes: nodes.iter().map(|&node| node.to_owned()).collect(),
            config: Some(config.map_or_else(|| PathBuf::from("/dev/null"), Path::to_owned)),
            ..Flags::default()
        }
    }

    fn found(flags: &Flags, environment: &[(&str, &str)]) -> Result<Access, Failure> {
        Access::find(flags, |name| {
            environment.iter().find(|(n, _)| *n == name).map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn an_address_is_read_as_people_write_it() {
        for (text, means) in [
            ("10.0.0.1", "10.0.0.1:3903"),
            ("10.0.0.1:13903", "10.0.0.1:13903"),
            ("http://node-1.example:3903/", "node-1.example:3903"),
            ("node-1", "node-1:3903"),
            ("fd00::1", "[fd00::1]:3903"),
            ("[fd00::1]", "[fd00::1]:3903"),
            ("[fd00::1]:13903", "[fd00::1]:13903"),
        ] {
            assert_eq!(Address::parse(text, PORT).unwrap().to_string(), means, "{text}");
        }
        for text in ["", "https://node-1", "node-1:port", "node 1", "node-1/admin", "user@node-1"] {
            let failure = Address::parse(text, PORT).unwrap_err();
            assert_eq!(failure.code, crate::code::USAGE, "{text}");
            assert!(failure.what.contains("10.0.0.1:3903"), "{}", failure.what);
        }
    }

    #[test]
    fn garages_own_file_gives_tokens_port_and_timeout_and_is_overruled() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("garage.toml");
        let text = "metadata_dir = \"/m\"\nrpc_timeout_msec = 600000\n[s3_api]\ns3_region = \"garage\"\n\
                    [admin]\napi_bind_addr = \"[::]:13903\"\nadmin_token = \"from-file\"\n";
        std::fs::write(&file, text).unwrap();
        let access = found(&flags(&[], Some(&file)), &[]).unwrap();
        assert_eq!(access.addresses.iter().map(ToString::to_string).collect::<Vec<_>>(), ["127.0.0.1:13903"]);
        assert_eq!(access.admin, Secret::new("from-file"));
        assert_eq!((access.metrics, access.rpc_timeout), (None, Some(Duration::from_secs(600))));
        let access =
            found(&flags(&["a", "b:1", "a"], Some(&file)), &[("GARAGE_ADMIN_TOKEN", "mine")]).unwrap();
        assert_eq!(access.addresses.iter().map(ToString::to_string).collect::<Vec<_>>(), ["a:13903", "b:1"]);
        assert_eq!(access.admin, Secret::new("mine"));
    }

    #[test]
    fn what_is_missing_is_said_with_how_to_give_it_and_no_secret_is_shown() {
        let said = |flags: &Flags, environment: &[(&str, &str)]| found(flags, environment).unwrap_err().what;
        assert!(said(&flags(&[], None), &[]).contains("--nodes"));
        assert!(said(&flags(&["a"], None), &[]).contains("--admin-token-file"));
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("garage.toml");
        std::fs::write(&file, "[admin]\nadmin_token = \"very-secret\n").unwrap();
        let what = said(&flags(&["a"], Some(&file)), &[]);
        assert!(what.contains("line 2") && !what.contains("secret"), "{what}");
        assert!(said(&flags(&["a"], Some(&folder.path().join("none"))), &[]).contains("none"));
    }
}
