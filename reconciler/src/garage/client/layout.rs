//! Reads and changes the cluster layout.

use std::collections::BTreeSet;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use serde::Serialize;
use serde_json::json;

use super::Client;
use crate::garage::{Error, History, Layout, LayoutParameters, StagedChange, wire};

/// Answer of a preview.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Preview {
    /// An apply would make this layout.
    Accepted(Layout),
    /// An apply would be refused.
    Refused(PreviewRefusal),
}

/// Why an apply would be refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PreviewRefusal {
    /// Fewer storage roles than the replication factor.
    TooFewStorageNodes,
    /// Something else.
    Other,
}

/// The response of `ClusterLayoutSkipDeadNodes`. Base decisions on the layout history instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedDeadNodes {
    /// Nodes whose ack it moved: every layout node that the asked one sees down.
    pub ack_updated: BTreeSet<NodeId>,
    /// Nodes whose sync it moved: none, without `allowMissingData`.
    pub sync_updated: BTreeSet<NodeId>,
}

impl Client {
    /// `GetClusterLayout`.
    pub async fn layout(&self) -> Result<Layout, Error> {
        wire::layout(&self.get("GetClusterLayout").await?)
    }

    /// `GetClusterLayoutHistory`.
    pub async fn history(&self) -> Result<History, Error> {
        wire::history(&self.get("GetClusterLayoutHistory").await?)
    }

    /// `UpdateClusterLayout`: stages changes, beside those already staged, and answers with all of them.
    pub async fn update_layout(
        &self,
        changes: &[StagedChange],
        parameters: Option<LayoutParameters>,
    ) -> Result<Layout, Error> {
        #[derive(Serialize)]
        struct Update<'a> {
            roles: Vec<wire::RoleChangeBody<'a>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            parameters: Option<wire::ParametersWire>,
        }
        let update = Update {
            roles: changes.iter().map(Into::into).collect(),
            parameters: parameters.map(Into::into),
        };
        wire::layout(&self.post("UpdateClusterLayout", Some(&update)).await?)
    }

    /// `PreviewClusterLayoutChanges`: what an apply of everything staged would make.
    pub async fn preview_layout(&self) -> Result<Preview, Error> {
        let body = self.post("PreviewClusterLayoutChanges", None::<&()>).await?;
        Ok(match wire::preview(&body)? {
            Ok(layout) => Preview::Accepted(layout),
            Err(text) if text.contains("smaller than the replication factor") => {
                Preview::Refused(PreviewRefusal::TooFewStorageNodes)
            }
            Err(_) => Preview::Refused(PreviewRefusal::Other),
        })
    }

    /// `ApplyClusterLayout`: creates `version` (current + 1) from the staged changes of all writers, even if there are none.
    /// The caller must check the roles of the returned layout. Rejections are HTTP 500, so read the layout again after any
    /// error.
    pub async fn apply_layout(&self, version: LayoutVersion) -> Result<Layout, Error> {
        wire::applied(&self.post("ApplyClusterLayout", Some(&json!({ "version": version }))).await?)
    }

    /// `ClusterLayoutSkipDeadNodes`, always with `allowMissingData: false`. True would settle the history without any copy.
    pub async fn skip_dead_nodes(&self, version: LayoutVersion) -> Result<SkippedDeadNodes, Error> {
        let body = json!({ "version": version, "allowMissingData": false });
        let (ack, sync) = wire::skipped(&self.post("ClusterLayoutSkipDeadNodes", Some(&body)).await?)?;
        Ok(SkippedDeadNodes {
            ack_updated: ack.into_iter().collect(),
            sync_updated: sync.into_iter().collect(),
        })
    }

    /// The same with `allowMissingData: true`. The caller must have seen every table of objects synced (F23).
    pub(crate) async fn waive_sync(&self, version: LayoutVersion) -> Result<(), Error> {
        let body = json!({ "version": version, "allowMissingData": true });
        self.post("ClusterLayoutSkipDeadNodes", Some(&body)).await.map(drop)
    }
}
