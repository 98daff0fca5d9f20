//! Lets the objects of one cluster take turns: the more urgent ones first, and independent ones side by side (B16, B28).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::{Mutex, Notify};

use super::lock;
use super::memory::Memory;
use crate::buckets::pace::{Need, Priority};

/// How many turns run at once. A member still gets one call at a time (G52), so a turn works with Kubernetes while the others wait for Garage.
const WIDTH: usize = 3;
/// How far down the line an independent object is looked for.
const LOOKAHEAD: usize = 32;

type Place = (Reverse<Priority>, u64);

/// What a running turn keeps from the others.
#[derive(Debug, Clone)]
pub(super) enum Hold {
    /// What its object may touch.
    Need(Need),
    /// Only this many of the places for routine work.
    Routine(usize),
}

impl Hold {
    pub(super) const ALL_ROUTINE: Self = Self::Routine(WIDTH);
}

#[derive(Default)]
struct Line {
    tickets: u64,
    waiting: BTreeMap<Place, (Need, Arc<Notify>)>,
    running: BTreeMap<u64, Hold>,
}

impl Line {
    /// The first waiting object that overlaps with no running one, and with none ahead of it.
    fn next(&self) -> Option<Place> {
        let (mut taken, mut reserved) = (Vec::new(), 0);
        for hold in self.running.values() {
            match hold {
                Hold::Need(need) => taken.push(need),
                Hold::Routine(places) => reserved += places,
            }
        }
        let running = taken.len();
        for (place, (need, _)) in self.waiting.iter().take(LOOKAHEAD) {
            if running + if need.priority == Priority::Routine { reserved } else { 0 } >= WIDTH {
                return None;
            }
            if !taken.iter().any(|other| other.overlaps(need)) {
                return Some(*place);
            }
            taken.push(need);
        }
        None
    }

    fn admit(&mut self) {
        while let Some(((_, ticket), (need, admitted))) =
            self.next().and_then(|place| self.waiting.remove_entry(&place))
        {
            self.running.insert(ticket, Hold::Need(need));
            admitted.notify_one();
        }
    }
}

#[derive(Default)]
pub(super) struct Gate {
    line: std::sync::Mutex<Line>,
    /// A turn locks it except while Garage makes a change, so no two turns decide or write a status at once.
    pub memory: Arc<Mutex<Memory>>,
}

/// A place in the line, and then the turn itself.
pub(super) struct Turn {
    gate: Arc<Gate>,
    ticket: u64,
    /// What the turn was given for.
    pub need: Need,
}

impl Turn {
    /// Waits for a turn. `need` is asked again whenever `changed` is notified.
    pub(super) async fn enter(gate: &Arc<Gate>, need: impl Fn() -> Need, changed: &Notify) -> Self {
        let (first, admitted) = (need(), Arc::new(Notify::new()));
        let mut turn = {
            let mut line = lock(&gate.line);
            line.tickets += 1;
            let turn = Self { gate: gate.clone(), ticket: line.tickets, need: first };
            line.waiting.insert(turn.place(), (turn.need.clone(), admitted.clone()));
            line.admit();
            turn
        };
        loop {
            tokio::select! {
                biased;
                () = admitted.notified() => return turn,
                () = changed.notified() => turn.update(need()),
            }
        }
    }

    const fn place(&self) -> Place {
        (Reverse(self.need.priority), self.ticket)
    }

    fn update(&mut self, need: Need) {
        let mut line = lock(&self.gate.line);
        if let Some((_, admitted)) = line.waiting.remove(&self.place()) {
            self.need = need;
            line.waiting.insert(self.place(), (self.need.clone(), admitted));
            line.admit();
        }
    }

    /// Gives up what the object may touch, for the rest of this turn.
    pub(super) fn keep_only(&self, hold: Hold) {
        let mut line = lock(&self.gate.line);
        line.running.insert(self.ticket, hold);
        line.admit();
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut line = lock(&self.gate.line);
        line.waiting.remove(&self.place());
        line.running.remove(&self.ticket);
        line.admit();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::cell::{Cell, RefCell};

    use futures::FutureExt as _;
    use futures::future::{join, join_all};

    use super::*;

    #[tokio::test]
    async fn a_revocation_goes_first_even_if_its_object_was_already_waiting() {
        let (gate, order) = (Arc::default(), RefCell::new(Vec::new()));
        let priorities =
            [Priority::Routine, Priority::Routine, Priority::Edit, Priority::Routine, Priority::Revocation];
        let objects = priorities.map(|priority| (Cell::new(priority), Notify::new()));
        let first = Turn::enter(&gate, || Need::alone(Priority::Routine), &Notify::new()).await;
        let waiting = objects.iter().enumerate().map(async |(index, (priority, changed))| {
            let _turn = Turn::enter(&gate, || Need::alone(priority.get()), changed).await;
            order.borrow_mut().push(index);
        });
        let delete = async {
            objects[3].0.set(Priority::Revocation);
            objects[3].1.notify_one();
            tokio::task::yield_now().await;
            drop(first);
        };
        join(join_all(waiting), delete).await;
        assert_eq!(order.take(), [3, 4, 2, 0, 1]);
    }

    #[tokio::test]
    async fn independent_objects_run_side_by_side_and_the_others_keep_their_order() {
        let (gate, never) = (Arc::default(), Notify::new());
        let enter = |priority, names: &'static [&'static str]| {
            let need = move || Need::of(priority, names.iter().map(ToString::to_string));
            Box::pin(Turn::enter(&gate, need, &never))
        };
        let routine = |names| enter(Priority::Routine, names);
        let bucket = routine(&["a"]).await;
        let (mut key, mut second_key) = (routine(&["a", "k"]), routine(&["k"]));
        assert!((&mut key).now_or_never().is_none() && (&mut second_key).now_or_never().is_none());
        let others = [routine(&["b"]).now_or_never().unwrap(), routine(&["c"]).now_or_never().unwrap()];
        assert!(routine(&["d"]).now_or_never().is_none(), "three run already");

        drop((bucket, others));
        let key = key.now_or_never().unwrap();
        assert!((&mut second_key).now_or_never().is_none());
        key.keep_only(Hold::ALL_ROUTINE);
        assert!((&mut second_key).now_or_never().is_none());
        assert!(enter(Priority::Edit, &["a"]).now_or_never().is_some());
        drop(key);
        assert!(second_key.now_or_never().is_some());
    }
}
