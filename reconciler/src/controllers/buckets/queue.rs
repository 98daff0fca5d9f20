//! The work queue of one kind.
//!
//! Thousands of reconciles can wait at a gate. kube-runtime's controller polls all of them whenever one makes progress, so its cost
//! would grow with the square of their number.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt as _;
use futures::channel::mpsc;
use futures::stream::FuturesUnordered;
use holdfast_crds::buckets::Name;
use tokio::time::{Instant, sleep_until};

use super::lock;

pub(super) struct Queue {
    /// The objects that exist. No other is reconciled.
    names: Mutex<HashSet<Name>>,
    /// Those whose next reconcile is requested and has not begun.
    requested: Mutex<HashSet<Name>>,
    sender: mpsc::UnboundedSender<Name>,
    /// `None` once the queue runs.
    receiver: Mutex<Option<mpsc::UnboundedReceiver<Name>>>,
}

/// When each object is reconciled again without a request.
#[derive(Default)]
struct Timers {
    of: HashMap<Name, Instant>,
    ordered: BTreeSet<(Instant, Name)>,
}

impl Timers {
    fn set(&mut self, name: &Name, after: Option<Duration>) {
        if let Some((name, old)) = self.of.remove_entry(name) {
            self.ordered.remove(&(old, name));
        }
        if let Some(at) = after.and_then(|after| Instant::now().checked_add(after)) {
            self.of.insert(name.clone(), at);
            self.ordered.insert((at, name.clone()));
        }
    }

    async fn first(&self) -> Option<Name> {
        let (at, name) = self.ordered.first()?;
        sleep_until(*at).await;
        Some(name.clone())
    }
}

impl Default for Queue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded();
        Self { names: Mutex::default(), requested: Mutex::default(), sender, receiver: Some(receiver).into() }
    }
}

impl Queue {
    /// Opens the queue. The future reconciles each requested object, never twice at once, and again after the time that it returns.
    pub(super) fn open<R, F>(self: &Arc<Self>, reconcile: R) -> impl Future<Output = ()> + use<R, F>
    where
        R: Fn(Name) -> F,
        F: Future<Output = Option<Duration>>,
    {
        let (queue, requests) = (self.clone(), lock(&self.receiver).take());
        async move {
            let Some(mut requests) = requests else { return };
            let run = async |name: Name| {
                lock(&queue.requested).remove(&name);
                let exists = lock(&queue.names).contains(&name);
                let next = if exists { reconcile(name.clone()).await } else { None };
                (name, next)
            };
            let (mut work, mut running, mut timers) =
                (FuturesUnordered::new(), HashSet::new(), Timers::default());
            loop {
                let name = tokio::select! {
                    Some(name) = requests.next() => name,
                    Some(name) = timers.first() => {
                        timers.set(&name, None);
                        queue.enqueue(&name);
                        continue;
                    }
                    Some((name, next)) = work.next() => {
                        running.remove(&name);
                        timers.set(&name, next);
                        name
                    }
                    else => return,
                };
                if lock(&queue.requested).contains(&name) && running.insert(name.clone()) {
                    timers.set(&name, None);
                    work.push(run(name));
                }
            }
        }
    }

    pub(super) fn is_open(&self) -> bool {
        lock(&self.receiver).is_none()
    }

    pub(super) fn set(&self, name: &Name, exists: bool) {
        let mut names = lock(&self.names);
        if exists {
            names.insert(name.clone());
        } else {
            names.remove(name);
        }
    }

    pub(super) fn enqueue(&self, name: &Name) {
        if lock(&self.requested).insert(name.clone()) {
            // The receiver is gone only while the process stops.
            let _ = self.sender.unbounded_send(name.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::oneshot;

    use super::*;

    type Begun = mpsc::UnboundedReceiver<(Name, oneshot::Sender<Option<Duration>>)>;

    /// Each reconcile announces itself, and ends with what the test sends. The counter has the polls of all of them.
    fn running(count: usize) -> (Arc<Queue>, Vec<Name>, Begun, Arc<AtomicUsize>) {
        let (queue, polls) = (Arc::new(Queue::default()), Arc::new(AtomicUsize::new(0)));
        let names: Vec<Name> = (0..count).map(|index| Name::new("ns", &index.to_string())).collect();
        for name in &names {
            queue.set(name, true);
            queue.enqueue(name);
            queue.enqueue(name);
        }
        let ((announce, begun), counted) = (mpsc::unbounded(), polls.clone());
        tokio::spawn(queue.open(move |name| {
            let ((end, mut ended), counted) = (oneshot::channel(), counted.clone());
            announce.unbounded_send((name, end)).unwrap();
            std::future::poll_fn(move |context| {
                counted.fetch_add(1, Ordering::Relaxed);
                std::pin::Pin::new(&mut ended).poll(context).map(Result::unwrap_or_default)
            })
        }));
        (queue, names, begun, polls)
    }

    #[tokio::test]
    async fn a_request_during_a_reconcile_causes_one_more_afterwards_and_a_deleted_object_gets_none() {
        let (queue, names, mut begun, _) = running(2);
        let (first, second) = (begun.next().await.unwrap(), begun.next().await.unwrap());
        for name in names.iter().chain(&names) {
            queue.enqueue(name);
        }
        queue.set(&second.0, false);
        second.1.send(Some(Duration::ZERO)).unwrap();
        first.1.send(None).unwrap();
        let again = begun.next().await.unwrap();
        assert_eq!(again.0, first.0);

        again.1.send(Some(Duration::from_millis(1))).unwrap();
        let timed = begun.next().await.unwrap();
        assert_eq!(timed.0, first.0);
        timed.1.send(None).unwrap();
        let last = Name::new("ns", "last");
        queue.set(&last, true);
        queue.enqueue(&last);
        assert_eq!(begun.next().await.unwrap().0, last);
    }

    #[tokio::test]
    async fn a_reconcile_that_waits_is_not_polled_for_the_progress_of_others() {
        const COUNT: usize = 200;
        let (_queue, _, mut begun, polls) = running(COUNT);
        let waiting: Vec<_> = begun.by_ref().take(COUNT).collect().await;
        let mut again = Vec::new();
        for (_, end) in waiting {
            end.send(Some(Duration::ZERO)).unwrap();
            again.push(begun.next().await.unwrap());
        }
        assert!(polls.load(Ordering::Relaxed) <= 3 * COUNT, "{polls:?}");
    }
}
