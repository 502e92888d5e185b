//! Handler of `OutboxService`.

use std::sync::Arc;
use std::time::Duration;

use conclave_auth::{AccessibleRooms, Claims};
use conclave_proto::methods::Call;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_room::operation::UpdateOutbox;
use conclave_room::{Command, Origin, OutboxEvent, TableError, read};
use conclave_types::ShardId;
use conclave_types::limits::{DEFAULT_LEASE_MS, LEASE_RANGE_MS, MAX_RECEIVE_WAIT_MS};
use conclave_types::system::MAX_OUTBOX_BATCH;
use prost::Message;
use tokio::time::{Instant, sleep_until};

use super::calls::Unary;
use crate::faults::Fault;
use crate::fields;
use crate::outbox::Lease;
use crate::serving::Serving;
use crate::shard::leadership::LeaderState;
use crate::shard::tables::SnapshotTables;
use crate::shard::{Shard, broken};
use crate::wall_times::convert_response;

/// Size from which on a batch takes no further event.
const FULL_BATCH_BYTES: usize = 1 << 20;

impl Unary for v1::ReceiveOutboxEventsRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::ReceiveOutboxEventsResponse, Fault> {
        if claims.rooms != AccessibleRooms::System {
            return Err(Fault::scope_missing("system"));
        }
        let (wait, lease) = durations(&self)?;
        let shard = serving.shard(ShardId::from_resource_name(&self.parent)?)?;
        let leading = shard.leading()?;
        if shard.feature_level() < Self::METHOD.feature_level {
            return Err(Fault::not_yet_available(&Self::METHOD, &[]));
        }
        let handled = stored_number(&shard, &self.handled_through)?;
        if handled.is_some() || !is_followed(&shard)? {
            let presence = leading.presence.outbox.take_presence();
            update(&shard, &leading, UpdateOutbox { handled: handled.unwrap_or(0), presence }).await?;
        }
        let events = wait_for_batch(&shard, &leading, Instant::now() + wait, lease).await?;
        Ok(convert_response::<Self>(leading.time.offset(), v1::ReceiveOutboxEventsResponse { events }))
    }
}

/// The result of an attempt to lease the oldest events.
enum Batch {
    Events(Vec<v1::OutboxEvent>),
    LeasedUntil(Instant),
    Empty,
}

async fn wait_for_batch(
    shard: &Shard,
    leading: &LeaderState,
    deadline: Instant,
    lease: Duration,
) -> Result<Vec<v1::OutboxEvent>, Fault> {
    let outbox = &leading.presence.outbox;
    loop {
        // Created before the read, so that no later event is missed.
        let ready = outbox.ready.notified();
        let next_attempt = match lease_batch(shard, leading, lease).map_err(broken)? {
            Batch::Events(events) => return Ok(events),
            Batch::LeasedUntil(end) => end.min(deadline),
            Batch::Empty => {
                let presence = outbox.take_presence();
                if !presence.is_empty() {
                    update(shard, leading, UpdateOutbox { handled: 0, presence }).await?;
                    continue;
                }
                deadline
            }
        };
        if Instant::now() >= deadline {
            return Ok(Vec::new());
        }
        tokio::select! {
            () = leading.ended.cancelled() => return Err(shard.not_leader_error()),
            () = ready => {}
            () = sleep_until(next_attempt) => {}
        }
    }
}

fn lease_batch(shard: &Shard, leading: &LeaderState, duration: Duration) -> Result<Batch, TableError> {
    let mut lease = leading.presence.outbox.lease.lock();
    let tables = shard.snapshot_tables();
    let handled = read::outbox_header(&tables, shard.id())?.handled;
    if let Some(held) = lease.as_ref().filter(|held| held.last > handled && held.end > Instant::now()) {
        return Ok(Batch::LeasedUntil(held.end));
    }
    let mut events = Vec::new();
    let mut bytes = 0;
    while events.len() < MAX_OUTBOX_BATCH && bytes < FULL_BATCH_BYTES {
        let number = handled + 1 + events.len() as u64;
        let Some(stored) = read::outbox_event(&tables, shard.id(), number)? else { break };
        let event = describe(shard, &tables, number, stored)?;
        bytes += event.encoded_len();
        events.push(event);
    }
    *lease = Some(Lease { last: handled + events.len() as u64, end: Instant::now() + duration });
    Ok(if events.is_empty() { Batch::Empty } else { Batch::Events(events) })
}

fn describe(
    shard: &Shard,
    tables: &SnapshotTables,
    number: u64,
    stored: OutboxEvent,
) -> Result<v1::OutboxEvent, TableError> {
    let mut event = v1::OutboxEvent {
        id: event_id(shard, number, &stored),
        r#type: stored.kind,
        time: Some(timestamp(stored.time)),
        participant: stored.participant.map(|name| name.to_string()).unwrap_or_default(),
        data: stored.data,
        ..Default::default()
    };
    if let Some(uid) = stored.room {
        let room = read::outbox_room(tables, shard.id(), uid)?;
        event.project = room.project.to_string();
        event.room = room.name.to_string();
        event.room_uid = uid.to_string();
    }
    Ok(event)
}

/// Returns an id that sorts in the outbox's order. It contains the time, because numbers can repeat after a recovery.
fn event_id(shard: &Shard, number: u64, event: &OutboxEvent) -> String {
    format!("{}-{:012x}-{number:012x}", shard.id().0, event.time.0)
}

/// Returns the number of the event with this id, if that event is still stored.
fn stored_number(shard: &Shard, id: &str) -> Result<Option<u64>, Fault> {
    if id.is_empty() {
        return Ok(None);
    }
    let number = id.rsplit_once('-').and_then(|(_, number)| u64::from_str_radix(number, 16).ok());
    let number = number.ok_or_else(|| Fault::field_invalid("handled_through", "must be the id of an event"))?;
    let stored = read::outbox_event(&shard.tables(), shard.id(), number).map_err(broken)?;
    Ok(stored.filter(|event| event_id(shard, number, event) == id).map(|_| number))
}

fn is_followed(shard: &Shard) -> Result<bool, Fault> {
    Ok(read::outbox_header(&shard.tables(), shard.id()).map_err(broken)?.is_followed)
}

async fn update(shard: &Shard, leading: &LeaderState, operation: UpdateOutbox) -> Result<(), Fault> {
    let command = Command { origin: Origin::Host, operation: operation.into() };
    leading.proposer.propose_when_queue_has_space(command).await.map(drop).map_err(|failure| shard.unproposed(failure))
}

/// Returns the request's wait and lease.
fn durations(request: &v1::ReceiveOutboxEventsRequest) -> Result<(Duration, Duration), Fault> {
    let wait_ms = request.wait.map_or(Ok(0), |wait| fields::milliseconds("wait", wait))?;
    if wait_ms > MAX_RECEIVE_WAIT_MS {
        return Err(Fault::field_invalid("wait", "must be 0 to 60 seconds"));
    }
    let lease_ms = request.lease.map_or(Ok(DEFAULT_LEASE_MS), |lease| fields::milliseconds("lease", lease))?;
    if !LEASE_RANGE_MS.contains(&lease_ms) {
        return Err(Fault::field_invalid("lease", "must be 1 second to 12 hours"));
    }
    Ok((Duration::from_millis(wait_ms), Duration::from_millis(lease_ms)))
}
