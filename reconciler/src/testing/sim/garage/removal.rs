//! What Garage does with a node that loses its role (G59, G64).

use super::{Alive, Garage, ITEMS, NEVER, bit};

/// Seconds between the loss of a block's last reference and its handover.
const HANDOVER_DELAY: i64 = 610;

impl Garage {
    /// One version takes a node's role away. With a dead node it settles only after [`Self::skip_dead`].
    pub(crate) fn remove_role(&mut self, x: usize) {
        self.nodes[x].storage = false;
        self.layout.version += 1;
        self.layout.draining_until = Some(NEVER);
        if self.nodes[x].alive == Alive::Up {
            self.skip_dead();
        }
    }

    /// The old version is retired some seconds later.
    pub(crate) fn skip_dead(&mut self) {
        if self.layout.draining_until == Some(NEVER) {
            self.layout.draining_until = Some(self.now + self.rng.between(2, 100));
        }
    }

    /// A node without a role sends its items away once the layout has settled, and offers each block ten minutes later. Call it
    /// before time passes.
    pub(crate) fn hand_over(&mut self, x: usize, seconds: i64) {
        let holders: Vec<usize> = (0..self.nodes.len()).filter(|y| self.nodes[*y].storage).collect();
        if self.nodes[x].storage || self.layout.draining_until.is_some() {
            return;
        }
        let reached = holders.iter().all(|y| self.reaches(x, *y));
        let (now, items) = (self.now, self.nodes[x].items);
        for i in 0..ITEMS {
            if items & bit(i) != 0 && reached && self.rng.one_in(4) {
                for y in &holders {
                    if self.nodes[*y].items & bit(i) == 0 {
                        self.nodes[*y].items |= bit(i);
                        self.nodes[*y].queue[i] = now + 2 * self.rpc_timeout;
                    }
                }
                self.nodes[x].items &= !bit(i);
                self.nodes[x].queue[i] = now + HANDOVER_DELAY;
            } else if items & bit(i) == 0 && self.nodes[x].queue[i] <= now + seconds {
                if !reached {
                    self.nodes[x].queue[i] = now + seconds + 60;
                    continue;
                }
                let block = self.nodes[x].blocks & bit(i);
                for y in &holders {
                    self.nodes[*y].blocks |= block & self.nodes[*y].items;
                }
                self.nodes[x].blocks &= !block;
            }
        }
    }
}
