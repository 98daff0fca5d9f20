//! Messages for a node that cannot be queried: the cause and the fix (P43). Pure.

use holdfast_crds::ids::NodeId;
use holdfast_reconciler::garage::{Error, TlsError};
use holdfast_reconciler::observe::{Core, evaluate};

use crate::access::{Access, Address, Origin, noted};
use crate::backlog;
use crate::look::{Look, Nobody};

const ONE_TOKEN: &str = "one token must open all nodes: give each the same admin_token, or create a token for the whole cluster \
     with `garage admin-token create holdfast`";

/// Why an address has no node, and the fix. `others_accept` says that another node accepted the admin token.
pub(crate) fn explain(access: &Access, why: Nobody, others_accept: bool) -> String {
    let origin = &access.admin_origin;
    let fix = match why {
        Nobody::TokenRefused if others_accept => {
            return format!(
                "the admin token was refused there, but not by other nodes. It comes from {}; {ONE_TOKEN}",
                origin.from
            );
        }
        Nobody::TokenRefused => {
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
        Nobody::LacksScope => return lacks_scopes(access, &["GetNodeInfo"]),
        Nobody::Silent(Error::Tls(TlsError::UnknownIssuer)) => "pass the CA's certificate with --ca-file",
        Nobody::Silent(Error::Tls(TlsError::WrongName)) => "use a host name that the certificate lists",
        Nobody::Silent(Error::Tls(TlsError::Expired)) => "renew it, or correct this machine's clock",
        Nobody::Silent(Error::Tls(TlsError::InvalidCertificate)) => {
            "have a CA sign it, and pass the CA's certificate with --ca-file"
        }
        Nobody::Silent(Error::Tls(TlsError::Handshake)) => {
            "Garage itself serves plain HTTP, so use https:// only for a proxy"
        }
        Nobody::Silent(Error::Status { code: 300..=399, .. }) => {
            "redirects are not followed, so use the final URL"
        }
        Nobody::Silent(Error::Status { code: 502..=504, .. }) => "the proxy cannot reach its node",
        Nobody::NotGarage2 => "also check that this is the Admin API's port, and whether it needs https://",
        Nobody::NoSuchName | Nobody::Silent(_) | Nobody::Other(_) => return why.to_string(),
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
pub(crate) fn silent(access: &Access, look: &Look) -> Vec<(String, String)> {
    let mut causes: Vec<(String, String)> = Vec::new();
    for (address, why) in &look.nobody {
        let why = explain(access, *why, is_accepted(access, look));
        match causes.iter_mut().find(|(_, other)| *other == why) {
            Some((addresses, _)) => *addresses = format!("{addresses}, {address}"),
            None => causes.push((address.to_string(), why)),
        }
    }
    causes
}

pub(crate) fn is_accepted(access: &Access, look: &Look) -> bool {
    look.met.values().any(|met| met.endpoint.admin == access.admin)
}

/// Why a node that is up was not queried, and the fix. The text follows "was not queried directly".
pub(crate) fn unasked(access: &Access, look: &Look, id: NodeId) -> String {
    let add = "add its address to --nodes";
    match access.missed.get(&id) {
        Some((address, why @ (Nobody::TokenRefused | Nobody::LacksScope))) => {
            format!("at {address}, {}", explain(access, *why, is_accepted(access, look)))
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
            let fault = fault(origin).map(|fault| format!(" ({fault})")).unwrap_or_default();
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

/// The process without a role that may have taken the place of the storage node `old`, and its address.
pub(crate) fn newcomer(access: &Access, look: &Look, core: &Core, old: NodeId) -> Option<(NodeId, Address)> {
    let leaving = backlog::leaving(look, core);
    let is_free = |id: &NodeId| !core.layout.roles.contains_key(id) && !leaving.contains_key(id);
    if let Some((address, Nobody::Other(new))) = access.missed.get(&old)
        && is_free(new)
    {
        return Some((*new, address.clone()));
    }
    let mut free = look.met.iter().filter(|(id, _)| is_free(id));
    free.next().filter(|_| free.next().is_none()).map(|(id, met)| (*id, met.given.clone()))
}

/// The next step for a storage node that is down.
pub(crate) fn down(access: &Access, look: &Look, core: &Core, id: NodeId) -> String {
    match newcomer(access, look, core, id) {
        Some((new, address)) if !evaluate::is_up(core, id) => format!(
            "{address} answers with a new identity ({}). If that node lost its metadata, run `garage-holdfast replace {}`",
            new.short(),
            quoted(&address.to_string())
        ),
        _ => "start it first. If its disk has failed, `garage-holdfast replace ADDRESS` lists the steps"
            .to_owned(),
    }
}

/// A word as a POSIX shell needs it.
pub(crate) fn quoted(word: &str) -> String {
    if !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-._:/=@".contains(c)) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn a_users_text_is_one_word_in_a_command() {
        assert_eq!(quoted("10.0.0.1:3903"), "10.0.0.1:3903");
        assert_eq!(quoted("[fd00::1]:3903"), "'[fd00::1]:3903'");
        assert_eq!(quoted("it's; $(a) rack"), "'it'\\''s; $(a) rack'");
        assert_eq!(quoted(""), "''");
    }
}
