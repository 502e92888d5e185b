//! Reads and lists rooms, computes their etags, and validates room updates.

mod filter;
pub mod index;
pub mod ordered;
mod position;
mod summary;
pub mod watchers;

use conclave_auth::Claims;
use conclave_proto::page::RoomsPage;
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1;
use conclave_room::Operation;
use conclave_room::operation::UpdateRoom;
use conclave_room::{MessageRetention, RoomRecord, RoomState};
use conclave_types::limits::{LOG_AGE_RANGE_MS, MAX_LOG_BYTES_RANGE, MAX_MESSAGES_RANGE};
use conclave_types::{RoomName, RoomUid, ShardId};

pub use self::filter::Filter;
use crate::faults::{self, Fault};
use crate::fields;
use crate::page::Page;
use crate::shard::{Shard, broken};

/// Number of rooms that are read from the store at once while a list page is filled. The number is small, because one
/// room may have half a megabyte of metadata and annotations.
const LIST_STEP: usize = 16;

pub async fn get_room(
    shard: &Shard,
    claims: &Claims,
    uid: RoomUid,
    room_name: &RoomName,
    request: v1::GetRoomRequest,
) -> Result<v1::GetRoomResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let record = shard.room(uid)?.ok_or_else(|| faults::room_not_found(room_name))?;
    let revision = record.revision.0;
    let mut room = room(&record);
    if request.with_summary {
        room.summary = Some(summary::summarize(shard, claims, &record).await?);
    }
    Ok(v1::GetRoomResponse { room: Some(room), revision })
}

/// Lists one page of a project's rooms from one shard. After this shard's last room, the page token points to the next
/// shard.
pub async fn list_rooms(
    shard: &Shard,
    claims: &Claims,
    page: RoomsPage,
    request: &v1::ListRoomsRequest,
    mut filter: Filter<'_>,
    shard_count: u16,
) -> Result<v1::ListRoomsResponse, Fault> {
    shard.read_barrier().await?;
    let project = &claims.project;
    let slots = shard.slots_of(project).await?;
    let mut listed = Page::new(fields::page_size(request.page_size)?);
    let RoomsPage { shard: number, mut after } = page;
    let more = 'listing: loop {
        let step = conclave_room::read::list_rooms(
            &shard.snapshot_tables(),
            shard.id(),
            project,
            &slots,
            after.clone(),
            LIST_STEP,
        )
        .map_err(broken)?;
        for record in &step {
            if filter.is_exhausted() || filter.select(shard, record).await?.is_some_and(|room| !listed.add(room)) {
                break 'listing true;
            }
            after = Some((record.uid.slot, record.name.clone()));
        }
        if step.len() < LIST_STEP {
            break false;
        }
        tokio::task::coop::consume_budget().await;
    };
    let next = match more {
        true => Some(RoomsPage { shard: number, after }),
        false if number.0 + 1 < shard_count => Some(RoomsPage { shard: ShardId(number.0 + 1), after: None }),
        false => None,
    };
    Ok(v1::ListRoomsResponse {
        rooms: listed.resources,
        next_page_token: next.map(|page| page.to_string()).unwrap_or_default(),
        unreachable: Vec::new(),
    })
}

pub fn room(record: &RoomRecord) -> v1::Room {
    let state = match record.state {
        RoomState::Active => v1::room::State::Active,
        RoomState::Deleting | RoomState::Withdrawn => v1::room::State::Deleting,
    };
    v1::Room {
        name: format!("rooms/{}", record.name),
        uid: record.uid.to_string(),
        state: state.into(),
        create_time: Some(timestamp(record.create_time)),
        update_time: Some(timestamp(record.update_time)),
        etag: format_room_etag(record.uid, record.etag),
        metadata: record.metadata.clone(),
        annotations: record.annotations.clone(),
        revision: record.revision.0,
        message_retention: Some(retention(&record.retention)),
        summary: None,
        locked: record.is_locked,
        activity_time: None,
    }
}

