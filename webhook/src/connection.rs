//! Serves one connection: the TLS handshake, HTTP/1.1 or HTTP/2, and a watchdog that closes it when it stalls.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulConnection;
use tokio::io::BufWriter;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::route;
use crate::server::Shared;

/// The HTTP/2 flow control windows. They limit the unread data of a peer, and so the memory of a connection.
const STREAM_WINDOW: u32 = 256 << 10;
const CONNECTION_WINDOW: u32 = 1 << 20;

/// The bytes of a response that are buffered before encryption.
const WRITE_BUFFER: usize = 64 << 10;

/// The HTTP/1.1 read buffer, which also limits the size of a request's head.
const READ_BUFFER: usize = 64 << 10;

/// Streams of HTTP/2 that a connection may have open at once.
const STREAMS: u32 = 250;

/// How many more started requests a connection may cancel than it has had answered. A client that cancels a few slow requests
/// stays connected; one that opens streams only to reset them is disconnected. h2 itself counts the streams that are reset
/// before they start.
const CANCELLED: u64 = 2 * STREAMS as u64;

/// What a connection is doing, for its watchdog.
#[derive(Debug)]
pub(crate) struct Activity {
    requests: Mutex<Requests>,
    /// Requests that were cancelled before their answer, less those that were answered since.
    cancelled: AtomicU64,
    only_cancels: Notify,
}

/// The requests of a connection.
#[derive(Debug)]
struct Requests {
    /// How many there were, which numbers them.
    begun: u64,
    /// The number and start time of each request in flight, oldest first.
    in_flight: Vec<(u64, Instant)>,
    /// When the last one ended, or the connection began.
    last: Instant,
}

impl Activity {
    fn new() -> Self {
        Self {
            requests: Mutex::new(Requests { begun: 0, in_flight: Vec::new(), last: Instant::now() }),
            cancelled: AtomicU64::new(0),
            only_cancels: Notify::new(),
        }
    }

    fn requests(&self) -> MutexGuard<'_, Requests> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_busy(&self) -> bool {
        !self.requests().in_flight.is_empty()
    }

    /// When the connection is closed unless something happens first. For a busy connection, the oldest request sets the
    /// deadline, regardless of later ones.
    fn deadline(&self, config: &Config) -> Instant {
        let requests = self.requests();
        match requests.in_flight.first() {
            Some((_, begun)) => *begun + config.stall_timeout,
            None if requests.begun == 0 => requests.last + config.first_request_timeout,
            None => requests.last + config.idle_timeout,
        }
    }
}

/// A request in flight; it ends when its answer is sent or the connection is gone.
#[derive(Debug)]
pub(crate) struct InFlight {
    activity: Arc<Activity>,
    number: u64,
    answered: bool,
}

impl InFlight {
    fn begin(activity: &Arc<Activity>) -> Self {
        let mut requests = activity.requests();
        let number = requests.begun;
        requests.begun += 1;
        requests.in_flight.push((number, Instant::now()));
        Self { activity: activity.clone(), number, answered: false }
    }

    /// Marks the request as answered, so that a disconnect no longer counts as a cancellation.
    pub(crate) fn answered(&mut self) {
        self.answered = true;
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let Self { activity, number, answered } = self;
        let mut requests = activity.requests();
        requests.in_flight.retain(|(other, _)| other != number);
        requests.last = Instant::now();
        drop(requests);
        if *answered {
            let less = |n: u64| n.checked_sub(1);
            let _ = activity.cancelled.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
        } else if activity.cancelled.fetch_add(1, Ordering::Relaxed) >= CANCELLED {
            activity.only_cancels.notify_one();
        }
    }
}

