//! The addresses and tokens of the nodes' Admin APIs, from flags, the environment and Garage's configuration file.

mod address;
mod config;
#[cfg(test)]
mod tests;
mod token;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use holdfast_crds::ids::NodeId;
use holdfast_reconciler::garage::{Deadlines, Http, Secret};

pub(crate) use self::address::Address;
use self::config::Config;
pub(crate) use self::token::{Origin, Token};
use crate::Failure;
use crate::block_files::Directories;
use crate::observation::ProbeError;

/// The port of Garage's Admin API in its documentation.
const PORT: u16 = 3903;

/// Flags that every command has.
#[derive(Debug, Clone, Default, Args)]
pub struct Flags {
    /// Admin API of one or more nodes, as HOST, HOST:PORT or an https:// URL, separated by commas. The other nodes are discovered
    /// [default: the node of --config]
    #[arg(long, env = "HOLDFAST_NODES", value_name = "ADDRESS,…", value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// Query only the nodes of --nodes and --config
    #[arg(long)]
    pub no_discovery: bool,
    /// PEM file with CA certificates to trust for HTTPS, in addition to the system's
    #[arg(long, env = "HOLDFAST_CA_FILE", value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Garage's configuration file, read for the tokens, the port, the directories and rpc_timeout_msec [default: /etc/garage.toml, if readable]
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

/// Where the nodes are, and their tokens.
#[derive(Debug, Clone)]
pub(crate) struct Access {
    /// As they were given.
    pub addresses: Vec<Address>,
    /// The admin token.
    pub admin: Secret,
    /// The metrics token, if there is one.
    pub metrics: Option<Secret>,
    /// Garage's `rpc_timeout`, if it was given.
    pub rpc_timeout: Option<Duration>,
    pub(crate) admin_origin: Origin,
    /// The origin of the metrics token, or why it could not be read.
    pub(crate) metrics_origin: Option<Result<Origin, String>>,
    /// The node of the configuration file.
    pub(crate) own: Option<Address>,
    /// Its directories.
    pub(crate) directories: Option<Directories>,
    /// The admin and metrics tokens of the configuration file, which a flag or a variable may have overridden.
    pub(crate) own_tokens: [Option<Secret>; 2],
    /// Tokens to try at single addresses that refuse the admin token.
    pub(crate) spare: Vec<(Address, Secret)>,
    /// What in the configuration file may keep nodes from being reached.
    pub(crate) note: Option<String>,
    /// The port of an address that has none.
    pub(crate) port: u16,
    pub(crate) discover: bool,
    /// The discovered nodes.
    pub(crate) found: BTreeMap<NodeId, Address>,
    /// The most telling failure of each node that could not be discovered.
    pub(crate) missed: BTreeMap<NodeId, (Address, ProbeError)>,
    /// The token that opened each node's metrics page.
    pub(crate) page_tokens: BTreeMap<NodeId, Secret>,
    ca_file: Option<PathBuf>,
}

impl Access {
    /// With an admin token and nothing else.
    pub(crate) fn new(admin: Secret) -> Self {
        Self {
            addresses: Vec::new(),
            admin,
            metrics: None,
            rpc_timeout: None,
            admin_origin: Origin::default(),
            metrics_origin: None,
            own: None,
            directories: None,
            own_tokens: [None, None],
            spare: Vec::new(),
            note: None,
            port: PORT,
            discover: false,
            found: BTreeMap::new(),
            missed: BTreeMap::new(),
            page_tokens: BTreeMap::new(),
            ca_file: None,
        }
    }

    /// Combines flags, environment and file, in that order of precedence. `variable` reads the environment.
    ///
    /// # Errors
    /// What is missing or cannot be read, and how to give it. Never a token.
    pub(crate) fn find(flags: &Flags, variable: impl Fn(&str) -> Option<String>) -> Result<Self, Failure> {
        Self::read(flags, variable, true)
    }

