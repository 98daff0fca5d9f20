//! Asks Garage through its own command in a Pod, which needs no token.

use std::collections::BTreeMap;

use futures::StreamExt as _;
use holdfast_crds::ids::NodeId;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cli::Target;
use crate::diagnose::{exec, json_api};

/// How many runs of `kubectl exec` are under way at once.
pub(crate) const AT_ONCE: usize = 8;

/// A running Garage.
#[derive(Debug, Clone)]
pub(crate) struct Process {
    pub namespace: String,
    pub pod: String,
    pub container: String,
    /// The configuration file, if its command line names one.
    pub config: Option<String>,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Role {
    pub id: NodeId,
    pub zone: String,
    pub capacity: Option<u64>,
    pub tags: Vec<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Layout {
    pub version: u64,
    pub roles: Vec<Role>,
    pub staged_role_changes: Vec<Value>,
    pub staged_parameters: Option<Value>,
}

#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct Disk {
    pub available: u64,
    pub total: u64,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Peer {
    pub id: NodeId,
    pub is_up: bool,
    pub last_seen_secs_ago: Option<u64>,
    pub metadata_partition: Option<Disk>,
}

/// What one process says.
#[derive(Debug, Clone)]
pub(crate) struct Answer {
    pub id: NodeId,
    pub version: String,
    pub engine: String,
    pub layout: Layout,
    /// An older layout version is still in use.
    pub is_draining: bool,
    pub peers: Vec<Peer>,
}

impl Answer {
    /// Garage shows a node as up for over a minute after its connection has died, but hears from a live one every 16 seconds.
    pub(crate) fn sees(&self, id: NodeId) -> bool {
        self.peers.iter().any(|it| it.id == id && it.is_up && it.last_seen_secs_ago <= Some(20))
    }
}

impl Process {
    /// The arguments of Garage before its subcommand.
    pub(crate) fn flags(&self) -> impl Iterator<Item = &str> {
        self.config.iter().flat_map(|file| ["-c", file.as_str()])
    }

    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        target: &Target,
        endpoint: &str,
        payload: &Value,
    ) -> Result<T, String> {
        let mut command = exec(target, &self.namespace, &self.pod, &self.container);
        command.args(self.flags());
        let body = json_api(command, endpoint, payload).await?;
        serde_json::from_slice(&body)
            .map_err(|error| format!("its answer to {endpoint} cannot be read: {error}"))
    }

    async fn ask(&self, target: &Target) -> Result<Answer, String> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Info {
            node_id: NodeId,
            garage_version: String,
            db_engine: String,
        }
        #[derive(Deserialize)]
        struct Infos {
            success: BTreeMap<String, Info>,
        }
        #[derive(Deserialize)]
        struct Status {
            nodes: Vec<Peer>,
        }
        #[derive(Deserialize)]
        struct History {
            versions: Vec<Value>,
        }
        let own = json!({"node": "self", "body": null});
        let (infos, status, layout, history): (Infos, Status, Layout, History) = futures::try_join!(
            self.call(target, "GetNodeInfo", &own),
            self.call(target, "GetClusterStatus", &Value::Null),
            self.call(target, "GetClusterLayout", &Value::Null),
            self.call(target, "GetClusterLayoutHistory", &Value::Null),
        )?;
        let info = infos.success.into_values().next().ok_or("it does not report its identity")?;
        Ok(Answer {
            id: info.node_id,
            version: info.garage_version,
            engine: info.db_engine,
            layout,
            is_draining: history.versions.iter().any(|it| it["status"] == "Draining"),
            peers: status.nodes,
        })
    }
}

pub(crate) async fn ask_all(
    target: &Target,
    processes: &[Process],
) -> BTreeMap<String, Result<Answer, String>> {
    let asked = processes.iter().map(async |it| (it.pod.clone(), it.ask(target).await));
    // Each process is asked four things at once.
    futures::stream::iter(asked).buffered(AT_ONCE / 4).collect().await
}
