//! Lists a host's part of a page of rooms in order. The gateway merges the parts of all hosts.
//!
//! Each led shard names its first rooms after the page token, from its [index](super::index). The host merges these
//! candidates, and reads and filters them in order until the page is full. Only rooms with the prefix are read.

use std::sync::Arc;
use std::time::Duration;

use conclave_auth::{AccessibleRooms, Claims};
use conclave_proto::internal::v1::{ListLedRoomsResponse, PositionedRoom};
use conclave_proto::time::timestamp;
use conclave_proto::v1::{self, RoomOrder};
use conclave_room::read;
use conclave_types::{RoomName, RoomUid, ShardId, Timestamp};
use futures::future::try_join_all;
use tokio::task::coop::consume_budget;

use super::filter::{Filter, MAX_SKIPPED_ROOMS};
use super::{position, summary};
use crate::faults::Fault;
use crate::fields;
use crate::page::Page;
use crate::serving::Serving;
use crate::shard::leadership::LeaderState;
use crate::shard::tables::SnapshotTables;
use crate::shard::{Shard, broken};
use crate::wall_times::convert_response;

/// Time for which a shard without a majority may delay the others. The gateway asks again for a shard that is left out.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// The rooms that a request asks for.
struct Query<'a> {
    claims: &'a Claims,
    prefix: Option<&'a str>,
    order: RoomOrder,
    /// The position of the page token, and the name in it.
    after: (&'a str, &'a str),
    /// Maximum number of candidates from one shard.
    limit: usize,
}

/// A shard whose leadership is confirmed, as it was after its read barrier.
struct Source {
    shard: Arc<Shard>,
    leading: Arc<LeaderState>,
    tables: SnapshotTables,
    /// The first rooms with their positions, in order.
    candidates: Vec<(String, RoomName)>,
    /// Position after which the shard has rooms that are no candidates.
    cut: Option<String>,
}

/// Lists those of `shards` that this host leads.
pub async fn list(
    serving: &Serving,
    claims: &Claims,
    request: &v1::ListRoomsRequest,
    shards: &[u32],
) -> Result<ListLedRoomsResponse, Fault> {
    let mut filter = Filter::new(claims, request)?;
    let order = RoomOrder::try_from(request.order);
    let order = order.map_err(|_| Fault::field_invalid("order", "is not a value of RoomOrder"))?;
    let size = fields::page_size(request.page_size)?;
    let is_filtered = request.problems_only || !request.name_contains.is_empty() || !request.annotations.is_empty();
    let query = Query {
        claims,
        prefix: covered_prefix(&claims.rooms, &request.name_prefix),
        order,
        after: (&request.page_token, position::name_in_token(order, &request.page_token)?),
        limit: size + if is_filtered { MAX_SKIPPED_ROOMS } else { 0 },
    };
    let held = shards.iter().filter_map(|shard| serving.shard(ShardId((*shard).try_into().ok()?)).ok());
    let opened = try_join_all(held.filter(|shard| shard.is_led_here()).map(|shard| Source::open(shard, &query)));
    let sources: Vec<Source> = opened.await?.into_iter().flatten().collect();

    let mut reached = sources.iter().filter_map(|source| source.cut.as_ref()).min();
    let mut candidates: Vec<_> = sources
        .iter()
        .flat_map(|source| source.candidates.iter().map(move |(position, name)| (position, name, source)))
        .filter(|(position, ..)| reached.is_none_or(|cut| *position <= cut))
        .collect();
    candidates.sort_unstable_by_key(|(position, ..)| *position);
    let (mut page, mut examined) = (Page::new(size), None);
    for (position, name, source) in candidates {
        let is_full = page.resources.len() == size || filter.is_exhausted();
        let room = if is_full { None } else { source.select(&query, name, &mut filter).await? };
        if is_full
            || room.is_some_and(|room| !page.add(PositionedRoom { position: position.clone(), room: Some(room) }))
        {
            reached = examined;
            break;
        }
        examined = Some(position);
        consume_budget().await;
    }
    Ok(ListLedRoomsResponse {
        shards: sources.iter().map(|source| source.shard.id().0.into()).collect(),
        rooms: page.resources,
        reached: reached.cloned().unwrap_or_default(),
    })
}

/// Returns the start of the names that have the prefix `wanted` and that `rooms` may cover, if there are any.
pub fn covered_prefix<'a>(rooms: &'a AccessibleRooms, wanted: &'a str) -> Option<&'a str> {
    let covered = crate::pools::feed::prefix(rooms);
    [(wanted, covered), (covered, wanted)].into_iter().find(|(long, short)| long.starts_with(short)).map(|pair| pair.0)
}

