//! Reports the progress of long work on standard error, or to the [`Gauge`] that observes the work.

use std::cell::Cell;
use std::time::{Duration, Instant};

use tokio::sync::watch;

const REPORT_EVERY: Duration = Duration::from_secs(2);

tokio::task_local! {
    static GAUGE: Gauge;
}

/// Takes the place of standard error in a server. Clones share their value.
#[derive(Clone, Default)]
pub struct Gauge(watch::Sender<(u64, u64)>);

impl Gauge {
    pub async fn observe<T>(self, work: impl Future<Output = T>) -> T {
        GAUGE.scope(self, work).await
    }

    /// Returns the bytes that are done, and those that are expected.
    pub fn read(&self) -> (u64, u64) {
        *self.0.borrow()
    }
}

/// Prints a line, unless a gauge observes the work.
pub fn note(line: &str) {
    if GAUGE.try_with(|_| ()).is_err() {
        eprintln!("{line}");
    }
}

pub(crate) struct Progress {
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
        let observed = GAUGE.try_with(|gauge| gauge.0.send_replace((self.bytes(), self.expected_bytes)));
        if observed.is_err() && self.reported.get().elapsed() >= REPORT_EVERY {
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
