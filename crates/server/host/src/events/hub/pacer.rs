//! Decides when to wake the listeners of a busy event channel, so that each listener gets a few large batches of events
//! instead of many small ones.
//!
//! Sending a batch costs the host, the gateway and the client far more CPU time than adding one more small event to a
//! batch. With many listeners, sending each event immediately in its own batch would therefore leave little CPU time
//! for the room's writes.
//!
//! While a channel is busy, its listeners are woken in *rounds*. A round wakes each listener once, a few at a time, so
//! that other work on the host can run in between. A woken listener takes its waiting events as one batch. The more
//! batches were taken in one round, the longer the next round lasts. A listener whose filter rejects all events takes
//! no batch, so it does not lengthen the next round. Events are not delayed if the channel is quiet or if only a few
//! listeners want them.
//!
//! Beside other projects, a round lasts at least until the channel's project has paid for it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use conclave_admission::{Admission, Deliveries, Flow};
use tokio::time::Instant;

/// Extra length of the next round for each batch of events that listeners read in the current round. A round is the
/// period in which each listener is woken once.
const TIME_PER_BATCH: Duration = Duration::from_micros(200);
/// Longest round, and so the longest delay of an event, unless the project owes more.
pub const MAX_ROUND: Duration = Duration::from_millis(20);
/// Pause between waking one group of listeners and waking the next group. Waking all listeners once (a round) takes at
/// least this long.
pub const STEP: Duration = Duration::from_millis(2);
/// Total size of the waiting events at which all listeners are woken at once, instead of a few at a time. Without this
/// limit, large events could overflow the ring buffer before the last listeners are woken.
const MAX_WAITING_BYTES: usize = super::RING_BYTES / 8;

/// How the listeners learn of newly published events.
#[derive(Debug, PartialEq, Eq)]
pub enum Wake {
    AllNow,
    /// Wake the listeners gradually. The caller must split them into `steps` groups and wake one group every [`STEP`].
    /// After the last group, it must call [`Pacer::finish_wake_up_round`].
    InRound {
        steps: u32,
    },
    /// The caller need not wake any listener: either no events are waiting, or a background task is already waking the
    /// listeners in rounds.
    Nobody,
}

/// The project and room that are charged for a channel's deliveries.
pub struct Payer {
    pub admission: Arc<Admission>,
    pub flow: Flow,
}

impl fmt::Debug for Payer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.flow.fmt(f)
    }
}

#[derive(Debug, Default)]
pub struct Pacer {
    pub payer: Option<Payer>,
    /// Longest round while the project owes nothing.
    free_round: Duration,
    /// The last time at which the hub woke all listeners at once, or began to wake them group by group.
    since: Option<Instant>,
    /// The batches that listeners have read since the instant in the field `since`.
    delivered: Deliveries,
    /// Total size of the events that were published after the time `since`.
    bytes: usize,
    is_in_round: bool,
}

impl Pacer {
    /// Returns a pacer that also has rounds while its project owes nothing.
    pub fn with_free_rounds() -> Self {
        Pacer { free_round: MAX_ROUND, ..Pacer::default() }
    }

    /// Leaves the deliveries so far uncharged, because the channel has few listeners.
    pub fn forget_deliveries(&mut self) {
        self.delivered = Deliveries::default();
    }

    /// Counts one delivered batch. A batch is one read in which a listener got at least one event.
    pub fn count_delivered_batch(&mut self, bytes: usize) {
        self.delivered.batches = self.delivered.batches.saturating_add(1);
        self.delivered.bytes += bytes;
    }

    /// Records that events with a total size of `bytes` were published. Returns how the caller must wake the listeners.
    pub fn published(&mut self, now: Instant, bytes: usize) -> Wake {
        self.bytes += bytes;
        if self.is_in_round {
            if self.bytes < MAX_WAITING_BYTES {
                return Wake::Nobody;
            }
            self.bytes = 0;
            return Wake::AllNow;
        }
        let steps = self.charge_round();
        let is_busy = self.since.is_some_and(|since| now < since + STEP * steps);
        self.begin(now, if is_busy && self.bytes < MAX_WAITING_BYTES { steps } else { 0 })
    }

    /// Records the end of a round (one pass that wakes each listener once). Returns how to wake the listeners for the
    /// events that were published during that round.
    pub fn finish_wake_up_round(&mut self, now: Instant) -> Wake {
        if self.bytes == 0 {
            self.is_in_round = false;
            return Wake::Nobody;
        }
        self.begin(now, self.charge_round())
    }

