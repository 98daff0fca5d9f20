//! Calls to one Garage process.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::Future;
use std::io::{BufReader, Cursor, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use holdfast_crds::ids::{LayoutVersion, NodeId};
use jiff::Timestamp;
use jiff::fmt::rfc2822;
use reqwest::{Method, StatusCode, header, redirect};
use rustls::RootCertStore;
use serde::Serialize;
use serde_json::json;
use tokio::sync::{Mutex, MutexGuard, mpsc};

use super::answers::{
    BlockErrors, Endpoint, Health, History, Layout, LayoutParameters, NodeState, RepairKind, Requests,
    Silence, StagedChange, Worker,
};
use super::database::TableSizes;
use super::error::{Error, StatusKind};
use super::metrics::{self, FailedCalls};
use super::secret::Secret;
use super::tls::{self, CaError, Https};
use super::url::AdminUrl;
use super::wire;
use crate::spans;

pub use super::wire::NodeInfo;

/// Longest answer that is kept, in bytes. `ListWorkers?node=*` has about 20 KB a node, a metrics page 100 KB
/// a peer; 32 MiB is far above both at 256 nodes.
const MAX_ANSWER: usize = 32 << 20;
/// Parts of an answer that wait to be read, where it is read while it comes.
const CHUNKS: usize = 16;
/// Longest refusal that is read, in bytes. A longer one keeps its status and loses its code.
const MAX_REFUSAL: usize = 64 << 10;

/// How long a call waits for those before it to the same process: enough for the five of a pass, and all that one that hangs costs the others.
pub(super) const PATIENCE: Duration = Duration::from_millis(250);

/// As long as the largest database takes on a slow disk.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(3600);

/// How long calls may take. A healthy Garage answers every one within 0.1 s, so that all of these
/// leave room for a starved machine and still keep a black hole short.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadlines {
    /// Until a connection stands; one SYN may be lost (it is sent again after 1 s).
    pub connect: Duration,
    /// A whole call that reads.
    pub read: Duration,
    /// A whole call that changes something. Longer, since a time-out here leaves unknown what happened, and
    /// below the 10 s of an action.
    pub write: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        Self { connect: Duration::from_secs(2), read: Duration::from_secs(4), write: Duration::from_secs(8) }
    }
}

/// What all clients of this process share: the HTTP machinery and the deadlines.
#[derive(Debug, Clone)]
pub struct Http {
    inner: reqwest::Client,
    /// Trusted in addition to the system's root certificates.
    extra_roots: Arc<RootCertStore>,
    /// Built on first use, because that reads the system's certificates from disk.
    https: Arc<OnceLock<Result<Https, Error>>>,
    /// The nodes that are reached by URL instead of at their endpoint's address.
    urls: Arc<BTreeMap<NodeId, AdminUrl>>,
    deadlines: Deadlines,
}

impl Http {
    /// Prepares plain HTTP without proxies, without redirects (they would carry the token elsewhere) and
    /// without kept connections: a Pod's address may be another Pod's a moment later, and on a connection
    /// made for one call "refused" certainly means "not executed".
    pub fn new(deadlines: Deadlines) -> Result<Self, Error> {
        let inner = reqwest::Client::builder()
            .no_proxy()
            .redirect(redirect::Policy::none())
            .pool_max_idle_per_host(0)
            .http1_only()
            .connect_timeout(deadlines.connect)
            .build()
            .map_err(|_| Error::Refused)?;
        Ok(Self {
            inner,
            extra_roots: Arc::new(RootCertStore::empty()),
            https: Arc::default(),
            urls: Arc::default(),
            deadlines,
        })
    }

    /// A copy that trusts the certificates of the PEM bundle in addition to the system's root certificates.
    pub fn with_ca(&self, pem: &[u8]) -> Result<Self, CaError> {
        Ok(Self { extra_roots: Arc::new(tls::roots_in(pem)?), https: Arc::default(), ..self.clone() })
    }

    /// A copy whose [`Self::client`] reaches these nodes by URL, for example through a reverse proxy.
    #[must_use]
    pub fn with_urls(&self, urls: BTreeMap<NodeId, AdminUrl>) -> Self {
        Self { urls: Arc::new(urls), ..self.clone() }
    }