fn retention(retention: &MessageRetention) -> v1::MessageRetention {
    v1::MessageRetention {
        max_messages: retention.max_messages,
        max_bytes: retention.max_bytes,
        max_age: retention.max_age_ms.map(duration_of_ms),
    }
}

/// Revision that stands in for a client's etag that cannot match the room. The comparison with this revision always
/// fails, because a room's first revision is 1.
const NEVER_AN_ETAG: u64 = 0;

/// Returns a room's etag, which consists of the room's number and the revision of the room's last update. A room that
/// is recreated under the same name gets a new number, so old etags never match the new room.
pub fn format_room_etag(room: RoomUid, revision: u64) -> String {
    format!("{}-{revision}", room.number.0)
}

/// Parses an etag into the room revision that the request expects. Returns `None` for an empty etag, which matches
/// every revision.
///
/// If the etag belongs to a deleted room with the same name, returns a revision that never matches, so that the state
/// machine refuses the write. This function must not refuse it: the request may be a retry of a write that already
/// succeeded, and only the state machine can recognise a retry.
pub fn etag(room: RoomUid, etag: &str) -> Result<Option<u64>, Fault> {
    if etag.is_empty() {
        return Ok(None);
    }
    let parsed =
        etag.split_once('-').and_then(|(number, revision)| Some((number.parse().ok()?, revision.parse().ok()?)));
    let (number, revision): (u64, u64) =
        parsed.ok_or_else(|| Fault::field_invalid("etag", "is not an etag that a room was given"))?;
    Ok(Some(if number == room.number.0 { revision } else { NEVER_AN_ETAG }))
}

pub fn update_room(room: RoomUid, request: v1::UpdateRoomRequest) -> Result<Operation, Fault> {
    fields::labels("metadata", &request.metadata)?;
    fields::labels("annotations", &request.annotations)?;
    let paths = request.update_mask.map(|mask| mask.paths).unwrap_or_default();
    if let Some(other) = paths.iter().find(|path| !UPDATABLE.contains(&path.as_str())) {
        let rule = format!("names {other:?}; only metadata, annotations and message_retention can be updated");
        return Err(Fault::field_invalid("update_mask", &rule));
    }
    let named = |path: &str| paths.iter().any(|named| named == path);
    let labels = |path: &str| paths.is_empty() || named(path);
    let keeps = named("message_retention") || (paths.is_empty() && request.message_retention.is_some());
    let retention = keeps.then(|| message_retention(request.message_retention.unwrap_or_default())).transpose()?;
    Ok(Operation::UpdateRoom(UpdateRoom {
        room,
        metadata: labels("metadata").then_some(request.metadata),
        annotations: labels("annotations").then_some(request.annotations),
        retention,
        expected_etag: etag(room, &request.etag)?,
    }))
}

/// The fields of a room that an update may replace.
const UPDATABLE: [&str; 3] = ["metadata", "annotations", "message_retention"];

/// Validates a room's message retention settings. Unset fields get their defaults.
fn message_retention(asked: v1::MessageRetention) -> Result<MessageRetention, Fault> {
    let default = MessageRetention::default();
    let max_messages = if asked.max_messages == 0 { default.max_messages } else { asked.max_messages };
    if !MAX_MESSAGES_RANGE.contains(&max_messages) {
        return Err(Fault::field_invalid("message_retention.max_messages", "must be 1 to 10,000,000"));
    }
    let max_bytes = if asked.max_bytes == 0 { default.max_bytes } else { asked.max_bytes };
    if !MAX_LOG_BYTES_RANGE.contains(&max_bytes) {
        return Err(Fault::field_invalid("message_retention.max_bytes", "must be 1 MiB to 16 GiB"));
    }
    let max_age_ms = asked.max_age.map(|age| fields::milliseconds("message_retention.max_age", age)).transpose()?;
    if max_age_ms.is_some_and(|age| !LOG_AGE_RANGE_MS.contains(&age)) {
        return Err(Fault::field_invalid("message_retention.max_age", "must be 1 minute to 10 years"));
    }
    Ok(MessageRetention { max_messages, max_bytes, max_age_ms })
}
