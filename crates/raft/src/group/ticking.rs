//! Decides when a replica needs openraft's tick timer.
//!
//! The tick timer wakes every replica 25 times a second to check whether a heartbeat or an election is due. With 64
//! groups, these wakeups cost a third of a core on three idle hosts (bench/README.md). Most of the wakeups are
//! unnecessary. A leader does not need the timer, because the leader's background task triggers the heartbeats. A
//! follower that has just heard from its leader does not need the timer either, because it cannot start an election
//! until the leader's lease and an election timeout have passed. So a replica runs the timer only when it has not heard
//! from a leader for a while.

use std::time::Duration;

use openraft::ServerState;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Time at which this replica last accepted a call from its leader.
#[derive(Debug, Default)]
pub(crate) struct LastLeaderContact(Mutex<Option<Instant>>);

impl LastLeaderContact {
    pub(crate) fn leader(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub(crate) fn at(&self) -> Option<Instant> {
        *self.0.lock()
    }
}

/// Says whether openraft's tick timer, which checks for election timeouts, has to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TickTimerState {
    /// The timer runs, because an election may be due.
    Enabled,
    /// The timer is off, because this replica is the leader. The replica's background task triggers the heartbeats
    /// instead.
    Paused,
    /// The timer is off until the given time, because this replica recently heard from its leader.
    PausedUntil(Instant),
}

impl TickTimerState {
    /// Decides whether a replica in the role `state` needs the tick timer. A follower keeps the timer off for the time
    /// `quiet` after it last heard from its leader. `quiet` must be shorter than the time after which the follower
    /// starts an election.
    pub(crate) fn of(state: ServerState, heard: &LastLeaderContact, quiet: Duration, now: Instant) -> TickTimerState {
        match state {
            ServerState::Leader => TickTimerState::Paused,
            ServerState::Follower | ServerState::Learner => {
                let until = heard.at().map(|at| at + quiet).filter(|until| *until > now);
                until.map_or(TickTimerState::Enabled, TickTimerState::PausedUntil)
            }
            ServerState::Candidate | ServerState::Shutdown => TickTimerState::Enabled,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUIET: Duration = Duration::from_millis(900);

    #[tokio::test(start_paused = true)]
    async fn follower_pauses_its_election_timer_only_while_it_recently_heard_from_the_leader() {
        let (heard, begun) = (LastLeaderContact::default(), Instant::now());
        let clock = |at| TickTimerState::of(ServerState::Follower, &heard, QUIET, at);
        assert_eq!(clock(begun), TickTimerState::Enabled, "nobody was heard yet");
        heard.leader();
        assert_eq!(clock(begun), TickTimerState::PausedUntil(begun + QUIET));
        assert_eq!(clock(begun + QUIET), TickTimerState::Enabled);
        tokio::time::advance(QUIET).await;
        heard.leader();
        assert_eq!(clock(begun + QUIET), TickTimerState::PausedUntil(begun + 2 * QUIET));
    }

    #[tokio::test(start_paused = true)]
    async fn election_timer_runs_on_a_candidate_and_is_paused_on_a_leader() {
        let heard = LastLeaderContact::default();
        heard.leader();
        let clock = |state| TickTimerState::of(state, &heard, QUIET, Instant::now());
        assert_eq!(clock(ServerState::Candidate), TickTimerState::Enabled);
        assert_eq!(clock(ServerState::Leader), TickTimerState::Paused);
        assert_eq!(clock(ServerState::Learner), TickTimerState::PausedUntil(Instant::now() + QUIET));
    }
}
