//! Stretches the configured timeouts to fit the round trip to a replica's peers.

use std::time::Duration;

use crate::RaftOptions;

/// Length of a lease in round trips. One heartbeat is in flight at a time, so the last one that a follower has answered
/// was sent up to two round trips ago. The third allows for jitter.
const LEASE_ROUND_TRIPS: u32 = 3;
/// Round trip above which the timeouts grow no further, so that even a very slow leader is replaced when it dies.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(4);
/// Time by which a leader's muteness outlasts its followers' lease and election timeout.
const MUTE_MARGIN: Duration = Duration::from_millis(500);

/// The timeouts for one round trip. With the default options, they are as configured up to 200 ms.
#[derive(Clone, Copy)]
pub(crate) struct Timing<'a> {
    options: &'a RaftOptions,
    round_trip: Duration,
}

impl<'a> Timing<'a> {
    pub(crate) fn new(options: &'a RaftOptions, round_trip: Duration) -> Self {
        Timing { options, round_trip: round_trip.min(MAX_ROUND_TRIP) }
    }

    /// Returns the silence for which a leader and its followers still count on each other.
    pub(crate) fn lease(self) -> Duration {
        self.options.election_timeout_max.max(LEASE_ROUND_TRIPS * self.round_trip + self.options.heartbeat_interval)
    }

    /// Lengthens a `configured` time by the same factor as the lease.
    pub(crate) fn stretch(self, configured: Duration) -> Duration {
        configured.mul_f64(self.lease().div_duration_f64(self.options.election_timeout_max))
    }

    /// Returns the election timeout of a voter that has `turns_before` of all `turns` ahead of it.
    pub(crate) fn election_timeout(self, turns_before: u32, turns: u32) -> Duration {
        let RaftOptions { election_timeout_min: min, election_timeout_max: max, .. } = *self.options;
        self.stretch(min + max.saturating_sub(min) * turns_before / turns)
    }

    /// Returns the deadline of an append, a heartbeat or a vote. A late answer is still of use.
    pub(crate) fn call_timeout(self) -> Duration {
        self.stretch(self.options.append_timeout)
    }

    pub(crate) fn pulse_timeout(self) -> Duration {
        self.options.heartbeat_interval.max(LEASE_ROUND_TRIPS * self.round_trip)
    }

    /// True if a leader may still take requests, given how long its quorum has been `silent`.
    ///
    /// A leader checks this once per heartbeat interval, and an election timeout is at least two intervals. So it
    /// normally stops before it has a successor. Correctness does not depend on that order.
    pub(crate) fn may_leader_serve(self, silent: Duration) -> bool {
        silent < self.lease() + self.options.heartbeat_interval
    }

    /// True if a leader must send nothing, given how long its quorum has been `silent`.
    ///
    /// A leader that lost its quorum may still reach some followers, and would keep them from electing a new leader. So
    /// once its lease has ended, it alternates between being mute and sending, each for longer than an election takes.
    pub(crate) fn must_leader_be_mute(self, silent: Duration) -> bool {
        let period = 2 * self.lease() + MUTE_MARGIN;
        let without_lease = silent.checked_sub(self.lease());
        without_lease.is_some_and(|time| (time.as_millis() / period.as_millis()).is_multiple_of(2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn timeouts_are_as_configured_on_a_fast_network_and_grow_up_to_a_bound() {
        let options = RaftOptions::default();
        for (round_trip, expected) in
            [(0, [900, 600]), (200, [900, 600]), (500, [1_800, 1_200]), (60_000, [12_300, 8_200])]
        {
            let timing = Timing::new(&options, round_trip * MS);
            assert_eq!([timing.lease(), timing.election_timeout(0, 2)], expected.map(|ms| ms * MS));
        }
    }

    #[test]
    fn leader_is_mute_only_after_a_silence_that_the_round_trip_does_not_explain() {
        let options = RaftOptions::default();
        let is_mute = |round_trip| Timing::new(&options, round_trip).must_leader_be_mute(1_700 * MS);
        assert_eq!([is_mute(MS), is_mute(700 * MS)], [true, false]);
    }
}
