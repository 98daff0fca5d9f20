//! Memory of a server process: flat over a run of conversions and reviews, and bounded by the budgets, whatever is sent.
//!
//! `HOLDFAST_MEMORY_SECONDS` sets the length of the run: 12 in `make test`, 3600 for an hour.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::common::process::Process;
use crate::common::{CLUSTER, CONVERT, cluster, update};

const MEBIBYTE: u64 = 1 << 20;

fn list(objects: usize, desired: &str) -> Bytes {
    let mut object = cluster(json!({"note": "x".repeat(800)}));
    object["status"] = json!({"phase": "Running", "readyReplicas": 3});
    let objects: Vec<Value> = vec![object; objects];
    let review = json!({"kind": "ConversionReview", "apiVersion": "apiextensions.k8s.io/v1",
        "request": {"uid": "c-1", "desiredAPIVersion": desired, "objects": objects}});
    review.to_string().into()
}

/// Sends every kind of valid and invalid request, over reused and new connections, until `until`.
async fn load(process: &Process, until: Instant) -> usize {
    let good = [list(500, "garage.rajsingh.info/v1beta1"), list(1, "garage.rajsingh.info/v1beta1")];
    let review: Bytes = update(&cluster(json!({})), &cluster(json!({"a": "b"}))).to_string().into();
    let damaged: Bytes = good[0].slice(..good[0].len() / 2);
    let mut rounds = 0;
    while Instant::now() < until {
        let mut kept = process.keep().await;
        let bodies = [(CONVERT, &good[0]), (CONVERT, &good[1]), (CLUSTER, &review), (CONVERT, &damaged)];
        for (path, body) in bodies.into_iter().cycle().take(20) {
            let request = http::Request::post(path)
                .header("host", "localhost")
                .header("content-type", "application/json")
                .body(Full::new(body.clone()))
                .unwrap();
            kept.ready().await.unwrap();
            let answer = kept.send_request(request).await.unwrap();
            assert_eq!(answer.status(), 200);
            answer.into_body().collect().await.unwrap();
        }
        // A client that disconnects during a request.
        let mut broken = process.connect(&["http/1.1"]).await;
        let head = format!(
            "POST {CONVERT} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            good[0].len()
        );
        broken.write_all(head.as_bytes()).await.unwrap();
        broken.write_all(&damaged).await.unwrap();
        rounds += 1;
    }
    rounds
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_is_flat_over_a_run_of_conversions_and_reviews() {
    let seconds = std::env::var("HOLDFAST_MEMORY_SECONDS").ok().and_then(|s| s.parse().ok()).unwrap_or(12);
    let process = Process::start();
    let third = Duration::from_secs(seconds) / 3;
    let two = async |until| {
        let (one, other) = tokio::join!(load(&process, until), load(&process, until));
        one + other
    };
    let first = two(Instant::now() + third).await;
    let before = process.memory("VmRSS:");
    let rounds = two(Instant::now() + 2 * third).await;
    let after = process.memory("VmRSS:");
    println!("{first} and {rounds} rounds: {before} and {after} bytes resident");
    assert!(first > 0 && rounds > 0, "nothing was asked");
    // A sample may or may not include the body and the response that each of two clients has in flight.
    let in_flight = 4 * list(500, "garage.rajsingh.info/v1beta1").len() as u64;
    assert!(after < before * 12 / 10 + in_flight, "{before} bytes became {after}, {in_flight} in flight");
}

/// Converting an object takes many times its size in memory. Without a limit, one valid list of 50 MB gets the Pod killed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_that_no_api_server_takes_costs_hardly_more_memory_than_its_text() {
    const BYTES: usize = 16_000_000;
    let pools = format!(r#""storage":{{"nodeLocalPools":["{}"]}}"#, r#"\""#.repeat(BYTES / 2));
    let keys = format!(r#"{}"storage":{{}}"#, r#""":0,"#.repeat(BYTES / 5));
    let carried = r#""garage.rajsingh.info/holdfast-carried":"{\"/spec/gateway\":false}""#;
    let process = Process::start();
    load(&process, Instant::now() + Duration::from_secs(1)).await;
    let idle = process.memory("VmHWM:");
    for (annotations, spec) in [("", &pools), (carried, &pools), ("", &keys)] {
        let body = format!(
            r#"{{"kind":"ConversionReview","apiVersion":"apiextensions.k8s.io/v1","request":{{"uid":"c-1","desiredAPIVersion":"garage.rajsingh.info/v1beta1","objects":[{{"apiVersion":"garage.rajsingh.info/v1beta2","kind":"GarageCluster","metadata":{{"name":"a","annotations":{{{annotations}}}}},"spec":{{{spec}}}}}]}}}}"#
        );
        let request = http::Request::post(CONVERT)
            .header("host", "localhost")
            .header("content-type", "application/json")
            .body(Full::new(body.into()))
            .unwrap();
        let answer = process.keep().await.send_request(request).await.unwrap();
        assert_eq!(answer.status(), 200);
        let answer = answer.into_body().collect().await.unwrap().to_bytes();
        assert!(String::from_utf8_lossy(&answer).contains("GarageCluster a: it has"), "{answer:?}");
        let more = process.memory("VmHWM:") - idle;
        println!("{more} bytes more at most");
        // The body, twice while a vector grows, and the index of what is looked at.
        assert!(more < 7 * BYTES as u64 / 2, "{idle} bytes became {more} more");
    }
    load(&process, Instant::now() + Duration::from_secs(1)).await;
}

/// What an object holds is remembered member by member only where it is moved, and the longest that is converted may have
/// half a million of them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_of_very_many_values_costs_a_few_times_its_text() {
    let values = |quote: &str| {
        let mut text = String::new();
        for n in 0.. {
            if text.len() > 3_900_000 {
                break;
            }
            write!(text, "{quote}{n:x}{quote}:0,").unwrap();
        }
        text
    };
    let (plain, escaped) = (values("\""), values("\\\""));
    let carried = format!(r#""garage.rajsingh.info/holdfast-carried":"{{{escaped}\"x\":0}}""#);
    let gateway = format!(r#""garage.rajsingh.info/v1beta2-gateway-tier":"{{{escaped}\"x\":0}}""#);
    let storage = format!(r#""gateway":true,"storage":{{{plain}"x":0}}"#);
    for (annotations, spec) in
        [(carried.as_str(), r#""replicas":3"#), (&gateway, r#""gateway":true"#), ("", &storage)]
    {
        let process = Process::start();
        load(&process, Instant::now() + Duration::from_secs(1)).await;
        let idle = process.memory("VmHWM:");
        let body = format!(
            r#"{{"kind":"ConversionReview","apiVersion":"apiextensions.k8s.io/v1","request":{{"uid":"c-1","desiredAPIVersion":"garage.rajsingh.info/v1beta2","objects":[{{"apiVersion":"garage.rajsingh.info/v1beta1","kind":"GarageCluster","metadata":{{"name":"a","annotations":{{{annotations}}}}},"spec":{{{spec}}}}}]}}}}"#
        );
        let bytes = body.len() as u64;
        let request = http::Request::post(CONVERT)
            .header("host", "localhost")
            .header("content-type", "application/json")
            .body(Full::new(body.into()))
            .unwrap();
        let answer = process.keep().await.send_request(request).await.unwrap();
        assert_eq!(answer.status(), 200);
        let answer = answer.into_body().collect().await.unwrap().to_bytes();
        assert!(!String::from_utf8_lossy(&answer).contains("it has 4"), "it is not converted");
        let more = process.memory("VmHWM:") - idle;
        println!("{more} bytes more at most for {bytes}");
        assert!(more < 12 * bytes, "{idle} bytes became {more} more");
    }
}

/// The chart's memory limit must also hold the rest of the operator.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_longest_list_costs_little_more_than_its_text_and_its_answer() {
    const BUDGET: usize = 64 << 20;
    let process = Process::start();
    let idle = process.memory("VmHWM:");
    let object = cluster(json!({"note": "x".repeat(20_000)})).to_string();
    // The answer must fit too, and each of its objects has two more annotations.
    let objects = vec![object.as_str(); BUDGET / (object.len() + 200)].join(",");
    let body = format!(
        r#"{{"kind":"ConversionReview","apiVersion":"apiextensions.k8s.io/v1","request":{{"uid":"c-1","desiredAPIVersion":"garage.rajsingh.info/v1beta1","objects":[{objects}]}}}}"#
    );
    let request = http::Request::post(CONVERT)
        .header("host", "localhost")
        .header("content-type", "application/json")
        .body(Full::new(body.into()))
        .unwrap();
    let answer = process.keep().await.send_request(request).await.unwrap();
    let answer = answer.into_body().collect().await.unwrap().to_bytes();
    assert!(answer.ends_with(br#""result":{"status":"Success"}}}"#) && answer.len() > BUDGET / 100 * 99);
    let more = process.memory("VmHWM:") - idle;
    println!("{} MiB more at most", more / MEBIBYTE);
    assert!(more < 144 * MEBIBYTE, "{idle} bytes became {more} more");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_string_in_the_envelope_is_not_multiplied() {
    const LENGTH: usize = 8 << 20;
    // An error message would spell each of these bytes with six.
    let long = format!("\"{}\"", "\x7f".repeat(LENGTH));
    let process = Process::start();
    let idle = process.memory("VmHWM:");
    for shape in ["@", r#"{"request":@}"#, r#"{"request":{"objects":@}}"#, r#"{"request":{"uid":@}}"#] {
        let request = http::Request::post(CONVERT)
            .header("host", "localhost")
            .header("content-type", "application/json")
            .body(Full::new(shape.replace('@', &long).into()))
            .unwrap();
        assert_eq!(process.keep().await.send_request(request).await.unwrap().status(), 400, "{shape}");
        let more = process.memory("VmHWM:") - idle;
        assert!(more < 5 * LENGTH as u64, "{shape}: {idle} bytes became {more} more");
    }
}

/// 100 MB in pieces, without saying so before.
async fn send_a_hundred_megabytes(process: &Process, path: &str) -> String {
    let mut stream = process.connect(&["http/1.1"]).await;
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let chunk = format!("{:x}\r\n{}\r\n", 100_000, "[".repeat(100_000));
    for _ in 0..1000 {
        if stream.write_all(chunk.as_bytes()).await.is_err() {
            break;
        }
    }
    let mut got = Vec::new();
    let _ = tokio::time::timeout(Duration::from_secs(5), stream.read_to_end(&mut got)).await;
    String::from_utf8_lossy(&got).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_bodies_of_a_hundred_megabytes_at_once_cost_no_more_than_the_budgets() {
    let process = Process::start();
    load(&process, Instant::now() + Duration::from_secs(1)).await;
    let idle = process.memory("VmHWM:");
    let bodies = [CONVERT, CONVERT, CONVERT, CONVERT, CONVERT, CLUSTER, CLUSTER, CLUSTER, CLUSTER, CLUSTER];
    let answers = bodies.map(|path| send_a_hundred_megabytes(&process, path));
    let answers = futures::future::join_all(answers).await;
    let refused =
        answers.iter().filter(|a| a.starts_with("HTTP/1.1 413") || a.starts_with("HTTP/1.1 429")).count();
    // A client that goes on writing may lose the answer to the reset; none is accepted.
    assert!(refused > 0 && !answers.iter().any(|a| a.starts_with("HTTP/1.1 200")), "{answers:?}");
    let peak = process.memory("VmHWM:");
    println!("{idle} bytes before, {peak} at most, {refused} of 10 told why");
    // 64 MiB for conversion and 32 MiB for admission, each held twice while a vector grows.
    assert!(peak < idle + 2 * (64 + 32) * MEBIBYTE, "{idle} bytes became {peak}");
    load(&process, Instant::now() + Duration::from_secs(1)).await;
}
