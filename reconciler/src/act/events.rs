//! Writes the Kubernetes Events of all controllers.
//!
//! kube's `Recorder` does not fit: it needs permission to patch Events, chooses their names, and deduplicates only in memory.

use holdfast_crds::reports::conditions::cut;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client};

use super::FIELD_MANAGER;

/// The API server rejects a note with more bytes than this.
const NOTE_MAX: usize = 1024;

/// An Event to create.
pub(crate) struct NewEvent<'a> {
    pub namespace: &'a str,
    /// With a fixed name, the API server rejects a repetition. With `None`, it generates a unique name.
    pub name: Option<String>,
    pub regarding: ObjectReference,
    pub is_warning: bool,
    pub reason: &'a str,
    pub note: &'a str,
}

impl NewEvent<'_> {
    /// Sends the request. As for every write, the caller checks the leader lease and sets the deadline.
    pub(crate) async fn create(self, client: &Client) -> kube::Result<()> {
        let object = self.regarding.name.as_deref().unwrap_or_default();
        let event = Event {
            metadata: ObjectMeta {
                generate_name: self.name.is_none().then(|| format!("{:.40}-", object.replace('.', "-"))),
                name: self.name,
                namespace: Some(self.namespace.to_owned()),
                ..ObjectMeta::default()
            },
            regarding: Some(self.regarding),
            type_: Some(if self.is_warning { "Warning" } else { "Normal" }.to_owned()),
            reason: Some(self.reason.to_owned()),
            action: Some(self.reason.to_owned()),
            note: Some(cut(self.note.to_owned(), NOTE_MAX)),
            reporting_controller: Some(FIELD_MANAGER.to_owned()),
            reporting_instance: Some(FIELD_MANAGER.to_owned()),
            event_time: Some(MicroTime(jiff::Timestamp::now())),
            ..Event::default()
        };
        let params = PostParams { dry_run: false, field_manager: Some(FIELD_MANAGER.to_owned()) };
        Api::namespaced(client.clone(), self.namespace).create(&params, &event).await.map(drop)
    }
}
