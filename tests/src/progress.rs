//! Measures the longest time between two consecutive events of a workload.

use std::time::{Duration, Instant};

use std::sync::{Mutex, PoisonError};

/// Counts events and records the longest time between two of them.
#[derive(Debug)]
pub struct Progress {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    began: Instant,
    last: Instant,
    longest: Duration,
    /// Start of the longest gap between two events, relative to the start of the measurement.
    longest_at: Duration,
    events: u64,
}

impl Progress {
    /// Starts measuring the pauses between events. The time from now until the first event counts as a pause too.
    pub fn begin() -> Progress {
        let (began, none) = (Instant::now(), Duration::ZERO);
        Progress { state: Mutex::new(State { began, last: began, longest: none, longest_at: none, events: 0 }) }
    }

    /// Adds `events` to the count of events, and updates the longest pause between two events.
    pub fn note(&self, events: u64) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if now - state.last > state.longest {
            state.longest = now - state.last;
            state.longest_at = state.last - state.began;
        }
        state.last = now;
        state.events += events;
    }

    pub fn events(&self) -> u64 {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).events
    }

    /// Returns the longest time between two events, and the offset from the start of the measurement at which that gap
    /// began.
    pub fn longest_gap_and_its_start(&self) -> (Duration, Duration) {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        (state.longest, state.longest_at)
    }
}
