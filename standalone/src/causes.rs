//! Messages for a node that cannot be queried: the cause and the fix (P43). Pure.

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::shell::quote;
use holdfast_reconciler::garage::{Error, TlsError};
use holdfast_reconciler::observe::{Core, evaluate};

use crate::access::{Access, Address, Origin, noted};
use crate::backlog;
use crate::observation::{Observation, ProbeError};

const ONE_TOKEN: &str = "one token must open all nodes: give each the same admin_token, or create a token for the whole cluster \
     with `garage admin-token create holdfast`";

/// Why an address has no node, and the fix. `others_accept` says that another node accepted the admin token.
pub(crate) fn explain(access: &Access, why: ProbeError, others_accept: bool) -> String {
    let origin = &access.admin_origin;
    let fix = match why {
        ProbeError::TokenRefused if others_accept => {
            return format!(
                "the admin token was refused there, but not by other nodes. It comes from {}; {ONE_TOKEN}",
                origin.from
            );
        }
        ProbeError::TokenRefused => {
            let fix = fault(origin).unwrap_or_else(|| {
                if origin.scoped {
                    "check with `garage admin-token list` that it exists, has not expired and has the scope GetNodeInfo"
                } else {
                    "check that it is the one that Garage runs with, and that this is the Admin API's port"
                }
                .to_owned()
            });
            return format!("the admin token was refused. It comes from {}; {fix}", origin.from);
        }
        ProbeError::LacksScope => return lacks_scopes(access, &["GetNodeInfo"]),
        ProbeError::Silent(Error::Tls(TlsError::UnknownIssuer)) => "pass the CA's certificate with --ca-file",
        ProbeError::Silent(Error::Tls(TlsError::WrongName)) => "use a host name that the certificate lists",
        ProbeError::Silent(Error::Tls(TlsError::Expired)) => "renew it, or correct this machine's clock",
        ProbeError::Silent(Error::Tls(TlsError::InvalidCertificate)) => {
            "have a CA sign it, and pass the CA's certificate with --ca-file"
        }
        ProbeError::Silent(Error::Tls(TlsError::Handshake)) => {
            "Garage itself serves plain HTTP, so use https:// only for a proxy"
        }
        ProbeError::Silent(Error::Status { code: 300..=399, .. }) => {
            "redirects are not followed, so use the final URL"
        }
        ProbeError::Silent(Error::Status { code: 502..=504, .. }) => "the proxy cannot reach its node",
        ProbeError::NotGarage2 => {
            "also check that this is the Admin API's port, and whether it needs https://"
        }
        ProbeError::NoSuchName | ProbeError::Silent(_) | ProbeError::Other(_) => return why.to_string(),
    };
    format!("{why}; {fix}")
}

/// What is visibly wrong with a token.
fn fault(origin: &Origin) -> Option<String> {
    let unfilled = origin.placeholder.map(|form| {
        format!("it is a placeholder ({form}) that was never filled in: pass the token that Garage runs with")
    });
    unfilled.or(origin.doubt.map(str::to_owned))
}

pub(crate) fn lacks_scopes(access: &Access, scopes: &[&str]) -> String {
    format!(
        "the admin token from {} lacks the scope {}: add it with `garage admin-token set NAME --scope=+{}`",
        access.admin_origin.from,
        scopes.join(", "),
        scopes.join(",")
    )
}

/// Each given address without a node, with the cause. Addresses with the same cause are listed together.
pub(crate) fn silent(access: &Access, observation: &Observation) -> Vec<(String, String)> {
    let mut causes: Vec<(String, String)> = Vec::new();
    for (address, why) in &observation.nobody {
        let why = explain(access, *why, is_accepted(access, observation));
        match causes.iter_mut().find(|(_, other)| *other == why) {
            Some((addresses, _)) => *addresses = format!("{addresses}, {address}"),
            None => causes.push((address.to_string(), why)),
        }
    }
    causes
}

pub(crate) fn is_accepted(access: &Access, observation: &Observation) -> bool {
    observation.met.values().any(|met| met.endpoint.admin == access.admin)
}

/// Why a node that is up was not queried, and the fix. The text follows "was not queried directly".
pub(crate) fn unasked(access: &Access, observation: &Observation, id: NodeId) -> String {
    let add = "add its address to --nodes";
    match access.missed.get(&id) {
        Some((address, why @ (ProbeError::TokenRefused | ProbeError::LacksScope))) => {
            format!("at {address}, {}", explain(access, *why, is_accepted(access, observation)))
        }
        Some((address, why)) => noted(format!("{add}; {address} was tried ({why})"), access.note.as_deref()),
        None if access.discover && !may_use_plain_http(access) => {
            format!(
                "{add}; with only https:// addresses, the token is not sent to other nodes over plain HTTP"
            )
        }
        None => add.to_owned(),
    }
}

/// P42: an administrator who gave only HTTPS addresses does not want the token to travel unencrypted.
pub(crate) fn may_use_plain_http(access: &Access) -> bool {
    !access.addresses.iter().all(Address::is_https)
}

/// Why a node's metrics page could not be read, and the fix. The text follows the node's name.
pub(crate) fn closed_page(access: &Access) -> String {
    let metrics = match &access.metrics_origin {
        None => "no metrics token was given".to_owned(),
        Some(Err(why)) => format!("the metrics token cannot be read: {why}"),
        Some(Ok(origin)) => {
            let fault = fault(origin).map_or_default(|fault| format!(" ({fault})"));
            format!("it refused the metrics token from {}{fault}", origin.from)
        }
    };
    let admin = if access.admin_origin.scoped {
        "add the scope Metrics to the admin token"
    } else {
        "use a token from `garage admin-token create holdfast`, which includes the scope Metrics"
    };
    format!(
        "does not show its metrics page, which is needed to detect restarts: {metrics}, and the admin token from {} does not open \
         it. Pass Garage's metrics_token with --metrics-token-file or GARAGE_METRICS_TOKEN, or {admin}",
        access.admin_origin.from
    )
}

/// Why nothing was taken from a node's metrics page, and the fix.
pub(crate) fn unknown_page(id: NodeId) -> String {
    format!(
        "could not read the counters of node {}, so its restarts and failed calls are unknown: its metrics page lacks the names \
         that Garage 2 uses. Run a tested Garage that was built with metrics, and let no proxy change the page",
        id.short()
    )
}

/// The process without a role that may have taken the place of the storage node `old`, and its address.
pub(crate) fn newcomer(
    access: &Access,
    observation: &Observation,
    core: &Core,
    old: NodeId,
) -> Option<(NodeId, Address)> {
    let leaving = backlog::leaving(observation, core);
    let is_free = |id: &NodeId| !core.layout.roles.contains_key(id) && !leaving.contains_key(id);
    if let Some((address, ProbeError::Other(new))) = access.missed.get(&old)
        && is_free(new)
    {
        return Some((*new, address.clone()));
    }
    let mut free = observation.met.iter().filter(|(id, _)| is_free(id));
    free.next().filter(|_| free.next().is_none()).map(|(id, met)| (*id, met.given.clone()))
}

/// The next step for a storage node that is down.
pub(crate) fn down(access: &Access, observation: &Observation, core: &Core, id: NodeId) -> String {
    match newcomer(access, observation, core, id) {
        Some((new, address)) if !evaluate::is_up(core, id) => format!(
            "{address} answers with a new identity ({}). If that node lost its metadata, run `garage-holdfast replace {}`",
            new.short(),
            quote(&address.to_string())
        ),
        _ => "start it first. If its disk has failed, `garage-holdfast replace ADDRESS` lists the steps"
            .to_owned(),
    }
}
