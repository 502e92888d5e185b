//! Applies the filters of a listing to one room after another, and limits the work that one page may cause.

use conclave_auth::Claims;
use conclave_proto::methods::Scope;
use conclave_proto::v1;
use conclave_room::RoomRecord;
use conclave_types::limits::MAX_PAGE_BYTES;
use prost::Message;

use super::{room, summary};
use crate::faults::Fault;
use crate::scope::{self, Resource};
use crate::shard::Shard;

/// Maximum number of rooms that the filters may reject before a page ends.
pub const MAX_SKIPPED_ROOMS: usize = 2_000;
/// Number of rooms, queues and documents that summaries may read before a page ends.
const MAX_SUMMARIZED: u64 = 2_000;

pub struct Filter<'a> {
    claims: &'a Claims,
    request: &'a v1::ListRoomsRequest,
    skipped: usize,
    skipped_bytes: usize,
    summarized: u64,
}

impl<'a> Filter<'a> {
    /// Fails if the request is invalid, or the caller may not make it.
    pub fn new(claims: &'a Claims, request: &'a v1::ListRoomsRequest) -> Result<Self, Fault> {
        scope::check(claims, Scope::RoomsList, Resource::Room)?;
        if !request.parent.is_empty() {
            return Err(Fault::field_invalid("parent", "must be empty: rooms belong to the token's project"));
        }
        request.check_filters()?;
        if request.problems_only {
            scope::check_may_list_queues(claims)?;
        }
        Ok(Filter { claims, request, skipped: 0, skipped_bytes: 0, summarized: 0 })
    }

    /// True if the page must end before the next room.
    pub fn is_exhausted(&self) -> bool {
        self.skipped >= MAX_SKIPPED_ROOMS || self.skipped_bytes >= MAX_PAGE_BYTES || self.summarized >= MAX_SUMMARIZED
    }

    /// Returns the room as the listing shows it, or `None` if the listing leaves it out.
    pub async fn select(&mut self, shard: &Shard, record: &RoomRecord) -> Result<Option<v1::Room>, Fault> {
        let Filter { claims, request, .. } = *self;
        let mut room = room(record);
        let mut is_selected = claims.covers_room(&record.name) && request.selects(&room);
        if is_selected && (request.with_summary || request.problems_only) {
            let summary = summary::summarize(shard, claims, record).await?;
            self.summarized += 1 + summary.queue_count + summary.document_count;
            is_selected = !(request.problems_only && summary.problems.is_empty());
            room.summary = Some(summary);
        }
        if !is_selected {
            self.skipped += 1;
            self.skipped_bytes += room.encoded_len();
        }
        Ok(is_selected.then_some(room))
    }
}
