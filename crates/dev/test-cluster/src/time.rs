//! The clock of all nodes, and the ways in which a test moves it.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_types::{Clock, Timestamp};
use parking_lot::Mutex;
use tokio::time::{self, Instant};

pub const MINUTE: Duration = Duration::from_mins(1);
pub const HOUR: Duration = Duration::from_hours(1);
pub const DAY: Duration = Duration::from_hours(24);
/// The time at which every cluster starts: 2040-01-01T00:00:00Z. Code that reads the machine's clock stands out.
pub const START: Timestamp = Timestamp(2_208_988_800_000);

/// Time that work in progress gets before a jump.
const SETTLE: Duration = Duration::from_secs(1);
/// Limit of [`until`]. It is longer than a job's lease and the first retries.
const PATIENCE: Duration = Duration::from_mins(2);
const POLL: Duration = Duration::from_millis(200);

/// Lets the cluster work for a while, with every timer on time. The cost grows with the duration.
pub async fn run_for(duration: Duration) {
    time::sleep(duration).await;
}

/// Moves the time forward in one jump, whose cost does not depend on its length. Every timer in between fires at the
/// end, as after an outage: leases end, and a schedule has missed all its runs but the last.
pub async fn advance(duration: Duration) {
    let end = Instant::now() + duration;
    run_for(duration.min(SETTLE)).await;
    time::advance(end - Instant::now()).await;
}

/// Lets the cluster work until `check` succeeds, and returns its result. Gives up after two of the cluster's minutes.
pub async fn until<T>(what: &str, mut check: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let result = check().await;
        if result.is_ok() || Instant::now() >= deadline {
            return result.with_context(|| format!("waited in vain for {what}"));
        }
        run_for(POLL).await;
    }
}

/// Runs `work` while the clock has its real speed. Tokio does not see work in a socket or another process, and would
/// skip to its timeout.
pub async fn in_real_time<T>(work: impl Future<Output = T>) -> T {
    time::resume();
    let result = work.await;
    time::pause();
    result
}

/// A clock that follows Tokio's, so that dates and timers move together.
pub(crate) struct RuntimeClock {
    started: Instant,
    /// The latest precise reading. The next one is later, so that records which sort by time keep their order.
    latest: Mutex<Duration>,
}

impl RuntimeClock {
    /// Pauses Tokio's time. Panics unless the runtime has one thread, as that of `#[tokio::test]` has.
    pub fn start() -> RuntimeClock {
        time::pause();
        RuntimeClock { started: Instant::now(), latest: Mutex::default() }
    }
}

impl Clock for RuntimeClock {
    fn wall(&self) -> Timestamp {
        Timestamp(START.0 + self.monotonic().as_millis() as u64)
    }

    fn precise_wall(&self) -> Duration {
        let mut latest = self.latest.lock();
        *latest = Duration::from_millis(self.wall().0).max(*latest + Duration::from_nanos(1));
        *latest
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }
}
