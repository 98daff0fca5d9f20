//! Slow or numerous clients. Each is disconnected at its limit and releases its resources, while valid requests still
//! succeed.

use std::time::{Duration, Instant};

use bytes::Bytes;
use holdfast_webhook::Config;
use http_body_util::Full;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use crate::common::{Bed, CLUSTER, CONVERT, Client, cluster, update};

const SECOND: Duration = Duration::from_secs(1);
const MOMENT: Duration = Duration::from_millis(300);
/// How long anything is waited for.
const PATIENCE: Duration = Duration::from_secs(60);

/// A server whose other limits outlast a test: that a client ends shows which one ended it, however slow the machine is.
fn limited(by: impl FnOnce(&mut Config)) -> Bed {
    Bed::with(|c| {
        let never = 10 * PATIENCE;
        (c.first_request_timeout, c.idle_timeout, c.stall_timeout) = (never, never, never);
        (c.admission_deadline, c.conversion_deadline) = (never, never);
        by(c);
    })
}

async fn still_serves(bed: &Bed) {
    let body = update(&cluster(json!({})), &cluster(json!({}))).to_string();
    let (status, answer) = timeout(PATIENCE, bed.post(CLUSTER, body)).await.expect("a good request waits");
    assert_eq!((status, &answer["response"]["allowed"]), (200, &json!(true)));
}

/// Waits until no connection is open, and checks that nothing is held any more: the whole budget can be taken.
async fn everything_is_given_back(bed: &Bed) {
    bed.wait_for_metric("webhook_open_connections 0").await;
    still_serves(bed).await;
}

/// Sends single bytes slowly until the server closes the connection. Returns the response.
async fn drips(stream: &mut TlsStream<TcpStream>, bytes: &[u8]) -> String {
    let begun = Instant::now();
    let mut got = Vec::new();
    for byte in bytes.iter().cycle() {
        if stream.write_all(&[*byte]).await.is_err() || stream.flush().await.is_err() {
            break;
        }
        let mut some = [0; 4096];
        match timeout(Duration::from_millis(20), stream.read(&mut some)).await {
            Ok(Ok(0) | Err(_)) => break,
            Ok(Ok(n)) => got.extend_from_slice(&some[..n]),
            Err(_) => {}
        }
        assert!(begun.elapsed() < PATIENCE, "the connection is not closed");
    }
    String::from_utf8_lossy(&got).into_owned()
}

fn head(path: &str, length: usize) -> String {
    format!(
        "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n"
    )
}

#[tokio::test]
async fn a_head_that_drips_ends_with_the_time_for_the_first_request_however_often_a_byte_comes() {
    let bed = limited(|c| c.first_request_timeout = MOMENT);
    let mut stream = bed.connect(&["http/1.1"]).await;
    let name = format!("POST {CLUSTER} HTTP/1.1\r\nX-Long: {}", "a".repeat(10_000));
    let response_text = drips(&mut stream, name.as_bytes()).await;
    assert!(!response_text.contains("200"), "{response_text}");
    everything_is_given_back(&bed).await;
}

#[tokio::test]
async fn the_head_of_a_second_request_has_no_more_time_than_an_idle_connection() {
    let bed = limited(|c| c.idle_timeout = MOMENT);
    let mut stream = bed.connect(&["http/1.1"]).await;
    let body = update(&cluster(json!({})), &cluster(json!({}))).to_string();
    stream.write_all(format!("{}{body}", head(CLUSTER, body.len())).as_bytes()).await.unwrap();
    let mut answer = [0; 4096];
    assert!(stream.read(&mut answer).await.unwrap() > 0);
    let response_text = drips(&mut stream, head(CLUSTER, 7).trim_end().as_bytes()).await;
    assert!(!response_text.contains(" 200 "), "{response_text}");
    everything_is_given_back(&bed).await;
}

#[tokio::test]
async fn a_body_that_drips_ends_at_the_deadline_of_its_route() {
    let bed = limited(|c| {
        c.admission_deadline = MOMENT;
        c.conversion_deadline = MOMENT;
    });
    for path in [CLUSTER, CONVERT] {
        let mut stream = bed.connect(&["http/1.1"]).await;
        stream.write_all(head(path, 1_000_000).as_bytes()).await.unwrap();
        let response_text = drips(&mut stream, b" ").await;
        assert!(response_text.starts_with("HTTP/1.1 408"), "{path}: {response_text}");
    }
    everything_is_given_back(&bed).await;
}

