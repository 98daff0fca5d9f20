//! A memory budget that all requests of a route share, so that memory use is bounded under any load. Also slots, of which
//! no client can take all.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Counts in KiB: a semaphore's permits are 32 bits wide in one acquisition.
const UNIT: usize = 1024;

/// The shared budget.
#[derive(Debug, Clone)]
pub(crate) struct Budget {
    free: Arc<Semaphore>,
}

/// One request's share of the budget, released on drop.
#[derive(Debug)]
pub(crate) struct Share {
    budget: Budget,
    permit: Option<OwnedSemaphorePermit>,
    held: usize,
}

impl Budget {
    pub(crate) fn new(bytes: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(bytes.div_ceil(UNIT))) }
    }

    pub(crate) fn share(&self) -> Share {
        Share { budget: self.clone(), permit: None, held: 0 }
    }
}

impl Share {
    /// Makes the share cover `bytes` in all; `false` when the budget has no more.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> bool {
        let wanted = bytes.div_ceil(UNIT);
        let Some(more) = wanted.checked_sub(self.held).filter(|m| *m > 0) else { return true };
        let Ok(count) = u32::try_from(more) else { return false };
        let Ok(permit) = self.budget.free.clone().try_acquire_many_owned(count) else { return false };
        match &mut self.permit {
            Some(held) => held.merge(permit),
            none => *none = Some(permit),
        }
        self.held = wanted;
        true
    }

    /// Gives back what goes beyond `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let wanted = bytes.div_ceil(UNIT).min(self.held);
        if let Some(permit) = &mut self.permit {
            drop(permit.split(self.held - wanted));
        }
        self.held = wanted;
    }
}

/// Slots with a limit per address, so that one client cannot take them all.
#[derive(Debug)]
pub struct Places {
    total: usize,
    of_one: usize,
    taken: Mutex<Taken>,
}

#[derive(Debug, Default)]
struct Taken {
    all: usize,
    by_peer: HashMap<IpAddr, usize>,
}

/// One slot, released on drop.
#[derive(Debug)]
pub struct Place {
    places: Arc<Places>,
    peer: IpAddr,
}

impl Places {
    /// Creates `total` slots, of which one address may take `of_one`.
    pub fn new(total: usize, of_one: usize) -> Arc<Self> {
        Arc::new(Self { total, of_one, taken: Mutex::default() })
    }

    /// Creates `total` slots, of which one address may take half.
    pub(crate) fn halves(total: usize) -> Arc<Self> {
        Self::new(total, total.div_ceil(2))
    }

    /// Takes a slot for `peer`, if one is free and the peer is below its limit.
    pub fn take(self: &Arc<Self>, peer: IpAddr) -> Option<Place> {
        let mut taken = self.taken();
        let of_peer = taken.by_peer.get(&peer).copied().unwrap_or(0);
        if taken.all >= self.total || of_peer >= self.of_one {
            return None;
        }
        taken.all += 1;
        taken.by_peer.insert(peer, of_peer + 1);
        Some(Place { places: self.clone(), peer })
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.places.taken();
        taken.all -= 1;
        match taken.by_peer.get_mut(&self.peer) {
            Some(of_peer) if *of_peer > 1 => *of_peer -= 1,
            _ => drop(taken.by_peer.remove(&self.peer)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_gets_half_of_the_places_and_the_others_the_rest() {
        let places = Places::halves(5);
        let [one, other, third] = [1, 2, 3].map(|n| IpAddr::from([10, 0, 0, n]));
        let mut held: Vec<_> = std::iter::from_fn(|| places.take(one)).collect();
        assert_eq!(held.len(), 3);
        held.extend(std::iter::from_fn(|| places.take(other)));
        assert_eq!(held.len(), 5);
        assert!(places.take(third).is_none(), "none is left");
        held.remove(0);
        assert!(places.take(one).is_some() && places.take(third).is_some());
        held.clear();
        assert!(places.taken().by_peer.is_empty(), "nobody is remembered");
    }

    #[test]
    fn a_share_takes_from_the_budget_and_gives_back_when_dropped() {
        let budget = Budget::new(10 * UNIT);
        let mut a = budget.share();
        assert!(a.grow_to(1));
        assert!(a.grow_to(6 * UNIT));
        assert!(a.grow_to(3 * UNIT), "a smaller need is covered already");
        let mut b = budget.share();
        assert!(!b.grow_to(5 * UNIT));
        assert!(b.grow_to(4 * UNIT));
        drop(a);
        assert!(b.grow_to(10 * UNIT));
        assert!(!b.grow_to(10 * UNIT + 1));
        b.shrink_to(2 * UNIT);
        b.shrink_to(3 * UNIT);
        assert!(budget.share().grow_to(8 * UNIT) && !budget.share().grow_to(9 * UNIT));
    }
}
