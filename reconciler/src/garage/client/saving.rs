//! G72: the calls during which Garage truncates and rewrites its layout file. It drops a request whose client has hung up, so each of
//! them runs in a task of its own, which outlives the caller's deadline.

use std::sync::LazyLock;
use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

use super::Client;
use crate::garage::{Error, wire};

/// Garage writes its other files in a worker, or in one step that cannot be interrupted.
pub(super) const CALLS: [&str; 4] =
    [UPDATE, "ApplyClusterLayout", "RevertClusterLayout", "ClusterLayoutSkipDeadNodes"];
const UPDATE: &str = "UpdateClusterLayout";
/// A connection that is silent for this long is taken for a dead one.
const LONGEST: Duration = Duration::from_secs(3600);
/// The time that Garage gets to end a call whose connection broke.
const SETTLES: Duration = Duration::from_secs(5);

static OPEN: LazyLock<TaskTracker> = LazyLock::new(|| {
    let tracker = TaskTracker::new();
    // Only a closed tracker can be waited for. It still accepts tasks.
    tracker.close();
    tracker
});

/// Whether Garage may be writing its layout for this process, which must not exit then.
pub fn is_saving() -> bool {
    !OPEN.is_empty()
}

/// Resolves when [`is_saving`] is false.
pub async fn saved() {
    OPEN.wait().await;
}

impl Client {
    /// Waits for the answer until the deadline, and leaves the connection open beyond it.
    pub(super) async fn send_to_the_end(
        &self,
        call: &'static str,
        body: Option<Vec<u8>>,
        deadline: Duration,
    ) -> Result<Vec<u8>, Error> {
        let client = self.clone();
        let task = async move {
            let answer = client.send_patiently(call, body).await;
            // The network or a proxy has hung up in place of this client.
            if matches!(answer, Err(Error::Cut | Error::Timeout | Error::Status { code: 502.., .. })) {
                OPEN.spawn(async move {
                    tokio::time::sleep(SETTLES).await;
                    if let Err(error) = client.restage_parameters().await {
                        tracing::warn!(call, url = %client.url, %error, "Garage may not have saved its layout");
                    }
                });
            }
            answer
        };
        within(deadline, task).await
    }

    /// Has Garage write its layout file again. Neither the layout nor what is staged changes.
    pub(crate) async fn save_layout(&self) -> Result<(), Error> {
        let client = self.clone();
        within(self.http.deadlines.write, async move { client.restage_parameters().await }).await
    }

    /// Garage saves only after a change, and a newer timestamp on the same parameters is one.
    async fn restage_parameters(&self) -> Result<(), Error> {
        let (call, deadline) = ("GetClusterLayout", self.http.deadlines.write);
        let read = self.send(
            call,
            Method::GET,
            format!("{}/v2/{call}", self.url),
            None,
            Some(&self.token),
            deadline,
        );
        let layout = wire::layout(&read.await?)?;
        let parameters = wire::ParametersWire::from(layout.staged_parameters.unwrap_or(layout.parameters));
        let body = json!({"roles": [], "parameters": parameters}).to_string();
        self.send_patiently(UPDATE, Some(body.into_bytes())).await.map(drop)
    }

    async fn send_patiently(&self, call: &str, body: Option<Vec<u8>>) -> Result<Vec<u8>, Error> {
        self.send(call, Method::POST, format!("{}/v2/{call}", self.url), body, Some(&self.token), LONGEST)
            .await
    }
}

async fn within<T: Send + 'static>(
    deadline: Duration,
    task: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let ended = tokio::time::timeout(deadline, OPEN.spawn(task.in_current_span())).await;
    ended.map_err(|_| Error::Timeout)?.unwrap_or(Err(Error::Cut))
}
