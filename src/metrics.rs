//! `/healthz`, `/readyz` and `/metrics`, on a separate port without TLS or authentication. They expose no secrets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use holdfast_webhook::Places;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use prometheus_client::encoding::{self, prometheus_text};
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// The limit of concurrent connections. The webhooks and the reconciler need file descriptors too.
const CONNECTIONS: usize = 1024;
/// The limit per address, so that one client cannot block the kubelet's probes.
const CONNECTIONS_PER_ADDRESS: usize = 16;
/// `Content-Type` of the OpenMetrics text.
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// The time limit of a connection, which serves one request. A scrape takes milliseconds.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// What the endpoints read.
pub(crate) struct Observable {
    /// Every metric.
    pub registry: Registry,
    /// Why this replica is not ready to serve webhooks; `None` when it is.
    pub missing: Box<dyn Fn() -> Option<&'static str> + Send + Sync>,
}

/// Serves until `shutdown`.
pub(crate) async fn serve(
    listen: SocketAddr,
    observable: Observable,
    shutdown: CancellationToken,
) -> Result<(), String> {
    let app = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(Arc::new(observable));
    let listener = holdfast_webhook::listen(listen).map_err(|e| {
        format!("cannot listen on {listen} for metrics ({e}); choose another --metrics-listen")
    })?;
    let places = Places::new(CONNECTIONS, CONNECTIONS_PER_ADDRESS);
    shutdown.run_until_cancelled(accept(listener, app, &places, CONNECTION_TIMEOUT)).await;
    Ok(())
}

/// Serves one request per connection, forever.
async fn accept(listener: TcpListener, app: Router, places: &Arc<Places>, time_limit: Duration) {
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            // A failed connection or a lack of file descriptors is transient.
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        };
        let Some(place) = places.take(peer.ip()) else { continue };
        let service = TowerToHyperService::new(app.clone());
        tokio::spawn(async move {
            let mut http = auto::Builder::new(TokioExecutor::new()).http1_only();
            http.http1().keep_alive(false);
            let connection = http.serve_connection(TokioIo::new(stream), service);
            // Connection errors concern only the client.
            let _ = tokio::time::timeout(time_limit, connection).await;
            drop(place);
        });
    }
}

async fn readyz(State(observable): State<Arc<Observable>>) -> impl IntoResponse {
    match (observable.missing)() {
        None => (StatusCode::OK, "ok\n".to_owned()),
        Some(missing) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {missing}\n")),
    }
}

/// Serves OpenMetrics on request, and otherwise the Prometheus text format.
async fn metrics(State(observable): State<Arc<Observable>>, headers: HeaderMap) -> impl IntoResponse {
    let mut text = String::new();
    let (format, written) = if takes_openmetrics(&headers) {
        (OPENMETRICS, encoding::text::encode(&mut text, &observable.registry))
    } else {
        (prometheus_text::CONTENT_TYPE, prometheus_text::encode(&mut text, &observable.registry))
    };
    match written {
        Ok(()) => (StatusCode::OK, [(header::CONTENT_TYPE, format)], text).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// Whether `Accept` wants OpenMetrics at least as much as plain text.
fn takes_openmetrics(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let accepted: Vec<String> = accepted
        .flat_map(|value| value.split(','))
        .map(|kind| kind.replace(' ', "").to_lowercase())
        .collect();
    let weight = |name: &str| -> f32 {
        let named = accepted.iter().filter(|kind| kind.split(';').next() == Some(name));
        let weights = named.map(|kind| kind.split(";q=").nth(1).map_or(1.0, |q| q.parse().unwrap_or(0.0)));
        weights.fold(0.0, f32::max)
    };
    let newer = weight("application/openmetrics-text");
    newer > 0.0 && newer >= weight("text/plain")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpSocket, TcpStream};

    use super::*;

    async fn connect(last: u8, to: SocketAddr) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, last], 0).into()).unwrap();
        socket.connect(to).await.unwrap()
    }

    async fn read(stream: &mut TcpStream) -> String {
        let mut text = String::new();
        let _ = stream.read_to_string(&mut text).await;
        text
    }

    #[tokio::test]
    async fn metrics_come_in_the_format_that_is_asked_for_and_else_in_the_one_that_everybody_reads() {
        let mut registry = Registry::default();
        registry.register("passes", "passes", prometheus_client::metrics::counter::Counter::<u64>::default());
        let state = Arc::new(Observable { registry, missing: Box::new(|| None) });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let app = Router::new().route("/metrics", get(metrics)).with_state(state);
        let serving =
            tokio::spawn(async move { accept(listener, app, &Places::new(9, 9), CONNECTION_TIMEOUT).await });
        // As Prometheus 3 asks.
        let prometheus = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.5, \
            application/openmetrics-text;version=0.0.1;q=0.4,text/plain;version=1.0.0;q=0.3,*/*;q=0.1";
        for (accept, newer) in [
            (Some(prometheus), true),
            (Some("application/openmetrics-text"), true),
            (Some("text/plain"), false),
            (Some("text/plain;version=0.0.4;q=0.5,application/openmetrics-text;q=0.2"), false),
            (Some("application/openmetrics-text;q=0"), false),
            (Some("*/*"), false),
            (None, false),
        ] {
            let mut scrape = connect(1, address).await;
            let accept = accept.map_or_default(|accept| format!("Accept: {accept}\r\n"));
            let request = format!("GET /metrics HTTP/1.1\r\nHost: x\r\n{accept}\r\n");
            scrape.write_all(request.as_bytes()).await.unwrap();
            let answer = read(&mut scrape).await;
            let kind = if newer { OPENMETRICS } else { "text/plain; version=0.0.4; charset=utf-8" };
            assert!(answer.contains(&format!("content-type: {kind}\r\n")), "{accept}: {answer}");
            assert_eq!(answer.ends_with("# EOF\n"), newer, "{accept}: {answer}");
            assert!(answer.contains("\npasses_total 0\n"), "{accept}: {answer}");
        }
        serving.abort();
    }

    /// A connection costs a file descriptor, which the webhooks and the reconciler need too.
    #[tokio::test]
    async fn idle_connections_are_closed_and_do_not_block_probes() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let app = Router::new().route("/healthz", get(|| async { "ok\n" }));
        let serving = tokio::spawn(async move {
            accept(listener, app, &Places::new(5, 2), Duration::from_secs(3)).await;
        });
        // More connections than the limit, from too few addresses to exhaust it.
        let mut silent = Vec::new();
        for last in [2, 3] {
            for _ in 0..5 {
                silent.push(connect(last, address).await);
            }
        }
        let mut probe = connect(1, address).await;
        probe.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        let answer = read(&mut probe).await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("ok\n"), "{answer}");
        for stream in &mut silent {
            assert_eq!(read(stream).await, "", "it ends");
        }
        serving.abort();
    }
}
