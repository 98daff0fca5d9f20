//! Admits a connection: its slot, its TLS handshake, its idle timer and its limit of cancelled requests.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use axum::middleware::AddExtension;
use axum::{Extension, Router};
use axum_server::ConnectionShutdown;
use axum_server::accept::Accept;
use futures::future::BoxFuture;
use prometheus_client::metrics::gauge::Gauge;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;
use tower::Layer as _;

use crate::config::Config;
use crate::limits::{Place, Places};
use crate::server::{STREAMS, Shared};

/// How many more started requests a connection may cancel than it has had answered. h2 itself counts only the streams that are reset
/// before they start.
const CANCELLED: u32 = 2 * STREAMS;

/// An open connection. Each of its requests carries it as an extension.
pub(crate) struct Connection {
    pub peer: IpAddr,
    last_request: watch::Sender<Instant>,
    idle_timer: OnceLock<AbortOnDropHandle<()>>,
    /// The requests that are in flight or were cancelled, less one for each answer since.
    unanswered: AtomicU32,
    open: Gauge,
    _place: Place,
}

impl Connection {
    /// Counts a request, and drops a connection that opens streams only to reset them.
    pub(crate) fn begin_request(&self, connection: &ConnectionShutdown, shared: &Shared) {
        if self.unanswered.fetch_add(1, Ordering::Relaxed) == CANCELLED + STREAMS {
            shared.metrics.connection("only_cancels");
            if let Some(connections) = shared.lines.cancelling_connections.due(Instant::now()) {
                tracing::info!(peer = %self.peer, connections, "dropping a connection that only cancels its requests");
            }
            connection.shutdown();
        }
    }

    /// An answer also makes up for one cancelled request, so a client that cancels a few slow ones stays connected.
    pub(crate) fn end_request(&self) {
        let count = self.unanswered.load(Ordering::Relaxed);
        self.unanswered.store(count.saturating_sub(2), Ordering::Relaxed);
    }

    /// Closes the connection unless another request begins in time. hyper has no such limit for HTTP/2.
    pub(crate) fn restart_idle_timer(&self, connection: ConnectionShutdown, config: &Config) {
        self.last_request.send_replace(Instant::now());
        self.idle_timer.get_or_init(|| {
            let (last_request, idle, grace) =
                (self.last_request.subscribe(), config.idle_timeout, config.handshake_timeout);
            let deadline = move || *last_request.borrow() + idle;
            AbortOnDropHandle::new(tokio::spawn(async move {
                while deadline() > Instant::now() {
                    sleep_until(deadline()).await;
                }
                connection.graceful_shutdown();
                sleep(grace).await;
                connection.shutdown();
            }))
        });
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.open.dec();
    }
}

/// Turns a TCP connection into a TLS one, if its address has a slot left.
#[derive(Clone)]
pub(crate) struct Acceptor {
    pub tls: TlsAcceptor,
    pub places: Arc<Places>,
    pub shared: Arc<Shared>,
}

impl Accept<TcpStream, Router> for Acceptor {
    type Stream = TlsStream<TcpStream>;
    type Service = AddExtension<Router, Arc<Connection>>;
    type Future = BoxFuture<'static, io::Result<(Self::Stream, Self::Service)>>;

    fn accept(&self, stream: TcpStream, router: Router) -> Self::Future {
        let this = self.clone();
        Box::pin(async move {
            let peer = stream.peer_addr()?;
            let connection = this.admit(peer.ip())?;
            let stream = this.handshake(stream, peer).await?;
            Ok((stream, Extension(Arc::new(connection)).layer(router)))
        })
    }
}

impl Acceptor {
    fn admit(&self, peer: IpAddr) -> io::Result<Connection> {
        let metrics = &self.shared.metrics;
        let Some(place) = self.places.take(peer) else {
            metrics.connection("no_room");
            metrics.overloaded("connections");
            return Err(io::ErrorKind::ConnectionRefused.into());
        };
        metrics.open_connections.inc();
        Ok(Connection {
            peer,
            last_request: watch::Sender::new(Instant::now()),
            idle_timer: OnceLock::new(),
            unanswered: AtomicU32::new(0),
            open: metrics.open_connections.clone(),
            _place: place,
        })
    }

    async fn handshake(&self, stream: TcpStream, peer: SocketAddr) -> io::Result<TlsStream<TcpStream>> {
        let Shared { config, metrics, lines, .. } = &*self.shared;
        let handshake = async {
            // Reviews are small and answered at once, so do not wait to fill a packet.
            stream.set_nodelay(true)?;
            // Allocate nothing until the peer sends data.
            stream.readable().await?;
            self.tls.accept(stream).await
        };
        let Ok(result) = timeout(config.handshake_timeout, handshake).await else {
            metrics.connection("handshake_timeout");
            if let Some(connections) = lines.silent_connections.due(Instant::now()) {
                tracing::info!(%peer, connections, "a connection did not finish its TLS handshake in time");
            }
            return Err(io::ErrorKind::TimedOut.into());
        };
        metrics.connection(if result.is_ok() { "accepted" } else { "handshake_failed" });
        result.inspect_err(|error| {
            // A connection that only opens and closes is a probe, not a failure.
            if error.kind() == io::ErrorKind::UnexpectedEof {
                tracing::debug!(%peer, "a connection ended before its TLS handshake");
            } else if let Some(connections) = lines.refused_handshakes.due(Instant::now()) {
                tracing::info!(%peer, %error, connections, "a TLS handshake failed");
            }
        })
    }
}
