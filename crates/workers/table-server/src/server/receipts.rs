//! Remembers which calls may have a stored receipt, so that a new call need not ask the hosts.
//!
//! Only the owner of a room stores receipts. A deposed owner misses its successor's, but cannot pass the fence.

use std::collections::HashSet;

use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::storage::RECEIPT_TTL;

/// The receipts of two periods, each of which lasts at least as long as a receipt.
pub(super) struct Receipts {
    /// Hashes of the names. A room runs one call at a time, which bounds their number.
    current: HashSet<u64>,
    /// `None` stands for the unknown receipts of earlier owners.
    previous: Option<HashSet<u64>>,
    current_since: Instant,
}

impl Receipts {
    /// Starts in a room without receipts.
    pub fn none(now: Instant) -> Receipts {
        Receipts { previous: Some(HashSet::new()), ..Receipts::inherited(now) }
    }

    /// Starts in a room in which an earlier owner has left receipts.
    pub fn inherited(now: Instant) -> Receipts {
        Receipts { current: HashSet::new(), previous: None, current_since: now }
    }

    pub fn may_exist(&self, name: &str) -> bool {
        let hash = xxh3_64(name.as_bytes());
        self.current.contains(&hash) || self.previous.as_ref().is_none_or(|previous| previous.contains(&hash))
    }

    /// Notes a receipt after its commit.
    pub fn add(&mut self, name: &str, now: Instant) {
        if now.duration_since(self.current_since) > RECEIPT_TTL {
            self.previous = Some(std::mem::take(&mut self.current));
            self.current_since = now;
        }
        self.current.insert(xxh3_64(name.as_bytes()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipt_is_forgotten_only_after_it_has_expired() {
        let start = Instant::now();
        assert!(!Receipts::none(start).may_exist("unknown"));
        let mut receipts = Receipts::inherited(start);
        receipts.add("first", start + RECEIPT_TTL);
        assert!(receipts.may_exist("unknown"));
        receipts.add("second", start + RECEIPT_TTL * 2);
        assert_eq!(["unknown", "first", "second"].map(|name| receipts.may_exist(name)), [false, true, true]);
        receipts.add("third", start + RECEIPT_TTL * 4);
        assert!(!receipts.may_exist("first"));
    }
}
