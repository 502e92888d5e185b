//! Rounds timer deadlines up to shared time slots, so that many timers fire together. Waking a thread for each timer
//! separately would cost more than the work that the timer starts.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

const SLOT: Duration = Duration::from_millis(250);
/// Pauses of at least this length are extended to end on a boundary between two `SLOT` intervals. Shorter pauses are
/// not, because the extra time would be noticeable.
const MIN_ROUNDED: Duration = Duration::from_secs(5);

/// Rounds a time up to the next tick of a process-wide grid whose ticks are `SLOT` apart.
pub fn round_up_to_timer_slot(time: Instant) -> Instant {
    static FIRST_SLOT: LazyLock<Instant> = LazyLock::new(Instant::now);
    let into_slot = time.saturating_duration_since(*FIRST_SLOT).as_nanos() % SLOT.as_nanos();
    time + (SLOT - Duration::from_nanos(into_slot as u64))
}

/// Waits for at least `duration`. A long wait is rounded up so that many timers fire together, so use this only where
/// the exact time does not matter.
pub fn pause(duration: Duration) -> Sleep {
    let end = Instant::now() + duration;
    sleep_until(if duration < MIN_ROUNDED { end } else { round_up_to_timer_slot(end) })
}
