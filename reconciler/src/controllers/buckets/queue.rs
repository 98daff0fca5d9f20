//! The work queue of one kind.

use std::convert::Infallible;
use std::sync::Mutex;

use futures::channel::mpsc;
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use holdfast_crds::buckets::Name;
use kube::api::DynamicObject;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher;

use super::{Kind, lock};

type Request = ObjectRef<DynamicObject>;

/// Its store has only names.
pub(super) struct Queue {
    kind: Kind,
    names: Mutex<Writer<DynamicObject>>,
    sender: mpsc::UnboundedSender<Request>,
    /// `None` once the controller runs.
    receiver: Mutex<Option<mpsc::UnboundedReceiver<Request>>>,
}

impl Queue {
    pub(super) fn new(kind: Kind) -> Self {
        let (sender, receiver) = mpsc::unbounded();
        Self { kind, names: Writer::new(kind.resource()).into(), sender, receiver: Some(receiver).into() }
    }

    pub(super) fn open(&self) -> (Store<DynamicObject>, BoxStream<'static, Result<Request, Infallible>>) {
        let mut names = lock(&self.names);
        let store = names.as_reader();
        // A store is ready only after a listing.
        let listing = store.state().into_iter().map(|object| watcher::Event::InitApply((*object).clone()));
        for event in [watcher::Event::Init].into_iter().chain(listing).chain([watcher::Event::InitDone]) {
            names.apply_watcher_event(&event);
        }
        (store, stream::iter(lock(&self.receiver).take()).flatten().map(Ok).boxed())
    }

    pub(super) fn is_open(&self) -> bool {
        lock(&self.receiver).is_none()
    }

    pub(super) fn set(&self, name: &Name, exists: bool) {
        let object = DynamicObject::new(&name.name, &self.kind.resource()).within(&name.namespace);
        let event = if exists { watcher::Event::Apply(object) } else { watcher::Event::Delete(object) };
        lock(&self.names).apply_watcher_event(&event);
    }

    pub(super) fn enqueue(&self, name: &Name) {
        // The receiver is gone only while the process stops.
        let _ = self
            .sender
            .unbounded_send(ObjectRef::new_with(&name.name, self.kind.resource()).within(&name.namespace));
    }
}
