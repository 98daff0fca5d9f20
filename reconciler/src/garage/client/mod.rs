//! Calls to one Garage process. This module builds and sends requests; the calls are grouped by subject in its children.

mod cluster;
mod federation;
mod layout;
mod node;
mod saving;
mod transport;
mod watcher;
mod workers;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use reqwest::{Method, header};
use serde::Serialize;
use tokio::sync::{Mutex, MutexGuard};

use self::transport::{fetch, read_body, with_deadline};
use super::answers::Silence;
use super::error::Error;
use super::secret::Secret;
use super::url::AdminUrl;

pub(crate) use self::federation::Dialed;
pub use self::layout::Preview;
#[cfg(test)]
pub(crate) use self::layout::PreviewRefusal;
pub(crate) use self::node::Snapshot;
pub use self::saving::{is_saving, saved};
pub use self::transport::{Deadlines, Http};
pub(crate) use self::watcher::Watcher;
pub use super::wire::NodeInfo;

/// How long a call waits for earlier calls to the same process. It covers the five calls of a reconciliation, and limits the
/// delay that a hung call causes.
pub(super) const MAX_QUEUE_WAIT: Duration = Duration::from_millis(250);

/// Which nodes a call goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Nodes {
    /// `node=*`: every node of every active layout version and every node that is up.
    All,
    /// `node=self`: the asked process.
    Itself,
    /// `node=<id>`.
    One(NodeId),
}

impl fmt::Display for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("*"),
            Self::Itself => f.write_str("self"),
            Self::One(id) => id.fmt(f),
        }
    }
}

/// What each node answered. A node without an entry is in neither map of the answer.
#[derive(Debug, Clone, PartialEq)]
pub struct Multi<T>(pub BTreeMap<NodeId, Result<T, Silence>>);

impl<T> Multi<T> {
    /// The answer of one node.
    pub fn into_one(mut self, node: NodeId) -> Result<T, Error> {
        self.0.remove(&node).unwrap_or(Err(Silence::Missing)).map_err(Error::Node)
    }
}

/// One Garage process's Admin API.
#[derive(Clone)]
pub struct Client {
    pub(super) http: Http,
    url: AdminUrl,
    address: SocketAddr,
    token: Secret,
    calls: Arc<AtomicU32>,
    in_flight: Arc<Mutex<()>>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("url", &self.url.to_string()).finish_non_exhaustive()
    }
}

impl Client {
    /// For the process whose Admin API listens at `address`.
    pub fn new(http: &Http, address: SocketAddr, token: Secret) -> Self {
        Self { address, ..Self::at(http, address.into(), token) }
    }

    /// For the Admin API at `url`. A host name is resolved for each call.
    pub fn at(http: &Http, url: AdminUrl, token: Secret) -> Self {
        let address = SocketAddr::new(url.host().parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into()), url.port());
        Self { http: http.clone(), url, address, token, calls: Arc::default(), in_flight: Arc::default() }
    }

    /// The base URL.
    pub(crate) const fn url(&self) -> &AdminUrl {
        &self.url
    }

    /// The address. Its IP is unspecified if the URL has a host name.
    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// This process as the endpoint of a node, and the means to call it.
    pub(crate) fn as_endpoint(&self, node: NodeId) -> (Http, super::Endpoint) {
        let endpoint = super::Endpoint {
            address: self.address,
            node: Some(node),
            admin: self.token.clone(),
            metrics: None,
        };
        (self.http.with_urls(BTreeMap::from([(node, self.url.clone())])), endpoint)
    }

    /// Admin API calls made through this client and its clones.
    pub(crate) fn calls(&self) -> u32 {
        self.calls.load(Ordering::Relaxed)
    }

    /// Counts a call, and queues it behind those of this client and its clones. Garage hashes each call's token on a thread
    /// that also serves S3, so concurrent calls can starve the clients of a small node (G52).
    async fn wait_for_earlier_calls(&self) -> Option<MutexGuard<'_, ()>> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        tokio::time::timeout(MAX_QUEUE_WAIT, self.in_flight.lock()).await.ok()
    }

    pub(super) async fn get(&self, call: &str) -> Result<Vec<u8>, Error> {
        self.call(Method::GET, call, None::<&()>, self.http.deadlines.read).await
    }

    pub(crate) async fn post(&self, call: &str, body: Option<&impl Serialize>) -> Result<Vec<u8>, Error> {
        self.call(Method::POST, call, body, self.http.deadlines.write).await
    }

    pub(super) async fn call(
        &self,
        method: Method,
        call: &str,
        body: Option<&impl Serialize>,
        deadline: Duration,
    ) -> Result<Vec<u8>, Error> {
        let _guard = self.wait_for_earlier_calls().await;
        let body = body.map(serde_json::to_vec).transpose().map_err(|_| Error::Malformed)?;
        let url = format!("{}/v2/{call}", self.url);
        let endpoint = call.split_once('?').map_or(call, |(endpoint, _)| endpoint);
        if let Some(call) = saving::CALLS.into_iter().find(|it| *it == endpoint) {
            return Box::pin(self.send_to_the_end(call, body, deadline)).await;
        }
        self.send(endpoint, method, url, body, Some(&self.token), deadline).await
    }

    /// `endpoint` is the call's name, for its span.
    async fn send(
        &self,
        endpoint: &str,
        method: Method,
        url: String,
        body: Option<Vec<u8>>,
        token: Option<&Secret>,
        deadline: Duration,
    ) -> Result<Vec<u8>, Error> {
        let request = self.request(method, url, body, token)?;
        let answer = with_deadline(deadline, endpoint, fetch(&self.http, request, read_body)).await;
        answer.inspect_err(
            |error| tracing::debug!(call = endpoint, url = %self.url, %error, "call to Garage failed"),
        )
    }

    fn request(
        &self,
        method: Method,
        url: String,
        body: Option<Vec<u8>>,
        token: Option<&Secret>,
    ) -> Result<reqwest::RequestBuilder, Error> {
        let mut request = self.http.inner.request(method, url);
        if let Some(token) = token {
            let mut value = header::HeaderValue::try_from(format!("Bearer {}", token.expose()))
                .map_err(|_| Error::BadToken)?;
            value.set_sensitive(true);
            request = request.header(header::AUTHORIZATION, value);
        }
        if let Some(body) = body {
            request = request.header(header::CONTENT_TYPE, "application/json").body(body);
        }
        Ok(request)
    }
}
