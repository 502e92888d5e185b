//! Holds a gateway's budget of memory, and keeps room in it by cutting the requests of stalled clients.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::Budget;
use crate::footprint::{self, Footprint, Wait};

/// Time after which a client that neither reads its output nor continues its message counts as stalled.
pub const STALLED_AFTER: Duration = Duration::from_secs(2);
/// Least time between two searches for stalled clients.
const SEARCH_PAUSE: Duration = Duration::from_millis(250);

/// The memory of one gateway. Clones count together.
#[derive(Clone)]
pub struct Memory(Arc<Shared>);

struct Shared {
    budget: Budget,
    connections: Budget,
    footprints: Mutex<BTreeMap<u64, Weak<footprint::Shared>>>,
    last_number: AtomicU64,
    cuts: AtomicU64,
    room_wanted: Notify,
}

impl Memory {
    pub fn new(limit_bytes: usize) -> Memory {
        Memory::with_connections(limit_bytes, usize::MAX)
    }

    /// Also limits the [connections](Footprint::count_connection), whose fixed cost is not part of `limit_bytes`.
    pub fn with_connections(limit_bytes: usize, connections: usize) -> Memory {
        Memory(Arc::new(Shared {
            budget: Budget::new(limit_bytes),
            connections: Budget::new(connections),
            footprints: Mutex::default(),
            last_number: AtomicU64::new(0),
            cuts: AtomicU64::new(0),
            room_wanted: Notify::new(),
        }))
    }

    /// Returns the budget in bytes. Caches, which belong to no request, take from it directly.
    pub fn budget(&self) -> &Budget {
        &self.0.budget
    }

    pub fn connections(&self) -> &Budget {
        &self.0.connections
    }

    /// Returns the number of requests that were cut.
    pub fn cuts(&self) -> u64 {
        self.0.cuts.load(Relaxed)
    }

    /// Cuts stalled requests whenever the budget is tight. Sets no timer while there is room.
    pub async fn keep_room(&self) -> ! {
        loop {
            if !self.budget().is_tight() {
                self.0.room_wanted.notified().await;
            }
            self.cut_stalled();
            sleep(SEARCH_PAUSE).await;
        }
    }

    pub(crate) fn ask_for_room(&self) {
        self.0.room_wanted.notify_one();
    }

    /// The last quarter is only for callers within their shares.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.budget().used() > self.budget().limit() / 4 * 3
    }

    pub(crate) fn count_cut(&self) {
        self.0.cuts.fetch_add(1, Relaxed);
    }

    pub(crate) fn list(&self, footprint: &Footprint) -> u64 {
        let number = self.0.last_number.fetch_add(1, Relaxed);
        self.0.footprints.lock().insert(number, Arc::downgrade(&footprint.0));
        number
    }

    pub(crate) fn unlist(&self, number: u64) {
        self.0.footprints.lock().remove(&number);
    }

    /// Cuts until half of the budget is free. Stalled requests may always keep an eighth, so that a few slow clients do
    /// not pay for memory that others use.
    fn cut_stalled(&self) {
        let listed: Vec<Footprint> =
            self.0.footprints.lock().values().filter_map(Weak::upgrade).map(Footprint).collect();
        let waits = listed.into_iter().filter_map(|footprint| Some((footprint.wait()?, footprint)));
        let (ending, mut stalled): (Vec<_>, Vec<_>) = waits.partition(|(_, footprint)| footprint.is_cut());
        stalled.retain(|(wait, _)| wait.since.elapsed() >= STALLED_AFTER);
        let sum = |waits: &[(Wait, Footprint)]| waits.iter().map(|(wait, _)| wait.bytes).sum::<usize>();
        let (used, limit) = (self.budget().used().saturating_sub(sum(&ending)), self.budget().limit());
        let mut excess = used.saturating_sub(limit / 2).min(sum(&stalled).saturating_sub(limit / 8));
        stalled.sort_by_key(|(wait, _)| Reverse(wait.since));
        let stalled = interleave(stalled, |wait| (wait.share.project(), wait.share.participant()));
        let mut stalled = interleave(stalled, |wait| (wait.share.project(), ""));
        while excess > 0
            && let Some((wait, footprint)) = stalled.pop()
        {
            footprint.cut();
            excess = excess.saturating_sub(wait.bytes);
        }
    }
}

/// Orders requests by the bytes that their holder has up to and including them. The holder with the most comes last,
/// and the requests of each holder keep their order.
fn interleave(requests: Vec<(Wait, Footprint)>, holder: impl Fn(&Wait) -> (&str, &str)) -> Vec<(Wait, Footprint)> {
    let mut sums = BTreeMap::new();
    let add = |(wait, _): &'_ (Wait, Footprint)| {
        let (project, participant) = holder(wait);
        let sum: &mut usize = sums.entry((project.to_owned(), participant.to_owned())).or_default();
        *sum += wait.bytes;
        *sum
    };
    let ranks: Vec<usize> = requests.iter().map(add).collect();
    let mut ranked: Vec<_> = ranks.into_iter().zip(requests).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, request)| request).collect()
}