    /// A client for the process of an endpoint.
    pub fn client(&self, endpoint: &Endpoint) -> Client {
        match endpoint.node.and_then(|id| self.urls.get(&id)) {
            Some(url) => Client::at(self, url.clone(), endpoint.admin.clone()),
            None => Client::new(self, endpoint.address, endpoint.admin.clone()),
        }
    }

    /// Sends the request and returns when the response's headers have arrived.
    ///
    /// The future is boxed, because an observation holds many calls at once.
    pub(super) fn execute(
        &self,
        request: reqwest::RequestBuilder,
    ) -> BoxFuture<'_, Result<reqwest::Response, Error>> {
        Box::pin(async move {
            let request = request.build().map_err(|e| transport(&e))?;
            if request.url().scheme() != "https" {
                return self.inner.execute(request).await.map_err(|e| transport(&e));
            }
            let https =
                self.https.get_or_init(|| Https::new((*self.extra_roots).clone(), self.deadlines.connect));
            https.as_ref().map_err(|error| *error)?.execute(request).await
        })
    }

    /// The deadlines.
    pub const fn deadlines(&self) -> Deadlines {
        self.deadlines
    }
}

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

/// Garage's answer to a request for a metadata snapshot (G45, G61).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Snapshot {
    /// The snapshot is complete.
    Complete,
    /// Garage's RPC timeout passed. It continues to write the snapshot and never reports the result.
    Continues,
    /// Another snapshot is being written, and none was started.
    Locked,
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

/// Answer of `ClusterLayoutSkipDeadNodes`. Judge by the history, not by this.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedDeadNodes {
    /// Nodes whose ack it moved: every layout node that the asked one sees down.
    pub ack_updated: BTreeSet<NodeId>,
    /// Nodes whose sync it moved: none, without `allowMissingData`.
    pub sync_updated: BTreeSet<NodeId>,
}

/// Answer of `ConnectClusterNodes` for one peer. A success says nothing while the peer counts as up
/// (nothing is tried then).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connected {
    /// Which peer.
    pub node: NodeId,
    /// Whether Garage says that it is connected.
    pub success: bool,
}

