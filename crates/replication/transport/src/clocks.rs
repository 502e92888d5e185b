//! Records the wall clock times that other nodes report.
//!
//! This module only stores the reported times. The host decides which nodes' times to consider, and how to use the
//! median of those times.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_types::{Clock, NodeUuid, Timestamp};
use parking_lot::Mutex;

use crate::RoundTrips;

/// Longest delay that is allowed for in a reading, and so the largest error of this node's clock that a delay can hide.
const MAX_DELAY: Duration = Duration::from_secs(3);
/// Maximum age of a peer's reported clock time. Older reports are dropped, so that reports from nodes that have left
/// the cluster do not accumulate.
const MAX_READING_AGE: Duration = Duration::from_secs(600);

/// The last wall clock time that one node reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReading {
    /// The peer's wall clock time when the message arrived. The field holds an absolute time and not an offset from
    /// this node's wall clock, because a jump of that clock would make an offset wrong.
    pub wall: Timestamp,
    /// Time at which this node received the peer's report, on this node's monotonic clock.
    pub heard: Duration,
}

/// The last wall clock time reported by each connected node. Cheap to share.
pub struct PeerClocks {
    clock: Arc<dyn Clock>,
    readings: Mutex<BTreeMap<NodeUuid, ClockReading>>,
    /// Bounds the age of a reading on its arrival.
    pub round_trips: RoundTrips,
}

impl PeerClocks {
    pub fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(PeerClocks { clock, readings: Mutex::default(), round_trips: RoundTrips::default() })
    }

    /// Returns the last clock reading of one node, or `None` if the node has been silent for ten minutes.
    pub fn reading(&self, node: NodeUuid) -> Option<ClockReading> {
        let now = self.clock.monotonic();
        self.readings.lock().get(&node).copied().filter(|reading| is_within_max_age(reading, now))
    }

    /// Returns the last clock reading of every node, ordered by uuid.
    pub fn readings(&self) -> Vec<(NodeUuid, ClockReading)> {
        let now = self.clock.monotonic();
        let readings = self.readings.lock();
        readings
            .iter()
            .filter(|(_, reading)| is_within_max_age(reading, now))
            .map(|(node, reading)| (*node, *reading))
            .collect()
    }

    /// Returns this node's wall clock time, to send to peers.
    pub(crate) fn own(&self) -> Timestamp {
        self.clock.wall()
    }

    /// Records the time at which a peer `sent` a message. Clocks count as equal if the delay explains their difference.
    pub(crate) fn record_peer_clock(&self, node: NodeUuid, sent: Timestamp) {
        let delay = self.round_trips.expected(node).min(MAX_DELAY);
        let own = self.own();
        let wall = if (sent..=sent.plus_ms(delay.as_millis() as u64)).contains(&own) { own } else { sent };
        let heard = self.clock.monotonic();
        let mut readings = self.readings.lock();
        readings.retain(|_, reading| is_within_max_age(reading, heard));
        readings.insert(node, ClockReading { wall, heard });
    }
}

fn is_within_max_age(reading: &ClockReading, now: Duration) -> bool {
    now.saturating_sub(reading.heard) <= MAX_READING_AGE
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    struct FakeClock {
        wall: AtomicU64,
        monotonic: AtomicU64,
    }

    impl Clock for FakeClock {
        fn wall(&self) -> Timestamp {
            Timestamp(self.wall.load(Ordering::Relaxed))
        }

        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.monotonic.load(Ordering::Relaxed))
        }
    }

    #[test]
    fn delayed_reading_is_no_skew_and_a_wrong_clock_still_is() {
        let clocks = PeerClocks::new(Arc::new(FakeClock { wall: 10_000.into(), monotonic: 0.into() }));
        let node = NodeUuid([1; 16]);
        clocks.round_trips.record(node, Duration::from_millis(1_500));
        for (sent, expected) in [(8_600, 10_000), (8_400, 8_400), (11_200, 11_200)] {
            clocks.record_peer_clock(node, Timestamp(sent));
            assert_eq!(clocks.reading(node).unwrap().wall, Timestamp(expected));
        }
    }

    #[test]
    fn peer_clock_reading_is_unaffected_by_local_clock_jumps_and_expires_after_ten_minutes() {
        let hands = Arc::new(FakeClock { wall: AtomicU64::new(10_000), monotonic: AtomicU64::new(5) });
        let clocks = PeerClocks::new(hands.clone());
        let node = NodeUuid([1; 16]);
        clocks.record_peer_clock(node, Timestamp(7_500));
        hands.wall.store(99_999_999, Ordering::Relaxed);
        assert_eq!(
            clocks.reading(node),
            Some(ClockReading { wall: Timestamp(7_500), heard: Duration::from_millis(5) })
        );

        hands.monotonic.store(5 + 600_001, Ordering::Relaxed);
        assert_eq!(clocks.reading(node), None);
        assert!(clocks.readings().is_empty());
    }
}