/// Serves one accepted connection to its end.
pub(crate) async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    tls: TlsAcceptor,
    shared: Arc<Shared>,
    closing: CancellationToken,
) {
    let handshake = async {
        // Allocate nothing until the peer sends data.
        stream.readable().await?;
        tls.accept(stream).await
    };
    let tls = match timeout(shared.config.handshake_timeout, handshake).await {
        Ok(Ok(tls)) => tls,
        Ok(Err(error)) => {
            shared.metrics.connection("handshake_failed");
            // A connection that only opens and closes is a probe, not a failure.
            if error.kind() == std::io::ErrorKind::UnexpectedEof {
                tracing::debug!(%peer, "a connection ended before its TLS handshake");
            } else if let Some(connections) = shared.lines.refused_handshakes.due(Instant::now()) {
                tracing::info!(%peer, %error, connections, "a TLS handshake failed");
            }
            return;
        }
        Err(_) => {
            shared.metrics.connection("handshake_timeout");
            if let Some(connections) = shared.lines.silent_connections.due(Instant::now()) {
                tracing::info!(%peer, connections, "a connection did not finish its TLS handshake in time");
            }
            return;
        }
    };
    shared.metrics.connection("accepted");

    let http2 = tls.get_ref().1.alpn_protocol() == Some(b"h2");
    let activity = Arc::new(Activity::new());
    let service = {
        let shared = shared.clone();
        let activity = activity.clone();
        service_fn(move |request| {
            let in_flight = InFlight::begin(&activity);
            let shared = shared.clone();
            async move {
                Ok::<_, std::convert::Infallible>(route::handle(request, peer.ip(), &shared, in_flight).await)
            }
        })
    };
    if http2 {
        // A frame of HTTP/2 is a little longer than a TLS record holds: written one by one, every second record would
        // be nine bytes long.
        let io = TokioIo::new(BufWriter::with_capacity(WRITE_BUFFER, tls));
        let connection = hyper::server::conn::http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_concurrent_streams(STREAMS)
            .max_header_list_size(32 << 10)
            .keep_alive_interval(Duration::from_secs(30))
            .keep_alive_timeout(Duration::from_secs(10))
            .serve_connection(io, service);
        drive(connection, peer, &activity, &shared, &closing).await;
    } else {
        let io = TokioIo::new(tls);
        let connection = hyper::server::conn::http1::Builder::new()
            // The watchdog ends a connection whose head does not come, without a timer for each request.
            .header_read_timeout(None)
            .max_buf_size(READ_BUFFER)
            .serve_connection(io, service);
        drive(connection, peer, &activity, &shared, &closing).await;
    }
}

/// Runs a connection until it ends or stalls, or the server closes.
async fn drive<C>(
    connection: C,
    peer: SocketAddr,
    activity: &Activity,
    shared: &Shared,
    closing: &CancellationToken,
) where
    C: GracefulConnection,
    C::Error: std::fmt::Display,
{
    let mut connection = pin!(connection);
    let mut leaving = false;
    // The applicable timeout changes with every request, so the watchdog checks at least as often as the shortest one requires.
    let config = &shared.config;
    let step = config.first_request_timeout.min(config.idle_timeout).min(config.stall_timeout);
    let mut deadline = Instant::now() + step;
    loop {
        tokio::select! {
            result = connection.as_mut() => {
                if let Err(error) = result {
                    tracing::debug!(%peer, %error, "a connection failed");
                }
                return;
            }
            () = activity.only_cancels.notified() => {
                shared.metrics.connection("only_cancels");
                if let Some(connections) = shared.lines.cancelling_connections.due(Instant::now()) {
                    tracing::info!(%peer, connections, "dropping a connection that only cancels its requests");
                }
                return;
            }
            () = closing.cancelled(), if !leaving => {
                leaving = true;
                connection.as_mut().graceful_shutdown();
            }
            () = sleep_until(deadline) => {
                let now = Instant::now();
                let next = activity.deadline(config);
                if next > now {
                    deadline = next.min(now + step);
                } else if leaving || activity.is_busy() {
                    // The connection ignored a graceful shutdown, or the client is not reading a response: stop waiting.
                    if let Some(connections) = shared.lines.stalled_connections.due(now) {
                        tracing::info!(%peer, connections, "dropping a stalled connection");
                    }
                    return;
                } else {
                    leaving = true;
                    connection.as_mut().graceful_shutdown();
                    deadline = now + shared.config.handshake_timeout;
                }
            }
        }
    }
}