/// One Garage process's Admin API.
#[derive(Clone)]
pub struct Client {
    pub(super) http: Http,
    url: AdminUrl,
    address: SocketAddr,
    token: Secret,
    calls: Arc<AtomicU32>,
    under_way: Arc<Mutex<()>>,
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
        Self { http: http.clone(), url, address, token, calls: Arc::default(), under_way: Arc::default() }
    }

    /// The base URL.
    pub const fn url(&self) -> &AdminUrl {
        &self.url
    }

    /// The address. Its IP is unspecified if the URL has a host name.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Admin API calls made through this client and its clones.
    pub fn calls(&self) -> u32 {
        self.calls.load(Ordering::Relaxed)
    }

    // ---- reading

    /// `GetClusterHealth`.
    pub async fn health(&self) -> Result<Health, Error> {
        wire::health(&self.get("GetClusterHealth").await?)
    }

    /// `GetClusterStatus`: the layout version, and every node that this one knows.
    pub async fn status(&self) -> Result<(LayoutVersion, BTreeMap<NodeId, NodeState>), Error> {
        wire::status(&self.get("GetClusterStatus").await?)
    }

    /// `GetClusterLayout`.
    pub async fn layout(&self) -> Result<Layout, Error> {
        wire::layout(&self.get("GetClusterLayout").await?)
    }

    /// `GetClusterLayoutHistory`.
    pub async fn history(&self) -> Result<History, Error> {
        wire::history(&self.get("GetClusterLayoutHistory").await?)
    }

    /// `ListWorkers`.
    pub async fn list_workers(&self, nodes: Nodes) -> Result<Multi<Vec<Worker>>, Error> {
        // Garage takes this one by POST and wants a body, although it reads.
        let path = format!("ListWorkers?node={nodes}");
        let body = self.call(Method::POST, &path, Some(&json!({})), self.http.deadlines.read).await?;
        wire::multi(&body, wire::workers).map(Multi)
    }

    /// `ListBlockErrors`. It has no pages: a disk that dies makes it hundreds of megabytes long.
    pub async fn list_block_errors(&self, nodes: Nodes) -> Result<Multi<BlockErrors>, Error> {
        let _turn = self.turn().await;
        let url = format!("{}/v2/ListBlockErrors?node={nodes}", self.url);
        let request = self.request(Method::GET, url, None, Some(&self.token))?;
        let read = |response| along(response, |answer| wire::block_errors(answer).map(Multi));
        within(self.http.deadlines.read, "ListBlockErrors", answer(&self.http, request, read)).await
    }

    /// `GetNodeInfo`.
    pub async fn node_info(&self, nodes: Nodes) -> Result<Multi<NodeInfo>, Error> {
        let body = self.get(&format!("GetNodeInfo?node={nodes}")).await?;
        wire::multi(&body, wire::node_info).map(Multi)
    }

    /// `GetNodeInfo?node=self`: the identity of the process at this very address.
    pub async fn own_info(&self) -> Result<NodeInfo, Error> {
        let mut answers = self.node_info(Nodes::Itself).await?.0.into_iter();
        match (answers.next(), answers.next()) {
            (Some((id, Ok(info))), None) if info.node_id == id => Ok(info),
            (Some((_, Err(silence))), None) => Err(Error::Node(silence)),
            _ => Err(Error::Malformed),
        }
    }

    /// `GetNodeStatistics` of one node. SQLite counts every row for it.
    pub async fn table_sizes(&self, node: NodeId) -> Result<TableSizes, Error> {
        let body = self.get(&format!("GetNodeStatistics?node={node}")).await?;
        Multi(wire::multi(&body, TableSizes::from_statistics)?).into_one(node)
    }

    /// `GetWorkerVariable`: all variables of one node.
    pub async fn worker_variables(&self, node: NodeId) -> Result<BTreeMap<String, String>, Error> {
        let path = format!("GetWorkerVariable?node={node}");
        let body = self
            .call(Method::POST, &path, Some(&json!({ "variable": null })), self.http.deadlines.read)
            .await?;
        Multi(wire::multi(&body, wire::variables)?).into_one(node)
    }

    /// What its page `/metrics` says of this process's failed calls to other nodes, and of its clients' requests, since its start.
    /// `token` is sent only where given: most sites leave the page open, and the admin token is not for it.
    pub async fn metrics(&self, token: Option<&Secret>) -> Result<(FailedCalls, Requests), Error> {
        let page = self.metrics_page(token).await?;
        Ok((FailedCalls::read(&page).ok_or(Error::Malformed)?, metrics::requests(&page)))
    }

    /// The page `/metrics` as it is.
    pub async fn metrics_page(&self, token: Option<&Secret>) -> Result<String, Error> {
        let url = format!("{}/metrics", self.url);
        let body = self.send("metrics", Method::GET, url, None, token, self.http.deadlines.read).await?;
        String::from_utf8(body).map_err(|_| Error::Malformed)
    }

    /// What the clock of its machine shows, in whole seconds: the date of an answer for which no token is needed. `None`
    /// where the answer has none.
    pub async fn clock(&self) -> Result<Option<Timestamp>, Error> {
        let request = self.http.inner.get(format!("{}/health", self.url));
        let answer = tokio::time::timeout(self.http.deadlines.read, self.http.execute(request)).await;
        let answer = answer.map_err(|_| Error::Timeout)??;
        let date = answer.headers().get(header::DATE).and_then(|date| date.to_str().ok());
        Ok(date.and_then(|date| Some(rfc2822::parse(date).ok()?.timestamp())))
    }

    /// `GetWorkerInfo` of the asked process' first worker. Nothing else asks for it, and that it was asked is all that
    /// matters: the process counts its calls and the time that they took for as long as it lives.
    pub async fn first_worker(&self) -> Result<(), Error> {
        let first = json!({ "id": 1 });
        let call = self.call(Method::POST, "GetWorkerInfo?node=self", Some(&first), self.http.deadlines.read);
        call.await.map(|_| ())
    }

    // ---- changing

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

    /// `ApplyClusterLayout`: makes `version` (current + 1) of everything staged, by whomever; answers with the
    /// layout as it then is, whose roles must be checked. With nothing staged it makes a version too.
    /// Refusals are HTTP 500, so after any error the layout is to be read again.
    pub async fn apply_layout(&self, version: LayoutVersion) -> Result<Layout, Error> {
        wire::applied(&self.post("ApplyClusterLayout", Some(&json!({ "version": version }))).await?)
    }

    /// `ClusterLayoutSkipDeadNodes`, always with `allowMissingData: false`: true would settle the history
    /// without any copy, and cannot be said here.
    pub async fn skip_dead_nodes(&self, version: LayoutVersion) -> Result<SkippedDeadNodes, Error> {
        let ask = json!({ "version": version, "allowMissingData": false });
        let (ack, sync) = wire::skipped(&self.post("ClusterLayoutSkipDeadNodes", Some(&ask)).await?)?;
        Ok(SkippedDeadNodes {
            ack_updated: ack.into_iter().collect(),
            sync_updated: sync.into_iter().collect(),
        })
    }

    /// `ConnectClusterNodes`: introduces peers to the asked node, which introduces them to its own.
    pub async fn connect(&self, peers: &[(NodeId, SocketAddr)]) -> Result<Vec<Connected>, Error> {
        let ask: Vec<String> = peers.iter().map(|(id, address)| format!("{id}@{address}")).collect();
        let answers = wire::connected(&self.post("ConnectClusterNodes", Some(&ask)).await?)?;
        if answers.len() != peers.len() {
            return Err(Error::Malformed);
        }
        Ok(peers.iter().zip(answers).map(|(&(node, _), success)| Connected { node, success }).collect())
    }

    /// `LaunchRepairOperation` on one node. An error does not mean that it did not start, unless
    /// [`Error::certainly_not_executed`].
    pub async fn launch_repair(&self, node: NodeId, kind: RepairKind) -> Result<(), Error> {
        let kind = match kind {
            RepairKind::Tables => "tables",
            RepairKind::Blocks => "blocks",
        };
        let path = format!("LaunchRepairOperation?node={node}");
        let body = self.post(&path, Some(&json!({ "repairType": kind }))).await?;
        // `null` in the success map says that it was accepted, and so would anything a later release puts there.
        Multi(wire::multi(&body, |_| Ok(()))?).into_one(node)
    }

    /// `SetWorkerVariable` on one node. Garage must answer with the variable and the value as asked.
    pub async fn set_worker_variable(&self, node: NodeId, variable: &str, value: &str) -> Result<(), Error> {
        let path = format!("SetWorkerVariable?node={node}");
        let body = self.post(&path, Some(&json!({ "variable": variable, "value": value }))).await?;
        let (set, to) = Multi(wire::multi(&body, wire::variable_set)?).into_one(node)?;
        if set == variable && to == value { Ok(()) } else { Err(Error::Malformed) }
    }

    /// `CreateMetadataSnapshot` on one node; answers when the copy is whole. A second one at a time is refused.
    pub async fn snapshot_metadata(&self, node: NodeId) -> Result<(), Error> {
        match self.request_snapshot(node).await? {
            Snapshot::Complete => Ok(()),
            Snapshot::Continues => Err(Error::Node(Silence::TimedOut)),
            Snapshot::Locked => Err(Error::Node(Silence::Failed)),
        }
    }

    /// The same call, telling a snapshot that is still being written from one that failed. Ask the node's own process: through
    /// another node, a timeout may also mean that the request never arrived.
    pub(crate) async fn request_snapshot(&self, node: NodeId) -> Result<Snapshot, Error> {
        let path = format!("CreateMetadataSnapshot?node={node}");
        let body = self.call(Method::POST, &path, None::<&()>, SNAPSHOT_DEADLINE).await?;
        if wire::is_snapshot_locked(&body, node)? {
            return Ok(Snapshot::Locked);
        }
        match Multi(wire::multi(&body, |_| Ok(()))?).into_one(node) {
            Ok(()) => Ok(Snapshot::Complete),
            Err(Error::Node(Silence::TimedOut)) => Ok(Snapshot::Continues),
            Err(error) => Err(error),
        }
    }

    // ---- the wire

    /// Counts a call, and lets it wait for the others of this client and its clones. Garage hashes the token of each on a thread that
    /// also serves S3, so several at once leave a small node none for its clients (G52).
    pub(super) async fn turn(&self) -> Option<MutexGuard<'_, ()>> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        tokio::time::timeout(PATIENCE, self.under_way.lock()).await.ok()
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
        let _turn = self.turn().await;
        let body = body.map(serde_json::to_vec).transpose().map_err(|_| Error::Malformed)?;
        let url = format!("{}/v2/{call}", self.url);
        let endpoint = call.split_once('?').map_or(call, |(endpoint, _)| endpoint);
        self.send(endpoint, method, url, body, Some(&self.token), deadline).await
    }

    /// `endpoint` is the call's name, for its span.
    pub(super) async fn send(
        &self,
        endpoint: &str,
        method: Method,
        url: String,
        body: Option<Vec<u8>>,
        token: Option<&Secret>,
        deadline: Duration,
    ) -> Result<Vec<u8>, Error> {
        let request = self.request(method, url, body, token)?;
        within(deadline, endpoint, answer(&self.http, request, whole)).await
    }

    pub(super) fn request(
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

/// The deadline is around everything, the last byte of the body included: an answer that drips in is no answer.
pub(super) async fn within<T>(
    deadline: Duration,
    endpoint: &str,
    answer: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let span = spans::admin_call(endpoint);
    let answer = tokio::time::timeout(deadline, answer).await.unwrap_or(Err(Error::Timeout));
    spans::answered(&span, &answer);
    answer
}

pub(super) async fn whole(mut response: reqwest::Response) -> Result<Vec<u8>, Error> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|e| transport(&e))? {
        if body.len() + chunk.len() > MAX_ANSWER {
            return Err(Error::Malformed);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Reads an answer while it comes, on a thread that may wait, so that never more than some parts of it are in memory.
async fn along<T: Send + 'static>(
    mut response: reqwest::Response,
    read: impl FnOnce(BufReader<Chunks>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (send, coming) = mpsc::channel(CHUNKS);
    let chunks = Chunks { current: Cursor::default(), coming };
    let reading = tokio::task::spawn_blocking(move || read(BufReader::new(chunks)));
    while let Some(chunk) = response.chunk().await.map_err(|e| transport(&e))? {
        // Nobody reads any more: it has ended with an error, which says more.
        if send.send(Vec::from(chunk)).await.is_err() {
            break;
        }
    }
    drop(send);
    reading.await.unwrap_or(Err(Error::Malformed))
}

/// What came of an answer, as something to read from. It ends where nothing more comes.
struct Chunks {
    current: Cursor<Vec<u8>>,
    coming: mpsc::Receiver<Vec<u8>>,
}

impl Read for Chunks {
    fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
        loop {
            let read = self.current.read(into)?;
            if read > 0 || into.is_empty() {
                return Ok(read);
            }
            match self.coming.blocking_recv() {
                Some(next) => self.current = Cursor::new(next),
                None => return Ok(0),
            }
        }
    }
}

async fn answer<T, F: Future<Output = Result<T, Error>>>(
    http: &Http,
    request: reqwest::RequestBuilder,
    read: impl FnOnce(reqwest::Response) -> F,
) -> Result<T, Error> {
    let mut response = http.execute(request).await?;
    let status = response.status();
    if status.is_success() {
        return read(response).await;
    }
    let mut body = Vec::new();
    while let Ok(Some(chunk)) = response.chunk().await {
        if body.len() + chunk.len() > MAX_REFUSAL {
            break;
        }
        body.extend_from_slice(&chunk);
    }
    Err(Error::Status { code: status.as_u16(), kind: status_kind(status, &body) })
}

fn status_kind(status: StatusCode, body: &[u8]) -> StatusKind {
    match wire::error_code(body).as_deref() {
        Some("AccessDenied") => StatusKind::AccessDenied,
        Some("InvalidRequest") => StatusKind::InvalidRequest,
        Some("NoSuchBucket") => StatusKind::NoSuchBucket,
        Some("NoSuchAccessKey") => StatusKind::NoSuchAccessKey,
        Some("BucketNotEmpty") => StatusKind::BucketNotEmpty,
        Some("KeyAlreadyExists") => StatusKind::KeyAlreadyExists,
        Some("InternalError") => StatusKind::InternalError,
        _ if status == StatusCode::FORBIDDEN || status == StatusCode::UNAUTHORIZED => {
            StatusKind::AccessDenied
        }
        _ => StatusKind::Other,
    }
}

/// A connect that timed out is both to reqwest; that no connection stood is what counts.
fn transport(error: &reqwest::Error) -> Error {
    if error.is_connect() {
        Error::Refused
    } else if error.is_timeout() {
        Error::Timeout
    } else {
        Error::Cut
    }
}