    /// Charges the project for the last round, and returns the number of steps of the next.
    fn charge_round(&self) -> u32 {
        let owed = self.payer.as_ref().map(|payer| payer.admission.charge(&payer.flow, self.delivered));
        let free = TIME_PER_BATCH.saturating_mul(self.delivered.batches).min(self.free_round);
        free.max(owed.unwrap_or_default()).div_duration_f64(STEP) as u32
    }

    fn begin(&mut self, now: Instant, steps: u32) -> Wake {
        (self.since, self.bytes, self.is_in_round) = (Some(now), 0, steps > 0);
        self.forget_deliveries();
        if steps > 0 { Wake::InRound { steps } } else { Wake::AllNow }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_STEPS: u32 = (MAX_ROUND.as_millis() / STEP.as_millis()) as u32;

    /// Builds a `Pacer` that has woken its listeners once, and has then delivered `batches` batches of events to them.
    /// Returns the `Pacer` and the time of the wake-up.
    fn pacer_after_waking_listeners(batches: u32) -> (Pacer, Instant) {
        let (mut pacer, now) = (Pacer::with_free_rounds(), Instant::now());
        assert_eq!(pacer.published(now, 100), Wake::AllNow);
        (0..batches).for_each(|_| pacer.count_delivered_batch(100));
        (pacer, now)
    }

    #[test]
    fn events_for_a_few_listeners_are_not_delayed() {
        let (mut pacer, now) = pacer_after_waking_listeners(4);
        assert_eq!(pacer.published(now, 100), Wake::AllNow);
    }

    #[tokio::test(start_paused = true)]
    async fn round_outlasts_its_maximum_beside_another_project() {
        for (neighbour, steps) in [("a", MAX_STEPS), ("b", 100)] {
            let flow = |project: &str| Flow { host: None, project: project.parse().unwrap(), room: None };
            let admission = Arc::<Admission>::default();
            drop(admission.enter(&flow(neighbour), 0));
            let (mut pacer, now) = pacer_after_waking_listeners(1_000);
            pacer.payer = Some(Payer { admission, flow: flow("a") });
            assert_eq!(pacer.published(now, 100), Wake::InRound { steps });
        }
    }

    #[test]
    fn event_after_a_quiet_time_is_not_delayed() {
        let (mut pacer, now) = pacer_after_waking_listeners(10_000);
        assert_eq!(pacer.published(now + MAX_ROUND, 100), Wake::AllNow);
    }

    #[test]
    fn the_more_batches_listeners_took_the_longer_their_next_wake_up_takes_up_to_a_maximum() {
        for (batches, steps) in [(10, 1), (50, 5), (10_000, MAX_STEPS)] {
            let (mut pacer, now) = pacer_after_waking_listeners(batches);
            assert_eq!(pacer.published(now, 100), Wake::InRound { steps });
            assert_eq!(pacer.finish_wake_up_round(now + STEP * steps), Wake::Nobody);
        }
    }

    #[test]
    fn event_published_during_a_round_of_wake_ups_wakes_listeners_only_after_that_round() {
        for (batches, next) in [(50, Wake::InRound { steps: 5 }), (1, Wake::AllNow)] {
            let (mut pacer, now) = pacer_after_waking_listeners(10_000);
            assert_eq!(pacer.published(now, 100), Wake::InRound { steps: MAX_STEPS });
            assert_eq!(pacer.published(now, 100), Wake::Nobody);
            (0..batches).for_each(|_| pacer.count_delivered_batch(100));
            assert_eq!(pacer.finish_wake_up_round(now + MAX_ROUND), next);
        }
    }

    #[test]
    fn listeners_are_woken_at_once_when_the_waiting_events_reach_the_byte_limit() {
        let (mut pacer, now) = pacer_after_waking_listeners(10_000);
        assert_eq!(pacer.published(now, MAX_WAITING_BYTES), Wake::AllNow);

        let (mut pacer, now) = pacer_after_waking_listeners(10_000);
        assert_eq!(pacer.published(now, 100), Wake::InRound { steps: MAX_STEPS });
        assert_eq!(pacer.published(now, MAX_WAITING_BYTES - 1), Wake::Nobody);
        assert_eq!(pacer.published(now, 1), Wake::AllNow);
    }
}
