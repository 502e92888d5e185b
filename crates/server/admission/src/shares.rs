//! Orders competitors, which are projects or the rooms of one project, by the cost that each has in flight.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;

/// Number of competitors for which space stays after a burst.
const KEPT_CAPACITY: usize = 1_024;

/// The requests that one competitor has waiting.
pub trait Backlog: Default {
    fn is_empty(&self) -> bool;
}

#[derive(Default)]
pub struct Share<B> {
    pub in_flight: usize,
    pub backlog: B,
    /// The competitor's key in `Shares::order`, while it has a backlog.
    rank: Option<Rank>,
}

/// The cost in flight, and a serial number that makes equal competitors take turns.
type Rank = (usize, u64);

pub struct Shares<K, B> {
    shares: HashMap<K, Share<B>>,
    order: BTreeMap<Rank, K>,
    last_serial: u64,
}

impl<K, B> Default for Shares<K, B> {
    fn default() -> Self {
        Shares { shares: HashMap::new(), order: BTreeMap::new(), last_serial: 0 }
    }
}

impl<K: Hash + Eq + Clone, B: Backlog> Shares<K, B> {
    /// Returns the number of competitors, including those that became idle after the last [`Self::forget_idle`].
    pub fn count(&self) -> usize {
        self.shares.len()
    }

    pub fn get(&self, key: &K) -> Option<&Share<B>> {
        self.shares.get(key)
    }

    /// Returns the competitor with a backlog that has the least in flight.
    pub fn first(&self) -> Option<(&K, &Share<B>)> {
        self.shares.get_key_value(self.order.first_key_value()?.1)
    }

    /// Returns the competitors with a backlog, from the one that has the least in flight.
    pub fn in_order(&self) -> impl Iterator<Item = &Share<B>> {
        self.order.values().map(|key| &self.shares[key])
    }

    /// Changes a competitor's share, which is created if necessary, and moves the competitor to its new rank.
    pub fn update<T>(&mut self, key: &K, change: impl FnOnce(&mut Share<B>) -> T) -> T {
        let share = self.shares.entry(key.clone()).or_default();
        let result = change(share);
        let wanted = (!share.backlog.is_empty()).then_some(share.in_flight);
        if share.rank.map(|(in_flight, _)| in_flight) != wanted {
            if let Some(rank) = share.rank {
                self.order.remove(&rank);
            }
            self.last_serial += 1;
            share.rank = wanted.map(|in_flight| (in_flight, self.last_serial));
            self.order.extend(share.rank.map(|rank| (rank, key.clone())));
        }
        result
    }

    /// Removes the competitors without requests, and calls `tidy` for the others.
    pub fn forget_idle(&mut self, tidy: impl Fn(&mut B)) {
        self.shares.retain(|_, share| share.in_flight > 0 || share.rank.is_some());
        self.shares.shrink_to(KEPT_CAPACITY);
        self.shares.values_mut().for_each(|share| tidy(&mut share.backlog));
    }
}