    /// [`Self::find`], for a command that may have an address of its own.
    pub(crate) fn read(
        flags: &Flags,
        variable: impl Fn(&str) -> Option<String>,
        needs_address: bool,
    ) -> Result<Self, Failure> {
        let config = Config::read(flags.config.as_deref())?;
        let port = config.own().map_or(PORT, |own| own.port());
        let (own, note) = (config.own().map(Address::from), config.address_note());
        let mut addresses = Vec::new();
        for text in flags.nodes.iter().map(|text| text.trim()).filter(|text| !text.is_empty()) {
            let address = Address::parse(text, port)?;
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        if addresses.is_empty() {
            addresses.extend(own.clone());
        }
        if addresses.is_empty() && needs_address {
            let what = format!("no nodes given: pass the Admin API of a node, as in --nodes 10.0.0.1:{PORT}");
            return Err(Failure::usage(noted(what, note.as_deref())));
        }

        let (admin, path) = (&config.admin, config.path.as_deref().unwrap_or_default());
        let configured = [
            Token::configured(
                admin.admin_token.as_deref(),
                admin.admin_token_file.as_deref(),
                "admin_token",
                path,
            ),
            Token::configured(
                admin.metrics_token.as_deref(),
                admin.metrics_token_file.as_deref(),
                "metrics_token",
                path,
            ),
        ];
        let own_tokens = configured.clone().map(|token| Some(token?.ok()?.secret));
        let given = |file: Option<&Path>, flag: &str, name: &str| {
            file.map(|file| Token::read(file, &format!("{flag} or {name}_FILE"))).or_else(|| {
                let text = variable(name).filter(|text| !text.trim().is_empty())?;
                Some(Ok(Token::new(&text, format!("the variable {name}"))))
            })
        };
        let [admin, metrics] = configured;
        let ways = "use --admin-token-file FILE, or set GARAGE_ADMIN_TOKEN";
        let admin = match given(flags.admin_token_file.as_deref(), "--admin-token-file", "GARAGE_ADMIN_TOKEN")
            .or(admin)
        {
            Some(Ok(token)) => token,
            Some(Err(why)) => {
                return Err(Failure::error(format!("the admin token cannot be read: {why}; {ways}")));
            }
            None => {
                let what = format!("no admin token: {ways}, or pass Garage's configuration with --config");
                let what = noted(what, config.token_note().as_deref());
                let is_unreachable = own.is_none() && config.path.is_some();
                return Err(Failure::usage(noted(what, note.as_deref().filter(|_| is_unreachable))));
            }
        };
        let metrics =
            given(flags.metrics_token_file.as_deref(), "--metrics-token-file", "GARAGE_METRICS_TOKEN")
                .or(metrics);
        Ok(Self {
            addresses,
            metrics: metrics.as_ref().and_then(|token| Some(token.as_ref().ok()?.secret.clone())),
            rpc_timeout: flags.rpc_timeout.or_else(|| config.rpc_timeout_msec.map(Duration::from_millis)),
            admin_origin: admin.origin,
            metrics_origin: metrics.map(|token| token.map(|token| token.origin)),
            spare: own.clone().zip(own_tokens[0].clone()).into_iter().collect(),
            own,
            directories: config.directories(),
            own_tokens,
            note,
            port,
            discover: !flags.no_discovery,
            ca_file: flags.ca_file.clone(),
            ..Self::new(admin.secret)
        })
    }

    /// The HTTP client. The CA file is read only if an address uses HTTPS.
    pub(crate) fn http(&self) -> Result<Http, Failure> {
        let http = Http::new(Deadlines::default()).map_err(|error| Failure::error(error.to_string()))?;
        let Some(file) = self.ca_file.as_ref().filter(|_| self.addresses.iter().any(Address::is_https))
        else {
            return Ok(http);
        };
        let failed =
            |why: &dyn std::fmt::Display| Failure::error(format!("--ca-file {}: {why}", file.display()));
        http.with_ca(&std::fs::read(file).map_err(|why| failed(&why))?).map_err(|why| failed(&why))
    }

    /// Whether the administrator named this address, by `--nodes` or `--config`.
    pub(crate) fn is_given(&self, address: &str) -> bool {
        self.addresses.iter().chain(&self.own).any(|given| given.to_string() == address)
    }
}

/// A message with a further sentence, if there is one.
pub(crate) fn noted(what: String, note: Option<&str>) -> String {
    match note {
        Some(note) => format!("{what}. Note: {note}"),
        None => what,
    }
}
