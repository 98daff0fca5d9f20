//! Reads the cluster live, because the caches may lag behind the operator's last write.

use std::sync::Arc;

use holdfast_crds::resources::parse;
use holdfast_crds::resources::v1beta2::{GarageCluster, GarageClusterSpec};
use http::StatusCode;
use http::header::DATE;
use jiff::Timestamp;
use jiff::fmt::rfc2822;
use kube::api::GetParams;
use kube::client::Body;
use kube::core::{ObjectMeta, Request, Status};
use kube::{Client, Resource as _, ResourceExt as _};
use serde::Deserialize as _;
use serde_json::Value;

use super::Error;

use crate::controller_runtime::api_read::{self, Cause};
use crate::decision::last_edit::keep_dormant;

/// A GarageCluster, live.
pub(crate) struct Live {
    /// As stored: what a status write is compared with.
    pub raw: Value,
    /// As typed.
    pub cluster: Arc<GarageCluster>,
    /// What the API server's clock showed when it answered, in whole seconds.
    pub answered_at: Option<Timestamp>,
}

/// What is stored under its name.
pub(crate) enum Stored {
    /// Nothing any more.
    Gone,
    /// A GarageCluster.
    Whole(Live),
    /// It has a value that this release does not know. Contains only its metadata, and the field's path.
    Unreadable(Live, String),
}

/// Reads it again; `None` when it is gone.
pub(crate) async fn again(client: &Client, cluster: &GarageCluster) -> Result<Option<Live>, Error> {
    live(client, &cluster.namespace().unwrap_or_default(), &cluster.name_any()).await
}

/// Reads it; `None` when it is gone.
pub(crate) async fn live(client: &Client, namespace: &str, name: &str) -> Result<Option<Live>, Error> {
    match stored(client, namespace, name).await? {
        Stored::Gone => Ok(None),
        Stored::Whole(live) => Ok(Some(live)),
        Stored::Unreadable(_, field) => Err(Error::Load(unreadable(&field))),
    }
}

/// What is wrong with one that cannot be read, and what to do.
pub(crate) fn unreadable(field: &str) -> String {
    format!(
        "this release does not support the value of the field {field}: install a release that does, or \
         change the field"
    )
}

/// Reads what there is.
pub(crate) async fn stored(client: &Client, namespace: &str, name: &str) -> Result<Stored, Error> {
    let unread = |cause: Cause| Error::Read(cause.to_string());
    let path = GarageCluster::url_path(&(), Some(namespace));
    let read = async {
        let request =
            Request::new(path).get(name, &GetParams::default()).map_err(kube::Error::BuildRequest)?;
        let (head, body) = client.send(request.map(Body::from)).await?.into_parts();
        Ok((head, body.collect_bytes().await?))
    };
    let (head, body) = api_read::within(read).await.map_err(unread)?;
    if head.status == StatusCode::NOT_FOUND {
        return Ok(Stored::Gone);
    }
    if !head.status.is_success() {
        let status =
            serde_json::from_slice::<Status>(&body).unwrap_or_default().with_code(head.status.as_u16());
        return Err(unread(kube::Error::Api(Box::new(status)).into()));
    }
    let raw: Value = serde_json::from_slice(&body).map_err(|_| unread(Cause::Malformed))?;
    let date = head.headers.get(DATE).and_then(|date| date.to_str().ok());
    let answered_at = date.and_then(|date| Some(rfc2822::parse(date).ok()?.timestamp()));
    if let Ok(cluster) = parse::cluster(&raw) {
        let cluster = keep_dormant(&raw, Arc::new(cluster));
        return Ok(Stored::Whole(Live { raw, cluster, answered_at }));
    }
    let field = parse::unreadable_field(&raw).unwrap_or_default();
    let mut cluster = GarageCluster::new(name, GarageClusterSpec::default());
    cluster.metadata = ObjectMeta::deserialize(&raw["metadata"]).map_err(|_| unread(Cause::Malformed))?;
    Ok(Stored::Unreadable(Live { raw, cluster: Arc::new(cluster), answered_at }, field))
}
