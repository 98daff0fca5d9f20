//! The listener, and the server's startup and shutdown.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum_server::Handle;
use futures::FutureExt as _;
use prometheus_client::registry::Registry;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::cert::CertSlot;
use crate::config::Config;
use crate::connection::Acceptor;
use crate::limits::Places;
use crate::log_limit::Lines;
use crate::lookup::Lookups;
use crate::metrics::Metrics;
use crate::route;

/// Long lists are converted one at a time. Beside its share of the budget, a conversion needs as much again for the response,
/// and many times the size of its largest object.
const CONVERTING: usize = 1;

/// The HTTP/1.1 read buffer, which also limits the size of a request's head.
const READ_BUFFER: usize = 64 << 10;

/// The HTTP/2 flow control windows. They limit the unread data of a peer, and so the memory of a connection.
const STREAM_WINDOW: u32 = 256 << 10;
const CONNECTION_WINDOW: u32 = 1 << 20;

/// Streams of HTTP/2 that a connection may have open at once.
pub(crate) const STREAMS: u32 = 250;

/// Why the server cannot run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address is in use, or is not local.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The configured address.
        address: SocketAddr,
        /// The system's reason.
        source: std::io::Error,
    },
    /// The TLS library rejects the settings.
    #[error("cannot set up TLS: {0}")]
    Tls(#[from] rustls::Error),
    /// The runtime of the serving thread cannot start.
    #[error("cannot start the runtime of the webhook server: {0}")]
    Runtime(std::io::Error),
}

/// What all connections share.
pub(crate) struct Shared {
    pub config: Config,
    pub metrics: Metrics,
    pub lookups: Arc<dyn Lookups>,
    pub requests: Arc<Places>,
    pub lines: Lines,
    /// Whether the server should still get requests. False after the shutdown signal.
    pub open: Arc<AtomicBool>,
}

/// Whether the server is ready: the certificate is loaded, the listener is open, and the process is not shutting down. It does
/// not wait for the caches, because that would deadlock an installation.
#[derive(Debug, Clone)]
pub struct Readiness {
    cert: CertSlot,
    open: Arc<AtomicBool>,
}

impl Readiness {
    /// Whether it is so now.
    pub fn is_ready(&self) -> bool {
        self.open.load(Ordering::Relaxed) && self.cert.is_loaded()
    }

    /// What is missing, for a probe's answer; `None` when ready.
    pub fn missing(&self) -> Option<&'static str> {
        if !self.open.load(Ordering::Relaxed) {
            Some("the webhook listener is not open, or is closing")
        } else if !self.cert.is_loaded() {
            Some("no serving certificate is loaded yet")
        } else {
            None
        }
    }
}

/// The cryptography of the server, with its cipher suites in the order of preference.
#[expect(deprecated, reason = "see rustls in Cargo.toml")]
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    let mut provider = rustls::crypto::ring::default_provider();
    // Match the API server's preference. The longer key takes a third more time and adds no protection here.
    provider.cipher_suites.sort_by_key(|suite| {
        use rustls::CipherSuite::{
            TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
            TLS13_AES_128_GCM_SHA256,
        };
        !matches!(
            suite.suite(),
            TLS13_AES_128_GCM_SHA256
                | TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
                | TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
        )
    });
    provider
}

/// A server with its listener open.
pub struct Server {
    /// Not registered with a runtime yet, because it is bound in one and served in another.
    listener: std::net::TcpListener,
    address: SocketAddr,
    tls: TlsAcceptor,
    shared: Arc<Shared>,
    readiness: Readiness,
}