/// A list whose answer no socket takes at once.
fn large_list() -> String {
    let mut object = cluster(json!({}));
    object["spec"]["filler"] = Value::String("x".repeat(20_000));
    let objects = vec![object; 500];
    json!({"kind": "ConversionReview", "apiVersion": "apiextensions.k8s.io/v1",
        "request": {"uid": "c-1", "desiredAPIVersion": "garage.rajsingh.info/v1beta1", "objects": objects}})
    .to_string()
}

#[tokio::test]
async fn an_answer_that_is_not_taken_is_dropped_and_gives_back_its_budget() {
    let list = large_list();
    let size = list.len();
    let bed = limited(|c| {
        // Longer than a busy machine keeps the good client from taking its own answer.
        c.stall_timeout = 5 * SECOND;
        // One such list at a time.
        c.conversion_budget = size + size / 2;
    });
    let mut deaf = bed.connect(&["http/1.1"]).await;
    deaf.write_all(head(CONVERT, size).as_bytes()).await.unwrap();
    deaf.write_all(list.as_bytes()).await.unwrap();
    // TLS keeps the end of the request while the socket is full.
    deaf.flush().await.unwrap();
    let mut status = [0; 12];
    timeout(PATIENCE, deaf.read_exact(&mut status)).await.expect("no answer begins").unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    // The answer fills the socket. The client keeps its end open, so only the server can end the connection.
    bed.wait_for_metric("webhook_open_connections 0").await;
    assert_eq!(bed.send(CONVERT, "application/json", list).await.0, 200, "the budget is not given back");
    drop(deaf);
    everything_is_given_back(&bed).await;
}

/// A client over HTTP/2 that grants its answers so many bytes each.
async fn grants(bed: &Bed, window: u32) -> http2::SendRequest<Full<Bytes>> {
    let io = TokioIo::new(bed.connect(&["h2"]).await);
    let mut client = http2::Builder::new(TokioExecutor::new());
    let (sender, connection) = client.initial_stream_window_size(window).handshake(io).await.unwrap();
    tokio::spawn(connection);
    sender
}

fn post(uri: String, body: &str) -> http::Request<Full<Bytes>> {
    http::Request::post(uri)
        .header("host", "localhost")
        .header("content-type", "application/json")
        .body(Full::new(body.to_owned().into()))
        .unwrap()
}

/// A connection takes the whole answer from the response at once, however little its client takes from it.
#[tokio::test]
async fn an_answer_holds_its_bytes_of_the_budget_as_long_as_it_is_there() {
    let list = large_list();
    // One such list at a time.
    let bed = limited(|c| c.conversion_budget = list.len() * 3 / 2);
    for version in [1, 2] {
        // Its head is taken, and no more.
        let deaf = if version == 1 {
            let io = TokioIo::new(bed.connect(&["http/1.1"]).await);
            let (mut client, connection) = http1::handshake(io).await.unwrap();
            tokio::spawn(connection);
            client.send_request(post(CONVERT.to_owned(), &list)).await
        } else {
            let mut client = grants(&bed, 1).await;
            client.send_request(post(format!("https://localhost{CONVERT}"), &list)).await
        };
        let deaf = deaf.unwrap();
        assert_eq!(deaf.status(), 200);
        let (status, _) = bed.send(CONVERT, "application/json", list.clone()).await;
        assert_eq!(status, 429, "HTTP/{version}: the answer is there, and its bytes are free");
        drop(deaf);
        let begun = Instant::now();
        while bed.send(CONVERT, "application/json", list.clone()).await.0 != 200 {
            assert!(begun.elapsed() < PATIENCE, "HTTP/{version}: the budget is not given back");
            tokio::time::sleep(MOMENT).await;
        }
    }
}

#[tokio::test]
async fn answers_that_nobody_takes_keep_no_place_and_no_more_than_their_own_bytes() {
    let bed = limited(|c| {
        c.max_requests = 8;
        c.admission_budget = 1 << 20;
    });
    let large = cluster(json!({"note": "x".repeat(100_000)}));
    let body = update(&large, &large).to_string();
    let mut deaf = grants(&bed, 0).await;
    let mut answers = Vec::new();
    for _ in 0..40 {
        deaf.ready().await.unwrap();
        let answer = deaf.send_request(post(format!("https://localhost{CLUSTER}"), &body)).await.unwrap();
        assert_eq!(answer.status(), 200, "after {} answers", answers.len());
        answers.push(answer);
    }
}

