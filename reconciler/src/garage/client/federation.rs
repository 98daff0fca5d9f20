//! The calls with which one site finds out about another, and connects to it.

use holdfast_crds::ids::NodeId;
use serde::Deserialize;

use super::Client;
use crate::garage::{Error, Layout, wire};

/// The number of partitions in every layout.
const PARTITIONS: usize = 256;

/// The result of dialing one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialed {
    Connected,
    /// The node's resolver does not know the host.
    Unresolved,
    /// Something accepted the connection and ended it. Another RPC secret and another identity look the same.
    Rejected,
    /// No connection was made.
    Unreachable,
}

#[derive(Deserialize)]
struct Placement {
    roles: Vec<Placed>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Placed {
    stored_partitions: Option<usize>,
}

impl Placement {
    /// Each partition is stored once for each copy.
    fn factor(&self) -> Option<usize> {
        let copies =
            self.roles.iter().filter_map(|role| role.stored_partitions).fold(0, usize::saturating_add);
        (copies > 0 && copies.is_multiple_of(PARTITIONS)).then_some(copies / PARTITIONS)
    }
}

/// The factor in an answer to `PreviewClusterLayoutChanges`. Without enough nodes, its error names it.
fn previewed_factor(body: &[u8]) -> Result<Option<usize>, Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Preview {
        error: Option<String>,
        new_layout: Option<Placement>,
    }
    let Preview { error, new_layout } = wire::json(body)?;
    let named = || error?.split_once("the replication factor (")?.1.split_once(')')?.0.parse().ok();
    Ok(new_layout.and_then(|layout| layout.factor()).or_else(named))
}

fn dialed(body: &[u8]) -> Result<Dialed, Error> {
    #[derive(Deserialize)]
    struct Answer {
        success: bool,
        error: Option<String>,
    }
    let [Answer { success, error }] = wire::json(body)?;
    Ok(match error.unwrap_or_default() {
        _ if success => Dialed::Connected,
        error if error.contains("Handshake error") => Dialed::Rejected,
        error if error.contains("resolve") => Dialed::Unresolved,
        _ => Dialed::Unreachable,
    })
}

impl Client {
    /// The layout, and the replication factor if the node shows it. No call of the Admin API reports the factor directly.
    pub(crate) async fn layout_and_factor(&self) -> Result<(Layout, Option<usize>), Error> {
        self.layout_and_factor_since(None).await
    }

    /// The same after an earlier answer. A preview of staged roles computes a layout, so it is not repeated for the same ones.
    pub(crate) async fn layout_and_factor_since(
        &self,
        earlier: Option<(&Layout, usize)>,
    ) -> Result<(Layout, Option<usize>), Error> {
        let body = self.get("GetClusterLayout").await?;
        let layout = wire::layout(&body)?;
        let known = earlier
            .filter(|(then, _)| **then == layout && !layout.staged.is_empty())
            .map(|(_, factor)| factor);
        let factor = match wire::json::<Placement>(&body)?.factor().or(known) {
            Some(factor) => Some(factor),
            None => previewed_factor(&self.post("PreviewClusterLayoutChanges", None::<&()>).await?)?,
        };
        Ok((layout, factor))
    }

    /// `ConnectClusterNodes` with one `host:port`, which the node resolves.
    pub(crate) async fn dial(&self, id: NodeId, address: &str) -> Result<Dialed, Error> {
        dialed(&self.post("ConnectClusterNodes", Some(&[format!("{id}@{address}")])).await?)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_factor_is_read_from_a_preview_or_from_its_refusal() {
        let factor = |answer: serde_json::Value| previewed_factor(answer.to_string().as_bytes());
        let error =
            "The number of nodes with positive capacity (0) is smaller than the replication factor (5).";
        assert_eq!(factor(json!({"error": error})), Ok(Some(5)));
        let roles =
            json!([{"storedPartitions": 256}, {"storedPartitions": 100}, {"storedPartitions": 156}, {}]);
        assert_eq!(factor(json!({"newLayout": {"roles": roles}})), Ok(Some(2)));
        assert_eq!(factor(json!({"error": "another reason (3)"})), Ok(None));
        assert_eq!(factor(json!({"newLayout": {"roles": [{"storedPartitions": 300}]}})), Ok(None));
    }

    #[test]
    fn a_failed_dial_is_told_from_its_error() {
        for (error, expected) in [
            (
                "not reachable, or another rpc_secret.\nHandshake error: i/o: unexpected end of file",
                Dialed::Rejected,
            ),
            ("not reachable, or another rpc_secret.\nIO error: Connection refused", Dialed::Unreachable),
            ("Unable to parse or resolve node specification", Dialed::Unresolved),
        ] {
            assert_eq!(
                dialed(json!([{"success": false, "error": error}]).to_string().as_bytes()),
                Ok(expected)
            );
        }
        assert_eq!(dialed(br#"[{"success": true, "error": null}]"#), Ok(Dialed::Connected));
        assert_eq!(dialed(b"[]"), Err(Error::Malformed));
    }
}
