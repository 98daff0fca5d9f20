//! N208: keeps a terminating Garage, and so the network of its Pod, alive until its peers have noticed that it is leaving.
//!
//! Garage closes its RPC connections when it gets SIGTERM, but a peer notices that only when it next writes, within 10 s. If the
//! network is gone by then, the peer's requests stall as beside a dead machine. Garage exits up to 10 s later while an HTTP
//! request is open, so this sends the first line of one. It changes nothing, and runs in every replica, because a drain can
//! evict the leader too.

use std::net::SocketAddr;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::observe::kubernetes::{container_port, started_at};
use crate::site_objects::caches::{self, Tasks};

/// The end of a Pod's grace period is left to Garage, so that the kubelet does not have to kill it.
const FOR_GARAGE: SignedDuration = SignedDuration::from_secs(5);
/// Longer than the `preStop` hook and Garage's wait together.
const LONGEST: Duration = Duration::from_secs(20);
/// With short waits, an RPC timeout is shorter than Garage's wait.
const LONGEST_IN_TESTS: Duration = Duration::from_secs(5);

/// Watches the Pods of the sites in one namespace, or in all. Adds the watch to `tasks`.
pub fn delay(client: &Client, namespace: Option<&str>, short_waits: bool, tasks: &mut Tasks) {
    let longest = if short_waits { LONGEST_IN_TESTS } else { LONGEST };
    caches::on_terminating_pod(client, namespace, tasks, move |pod| {
        let Some((address, time)) = to_delay(pod, longest, Timestamp::now()) else { return };
        let (namespace, pod) = (pod.namespace(), pod.name_any());
        tracing::info!(namespace, pod, "delaying the exit of Garage, so that its peers notice it");
        tokio::spawn(async move {
            if let Ok(Err(error)) = timeout(time, keep_request_open(address)).await {
                tracing::debug!(namespace, pod, %error, "the exit of Garage is not delayed");
            }
        });
    });
}

/// The Admin API of a terminating Pod whose Garage still runs, and for how long a request may stay open there.
fn to_delay(pod: &Pod, longest: Duration, now: Timestamp) -> Option<(SocketAddr, Duration)> {
    started_at(pod)?;
    // No member shares the network of its Node, where the port could belong to any program.
    if pod.spec.as_ref()?.host_network == Some(true) {
        return None;
    }
    let left = pod.metadata.deletion_timestamp.as_ref()?.0.duration_since(now) - FOR_GARAGE;
    let address = pod.status.as_ref()?.pod_ip.as_deref()?.parse().ok()?;
    Some((
        SocketAddr::new(address, container_port(pod, "admin")?),
        Duration::try_from(left).ok()?.min(longest),
    ))
}

/// Returns when Garage closes the connection.
async fn keep_request_open(address: SocketAddr) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET /health HTTP/1.1\r\n").await?;
    stream.read(&mut [0]).await.map(drop)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn delayed(killed_at: Option<&str>, state: &Value) -> Option<(String, u64)> {
        delayed_on(false, killed_at, state)
    }

    fn delayed_on(host_network: bool, killed_at: Option<&str>, state: &Value) -> Option<(String, u64)> {
        let pod = json!({
            "metadata": {"deletionTimestamp": killed_at},
            "spec": {"hostNetwork": host_network, "containers": [{"name": "garage", "ports": [{"name": "admin", "containerPort": 4903}]}]},
            "status": {"podIP": "fd00::7", "containerStatuses": [
                {"name": "garage", "image": "", "imageID": "", "ready": true, "restartCount": 0, "state": state}]},
        });
        let now = "2026-01-01T01:00:00Z".parse().unwrap();
        let (address, time) = to_delay(&serde_json::from_value(pod).unwrap(), LONGEST, now)?;
        Some((address.to_string(), time.as_secs()))
    }

    #[test]
    fn only_a_running_garage_in_a_terminating_pod_is_delayed_and_never_until_it_is_killed() {
        let runs = json!({"running": {"startedAt": "2026-01-01T00:00:00Z"}});
        let for_seconds = |seconds| Some(("[fd00::7]:4903".to_owned(), seconds));
        assert_eq!(delayed(Some("2026-01-01T01:00:30Z"), &runs), for_seconds(20));
        assert_eq!(delayed(Some("2026-01-01T01:00:12Z"), &runs), for_seconds(7));
        assert_eq!(delayed(Some("2026-01-01T01:00:04Z"), &runs), None);
        assert_eq!(delayed(None, &runs), None);
        assert_eq!(delayed_on(true, Some("2026-01-01T01:00:30Z"), &runs), None);
        assert_eq!(delayed(Some("2026-01-01T01:00:30Z"), &json!({"terminated": {"exitCode": 0}})), None);
    }
}
