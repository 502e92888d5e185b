//! Handles failed deliveries: the consumer nacked or rejected them, or their leases expired.

use conclave_types::job::MAX_SPARED_ATTEMPTS;
use conclave_types::{DeliveryId, QueueName, Revision, RoomUid, Timestamp};

use super::ack::{CheckedDeliveries, check_deliveries};
use super::delivery_history::MAX_FAILURES;
use super::{DeadLetterReason, DeliveryHistory, Failure, FailureKind, InFlightRecord, Queue};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableError};

/// Minimum delay before the queue redelivers an item whose consumer crashed. The delay lets consumers receive later
/// items first, even if the queue has no retry backoff.
const LOST_WAIT_MS: u64 = 1_000;

/// Nacks deliveries: ends their leases and returns their items to the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NackDeliveries {
    pub room: RoomUid,
    pub queue: QueueName,
    pub deliveries: Vec<DeliveryId>,
    /// Delay before redelivery, or `None` for the queue's backoff.
    pub delay_ms: Option<u64>,
    /// Dead-letters the items immediately, because no consumer can process them.
    pub reject: bool,
    /// The consumer did not try to process the items, so the deliveries do not count as attempts.
    pub release: bool,
    /// The failure does not count as an attempt, unless the item has been spared too often. Since feature level 5.
    pub spare: bool,
    pub reason: String,
}

impl Apply for NackDeliveries {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.deliveries.len() * 16
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let mut queue = Queue::find(state, self.room, &self.queue)?;
        let CheckedDeliveries { results, current } = check_deliveries(state, &queue, &self.deliveries)?;
        if current.is_empty() {
            let revision = state.revision(self.room)?;
            return Ok(Outcome::Settled { results, revision });
        }
        let revision = state.next_revision(self.room)?;
        let kind = if self.reject { FailureKind::Rejected } else { FailureKind::Nacked };
        for (item, held) in current {
            let in_flight = queue.end_lease(state, item, held)?;
            if self.release {
                queue.requeue_unprocessed_item(state, item, in_flight, self.delay_ms.unwrap_or_default())?;
                continue;
            }
            let failed =
                FailedDelivery { kind, reason: self.reason.clone(), delay_ms: self.delay_ms, spare: self.spare };
            queue.handle_failed_delivery(state, item, in_flight, failed, revision)?;
        }
        queue.store_at_revision(state, revision)?;
        Ok(Outcome::Settled { results, revision })
    }
}

/// Cause of a failed delivery, and the delay before redelivery.
pub(crate) struct FailedDelivery {
    pub kind: FailureKind,
    pub reason: String,
    pub delay_ms: Option<u64>,
    pub spare: bool,
}

impl Queue {
    /// Requeues or dead-letters an item whose delivery failed. The caller has already ended the lease.
    pub fn handle_failed_delivery(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        in_flight: InFlightRecord,
        failed: FailedDelivery,
        revision: Revision,
    ) -> Result<(), TableError> {
        let clock = state.clock();
        let InFlightRecord { consumer, has_options, mut history, .. } = in_flight;
        let FailedDelivery { kind, reason, delay_ms, spare } = failed;
        let kind = match kind {
            // When a consumer crashes while holding several items, the crash normally does not count towards any item's
            // attempt limit. But count the crash if the item's history already holds `MAX_FAILURES` crashes of this
            // kind. Without this rule, an item that is always delivered with other items could be retried forever.
            FailureKind::SharedLoss if history.count_crashes_with_several_items() >= MAX_FAILURES => {
                FailureKind::ConsumerLost
            }
            kind => kind,
        };
        history.add(Failure { attempt: history.attempts, consumer, time: clock, kind, reason });
        self.header.totals.failed += 1;
        let is_spared = spare && history.spared < MAX_SPARED_ATTEMPTS;
        let is_attempt = kind != FailureKind::SharedLoss && !is_spared;
        history.spared += u32::from(is_spared);
        history.released = history.released.saturating_add(u32::from(!is_attempt));

        let max_attempts = self.header.settings.max_attempts;
        let tried_enough = is_attempt && max_attempts > 0 && history.tries() >= max_attempts;
        let may_dead_letter = kind == FailureKind::Rejected || tried_enough;
        let mut priority = 0;
        if may_dead_letter || has_options {
            let item = self.item(state, number)?;
            if item.is_over(clock) {
                self.header.totals.expired += 1;
                state.endings.expiries += 1;
                return self.abandon(state, number, &item);
            }
            if may_dead_letter && let Some(dead_letters) = self.find_or_create_dead_letter_queue(state, &item)? {
                let reason = match kind {
                    FailureKind::Rejected => DeadLetterReason::Rejected,
                    FailureKind::LeaseEnded
                    | FailureKind::Nacked
                    | FailureKind::ConsumerLost
                    | FailureKind::SharedLoss => DeadLetterReason::TooManyAttempts,
                };
                return self.dead_letter(state, number, item, history, reason, dead_letters, revision);
            }
            self.announce_job(state, number, &item);
            priority = item.priority;
        }
        let backoff_ms = self.header.settings.backoff(history.tries());
        let wait_ms = match kind {
            FailureKind::ConsumerLost => backoff_ms.max(LOST_WAIT_MS),
            FailureKind::SharedLoss => 0,
            FailureKind::LeaseEnded | FailureKind::Nacked | FailureKind::Rejected => delay_ms.unwrap_or(backoff_ms),
        };
        self.requeue(state, number, priority, wait_ms, &history)
    }

    /// Requeues an item that its consumer did not try to process. The delivery does not count as an attempt and never
    /// dead-letters the item.
    pub fn requeue_unprocessed_item(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        in_flight: InFlightRecord,
        wait_ms: u64,
    ) -> Result<(), TableError> {
        let InFlightRecord { has_options, mut history, .. } = in_flight;
        history.released = history.released.saturating_add(1);
        self.count_withdrawal(state);
        let mut priority = 0;
        if has_options {
            let item = self.item(state, number)?;
            if item.is_over(state.clock()) {
                self.header.totals.expired += 1;
                state.endings.expiries += 1;
                return self.abandon(state, number, &item);
            }
            self.announce_job(state, number, &item);
            priority = item.priority;
        }
        self.requeue(state, number, priority, wait_ms, &history)
    }

    /// Counts a delivery that ends without a failure. Below feature level 5, all replicas count it as one.
    pub fn count_withdrawal(&mut self, state: &State<'_>) {
        self.header.totals.failed += u64::from(state.level < conclave_types::FeatureLevel(5));
    }

    fn requeue(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        priority: u8,
        wait_ms: u64,
        history: &DeliveryHistory,
    ) -> Result<(), TableError> {
        match wait_ms {
            0 if history.is_suspect() => self.add_crash_suspect(state, number, priority, history),
            0 => self.mark_item_ready(state, number, priority, history),
            wait => self.delay(state, number, Timestamp(state.clock().0.saturating_add(wait)), history),
        }
    }
}
