//! Garage's configuration file, and the mistakes in it that explain why a node cannot be queried.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use holdfast_crds::text::encoding::{decode, false_space};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::Failure;
use crate::block_files::Directories;

/// Where Garage looks for its configuration.
const DEFAULT: &str = "/etc/garage.toml";

/// The settings that matter here.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Config {
    pub rpc_timeout_msec: Option<u64>,
    metadata_dir: Option<toml::Value>,
    data_dir: Option<toml::Value>,
    #[serde(default)]
    pub admin: Admin,
    // Garage ignores these outside of `[admin]`.
    admin_token: Option<IgnoredAny>,
    admin_token_file: Option<IgnoredAny>,
    admin_bind_addr: Option<IgnoredAny>,
    /// The file's path, if it was read.
    #[serde(skip)]
    pub path: Option<String>,
    /// Why the default file was not read, if it exists.
    #[serde(skip)]
    pub unread: Option<String>,
}

#[expect(clippy::struct_field_names, reason = "these are Garage's own names")]
#[derive(Default, Deserialize)]
pub(super) struct Admin {
    api_bind_addr: Option<String>,
    pub admin_token: Option<String>,
    pub admin_token_file: Option<PathBuf>,
    pub metrics_token: Option<String>,
    pub metrics_token_file: Option<PathBuf>,
}

impl std::fmt::Debug for Admin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Admin").field("api_bind_addr", &self.api_bind_addr).finish_non_exhaustive()
    }
}

impl Config {
    /// Reads the named file, or the default one. The default one is optional, so its faults only show in later messages.
    pub(super) fn read(named: Option<&Path>) -> Result<Self, Failure> {
        let file = named.unwrap_or(Path::new(DEFAULT));
        let read = std::fs::read(file).map_err(|error| format!("{}: {error}", file.display()));
        match read.and_then(|bytes| parse(&bytes, file)) {
            Ok(config) => Ok(config),
            Err(why) if named.is_some() => Err(Failure::error(why)),
            Err(why) => Ok(Self { unread: file.exists().then_some(why), ..Self::default() }),
        }
    }

    fn bound(&self) -> Option<SocketAddr> {
        self.admin.api_bind_addr.as_deref()?.parse().ok()
    }

    /// The Admin API of the machine whose configuration this is.
    pub(super) fn own(&self) -> Option<SocketAddr> {
        let bound = self.bound()?;
        let ip = if bound.ip().is_unspecified() { IpAddr::from([127, 0, 0, 1]) } else { bound.ip() };
        Some(SocketAddr::new(ip, bound.port()))
    }

    /// The directories of that node. `data_dir` is one path, or a list of tables with a `path`.
    pub(super) fn directories(&self) -> Option<Directories> {
        let path = |value: &toml::Value| value.get("path").unwrap_or(value).as_str().map(PathBuf::from);
        let data = self.data_dir.as_ref()?;
        let data = data.as_array().map_or(std::slice::from_ref(data), Vec::as_slice);
        Some(Directories {
            metadata: path(self.metadata_dir.as_ref()?)?,
            data: data.iter().map(path).collect::<Option<_>>()?,
        })
    }

    /// What in this file keeps a node from being reached, and the fix.
    pub(super) fn address_note(&self) -> Option<String> {
        let Some(path) = &self.path else { return self.unread.clone() };
        let fix = "set api_bind_addr = \"[::]:3903\" in its [admin] section and restart Garage";
        match (self.admin.api_bind_addr.as_deref(), self.bound()) {
            (None, _) if self.admin_bind_addr.is_some() => {
                Some(format!("{path} has admin_bind_addr, which Garage ignores, so the Admin API is off: {fix}"))
            }
            (None, _) => Some(format!("{path} does not enable the Admin API: {fix}")),
            (Some(text), None) => Some(match placeholder(text) {
                Some(form) => format!("api_bind_addr in {path} is a placeholder ({form}) that was never filled in"),
                None if text.contains('/') => format!(
                    "{path} binds the Admin API to the Unix socket {text}, which is not supported: {fix}, or put a reverse \
                     proxy in front of the socket and pass its URL in --nodes"
                ),
                None => format!("api_bind_addr in {path} is not an IP address with a port: {fix}"),
            }),
            (Some(_), Some(bound)) => bound.ip().is_loopback().then(|| {
                format!(
                    "{path} binds the Admin API to {bound}, which other machines cannot reach: on each node, bind it to an \
                     address that they can, or open an SSH tunnel to each node"
                )
            }),
        }
    }

    /// Why this file gives no admin token.
    pub(super) fn token_note(&self) -> Option<String> {
        let Some(path) = &self.path else { return self.unread.clone() };
        Some(if self.admin_token.is_some() || self.admin_token_file.is_some() {
            format!(
                "{path} sets the admin token outside of the [admin] section, where Garage ignores it: move it there and \
                 restart Garage"
            )
        } else {
            format!(
                "{path} sets no admin token: pass the one from Garage's environment, or create one with `garage admin-token \
                 create holdfast`"
            )
        })
    }
}

fn parse(bytes: &[u8], file: &Path) -> Result<Config, String> {
    let path = file.display().to_string();
    let text = decode(bytes).map_err(|why| format!("{path}: {why}"))?;
    match toml::from_str::<Config>(&text) {
        Ok(config) => Ok(Config { path: (!text.trim().is_empty()).then_some(path), ..config }),
        Err(error) => {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let number = before.matches('\n').count();
            // The line itself may hold a secret.
            let line = text.lines().nth(number).unwrap_or_default();
            let why = match (placeholder(line), false_space(line)) {
                (Some(form), _) => format!(
                    "this is a template with a placeholder ({form}) that was never filled in: pass the rendered file that \
                     Garage runs with"
                ),
                (None, Some(space)) => format!("this line has {space}"),
                (None, None) => "not a valid Garage configuration".to_owned(),
            };
            Err(format!("{path}, line {}: {why}", number + 1))
        }
    }
}

/// The form of the placeholder in a value. It is never the value itself, which may be a secret after all.
pub(super) fn placeholder(value: &str) -> Option<&'static str> {
    let marks = [("${", "${...}"), ("$(", "$(...)"), ("{{", "{{ ... }}"), ("{%", "{% ... %}")];
    let value = value.trim();
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    let around = |start, end| value.strip_prefix(start).and_then(|rest| rest.strip_suffix(end));
    marks
        .into_iter()
        .find_map(|(mark, form)| value.contains(mark).then_some(form))
        .or_else(|| around("__", "__").is_some_and(is_name).then_some("__NAME__"))
        .or_else(|| around("$", "").is_some_and(is_name).then_some("$NAME"))
        .or_else(|| around("<", ">").map(|_| "<...>"))
}
