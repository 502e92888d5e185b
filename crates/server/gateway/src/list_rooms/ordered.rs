//! Lists rooms by prefix or in order: asks each host for the first rooms of the shards that it leads, and merges them.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_proto::internal::v1::{ListLedRoomsRequest, ListLedRoomsResponse};
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::unreachable;
use conclave_proto::v1::{ErrorReason, ListRoomsRequest, ListRoomsResponse};
use conclave_types::limits::MAX_PAGE_BYTES;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use prost::Message;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use crate::frames::framed;
use crate::routing::ShardHost;
use crate::unary::{Call, RETRY_TIMEOUT};

const PATH: &str = "/conclave.internal.v1.DirectoryService/ListLedRooms";
/// Pause before a host is asked again.
pub const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Returns one page of up to `size` rooms.
pub async fn list(call: &Call<'_>, request: &ListRoomsRequest, size: usize) -> Result<ListRoomsResponse, Status> {
    let (parts, skipped) = gather(&Call { path: PATH, onward: call.onward.clone(), ..*call }, request).await?;
    Ok(ListRoomsResponse { unreachable: unreachable::names(skipped), ..merge(parts, size) })
}

/// True if asking again, or asking another host, cannot help.
pub fn is_final(status: &Status) -> bool {
    matches!(status.code(), Code::InvalidArgument | Code::PermissionDenied)
        || matches!(reason_of(status), Some(ErrorReason::TokenExpired | ErrorReason::RecordLimit))
}

/// Asks hosts until their answers cover each shard once. Also returns the shards that are down, and skipped.
async fn gather(
    call: &Call<'_>,
    request: &ListRoomsRequest,
) -> Result<(Vec<ListLedRoomsResponse>, BTreeSet<u16>), Status> {
    let map = || call.core.router.map().ok_or_else(ApiError::no_leader);
    let mut missing: BTreeSet<u16> = (0..map()?.shards.len() as u16).collect();
    let give_up = Instant::now() + call.time_left().unwrap_or(RETRY_TIMEOUT);
    let (mut parts, mut busy, mut answers) = (Vec::new(), BTreeSet::new(), FuturesUnordered::new());
    let mut refusal = None;
    while Instant::now() < give_up {
        let map = map()?;
        // A silent host stays busy, and does not keep the others from being asked again.
        for host in missing.iter().filter_map(|shard| map.shards.get(usize::from(*shard))).flatten() {
            if busy.insert(host.node) {
                let shards = missing.iter().copied().map(u32::from).collect();
                let (host, asked) = (host.clone(), ListLedRoomsRequest { listing: Some(request.clone()), shards });
                answers.push(async move { (host.node, ask(call, &host, asked).await) });
            }
        }
        let next_round = give_up.min(Instant::now() + RETRY_PAUSE);
        while let Ok(Some((host, answer))) = timeout_at(next_round, answers.next()).await {
            busy.remove(&host);
            match answer {
                // A shard whose leader has just changed can be in two answers.
                Ok(part) if part.shards.iter().all(|shard| missing.contains(&(*shard as u16))) => {
                    missing.retain(|shard| !part.shards.contains(&u32::from(*shard)));
                    parts.push(part);
                }
                Err(Some(status)) if is_final(&status) => return Err(status),
                Err(Some(status)) if status.code() != Code::Unavailable => refusal = Some(status),
                Ok(_) | Err(_) => {}
            }
            if missing.is_empty() {
                return Ok((parts, missing));
            }
        }
        if request.return_partial_success && missing.is_subset(&call.core.outages.down().into_iter().collect()) {
            return Ok((parts, missing));
        }
        tokio::time::sleep_until(next_round).await;
    }
    Err(refusal.unwrap_or_else(|| call.core.outages.refusal().into()))
}

async fn ask(
    call: &Call<'_>,
    host: &ShardHost,
    request: ListLedRoomsRequest,
) -> Result<ListLedRoomsResponse, Option<Status>> {
    let answer = call.attempt_in_turn(host, framed(&request)).await?;
    ListLedRoomsResponse::decode(answer.message()).map_err(|_| Some(ApiError::internal("list rooms").into()))
}

/// A page ends at the earliest position that a host has reached, because that host may have rooms right after it.
fn merge(parts: Vec<ListLedRoomsResponse>, size: usize) -> ListRoomsResponse {
    let reached = parts.iter().map(|part| &part.reached).filter(|reached| !reached.is_empty()).min().cloned();
    let mut rooms: Vec<_> = parts.into_iter().flat_map(|part| part.rooms).collect();
    rooms.retain(|room| reached.as_ref().is_none_or(|reached| room.position <= *reached));
    rooms.sort_unstable_by(|one, other| one.position.cmp(&other.position));
    let (mut page, mut bytes) = (ListRoomsResponse::default(), 0);
    for room in rooms {
        bytes += room.encoded_len();
        if page.rooms.len() == size || (bytes > MAX_PAGE_BYTES && !page.rooms.is_empty()) {
            return page;
        }
        page.next_page_token = room.position;
        page.rooms.extend(room.room);
    }
    ListRoomsResponse { next_page_token: reached.unwrap_or_default(), ..page }
}

#[cfg(test)]
mod tests {
    use conclave_proto::internal::v1::PositionedRoom;
    use conclave_proto::v1::Room;

    use super::*;

    fn part(names: &str, reached: &str) -> ListLedRoomsResponse {
        let room = |name: char| PositionedRoom {
            position: name.into(),
            room: Some(Room { name: name.into(), ..Default::default() }),
        };
        ListLedRoomsResponse { shards: Vec::new(), rooms: names.chars().map(room).collect(), reached: reached.into() }
    }

    #[test]
    fn page_ends_when_it_is_full_or_where_a_host_has_stopped() {
        let rows = [
            ([part("ad", ""), part("bc", "")], 4, ("abcd", "")),
            ([part("ad", ""), part("bc", "")], 3, ("abc", "c")),
            ([part("ae", ""), part("b", "d")], 9, ("ab", "d")),
            ([part("e", "f"), part("", "d")], 9, ("", "d")),
        ];
        for (parts, size, expected) in rows {
            let page = merge(parts.into(), size);
            let names: String = page.rooms.into_iter().map(|room| room.name).collect();
            assert_eq!((names.as_str(), page.next_page_token.as_str()), expected);
        }
    }
}
