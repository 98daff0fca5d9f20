//! Routes changes to the Garage processes of a site.

use std::net::SocketAddr;

use holdfast_crds::ids::{LayoutVersion, NodeId};

use super::{Action, Answer, CallFailure, GarageCalls, Outcome, Peer, Refusal, RepairKind};
use crate::garage::{
    Client, Endpoint, Error, Http, Layout, LayoutParameters, Preview, ScrubCommand, StagedChange,
};

/// The Admin API addresses and tokens of the running Pods, for one reconciliation.
pub struct Endpoints {
    http: Http,
    running: Vec<Endpoint>,
}

impl Endpoints {
    /// Takes the endpoints that the reconciliation observed.
    pub fn new(http: Http, running: Vec<Endpoint>) -> Self {
        Self { http, running }
    }

    /// Performs an action on Garage, with the checks that belong to it. An action on Kubernetes is not executed.
    pub async fn perform(&self, action: &Action) -> Outcome {
        super::garage::perform(action, self).await
    }

    pub(super) async fn save_layout(&self, node: NodeId) -> Result<Answer, CallFailure> {
        Ok(self.at(Some(node))?.save_layout().await.map(|()| Answer::Done)?)
    }

    pub(super) async fn waive_sync(
        &self,
        at: Option<NodeId>,
        version: LayoutVersion,
    ) -> Result<Answer, CallFailure> {
        Ok(self.at(at).or_else(|_| self.at(None))?.waive_sync(version).await.map(|()| Answer::Done)?)
    }

    fn client(&self, endpoint: &Endpoint) -> Client {
        self.http.client(endpoint)
    }

    /// The endpoint of exactly this node: a layout change is applied where it was staged, since the others hear of it later.
    fn at(&self, at: Option<NodeId>) -> Result<Client, CallFailure> {
        let endpoint = match at {
            Some(id) => self.running.iter().find(|endpoint| endpoint.node == Some(id)),
            None => self.running.first(),
        };
        endpoint.map(|endpoint| self.client(endpoint)).ok_or_else(|| unreachable(at))
    }

    /// The node's own endpoint, or else any other, which forwards the call.
    fn near(&self, node: NodeId) -> Result<Client, CallFailure> {
        self.at(Some(node)).or_else(|_| self.at(None))
    }
}

fn unreachable(at: Option<NodeId>) -> CallFailure {
    CallFailure::NotExecuted(Refusal::Unreachable(at.map_or_else(|| "any node".to_owned(), |id| id.short())))
}

impl From<Error> for CallFailure {
    fn from(error: Error) -> Self {
        if error.certainly_not_executed() {
            Self::NotExecuted(match error {
                Error::Refused => Refusal::Unreachable("its address".to_owned()),
                other => Refusal::Garage(other.to_string()),
            })
        } else {
            Self::Unknown(error.to_string())
        }
    }
}

impl GarageCalls for Endpoints {
    async fn layout(&self, at: Option<NodeId>) -> Result<Layout, CallFailure> {
        Ok(self.at(at)?.layout().await?)
    }

    async fn update_layout(
        &self,
        at: Option<NodeId>,
        changes: &[StagedChange],
    ) -> Result<Layout, CallFailure> {
        Ok(self.at(at)?.update_layout(changes, None).await?)
    }

    async fn stage_layout(
        &self,
        at: NodeId,
        roles: &[StagedChange],
        parameters: LayoutParameters,
    ) -> Result<Layout, CallFailure> {
        Ok(self.at(Some(at))?.update_layout(roles, Some(parameters)).await?)
    }

    async fn preview_layout(&self, at: Option<NodeId>) -> Result<Option<Layout>, CallFailure> {
        Ok(match self.at(at)?.preview_layout().await? {
            Preview::Accepted(layout) => Some(layout),
            Preview::Refused(_) => None,
        })
    }

    async fn apply_layout(&self, at: Option<NodeId>, version: LayoutVersion) -> Result<Layout, CallFailure> {
        Ok(self.at(at)?.apply_layout(version).await?)
    }

    async fn skip_dead_nodes(
        &self,
        at: Option<NodeId>,
        version: LayoutVersion,
    ) -> Result<Vec<NodeId>, CallFailure> {
        Ok(self.at(at)?.skip_dead_nodes(version).await?.ack_updated.into_iter().collect())
    }

    async fn connect_nodes(&self, at: SocketAddr, peers: &[Peer]) -> Result<Vec<bool>, CallFailure> {
        let peers: Vec<(NodeId, SocketAddr)> = peers.iter().map(|peer| (peer.id, peer.address)).collect();
        let endpoint = self.running.iter().find(|endpoint| endpoint.address == at);
        let endpoint =
            endpoint.ok_or_else(|| CallFailure::NotExecuted(Refusal::Unreachable(at.to_string())))?;
        Ok(self.client(endpoint).connect(&peers).await?.into_iter().map(|answer| answer.success).collect())
    }

    async fn launch_repair(&self, node: NodeId, kind: RepairKind) -> Result<(), CallFailure> {
        Ok(self.near(node)?.launch_repair(node, kind).await?)
    }

    async fn scrub(&self, node: NodeId, command: ScrubCommand) -> Result<(), CallFailure> {
        Ok(self.near(node)?.scrub(node, command).await?)
    }

    async fn set_worker_variable(
        &self,
        node: NodeId,
        variable: &str,
        value: &str,
    ) -> Result<(), CallFailure> {
        Ok(self.near(node)?.set_worker_variable(node, variable, value).await?)
    }
}
