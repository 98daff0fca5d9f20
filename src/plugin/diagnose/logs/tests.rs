#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicUsize, Ordering};

use holdfast_crds::names::label;
use serde_json::{Value, json};

use super::*;
use crate::diagnose::{Command, mock};
use crate::report::tests::{cluster, member};

/// The Pod of the pool member on `kn-N`, whose container has restarted so many times.
fn pod(n: u8, uid: &str, restarts: usize) -> Value {
    let last = if restarts > 0 { json!({"terminated": {"exitCode": 1}}) } else { json!({}) };
    json!({"metadata": {"name": format!("pod-{uid}"), "namespace": "objects", "uid": uid, "labels": {label::NODE_LOCAL_POOL: "fast"}},
        "spec": {"nodeName": format!("kn-{n}"), "containers": [{"name": "garage"}]},
        "status": {"containerStatuses": [{"name": "garage", "containerID": format!("{uid}-{restarts}"), "image": "", "imageID": "",
            "ready": true, "restartCount": restarts, "state": {"running": {}}, "lastState": last}]}})
}

/// Lines with these seconds and texts.
fn log(lines: &[(&str, &str)]) -> (u16, Vec<u8>) {
    (
        200,
        lines
            .iter()
            .flat_map(|(second, text)| format!("2026-01-01T00:00:{second}Z {text}\n").into_bytes())
            .collect(),
    )
}

fn site(
    pods: impl Fn() -> Value + Send + 'static,
    logs: impl Fn(&str, &str) -> (u16, Vec<u8>) + Send + 'static,
) -> Cluster {
    mock::api(move |path, query| {
        let list = |items: Value| json!({"metadata": {}, "items": items});
        let body = match path.rsplit('/').collect::<Vec<_>>()[..] {
            ["log", pod, ..] => return logs(pod, query),
            ["garageclusters", ..] => list(json!([cluster(&json!({}), &json!({}))])),
            ["garagenodes", ..] => list(json!([member(1), member(2), member(3)])),
            ["pods", "v1", ..] => list(json!([
                {"metadata": {"name": "operator", "namespace": "system"}, "spec": {"containers": [{"name": OPERATOR}]}},
                {"metadata": {"name": "helm-test", "namespace": "system"}, "spec": {"containers": [{"name": "test"}]}},
            ])),
            ["pods", ..] => list(pods()),
            _ => json!(cluster(&json!({}), &json!({}))),
        };
        (200, body.to_string().into())
    })
}

/// Takes a number of lines and then closes, as `head` does.
struct Head(usize, Vec<u8>);

impl Write for Head {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if self.0 == 0 {
            return Err(std::io::ErrorKind::BrokenPipe.into());
        }
        self.0 -= usize::from(bytes.ends_with(b"\n"));
        self.1.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

async fn printed(api: &Cluster, flags: &str, lines: usize) -> (String, Result<(), Failure>) {
    let Command::Logs(arguments) = mock::parse(&format!("logs {flags}")) else { unreachable!() };
    let mut out = Head(lines, Vec::new());
    let end = Box::pin(print(api, &arguments, &mut out)).await;
    (String::from_utf8_lossy(&out.1).into_owned(), end)
}

#[tokio::test]
async fn logs_are_merged_by_time_and_one_that_fails_does_not_hide_the_others() {
    let api = site(
        || json!([pod(1, "a", 0), pod(2, "b", 1), pod(3, "c", 0)]),
        |pod, query| match pod {
            "pod-a" => log(&[("01", "first"), ("02.5", "fourth")]),
            "pod-b" if query.contains("previous=true") => {
                (200, b"2026-01-01T00:00:00Z \xff no line end".to_vec())
            }
            "pod-b" => log(&[("02", "second")]),
            "operator" => log(&[("02.25", "third")]),
            _ => (500, b"the Node is down".to_vec()),
        },
    );
    let (text, end) = printed(&api, "--all", 99).await;
    assert_eq!(text, "[fast/kn-1] first\n[fast/kn-2] second\n[operator] third\n[fast/kn-1] fourth\n");
    assert!(end.unwrap_err().what.contains("1 of the logs"));

    for (flags, expected) in [
        ("--member kn-2 --timestamps", "2026-01-01T00:00:02Z second\n"),
        ("--operator", "[operator] third\n"),
        ("--previous", "[fast/kn-2] \u{fffd} no line end\n"),
    ] {
        let (text, end) = printed(&api, flags, 99).await;
        assert!(text == expected && end.is_ok(), "{flags}: {text} {end:?}");
    }
    assert_eq!(printed(&api, "-m kn-1 --previous", 99).await.1.unwrap_err().code, code::NOTHING);
    assert!(printed(&api, "-c sidecar", 99).await.1.unwrap_err().what.contains("use one of garage"));
    printed(&api, "", 1).await.1.unwrap();
}

#[tokio::test]
async fn following_resumes_a_log_without_a_gap_or_a_repeat_and_reads_a_new_pod_from_its_start() {
    let (lists, opened) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let api = site(
        move || json!([pod(1, if lists.fetch_add(1, Ordering::SeqCst) < 2 { "old" } else { "new" }, 0)]),
        move |pod, query| match (pod, opened.fetch_add(1, Ordering::SeqCst)) {
            ("pod-old", 0) if query.contains("tailLines=1") && query.contains("sinceSeconds=60") => {
                log(&[("01.7", "one")])
            }
            ("pod-old", 1)
                if query.contains("sinceTime=2026-01-01T00%3A00%3A01Z") && !query.contains("tailLines") =>
            {
                log(&[("01.2", "before the tail"), ("01.7", "one"), ("01.9", "two")])
            }
            ("pod-new", _) if !query.contains("tailLines") && !query.contains("since") => {
                log(&[("09", "three"), ("10", "four")])
            }
            _ => log(&[("58", query), ("59", query)]),
        },
    );
    let (text, end) = printed(&api, "-m kn-1 --follow --tail 1 --since 1m", 3).await;
    assert_eq!(text, "one\ntwo\nthree\n");
    end.unwrap();
}