#[tokio::test]
async fn another_request_now_and_then_gives_no_time_to_an_answer_that_nobody_takes() {
    let bed = limited(|c| c.stall_timeout = SECOND);
    let body = update(&cluster(json!({})), &cluster(json!({}))).to_string();
    let mut deaf = grants(&bed, 0).await;
    let mut answers = Vec::new();
    let begun = Instant::now();
    while deaf.ready().await.is_ok() {
        answers.push(deaf.send_request(post(format!("https://localhost{CLUSTER}"), &body)).await);
        assert!(begun.elapsed() < PATIENCE, "the connection is not closed");
        tokio::time::sleep(MOMENT).await;
    }
    everything_is_given_back(&bed).await;
}

#[tokio::test]
async fn one_address_leaves_the_others_half_of_the_places() {
    let bed = limited(|c| c.max_requests = 4);
    let mut slow = Vec::new();
    for _ in 0..4 {
        let mut stream = bed.connect_from(2, &["http/1.1"]).await;
        stream.write_all(head(CLUSTER, 1000).as_bytes()).await.unwrap();
        slow.push(stream);
    }
    bed.wait_for_metric(r#"webhook_overload_refusals_total{limit="requests"} 2"#).await;
    still_serves(&bed).await;
}

#[tokio::test]
async fn streams_of_one_connection_that_never_send_their_body_end_at_their_deadline() {
    let bed = limited(|c| {
        c.admission_deadline = MOMENT;
        c.max_requests = 100;
    });
    let stream = bed.connect(&["h2"]).await;
    let io = TokioIo::new(stream);
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
    tokio::spawn(connection);
    let mut answers = Vec::new();
    for _ in 0..100 {
        let body = http_body_util::StreamBody::new(futures::stream::pending::<
            Result<hyper::body::Frame<bytes::Bytes>, std::convert::Infallible>,
        >());
        let request = http::Request::post(format!("https://localhost{CLUSTER}"))
            .header("content-type", "application/json")
            .body(body)
            .unwrap();
        sender.ready().await.unwrap();
        answers.push(sender.send_request(request));
    }
    let mut seen = std::collections::BTreeMap::new();
    for answer in futures::future::join_all(answers).await {
        *seen.entry(answer.unwrap().status().as_u16()).or_insert(0) += 1;
    }
    // One address gets half of the slots. Those requests time out waiting for their body, and the others get a 429.
    assert_eq!(seen, [(408, 50), (429, 50)].into());
    drop(sender);
    everything_is_given_back(&bed).await;
}

#[tokio::test]
async fn five_hundred_clients_that_stop_in_the_midst_of_a_request_end_and_good_requests_pass_meanwhile() {
    let bed = limited(|c| {
        c.admission_deadline = 3 * SECOND;
        c.max_requests = 1200;
        c.first_request_timeout = 5 * SECOND;
    });
    let mut half = Vec::new();
    for n in 0..500 {
        let mut stream = bed.connect(&["http/1.1"]).await;
        let text = head(CLUSTER, 1000);
        let end = if n % 2 == 0 { text.len() } else { text.len() / 2 };
        stream.write_all(&text.as_bytes()[..end]).await.unwrap();
        half.push(stream);
        if n % 100 == 0 {
            still_serves(&bed).await;
        }
    }
    for stream in &mut half {
        let mut got = Vec::new();
        let _ = timeout(PATIENCE, stream.read_to_end(&mut got)).await.expect("it is not closed");
    }
    drop(half);
    everything_is_given_back(&bed).await;
}

#[tokio::test]
async fn requests_are_rejected_only_while_slow_ones_fill_the_slots_of_their_address() {
    let bed = limited(|c| c.max_requests = 20);
    let mut slow = Vec::new();
    for _ in 0..20 {
        let mut stream = bed.connect(&["http/1.1"]).await;
        stream.write_all(head(CLUSTER, 1000).as_bytes()).await.unwrap();
        slow.push(stream);
    }
    bed.wait_for_metric(r#"webhook_overload_refusals_total{limit="requests"} 10"#).await;
    let body = update(&cluster(json!({})), &cluster(json!({}))).to_string();
    let ask = async || Client::h1(&bed).await.send(CLUSTER, "application/json", body.clone().into()).await.0;
    assert_eq!(ask().await, 429);
    drop(slow);
    bed.wait_for_metric("webhook_open_connections 0").await;
    assert_eq!(ask().await, 200);
}
