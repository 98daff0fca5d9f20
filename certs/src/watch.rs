//! Decides when the leader must read the two CA bundles again (K10).
//!
//! The watches carry only metadata and serve only as a trigger. Every decision still rests on a live read.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::core::PartialObjectMeta;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, Resource};

use crate::inject::Places;

/// The longest time between two reads, in case a watch lost an event.
const RESYNC: Duration = Duration::from_secs(3600);

/// Whether one of the two objects may have changed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Changes(Arc<AtomicBool>);

impl Changes {
    /// Returns the flag and clears it. Call this before a read, so that a change during the read causes another.
    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::AcqRel)
    }

    /// Watches both objects and sets the flag. Never returns while there is an object to watch.
    pub(crate) async fn watch(&self, client: &Client, places: &Places) {
        tokio::join!(
            self.watch_one::<ValidatingWebhookConfiguration>(client, places.webhook_configuration.as_deref()),
            self.watch_one::<CustomResourceDefinition>(client, places.crd.as_deref()),
        );
    }

    async fn watch_one<K>(&self, client: &Client, name: Option<&str>)
    where
        K: Resource<DynamicType = ()> + Clone + Debug + Send + 'static,
    {
        let Some(name) = name else { return };
        // A role that is limited to this name permits a list and a watch only with this selector.
        let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
        let api: Api<PartialObjectMeta<K>> = Api::all(client.clone());
        let mut events = std::pin::pin!(watcher(api, config).default_backoff());
        let mut failing = false;
        while let Some(event) = events.next().await {
            match event {
                Ok(watcher::Event::Init) => continue,
                Ok(_) => failing = false,
                Err(error) if !std::mem::replace(&mut failing, true) => {
                    let kind = K::kind(&());
                    tracing::warn!(%kind, name, error = explain(&error), "watch failed; polling until it resumes");
                }
                Err(_) => {}
            }
            // An error counts as a change, so a watch that keeps failing degrades to polling.
            self.0.store(true, Ordering::Release);
        }
    }
}

fn explain(error: &watcher::Error) -> String {
    match error {
        watcher::Error::InitialListFailed(source)
        | watcher::Error::WatchStartFailed(source)
        | watcher::Error::WatchFailed(source) => crate::refusal(source),
        _ => "the watch was interrupted".to_owned(),
    }
}

/// What decides whether the bundles are read again.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bundles {
    /// How long ago a read found the current bundle in both places; `None` if the last read did not, or failed.
    pub confirmed: Option<Duration>,
    /// A watch has reported an event or an error since that read.
    pub changed: bool,
    /// A new CA is waiting to issue. It may do so only after live reads have found its bundle for a whole minute (K2).
    pub switch_pending: bool,
}

impl Bundles {
    pub(crate) fn need_reading(self) -> bool {
        self.changed || self.switch_pending || self.confirmed.is_none_or(|age| age >= RESYNC)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::convert::Infallible;

    use kube::client::Body;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_confirmed_and_unchanged_bundles_outside_a_switch_are_not_read() {
        let idle = Bundles { confirmed: Some(Duration::from_secs(5)), changed: false, switch_pending: false };
        assert!(!idle.need_reading());
        assert!(Bundles { changed: true, ..idle }.need_reading());
        assert!(Bundles { switch_pending: true, ..idle }.need_reading());
        assert!(Bundles { confirmed: None, ..idle }.need_reading());
        assert!(Bundles { confirmed: Some(RESYNC), ..idle }.need_reading());
    }

    /// As after an upgrade of the image without the chart's roles.
    #[tokio::test]
    async fn a_watch_that_is_not_permitted_degrades_to_polling() {
        let server = tower::service_fn(|_: http::Request<Body>| async {
            let status = json!({"kind": "Status", "status": "Failure", "reason": "Forbidden", "message": "no", "code": 403});
            let body = Body::from(status.to_string().into_bytes());
            Ok::<_, Infallible>(http::Response::builder().status(403).body(body).unwrap())
        });
        let client = Client::new(server, "default");
        let places = Places { crd: Some("x".to_owned()), ..Places::default() };
        let changes = Changes::default();
        let watching = changes.clone();
        tokio::spawn(async move { watching.watch(&client, &places).await });
        let twice = async {
            for _ in 0..2 {
                while !changes.take() {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(300), twice).await.unwrap();
    }
}
