//! Records when the client of a delivery stream starts, resumes and disconnects.
//!
//! When a client crashes, the state machine counts each delivery that the client held as a failed attempt. This must
//! not happen if the client only moves to another host or gateway. A host sees a broken connection in both cases, and
//! tells them apart as follows:
//!
//! - For a `ConsumeItems` stream, the gateway tells the host when the client itself has disconnected.
//! - For a session, the host records a disconnect whenever the session's stream ends. If the client has not crashed, it
//!   resumes the session, and the resume cancels the recorded disconnect.
//!
//! If the gateway stops at the same time as the client, the host never learns that the client crashed. The next client
//! with the same consumer name then receives the same deliveries again, with unchanged attempt numbers.

use conclave_room::operation::RecordStreamEventCommand;
use conclave_room::{Command, ConsumerStreamEvent, Operation, Origin, Outcome, read};
use conclave_room_wire::refusal::refused;
use conclave_types::FeatureLevel;

use crate::faults::{self, Fault};
use crate::queues::consumers::ConsumerId;
use crate::shard::leadership::LeaderState;
use crate::shard::{Shard, broken};

/// Lowest feature level at which all hosts understand the `RecordStreamEventCommand` command.
const LEVEL: FeatureLevel = FeatureLevel(2);

/// Records that a client started or resumed a stream. If the consumer's previous client crashed, this function returns
/// only after each delivery that the crashed client held is recorded as a failed attempt.
pub async fn record_stream_start(
    shard: &Shard,
    leading: &LeaderState,
    id: &ConsumerId,
    is_resumed: bool,
) -> Result<(), Fault> {
    let event = if is_resumed { ConsumerStreamEvent::Resumed } else { ConsumerStreamEvent::Started };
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
        record(leading, &id, ConsumerStreamEvent::Disconnected).await?;
    }
    Ok(())
}

/// Records the restart of a consumer that uses `ReceiveItems` calls instead of a delivery stream.
pub async fn record_consumer_restart(shard: &Shard, leading: &LeaderState, id: &ConsumerId) -> Result<(), Fault> {
    if shard.feature_level() >= LEVEL && holds_deliveries(shard, id)? {
        record(leading, id, ConsumerStreamEvent::Disconnected).await?;
    }
    record_stream_start(shard, leading, id, false).await
}

fn holds_deliveries(shard: &Shard, id: &ConsumerId) -> Result<bool, Fault> {
    let held = read::held_by(&shard.tables(), shard.id(), id.room, &id.queue, &id.name);
    Ok(held.map_err(broken)? > 0)
}

/// Proposes a command that records the stream's start, resumption or disconnect. Applying the command may end leases of
/// the consumer, but only a limited number at a time. Returns true if more leases need processing, in which case the
/// caller must propose the command again.
async fn record(leading: &LeaderState, id: &ConsumerId, event: ConsumerStreamEvent) -> Result<bool, Fault> {
    let ConsumerId { room, queue, participant, name } = id.clone();
    let origin = Origin::Call { participant: participant.clone() };
    let operation = Operation::RecordStreamEventCommand(RecordStreamEventCommand {
        room,
        queue,
        consumer: name,
        participant,
        event,
    });
    match leading.proposer.propose_when_queue_has_space(Command { origin, operation }).await? {
        Outcome::Advanced { more } => Ok(more),
        Outcome::Refused(refusal) => Err(refused(refusal)),
        other => Err(faults::unexpected_outcome("consume", &other)),
    }
}
