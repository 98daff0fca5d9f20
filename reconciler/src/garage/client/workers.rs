//! Background workers, their variables, repairs and block errors.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use reqwest::Method;
use serde_json::json;

use super::transport::{fetch, read_at_most, stream_body, with_deadline};
use super::{Client, Multi, Nodes};
use crate::garage::missing_blocks::Call;
use crate::garage::{BlockErrors, Error, RepairKind, ScrubCommand, Worker, wire};

/// Garage reads each of a block's references from a quorum, one after the other, and does not paginate its block errors.
const LOOK_UP_DEADLINE: Duration = Duration::from_secs(60);
/// Enough for a list of six million block errors, in bytes.
const MAX_LOOK_UP: usize = 1 << 30;

impl Client {
    /// `ListWorkers`.
    pub async fn list_workers(&self, nodes: Nodes) -> Result<Multi<Vec<Worker>>, Error> {
        // Garage takes this one by POST and wants a body, although it reads.
        let path = format!("ListWorkers?node={nodes}");
        let body = self.call(Method::POST, &path, Some(&json!({})), self.http.deadlines.read).await?;
        wire::multi(&body, wire::workers).map(Multi)
    }

    /// `ListBlockErrors`. It is not paginated, and a failing disk makes it hundreds of megabytes long.
    pub async fn list_block_errors(&self, nodes: Nodes) -> Result<Multi<BlockErrors>, Error> {
        let _guard = self.wait_for_earlier_calls().await;
        let url = format!("{}/v2/ListBlockErrors?node={nodes}", self.url);
        let request = self.request(Method::GET, url, None, Some(&self.token))?;
        let read = |response| stream_body(response, |answer| wire::block_errors(answer).map(Multi));
        with_deadline(self.http.deadlines.read, "ListBlockErrors", fetch(&self.http, request, read)).await
    }

    /// Makes one call for [`crate::garage::missing_blocks::collect`], which parses the response.
    pub async fn look_up(&self, call: &Call) -> Result<Vec<u8>, Error> {
        let _guard = self.wait_for_earlier_calls().await;
        let body = call.body().map(|body| body.to_string().into_bytes());
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let request =
            self.request(method, format!("{}/v2/{}", self.url, call.path()), body, Some(&self.token))?;
        let read = read_at_most::<MAX_LOOK_UP>;
        with_deadline(LOOK_UP_DEADLINE, call.endpoint(), fetch(&self.http, request, read)).await
    }

    /// `GetWorkerVariable`: all variables of one node.
    pub async fn worker_variables(&self, node: NodeId) -> Result<BTreeMap<String, String>, Error> {
        let path = format!("GetWorkerVariable?node={node}");
        let body = self
            .call(Method::POST, &path, Some(&json!({ "variable": null })), self.http.deadlines.read)
            .await?;
        Multi(wire::multi(&body, wire::variables)?).into_one(node)
    }

    /// `GetWorkerInfo` for the first worker of the queried process. Only the side effect matters: nothing else makes this call,
    /// and the process keeps its count and duration until it restarts.
    pub async fn first_worker(&self) -> Result<(), Error> {
        let first = json!({ "id": 1 });
        let call = self.call(Method::POST, "GetWorkerInfo?node=self", Some(&first), self.http.deadlines.read);
        call.await.map(|_| ())
    }

    /// `LaunchRepairOperation` on one node. An error does not mean that it did not start, unless
    /// [`Error::certainly_not_executed`].
    pub async fn launch_repair(&self, node: NodeId, kind: RepairKind) -> Result<(), Error> {
        let kind = match kind {
            RepairKind::Tables => "tables",
            RepairKind::Blocks => "blocks",
            RepairKind::ClearQueue => "clearResyncQueue",
        };
        self.launch(node, json!(kind)).await
    }

    /// Sends a command to the scrub worker of one node. Only its state shows whether the command had an effect.
    pub(crate) async fn scrub(&self, node: NodeId, command: ScrubCommand) -> Result<(), Error> {
        let command = match command {
            ScrubCommand::Start => "start",
            ScrubCommand::Cancel => "cancel",
        };
        self.launch(node, json!({ "scrub": command })).await
    }

    async fn launch(&self, node: NodeId, repair: serde_json::Value) -> Result<(), Error> {
        let path = format!("LaunchRepairOperation?node={node}");
        let body = self.post(&path, Some(&json!({ "repairType": repair }))).await?;
        // Any value in the success map means that it was accepted. Current releases return `null`.
        Multi(wire::multi(&body, |_| Ok(()))?).into_one(node)
    }

    /// `SetWorkerVariable` on one node. Garage must answer with the variable and the value as asked.
    pub async fn set_worker_variable(&self, node: NodeId, variable: &str, value: &str) -> Result<(), Error> {
        let path = format!("SetWorkerVariable?node={node}");
        let body = self.post(&path, Some(&json!({ "variable": variable, "value": value }))).await?;
        let (set, to) = Multi(wire::multi(&body, wire::variable_set)?).into_one(node)?;
        if set == variable && to == value { Ok(()) } else { Err(Error::Malformed) }
    }
}
