//! Extends the leases of queue items for a consumer that needs more time. Other participants get no event for an
//! extension.

use std::sync::Arc;

use conclave_types::{DeliveryId, QueueName, RoomUid};

use super::ack::{CheckedDeliveries, Held, check_deliveries};
use super::lost_lease::stored_lease_ms;
use super::pack::ItemBatchLease;
use super::{InFlightRecord, Queue};
use crate::Outcome;
use crate::keys::QueueTimer;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};

/// Extends leases to the given duration from now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtendLeases {
    pub room: RoomUid,
    pub queue: QueueName,
    pub deliveries: Vec<DeliveryId>,
    /// Lease duration, or 0 for the queue's default.
    pub lease_ms: u64,
}

impl Apply for ExtendLeases {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.deliveries.len() * 16
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let ExtendLeases { room, queue: ref name, ref deliveries, lease_ms } = self;
        let mut queue = Queue::find(state, room, name)?;
        let CheckedDeliveries { results, current } = check_deliveries(state, &queue, deliveries)?;
        if current.is_empty() {
            let revision = state.revision(room)?;
            return Ok(Outcome::Settled { results, revision });
        }
        let lease_ms = if lease_ms == 0 { queue.header.settings.lease_ms } else { lease_ms };
        let deadline = state.clock().plus_ms(lease_ms);
        // The new deadline may be earlier than the old one, so the lease timer may have to fire sooner.
        queue.watch(state, QueueTimer::Leases, deadline.plus_ms(1));
        let lease_ms = stored_lease_ms(state.level, lease_ms);
        for (item, held) in current {
            match held {
                Held::Alone(in_flight) => {
                    let extended = InFlightRecord { deadline, lease_ms, ..Arc::unwrap_or_clone(in_flight) };
                    state.set_in_flight_record(room, queue.number, item, Some(Arc::new(extended)));
                }
                Held::Packed(packed) => {
                    queue.change_lease_of_packed_item(state, &packed, |lease| ItemBatchLease {
                        deadline,
                        lease_ms,
                        ..lease
                    })?;
                }
            }
        }
        queue.store_without_increasing_revision(state);
        let revision = state.revision(room)?;
        Ok(Outcome::Settled { results, revision })
    }
}
