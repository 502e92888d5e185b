//! Reads: each makes sure that it is fresh enough, then reads the tables.

use std::sync::Arc;

use conclave_proto::page::RoomsPage;
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1;
use conclave_proto::v1::server_frame::Body;
use conclave_room::{MessageRetention, RoomRecord, RoomState};
use conclave_types::{ProjectId, RoomName, RoomUid, ShardId};

use crate::faults::{self, Fault};
use crate::fields;
use crate::page::Page;
use crate::shard::{Shard, broken};

/// Rooms read at once while a page is gathered: each may have half a megabyte of labels.
const LIST_STEP: usize = 16;

/// The room that a read is about.
#[derive(Debug, Clone)]
pub struct InRoom {
    pub uid: RoomUid,
    pub name: RoomName,
}

pub async fn get_room(shard: Arc<Shard>, at: InRoom, request: v1::GetRoomRequest) -> Result<Body, Fault> {
    shard.ready_to_read(request.consistency).await?;
    let record = shard.room(at.uid)?.ok_or_else(|| faults::room_not_found(&at.name))?;
    let revision = record.revision.0;
    Ok(Body::GetRoom(Box::new(v1::GetRoomResponse { room: Some(room(&record)), revision })))
}

/// One shard's part of a project's rooms. The next page is in the next shard when this one has no more.
pub async fn list_rooms(
    shard: Arc<Shard>,
    project: &ProjectId,
    page: RoomsPage,
    page_size: u32,
    shard_count: u16,
) -> Result<v1::ListRoomsResponse, Fault> {
    shard.read_barrier().await?;
    let mut listed = Page::new(fields::page_size(page_size)?);
    let RoomsPage { shard: number, mut after } = page;
    let more = 'listing: loop {
        let step =
            conclave_room::read::list_rooms(&shard.tables(), shard.group_id(), project, after.clone(), LIST_STEP)
                .map_err(broken)?;
        for record in &step {
            if !listed.add(room(record)) {
                break 'listing true;
            }
            after = Some((record.uid.slot, record.name.clone()));
        }
        if step.len() < LIST_STEP {
            break false;
        }
    };
    let next = match more {
        true => Some(RoomsPage { shard: number, after }),
        false if number.0 + 1 < shard_count => Some(RoomsPage { shard: ShardId(number.0 + 1), after: None }),
        false => None,
    };
    Ok(v1::ListRoomsResponse {
        rooms: listed.resources,
        next_page_token: next.map(|page| page.to_string()).unwrap_or_default(),
    })
}

pub fn room(record: &RoomRecord) -> v1::Room {
    let state = match record.state {
        RoomState::Active => v1::room::State::Active,
        RoomState::Deleting => v1::room::State::Deleting,
    };
    v1::Room {
        name: format!("rooms/{}", record.name),
        uid: record.uid.to_string(),
        state: state.into(),
        create_time: Some(timestamp(record.create_time)),
        update_time: Some(timestamp(record.update_time)),
        etag: fields::etag_of(record.uid, record.etag),
        metadata: record.metadata.clone(),
        annotations: record.annotations.clone(),
        revision: record.revision.0,
        message_retention: Some(retention(&record.retention)),
    }
}

fn retention(retention: &MessageRetention) -> v1::MessageRetention {
    v1::MessageRetention {
        max_messages: retention.max_messages,
        max_bytes: retention.max_bytes,
        max_age: retention.max_age_ms.map(duration_of_ms),
    }
}
