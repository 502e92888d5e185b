//! Decides how many items a room may give a worker in one turn.
//!
//! A turn costs one lease and one acknowledgement, whatever its length. A worker with short jobs spends its time on
//! those, so longer turns speed it up and hardly delay the next room. With long jobs, they would.

use std::time::Duration;

use tokio::time::Instant;

/// Time from its delivery within which a short job is settled.
const SHORT_JOB: Duration = Duration::from_millis(250);
/// Bounds what one room gets ahead of others when its jobs turn out to be long.
const LONG_TURN_ITEMS: u64 = 16;

#[derive(Default)]
pub struct Pace {
    /// The end of the worker's last job, if that job was short.
    short_job_ended: Option<Instant>,
}

impl Pace {
    pub fn note_settled(&mut self, delivered: Instant) {
        self.short_job_ended = is_recent(delivered).then(Instant::now);
    }

    /// Takes the times of the deliveries that the worker still holds.
    pub fn items_per_turn(&self, mut held: impl Iterator<Item = Instant>) -> u64 {
        if self.short_job_ended.is_some_and(is_recent) && held.all(is_recent) { LONG_TURN_ITEMS } else { 1 }
    }
}

fn is_recent(time: Instant) -> bool {
    time.elapsed() < SHORT_JOB
}
