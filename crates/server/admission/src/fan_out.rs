//! Charges a project for the deliveries to its watchers, in time.
//!
//! The price of batches slows the rounds in which watchers are served, so that each gets fewer and larger batches. That
//! saves no bytes, so the price of bytes slows the writes of the watched rooms instead.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_types::RoomName;
use tokio::time::Instant;

/// Number of batches from which a round is charged. The fixed cost of a write covers fewer.
pub const MIN_CHARGED_BATCHES: u32 = 10;
/// About four times the CPU time of each, so that a project's watchers take about a quarter of a core.
const BATCH_PRICE: Duration = Duration::from_micros(200);
const KIB_PRICE: Duration = Duration::from_micros(8);
/// Longest time by which a debt delays an event, or keeps the ticket of a write.
const MAX_DEBT: Duration = Duration::from_secs(1);

/// The deliveries of one round, in which each watcher of a room gets at most one batch.
#[derive(Debug, Clone, Copy, Default)]
pub struct Deliveries {
    pub batches: u32,
    pub bytes: usize,
}

/// The times at which one project will have paid for its deliveries.
pub struct Debt {
    batches_paid: Instant,
    bytes_paid: Instant,
    /// The rooms that have caused the unpaid bytes.
    rooms: BTreeSet<Option<RoomName>>,
}

impl Debt {
    pub fn new(now: Instant) -> Self {
        Debt { batches_paid: now, bytes_paid: now, rooms: BTreeSet::new() }
    }

    /// Returns the time until the batches are paid.
    pub fn add(&mut self, room: &Option<RoomName>, deliveries: Deliveries, now: Instant) -> Duration {
        if self.bytes_paid <= now {
            self.rooms.clear();
        }
        self.rooms.insert(room.clone());
        let extend = |paid: Instant, price: Duration| (paid.max(now) + price).min(now + MAX_DEBT);
        let kib = u32::try_from(deliveries.bytes >> 10).unwrap_or(u32::MAX);
        self.bytes_paid = extend(self.bytes_paid, KIB_PRICE * kib);
        self.batches_paid = extend(self.batches_paid, BATCH_PRICE * deliveries.batches);
        self.batches_paid - now
    }

    /// Returns the time for which an answered write to `room` goes on counting as in flight.
    pub fn pause_after_write(&self, room: &Option<RoomName>, now: Instant) -> Option<Duration> {
        (now < self.bytes_paid && self.rooms.contains(room)).then(|| self.bytes_paid - now)
    }

    pub fn is_paid(&self, now: Instant) -> bool {
        self.batches_paid.max(self.bytes_paid) <= now
    }
}
