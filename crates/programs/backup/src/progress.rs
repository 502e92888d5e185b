//! Reports the progress of long work on standard error, in lines that suit a terminal and a log.

use std::cell::Cell;
use std::time::{Duration, Instant};

const REPORT_EVERY: Duration = Duration::from_secs(2);

pub struct Progress {
    verb: &'static str,
    expected_bytes: u64,
    bytes: Cell<u64>,
    reported: Cell<Instant>,
}

impl Progress {
    /// `expected_bytes` is 0 if it is unknown.
    pub fn new(verb: &'static str, expected_bytes: u64) -> Progress {
        Progress { verb, expected_bytes, bytes: Cell::new(0), reported: Cell::new(Instant::now()) }
    }

    pub fn add(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes as u64);
        if self.reported.get().elapsed() >= REPORT_EVERY {
            self.reported.set(Instant::now());
            let total =
                (self.expected_bytes >= self.bytes()).then(|| format!(" of about {}", self.expected_bytes >> 20));
            eprintln!("{} {}{} MiB", self.verb, self.bytes() >> 20, total.unwrap_or_default());
        }
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.get()
    }
}