impl Source {
    /// Returns `None` if the shard's leadership cannot be confirmed.
    async fn open(shard: Arc<Shard>, query: &Query<'_>) -> Result<Option<Source>, Fault> {
        let Ok(Ok(())) = tokio::time::timeout(BARRIER_TIMEOUT, shard.read_barrier()).await else { return Ok(None) };
        let Ok(leading) = shard.leading() else { return Ok(None) };
        let index = leading.room_names.of(&shard, &query.claims.project).await?;
        let names = query.prefix.map(|prefix| match query.order {
            // One name beyond the limit shows that the shard has more.
            RoomOrder::Unspecified | RoomOrder::Name => {
                index.first(prefix, query.after.1, query.limit + 1 + query.claims.rooms.excluded().len())
            }
            RoomOrder::Activity | RoomOrder::Id => index.first(prefix, "", usize::MAX),
        });
        let tables = shard.snapshot_tables();
        if !shard.is_held() {
            return Ok(None);
        }
        let mut source = Source { shard, leading, tables, candidates: Vec::new(), cut: None };
        // A position shows its room's name, so the rooms that the token excludes get none.
        for name in names.into_iter().flatten().filter(|name| query.claims.covers_room(name)) {
            let position = source.position(query, &name).await?;
            source.candidates.extend(position.filter(|at| at.as_str() > query.after.0).map(|at| (at, name)));
            if source.candidates.len() > 2 * query.limit {
                source.keep_first(query.limit);
            }
            consume_budget().await;
        }
        source.keep_first(query.limit);
        Ok(Some(source))
    }

    fn keep_first(&mut self, limit: usize) {
        self.candidates.sort_unstable();
        if self.candidates.len() > limit {
            self.candidates.truncate(limit);
            self.cut = self.candidates.last().map(|(position, _)| position.clone());
        }
    }

    /// Returns `None` if it finds that the room is gone.
    async fn position(&self, query: &Query<'_>, name: &RoomName) -> Result<Option<String>, Fault> {
        if matches!(query.order, RoomOrder::Unspecified | RoomOrder::Name) {
            return Ok(Some(position::by_name(name)));
        }
        let Some(uid) = self.find(query, name)? else { return Ok(None) };
        Ok(match query.order {
            RoomOrder::Id => self.record(uid)?.as_ref().map(position::by_id),
            _ => Some(position::by_activity(self.leading.time.offset().to_wall(self.activity_time(uid).await?), name)),
        })
    }

    async fn select(
        &self,
        query: &Query<'_>,
        name: &RoomName,
        filter: &mut Filter<'_>,
    ) -> Result<Option<v1::Room>, Fault> {
        let Some(uid) = self.find(query, name)? else { return Ok(None) };
        let Some(record) = self.record(uid)? else { return Ok(None) };
        let Some(mut room) = filter.select(&self.shard, &record).await? else { return Ok(None) };
        if query.order != RoomOrder::Unspecified {
            room.activity_time = Some(timestamp(self.activity_time(uid).await?));
        }
        let response = v1::GetRoomResponse { room: Some(room), revision: 0 };
        Ok(convert_response::<v1::GetRoomRequest>(self.leading.time.offset(), response).room)
    }

    fn find(&self, query: &Query<'_>, name: &RoomName) -> Result<Option<RoomUid>, Fault> {
        let project = &query.claims.project;
        read::find_room(&self.tables, self.shard.id(), conclave_placement::slot(project, name), project, name)
            .map_err(broken)
    }

    fn record(&self, uid: RoomUid) -> Result<Option<conclave_room::RoomRecord>, Fault> {
        read::room(&self.tables, self.shard.id(), uid).map_err(broken)
    }

    /// A room that was last changed by an earlier release has the time of the newest change that it stores.
    async fn activity_time(&self, uid: RoomUid) -> Result<Timestamp, Fault> {
        if let Some(time) = read::activity_time(&self.tables, self.shard.id(), uid).map_err(broken)? {
            return Ok(time);
        }
        let overview = summary::overview(&self.shard, &self.leading, uid).await?;
        Ok(overview.last_activity.max(self.record(uid)?.map(|record| record.update_time)).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_prefix_is_the_longer_of_the_tokens_and_the_requests_if_one_starts_the_other() {
        let rooms: AccessibleRooms = "ada-*".parse().unwrap();
        let listed = ["", "a", "ada-", "ada-x", "adam", "bob-"].map(|wanted| covered_prefix(&rooms, wanted));
        assert_eq!(listed, [Some("ada-"), Some("ada-"), Some("ada-"), Some("ada-x"), None, None]);
    }
}
