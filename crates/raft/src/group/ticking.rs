//! Decides when a replica needs openraft's tick timer.
//!
//! openraft wakes every replica 25 times a second to check whether a heartbeat or an election is due. With 64 groups
//! that cost a third of a core on three idle hosts (bench/README.md). Neither check needs the timer: the replica's
//! background task triggers a leader's heartbeats, and a follower that has just heard from its leader cannot start an
//! election for one lease plus an election timeout. So the timer runs only while the leader is silent.

use std::time::Duration;

use openraft::ServerState;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Time at which this replica last accepted a call from its leader.
#[derive(Debug, Default)]
pub(crate) struct Heard(Mutex<Option<Instant>>);

impl Heard {
    pub(crate) fn leader(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    fn at(&self) -> Option<Instant> {
        *self.0.lock()
    }
}

/// The required state of openraft's tick timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clock {
    /// The timer runs, because an election may be due.
    Runs,
    /// The timer is off: this replica leads, and its background task triggers the heartbeats.
    Rests,
    /// The timer is off until this time, because the leader was heard recently.
    RestsUntil(Instant),
}

impl Clock {
    /// `quiet` is how long a follower keeps the timer off after its leader's last call. It must be shorter than the
    /// time after which the follower starts an election.
    pub(crate) fn of(state: ServerState, heard: &Heard, quiet: Duration, now: Instant) -> Clock {
        match state {
            ServerState::Leader => Clock::Rests,
            ServerState::Follower | ServerState::Learner => {
                let until = heard.at().map(|at| at + quiet).filter(|until| *until > now);
                until.map_or(Clock::Runs, Clock::RestsUntil)
            }
            ServerState::Candidate | ServerState::Shutdown => Clock::Runs,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUIET: Duration = Duration::from_millis(900);

    #[tokio::test(start_paused = true)]
    async fn follower_disables_ticks_only_after_recent_leader_contact() {
        let (heard, begun) = (Heard::default(), Instant::now());
        let clock = |at| Clock::of(ServerState::Follower, &heard, QUIET, at);
        assert_eq!(clock(begun), Clock::Runs, "nobody was heard yet");
        heard.leader();
        assert_eq!(clock(begun), Clock::RestsUntil(begun + QUIET));
        assert_eq!(clock(begun + QUIET), Clock::Runs);
        tokio::time::advance(QUIET).await;
        heard.leader();
        assert_eq!(clock(begun + QUIET), Clock::RestsUntil(begun + 2 * QUIET));
    }

    #[tokio::test(start_paused = true)]
    async fn candidate_needs_raft_ticks_and_leader_does_not() {
        let heard = Heard::default();
        heard.leader();
        let clock = |state| Clock::of(state, &heard, QUIET, Instant::now());
        assert_eq!(clock(ServerState::Candidate), Clock::Runs);
        assert_eq!(clock(ServerState::Leader), Clock::Rests);
        assert_eq!(clock(ServerState::Learner), Clock::RestsUntil(Instant::now() + QUIET));
    }
}
