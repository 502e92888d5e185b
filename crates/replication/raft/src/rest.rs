//! Tracks whether a leader rests: its group is idle, and [pulses](crate::pulse) replace its heartbeats.
//!
//! Resting changes only when elections start. Writes and reads still need real answers from a quorum.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

pub(crate) struct Rest {
    /// Time without a write after which a leader may rest.
    after: Duration,
    state: Mutex<State>,
    /// Tells the replica's background task that a rest has ended.
    pub(crate) ended: Notify,
}

struct State {
    woken_at: Instant,
    is_resting: bool,
    /// True once this term's leader has named a successor. If that one fails, no pulse may keep the others from voting.
    has_abdicated: bool,
    /// Sending time of the last pulse that a quorum confirmed.
    confirmed_at: Option<Instant>,
}

impl Rest {
    pub(crate) fn new(after: Duration) -> Rest {
        let state = State { woken_at: Instant::now(), is_resting: false, has_abdicated: false, confirmed_at: None };
        Rest { after, state: Mutex::new(state), ended: Notify::new() }
    }

    pub(crate) fn may_leader_rest(&self, now: Instant) -> bool {
        let state = self.state.lock();
        state.woken_at + self.after <= now && !state.has_abdicated
    }

    pub(crate) fn is_leader_resting(&self) -> bool {
        self.state.lock().is_resting
    }

    pub(crate) fn confirmed_at(&self) -> Option<Instant> {
        self.state.lock().confirmed_at
    }

    /// Resumes the leader's heartbeats, and postpones its next rest.
    pub(crate) fn wake_leader(&self) {
        let mut state = self.state.lock();
        state.woken_at = Instant::now();
        if std::mem::take(&mut state.is_resting) {
            self.ended.notify_one();
        }
    }

    pub(crate) fn abdicate(&self) {
        self.state.lock().has_abdicated = true;
        self.wake_leader();
    }

    /// Notes that a term as leader has begun or ended.
    pub(crate) fn forget_pulses(&self) {
        self.wake_leader();
        let mut state = self.state.lock();
        state.has_abdicated = false;
        state.confirmed_at = None;
    }

    /// Records how many of the `followers`, which are all voters, have so far confirmed the pulse that was `sent`.
    pub(crate) fn record_pulse(&self, sent: Instant, confirmed: usize, followers: usize) {
        let mut state = self.state.lock();
        state.is_resting |= confirmed == followers && state.woken_at + self.after <= sent;
        if 2 * confirmed >= followers {
            state.confirmed_at = state.confirmed_at.max(Some(sent));
        }
    }
}
