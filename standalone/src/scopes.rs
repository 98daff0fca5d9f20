//! Finds the scopes that an admin token lacks, before a command needs them (P43).
//!
//! Garage refuses a missing scope exactly as it refuses a wrong token (G67). So each call is tried once, with arguments that
//! change nothing, on a node that has accepted the token.

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_reconciler::garage::{Client, Error, Nodes, RepairKind, StatusKind};

use crate::Failure;
use crate::access::Access;
use crate::causes;
use crate::observation::Observation;

/// What a command does. Each includes the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Needs {
    Read,
    /// It only reads, but its answer is the plan of a replacement.
    Plan,
    Repair,
    Replace,
}

pub(crate) const fn is_denied(error: Error) -> bool {
    matches!(error, Error::Status { kind: StatusKind::AccessDenied, .. } | Error::BadToken)
}

/// # Errors
/// Every missing scope.
pub(crate) async fn check(
    http: &holdfast_reconciler::garage::Http,
    access: &Access,
    observation: &Observation,
    needs: Needs,
) -> Result<(), Failure> {
    let accepting = observation.met.values().find(|met| met.endpoint.admin == access.admin);
    let Some(met) = accepting.filter(|_| access.admin_origin.scoped) else { return Ok(()) };
    let lacking = lacking(&observation.http(http).client(&met.endpoint), needs).await;
    if lacking.is_empty() {
        return Ok(());
    }
    Err(Failure::error(format!("{}: {}", met.given, causes::lacks_scopes(access, &lacking))))
}

async fn lacking(client: &Client, needs: Needs) -> Vec<&'static str> {
    // Garage checks the token first, and then rejects this node and this version.
    let (unknown_node, never) = (NodeId::from_bytes([0; 32]), LayoutVersion(0));
    let mut tried = vec![
        ("GetClusterHealth", client.health().await.err()),
        ("GetClusterStatus", client.status().await.err()),
        ("GetClusterLayout", client.layout().await.err()),
        ("GetClusterLayoutHistory", client.history().await.err()),
        ("ListWorkers", client.list_workers(Nodes::One(unknown_node)).await.err()),
        ("ListBlockErrors", client.list_block_errors(Nodes::One(unknown_node)).await.err()),
    ];
    if needs >= Needs::Repair {
        tried.push((
            "LaunchRepairOperation",
            client.launch_repair(unknown_node, RepairKind::Tables).await.err(),
        ));
    }
    if needs >= Needs::Replace {
        tried.extend([
            ("ConnectClusterNodes", client.connect(&[]).await.err()),
            ("UpdateClusterLayout", client.update_layout(&[], None).await.err()),
            ("PreviewClusterLayoutChanges", client.preview_layout().await.err()),
            ("ApplyClusterLayout", client.apply_layout(never).await.err()),
            ("ClusterLayoutSkipDeadNodes", client.skip_dead_nodes(never).await.err()),
            ("GetWorkerVariable", client.worker_variables(unknown_node).await.err()),
            ("SetWorkerVariable", client.set_worker_variable(unknown_node, "", "").await.err()),
        ]);
    }
    tried.into_iter().filter(|(_, error)| error.is_some_and(is_denied)).map(|(scope, _)| scope).collect()
}
