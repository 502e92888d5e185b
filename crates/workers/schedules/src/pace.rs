//! Spaces out the work that many schedules of one room or project cause together.

use std::collections::HashMap;

use parking_lot::Mutex;

/// The time until which each key is taken, at one worker.
#[derive(Default)]
pub struct Pace(Mutex<HashMap<String, u64>>);

impl Pace {
    /// Takes the key for `step_ms`, unless it is taken.
    pub fn try_take(&self, key: &str, now_ms: u64, step_ms: u64) -> bool {
        self.update(key, now_ms, |until| if until == now_ms { now_ms + step_ms } else { until }) == now_ms
    }

    /// Takes the key's next free `step_ms`, and returns the time until then.
    pub fn queue(&self, key: &str, now_ms: u64, step_ms: u64) -> u64 {
        self.update(key, now_ms, |until| until + step_ms) - now_ms
    }

    pub fn release(&self, key: &str) {
        self.0.lock().remove(key);
    }

    fn update(&self, key: &str, now_ms: u64, next: impl FnOnce(u64) -> u64) -> u64 {
        let mut taken = self.0.lock();
        if taken.len() == taken.capacity() {
            taken.retain(|_, until| *until > now_ms);
        }
        let until = taken.get(key).map_or(now_ms, |until| now_ms.max(*until));
        taken.insert(key.to_owned(), next(until));
        until
    }
}
