//! Records when clients of delivery streams start, resume and disconnect.
//!
//! The state machine counts a client crash as a failed attempt of the client's deliveries. A change of host or gateway
//! must not count as one. To a host both look like a broken connection, so it relies on two signals:
//!
//! - The gateway of a `ConsumeItems` stream reports when the client has disconnected.
//! - The end of a session stream is recorded as a disconnect. A client that is still alive resumes the session, which
//!   cancels that record.
//!
//! If the gateway stops together with the client, the crash is not reported. The next client then receives the
//! deliveries again with the same attempt numbers.

use conclave_room::operation::RecordStreamEvent;
use conclave_room::{Command, Operation, Origin, Outcome, StreamEvent, read};
use conclave_room_wire::refusal::refused;
use conclave_types::FeatureLevel;

use crate::faults::{self, Fault};
use crate::queues::consumers::ConsumerId;
use crate::shard::leadership::LeaderState;
use crate::shard::{Shard, broken};

/// Lowest feature level at which all hosts can apply stream events.
const LEVEL: FeatureLevel = FeatureLevel(2);

/// Records that a client started or resumed a stream. If the consumer's previous client crashed, returns only after
/// each of its deliveries is recorded as a failed attempt.
pub async fn record_stream_start(
    shard: &Shard,
    leading: &LeaderState,
    id: &ConsumerId,
    is_resumed: bool,
) -> Result<(), Fault> {
    let event = if is_resumed { StreamEvent::Resumed } else { StreamEvent::Started };
    while shard.feature_level() >= LEVEL && holds_deliveries(shard, id)? {
        let has_more = record(leading, id, event).await?;
        if !has_more {
            break;
        }
    }
    Ok(())
}

/// Records that the client of a stream disconnected. Does nothing if the consumer has a newer stream.
pub async fn record_disconnect(
    shard: &Shard,
    leading: &LeaderState,
    id: ConsumerId,
    stream: &str,
) -> Result<(), Fault> {
    if shard.feature_level() < LEVEL {
        return Ok(());
    }
    if let Some(placeholder) = leading.consumers.replace(id.clone(), stream) {
        let _guard = placeholder.alone().await;
        record(leading, &id, StreamEvent::Disconnected).await?;
    }
    Ok(())
}

/// Records that a consumer that uses unary receives, rather than a delivery stream, has restarted.
pub async fn record_restart(shard: &Shard, leading: &LeaderState, id: &ConsumerId) -> Result<(), Fault> {
    if shard.feature_level() >= LEVEL && holds_deliveries(shard, id)? {
        record(leading, id, StreamEvent::Disconnected).await?;
    }
    record_stream_start(shard, leading, id, false).await
}

fn holds_deliveries(shard: &Shard, id: &ConsumerId) -> Result<bool, Fault> {
    let held = read::held_by(&shard.tables(), shard.group_id(), id.room, &id.queue, &id.name);
    Ok(held.map_err(broken)? > 0)
}

/// Proposes the stream event. Returns true if it must be proposed again, because the consumer holds more leases than
/// one command can end.
async fn record(leading: &LeaderState, id: &ConsumerId, event: StreamEvent) -> Result<bool, Fault> {
    let ConsumerId { room, queue, participant, name } = id.clone();
    let origin = Origin::Call { participant: participant.clone() };
    let operation = Operation::RecordStreamEvent(RecordStreamEvent { room, queue, consumer: name, participant, event });
    match leading.proposer.propose_when_ready(Command { origin, operation }).await? {
        Outcome::Advanced { more } => Ok(more),
        Outcome::Refused(refusal) => Err(refused(refusal)),
        other => Err(faults::unexpected_outcome("consume", &other)),
    }
}