impl Server {
    /// Opens the listener and registers the metrics. Nothing is accepted before [`Server::run`].
    ///
    /// # Errors
    /// The address cannot be listened on.
    pub fn bind(
        config: Config,
        cert: CertSlot,
        lookups: Arc<dyn Lookups>,
        registry: &mut Registry,
    ) -> Result<Self, Error> {
        let mut tls = rustls::ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(cert.clone()));
        tls.ignore_client_order = true;
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];

        let address = config.listen;
        let listen = |address: SocketAddr| {
            let listener = crate::listen(address)?;
            let address = listener.local_addr()?;
            Ok((listener.into_std()?, address))
        };
        let (listener, address) = listen(address).map_err(|source| Error::Listen { address, source })?;
        let open = Arc::new(AtomicBool::new(true));
        Ok(Self {
            listener,
            address,
            tls: TlsAcceptor::from(Arc::new(tls)),
            readiness: Readiness { cert, open: open.clone() },
            shared: Arc::new(Shared {
                metrics: Metrics::register(registry),
                lookups,
                requests: Places::halves(config.max_requests),
                lines: Lines::default(),
                open,
                config,
            }),
        })
    }

    /// Where it listens; with port 0 configured, the port that it got.
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// For the readiness probe.
    pub fn readiness(&self) -> Readiness {
        self.readiness.clone()
    }

    /// Serves until `shutdown`, then fails readiness, serves on for the drain time, lets requests in flight finish,
    /// and returns.
    ///
    /// # Errors
    /// The listener cannot be waited for.
    pub async fn run(self, shutdown: CancellationToken) -> Result<(), Error> {
        let Self { listener, address, tls, shared, readiness } = self;
        let failed = |source| Error::Listen { address, source };
        let config = &shared.config;
        let handle = Handle::new();
        let mut server = axum_server::from_tcp(listener)
            .map_err(failed)?
            .acceptor(Acceptor {
                tls,
                places: Places::halves(config.max_connections),
                shared: shared.clone(),
            })
            .first_request_timeout(config.first_request_timeout)
            .accept_error_handler(report_accept_errors(shared.clone()))
            .handle(handle.clone());
        server.http_builder().http1().max_buf_size(READ_BUFFER);
        server
            .http_builder()
            .http2()
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_concurrent_streams(STREAMS)
            .max_header_list_size(32 << 10)
            .keep_alive_interval(Duration::from_secs(30))
            .keep_alive_timeout(Duration::from_secs(10));
        tracing::info!(%address, "the webhook server is listening");

        let mut drain = pin!(async {
            shutdown.cancelled().await;
            readiness.open.store(false, Ordering::Relaxed);
            tracing::info!("the webhook server is draining");
            tokio::time::sleep(config.drain_time).await;
            handle.graceful_shutdown(Some(config.drain_grace));
        });
        // A handshake without a certificate always fails. After a container restart, calls arrive before Kubernetes notices the
        // restart. Such connections wait briefly in the backlog.
        tokio::select! {
            () = &mut drain => return Ok(()),
            () = readiness.cert.loaded() => {}
        }
        tokio::try_join!(server.serve(route::router(&shared).into_make_service()), drain.map(Ok))
            .map_err(failed)?;
        if let left @ 1.. = handle.connection_count() {
            tracing::warn!(left, "connections were still open at the end of the drain");
        }
        tracing::info!("the webhook server has stopped");
        Ok(())
    }

    /// Like [`Server::run`], but only on the calling thread. Long conversions still get their own thread.
    ///
    /// A review takes microseconds, which is less than waking another thread. A dedicated thread also keeps other work in the
    /// process from delaying responses.
    ///
    /// # Errors
    /// As [`Server::run`], or there is no runtime to be had.
    pub fn run_here(self, shutdown: CancellationToken) -> Result<(), Error> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .max_blocking_threads(CONVERTING)
            .enable_all()
            .build()
            .map_err(Error::Runtime)?;
        runtime.block_on(self.run(shutdown))
    }
}

/// Reports that the listener failed to accept, which is transient: one connection failed, or the process is out of file
/// descriptors. An error with a peer comes from the [`Acceptor`], which has reported it.
fn report_accept_errors(shared: Arc<Shared>) -> impl Fn(Option<&SocketAddr>, &std::io::Error) {
    move |peer, error| {
        if peer.is_none() {
            shared.metrics.connection("accept_failed");
            if let Some(times) = shared.lines.failed_accepts.due(Instant::now()) {
                tracing::warn!(%error, times, "a connection could not be accepted");
            }
        }
    }
}
