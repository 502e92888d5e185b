//! Records that the client behind a queue consumer started its delivery stream, resumed it, or disconnected.
//!
//! A consumer keeps its leases when its client disconnects, because the client may still resume its session or
//! acknowledge deliveries by unary calls. The queue only marks the leases as disconnected. If another client starts a
//! stream under the same consumer name, the queue assumes that the first client crashed. The queue then ends the marked
//! leases and treats their deliveries as failed.

use conclave_types::{ParticipantName, QueueName, RoomUid};

use super::ack::Held;
use super::nack::FailedDelivery;
use super::pack::ItemBatchLease;
use super::{DisconnectMark, FailureKind, InFlightRecord, Queue};
use crate::advance::Budget;
use crate::command::ConsumerStreamEvent;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableError};

/// Maximum number of leases that one command ends.
const MAX_ENDED_LEASES: usize = 128;

/// Command that records that a consumer's stream started, resumed or disconnected. Hosts propose it only if the
/// cluster's feature level is 2 or higher.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordStreamEventCommand {
    pub room: RoomUid,
    pub queue: QueueName,
    pub consumer: String,
    pub participant: ParticipantName,
    pub event: ConsumerStreamEvent,
}

impl Apply for RecordStreamEventCommand {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let queue = Queue::find(state, self.room, &self.queue)?;
        let mut held = queue.leases_of_consumer(state, &self.consumer)?;
        held.retain(|(_, held)| held.belongs_to(&self.participant, &self.consumer));
        if held.is_empty() {
            return Ok(Outcome::Advanced { more: false });
        }
        let outcome = match self.event {
            ConsumerStreamEvent::Started => fail_leases_of_disconnected_client(state, queue, held),
            ConsumerStreamEvent::Resumed => {
                set_disconnect_state_of_leases(state, queue, held, |_| DisconnectMark::Unmarked)
            }
            ConsumerStreamEvent::Disconnected => {
                let suspect = queue.consumer(state, &self.consumer)?.and_then(|record| record.suspect);
                let cause = if let [(item, _)] = &held[..] { Some(*item) } else { suspect };
                let mark = |item| if Some(item) == cause { DisconnectMark::Lost } else { DisconnectMark::SharedLoss };
                set_disconnect_state_of_leases(state, queue, held, mark)
            }
        };
        Ok(outcome?)
    }
}

fn set_disconnect_state_of_leases(
    state: &mut State<'_>,
    mut queue: Queue,
    leases: Vec<(u64, Held)>,
    mark_of: impl Fn(u64) -> DisconnectMark,
) -> Result<Outcome, TableError> {
    for (item, held) in leases.into_iter().filter(|(item, held)| held.disconnect_mark() != mark_of(*item)) {
        let loss_mark = mark_of(item);
        match held {
            Held::Alone(in_flight) => {
                let marked = InFlightRecord { loss_mark, ..(*in_flight).clone() };
                state.set_in_flight_record(queue.room, queue.number, item, Some(marked.into()));
            }
            Held::Packed(packed) => {
                queue.change_lease_of_packed_item(state, &packed, |lease| ItemBatchLease { loss_mark, ..lease })?;
            }
        }
    }
    queue.store_without_increasing_revision(state);
    Ok(Outcome::Advanced { more: false })
}

fn fail_leases_of_disconnected_client(
    state: &mut State<'_>,
    mut queue: Queue,
    leases: Vec<(u64, Held)>,
) -> Result<Outcome, TableError> {
    let marked = leases.into_iter().filter_map(|(item, held)| match held.disconnect_mark() {
        DisconnectMark::Lost => Some((item, held, FailureKind::ConsumerLost)),
        DisconnectMark::SharedLoss => Some((item, held, FailureKind::SharedLoss)),
        DisconnectMark::Unmarked => None,
    });
    let mut marked = marked.peekable();
    if marked.peek().is_none() {
        return Ok(Outcome::Advanced { more: false });
    }
    let revision = state.next_revision(queue.room)?;
    let mut budget = Budget::new(MAX_ENDED_LEASES);
    while budget.left() > 0
        && let Some((item, held, kind)) = marked.next()
    {
        budget.charge_item_to_budget(held.bytes());
        let in_flight = queue.end_lease(state, item, held)?;
        let failed = FailedDelivery { kind, reason: String::new(), delay_ms: None, spare: false };
        queue.handle_failed_delivery(state, item, in_flight, failed, revision)?;
        state.endings.leases += 1;
    }
    let more = marked.peek().is_some();
    queue.store_at_revision(state, revision)?;
    Ok(Outcome::Advanced { more })
}
