//! Measures how long each peer takes to answer on the control lane. That includes the wait for a CPU on both sides.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use conclave_types::NodeUuid;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Answers that arrive within this time count as one, by the slowest. After a single stall, all late answers do.
const PERIOD: Duration = Duration::from_millis(900);
/// Number of periods that are remembered. Probes start one each second.
const PERIODS: usize = 8;
/// Silence after which a peer counts as absent, and no longer as slow.
const FORGET_AFTER: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct RoundTrips(Mutex<BTreeMap<NodeUuid, Answers>>);

#[derive(Default)]
struct Answers {
    latest: Duration,
    /// The start and the slowest answer of each period, newest last.
    periods: VecDeque<(Instant, Duration)>,
}

impl RoundTrips {
    /// Returns the round trip that timeouts should allow for; zero if it is unknown. It rises with the first late
    /// answer, and falls with the next prompt one unless answers were late in several periods.
    pub fn expected(&self, peer: NodeUuid) -> Duration {
        let peers = self.0.lock();
        let answers = peers.get(&peer).filter(|answers| answers.is_younger_than(FORGET_AFTER));
        answers.map_or(Duration::ZERO, |answers| answers.latest.max(answers.slowest_first()[1]))
    }

    /// Returns the median of the periods for each peer, which is what operators see.
    pub fn usual(&self) -> Vec<(NodeUuid, Duration)> {
        let peers = self.0.lock();
        let present = peers.iter().filter(|(_, answers)| answers.is_younger_than(FORGET_AFTER));
        present.map(|(peer, answers)| (*peer, answers.slowest_first()[answers.periods.len() / 2])).collect()
    }

    pub(crate) fn record(&self, peer: NodeUuid, took: Duration) {
        let mut peers = self.0.lock();
        if !peers.get(&peer).is_some_and(|answers| answers.is_younger_than(FORGET_AFTER)) {
            peers.retain(|_, answers| answers.is_younger_than(FORGET_AFTER));
        }
        let answers = peers.entry(peer).or_default();
        answers.latest = took;
        match answers.periods.back_mut() {
            Some((start, slowest)) if start.elapsed() < PERIOD => *slowest = took.max(*slowest),
            _ => answers.periods.push_back((Instant::now(), took)),
        }
        if answers.periods.len() > PERIODS {
            answers.periods.pop_front();
        }
    }
}

impl Answers {
    fn is_younger_than(&self, age: Duration) -> bool {
        self.periods.back().is_some_and(|(start, _)| start.elapsed() < age)
    }

    fn slowest_first(&self) -> [Duration; PERIODS] {
        let mut times = std::array::from_fn(|period| self.periods.get(period).map_or(Duration::ZERO, |known| known.1));
        times.sort_unstable_by(|one: &Duration, other| other.cmp(one));
        times
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeUuid = NodeUuid([1; 16]);

    /// Records the answers of each second, in milliseconds.
    async fn after(seconds: &[&[u64]]) -> RoundTrips {
        let round_trips = RoundTrips::default();
        for answers in seconds {
            answers.iter().for_each(|ms| round_trips.record(PEER, Duration::from_millis(*ms)));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        round_trips
    }

    #[tokio::test(start_paused = true)]
    async fn delay_counts_at_once_jitter_is_remembered_and_a_single_stall_is_not() {
        for (seconds, expected_ms, usual_ms) in [
            (&[&[1_u64][..], &[1], &[700]][..], 700, 1),
            (&[&[1], &[700], &[700]], 700, 700),
            (&[&[900], &[1], &[800], &[1], &[1]], 800, 1),
            (&[&[1], &[1], &[3_000, 2_000, 1_000, 1]], 1, 1),
            (&[&[700], &[700], &[1], &[1], &[1], &[1], &[1], &[1], &[1]], 1, 1),
        ] {
            let round_trips = after(seconds).await;
            assert_eq!(round_trips.expected(PEER).as_millis(), expected_ms, "{seconds:?}");
            assert_eq!(round_trips.usual(), [(PEER, Duration::from_millis(usual_ms))], "{seconds:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silent_peer_is_forgotten() {
        let round_trips = after(&[&[700]]).await;
        tokio::time::advance(FORGET_AFTER).await;
        assert_eq!((round_trips.expected(PEER), round_trips.usual()), (Duration::ZERO, Vec::new()));
    }
}
