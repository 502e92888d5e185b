//! Lets many timers fire together. Waking a thread for each timer alone would cost more than the work that follows.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

const SLOT: Duration = Duration::from_millis(250);
/// Shortest pause that is rounded. Rounding would lengthen a shorter one noticeably.
const MIN_ROUNDED: Duration = Duration::from_secs(5);

/// Rounds a time up to the start of a slot.
pub(crate) fn next_slot(time: Instant) -> Instant {
    static FIRST_SLOT: LazyLock<Instant> = LazyLock::new(Instant::now);
    let into_slot = time.saturating_duration_since(*FIRST_SLOT).as_nanos() % SLOT.as_nanos();
    time + (SLOT - Duration::from_nanos(into_slot as u64))
}

/// Waits for at least `duration`, for periodic work whose exact time does not matter.
pub(crate) fn pause(duration: Duration) -> Sleep {
    let end = Instant::now() + duration;
    sleep_until(if duration < MIN_ROUNDED { end } else { next_slot(end) })
}
