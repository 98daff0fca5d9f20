//! V37: the request to change the RPC secret.

use super::about::Findings;
use super::edit::Edit;
use super::members::single_site;
use super::view::ClusterView;
use super::{Rule, operations};
use crate::ids::Quoted;
use crate::operations::operation::{Kind, Start};
use crate::operations::rpc_secret::DOWNTIME;

/// V1 has refused a new value that is malformed.
pub(super) fn validate(old: &ClusterView<'_>, new: &ClusterView<'_>, edit: Edit<'_>) -> Findings {
    if edit.set().is_none() || new.deleting {
        return Ok(Vec::new());
    }
    let warn = |what: String| edit.about().warn(format!("{}: {what}", edit.key));
    let cluster = operations::records(old, new, "");
    if cluster.rpc_secret_request().is_none() {
        // A Git tool may apply an old manifest again, and must not be blocked by it.
        let used = |token| {
            format!("the token {} was used before; use another one to change the secret again", Quoted(token))
        };
        return Ok(cluster.rpc_secret_token().map(used).map(warn).into_iter().collect());
    }
    single_site(new, edit)?;
    let allowed = Start::of(Kind::RpcSecret).may_be_requested(&operations::open(old, new, edit.key));
    allowed.and_then(|()| operations::records(old, new, edit.key).check_no_gateways()).map_err(|why| {
        edit.about().refuse(Rule::V37, format_args!("{} cannot be set while {why}", edit.key))
    })?;
    Ok(vec![warn(DOWNTIME.to_owned())])
}
