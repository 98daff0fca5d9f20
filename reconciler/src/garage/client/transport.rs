//! The HTTP transport: connections, deadlines, size limits and the classification of errors.

use std::collections::BTreeMap;
use std::io::{BufReader, Cursor, Read};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use holdfast_crds::ids::NodeId;
use reqwest::{StatusCode, redirect};
use rustls::RootCertStore;
use tokio::sync::mpsc;

use super::Client;
use crate::controller_runtime::spans;
use crate::garage::tls::{self, CaError};
use crate::garage::{AdminUrl, Endpoint, Error, StatusKind, wire};

/// The largest buffered response, in bytes. `ListWorkers?node=*` has about 20 KB per node, and a metrics page 100 KB per peer;
/// 32 MiB covers both at 256 nodes.
const MAX_BODY: usize = 32 << 20;
/// The number of chunks that are buffered while a response is streamed.
const CHUNKS: usize = 16;
/// The largest error response that is read, in bytes. A larger one keeps its HTTP status and loses Garage's error code.
const MAX_ERROR_BODY: usize = 64 << 10;

/// Time limits of calls. A healthy Garage responds within 0.1 s, so they allow for an overloaded machine and still detect an
/// unresponsive one quickly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadlines {
    /// For establishing a connection. It allows for one lost SYN, which is resent after 1 s.
    pub connect: Duration,
    /// A whole call that reads.
    pub read: Duration,
    /// For a whole call that writes. It is longer, because a timeout leaves the outcome unknown, but below the deadline of an
    /// action.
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
    pub(super) inner: reqwest::Client,
    /// Trusted in addition to the system's root certificates.
    extra_roots: Arc<RootCertStore>,
    /// Built on first use, because that reads the system's certificates from disk.
    https: Arc<OnceLock<Result<reqwest::Client, Error>>>,
    /// The nodes that are reached by URL instead of at their endpoint's address.
    urls: Arc<BTreeMap<NodeId, AdminUrl>>,
    pub(super) deadlines: Deadlines,
}

impl Http {
    /// Creates an HTTP client without proxies, redirects or connection reuse.
    pub fn new(deadlines: Deadlines) -> Result<Self, Error> {
        Ok(Self {
            inner: client(RootCertStore::empty(), deadlines)?,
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
            let request = request.build().map_err(|e| transport_error(&e))?;
            let client = if request.url().scheme() == "https" { self.https()? } else { &self.inner };
            client.execute(request).await.map_err(|e| transport_error(&e))
        })
    }

    /// The client that also trusts the system's root certificates. If the system has none, calls fail with
    /// [`crate::garage::TlsError::UnknownIssuer`].
    fn https(&self) -> Result<&reqwest::Client, Error> {
        let https = self.https.get_or_init(|| {
            let mut roots = (*self.extra_roots).clone();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            client(roots, self.deadlines)
        });
        https.as_ref().map_err(|error| *error)
    }

    /// The deadlines.
    pub(crate) const fn deadlines(&self) -> Deadlines {
        self.deadlines
    }
}

/// A proxy or a redirect would send the token elsewhere. No connection is reused: a Pod's address may soon belong to another
/// Pod, and only on a new connection does "refused" certainly mean "not executed".
fn client(roots: RootCertStore, deadlines: Deadlines) -> Result<reqwest::Client, Error> {
    reqwest::Client::builder()
        .tls_backend_preconfigured(tls::config(roots)?)
        .no_proxy()
        .redirect(redirect::Policy::none())
        .pool_max_idle_per_host(0)
        .http1_only()
        .connect_timeout(deadlines.connect)
        .build()
        .map_err(|_| Error::Refused)
}

/// The deadline includes reading the body, so a slow response times out too.
pub(super) async fn with_deadline<T>(
    deadline: Duration,
    endpoint: &str,
    answer: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let span = spans::admin_call(endpoint);
    let answer = tokio::time::timeout(deadline, answer).await.unwrap_or(Err(Error::Timeout));
    spans::answered(&span, &answer);
    answer
}

/// Not an `async fn`, which would hold the response twice in every call of an observation.
pub(super) fn read_body(response: reqwest::Response) -> impl Future<Output = Result<Vec<u8>, Error>> {
    read_at_most::<MAX_BODY>(response)
}

pub(super) async fn read_at_most<const BYTES: usize>(
    mut response: reqwest::Response,
) -> Result<Vec<u8>, Error> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|e| transport_error(&e))? {
        if body.len() + chunk.len() > BYTES {
            return Err(Error::Malformed);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Parses a response on a blocking thread as it arrives, so that only a few chunks are in memory.
pub(super) async fn stream_body<T: Send + 'static>(
    mut response: reqwest::Response,
    read: impl FnOnce(BufReader<Chunks>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (send, receiver) = mpsc::channel(CHUNKS);
    let chunks = Chunks { current: Cursor::default(), receiver };
    let reading = tokio::task::spawn_blocking(move || read(BufReader::new(chunks)));
    while let Some(chunk) = response.chunk().await.map_err(|e| transport_error(&e))? {
        // The parser has stopped, and its error is the one to report.
        if send.send(Vec::from(chunk)).await.is_err() {
            break;
        }
    }
    drop(send);
    reading.await.unwrap_or(Err(Error::Malformed))
}

/// A reader over the chunks of a response. It ends when the channel closes.
pub(super) struct Chunks {
    current: Cursor<Vec<u8>>,
    receiver: mpsc::Receiver<Vec<u8>>,
}

impl Read for Chunks {
    fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
        loop {
            let read = self.current.read(into)?;
            if read > 0 || into.is_empty() {
                return Ok(read);
            }
            match self.receiver.blocking_recv() {
                Some(next) => self.current = Cursor::new(next),
                None => return Ok(0),
            }
        }
    }
}

pub(super) async fn fetch<T, F: Future<Output = Result<T, Error>>>(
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
        if body.len() + chunk.len() > MAX_ERROR_BODY {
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

/// reqwest reports a connect timeout as both kinds of error. What matters is that no connection was established.
fn transport_error(error: &reqwest::Error) -> Error {
    if error.is_connect() {
        tls::cause(error).map_or(Error::Refused, Error::Tls)
    } else if error.is_timeout() {
        Error::Timeout
    } else {
        Error::Cut
    }
}
