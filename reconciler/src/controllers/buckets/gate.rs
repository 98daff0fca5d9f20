//! Lets the objects of one cluster take turns, the more urgent ones first (B16).

use std::sync::Arc;

use tokio::sync::{Mutex, Notify, OwnedMutexGuard};

use super::memory::Memory;
use crate::buckets::pace::Priority;

/// Each priority but the highest has a line, whose first object joins the line of the next priority. An object therefore waits for
/// at most one that is less urgent.
#[derive(Default)]
pub(super) struct Gate {
    routine: Arc<Mutex<()>>,
    edits: Arc<Mutex<()>>,
    memory: Arc<Mutex<Memory>>,
}

/// The exclusive use of a cluster.
pub(super) struct Turn {
    pub memory: OwnedMutexGuard<Memory>,
    /// While this is held, no other routine work begins.
    pub routine: Option<OwnedMutexGuard<()>>,
    _edits: Option<OwnedMutexGuard<()>>,
}

impl Gate {
    /// Waits for a turn. `priority` is asked again whenever `changed` is notified.
    pub(super) async fn enter(&self, priority: impl Fn() -> Priority, changed: &Notify) -> Turn {
        let (mut routine, mut edits) = (None, None);
        for (line, level, held) in
            [(&self.routine, Priority::Routine, &mut routine), (&self.edits, Priority::Edit, &mut edits)]
        {
            let mut place = std::pin::pin!(line.clone().lock_owned());
            while priority() <= level {
                tokio::select! {
                    place = &mut place => {
                        *held = Some(place);
                        break;
                    }
                    () = changed.notified() => {}
                }
            }
        }
        Turn { memory: self.memory.clone().lock_owned().await, routine, _edits: edits }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use futures::future::{join, join_all};

    use super::*;

    #[tokio::test]
    async fn a_revocation_goes_first_even_if_its_object_was_already_waiting() {
        let (gate, order) = (Gate::default(), RefCell::new(Vec::new()));
        let priorities =
            [Priority::Routine, Priority::Routine, Priority::Edit, Priority::Routine, Priority::Revocation];
        let objects = priorities.map(|priority| (Cell::new(priority), Notify::new()));
        let first = gate.enter(|| Priority::Routine, &Notify::new()).await;
        let waiting = objects.iter().enumerate().map(async |(index, (priority, changed))| {
            let _turn = gate.enter(|| priority.get(), changed).await;
            order.borrow_mut().push(index);
        });
        let delete = async {
            objects[3].0.set(Priority::Revocation);
            objects[3].1.notify_one();
            tokio::task::yield_now().await;
            drop(first);
        };
        join(join_all(waiting), delete).await;
        assert_eq!(order.take(), [4, 3, 2, 0, 1]);
    }
}
