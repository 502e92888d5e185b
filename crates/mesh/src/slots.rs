//! Rounds timer deadlines up to shared time slots, so that many timers fire together. Waking a thread for each timer
//! separately would cost more than the work that the timer starts.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

const SLOT: Duration = Duration::from_millis(250);
/// Shortest pause whose end is rounded up to a `SLOT` boundary. Rounding would noticeably lengthen a shorter pause.
const MIN_ROUNDED: Duration = Duration::from_secs(5);

/// Rounds a time up to the next boundary between two `SLOT` intervals.
pub(crate) fn round_up_to_timer_slot(time: Instant) -> Instant {
    static FIRST_SLOT: LazyLock<Instant> = LazyLock::new(Instant::now);
    let into_slot = time.saturating_duration_since(*FIRST_SLOT).as_nanos() % SLOT.as_nanos();
    time + (SLOT - Duration::from_nanos(into_slot as u64))
}

/// Waits for at least `duration`, for periodic work whose exact time does not matter.
pub(crate) fn pause(duration: Duration) -> Sleep {
    let end = Instant::now() + duration;
    sleep_until(if duration < MIN_ROUNDED { end } else { round_up_to_timer_slot(end) })
}
