//! Limits the unanswered requests of a host that answers, but late.
//!
//! The window does not, because it forgets overdue requests. They would pile up in the host until all miss their
//! deadlines.

use std::time::Duration;

use tokio::time::Instant;

/// A slow host gets as many requests as it answers in this time.
const BACKLOG: Duration = Duration::from_secs(4);
/// Number of requests that even the slowest host gets.
const MIN_REQUESTS: usize = 32;
/// Weight of the earlier answers, against 1 for the newest, in the average delay.
const EARLIER_ANSWERS: u32 = 15;
/// Average delay from which a host counts as slow.
const SLOW_FROM: Duration = Duration::from_secs(1);

pub struct AnswerPace {
    delay: Duration,
    /// Exponentially decaying number of answers, as of `updated`.
    answers: f64,
    updated: Instant,
}

impl AnswerPace {
    pub fn new(now: Instant) -> Self {
        AnswerPace { delay: Duration::ZERO, answers: 0.0, updated: now }
    }

    pub fn record(&mut self, took: Duration, now: Instant) {
        self.delay = (self.delay * EARLIER_ANSWERS + took.min(BACKLOG)) / (EARLIER_ANSWERS + 1);
        self.answers = self.answers_at(now) + 1.0;
        self.updated = now;
    }

    /// True if the host should get another request, beside those that are `unanswered`.
    pub fn allows_more(&self, unanswered: usize, now: Instant) -> bool {
        self.delay < SLOW_FROM || unanswered < MIN_REQUESTS.max(self.answers_at(now) as usize)
    }

    fn answers_at(&self, now: Instant) -> f64 {
        self.answers * (-(now - self.updated).div_duration_f64(BACKLOG)).exp()
    }
}
