//! Implements ListRooms. A listing with a prefix or an order is [`ordered`]; any other walks through the shards.
//!
//! A page token holds a shard number and a position among that shard's rooms. When a shard's leader has listed the
//! shard's last room, it returns a token that points to the next shard. The gateway queries one shard first, and then as
//! many shards at once as the page is likely to need. It joins their answers in the order of the shards.
//! If the project has few rooms for each shard, a [`survey`] finds the shards to skip.
//! A shard that is [down](crate::outages) fails the call, unless the caller accepts a page that names it instead.

pub mod ordered;
mod survey;
pub mod watch;

use conclave_proto::methods::{Call as _, Method};
use conclave_proto::page::RoomsPage;
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::unreachable;
use conclave_proto::v1::{ErrorReason, ListRoomsRequest, ListRoomsResponse, WatchRoomsRequest};
use conclave_types::ShardId;
use conclave_types::limits::{DEFAULT_PAGE_SIZE, MAX_PAGE_BYTES, MAX_PAGE_SIZE};
use futures::future::join_all;
use prost::Message;
use tonic::Status;

use crate::frames::{Run, framed};
use crate::unary::{Call, malformed};

/// Maximum number of shards queried for one page of rooms. In a nearly empty cluster, a call would otherwise query
/// every shard while trying to fill its page. At the limit, the caller gets a short page and a next page token.
const SHARDS_PER_PAGE: usize = 128;
/// Maximum number of shards queried at once. Each answer can be as large as a page.
const CONCURRENT_SHARDS: usize = 16;
/// Number of remaining shards from which a survey is cheaper than querying them all.
const MIN_SURVEYED_SHARDS: u16 = 4;

/// Returns one page of rooms.
pub async fn list_rooms(call: &Call<'_>, request: Run) -> Result<ListRoomsResponse, Status> {
    let request = ListRoomsRequest::decode(request.single()).map_err(|_| malformed("not a ListRoomsRequest"))?;
    let page_size = check(&request)?;
    if is_ordered(call, &request)? {
        return Box::pin(ordered::list(call, &request, page_size)).await;
    }
    let map = call.core.router.map().ok_or_else(ApiError::no_leader)?;
    let shards = map.shards.len() as u16;
    let mut page = ListRoomsResponse { next_page_token: request.page_token.clone(), ..Default::default() };
    let (mut bytes, mut asked) = (0, 0);
    let mut empty = None;
    while asked < SHARDS_PER_PAGE {
        let first = RoomsPage::from_page_token(&page.next_page_token)?.shard.0;
        if first >= shards {
            return Err(ApiError::field_invalid("page_token", "must be one that a list returned").into());
        }
        if empty.is_none() && asked > 0 && page.rooms.len() <= asked && shards - first >= MIN_SURVEYED_SHARDS {
            empty = Some(Box::pin(survey::empty_shards(call, &map, first..shards)).await);
        }
        let is_empty = |shard: u16| empty.as_ref().is_some_and(|empty| empty.contains(&shard));
        let width =
            shards_to_fill(page_size, page.rooms.len(), asked).min(shards_to_fill(MAX_PAGE_BYTES, bytes, asked));
        let later = (first + 1..shards).filter(|shard| !is_empty(*shard)).map(start_of);
        let tokens: Vec<_> = [page.next_page_token.clone()].into_iter().chain(later).take(width).collect();
        let wanted = page_size - page.rooms.len();
        let parts = join_all(tokens.iter().map(|token| list_shard(call, &request, token, wanted, shards))).await;
        for (token, part) in tokens.iter().zip(parts) {
            if *token != page.next_page_token {
                // The previous shard has more rooms than one answer could hold or examine.
                return Ok(page);
            }
            let part = part?;
            asked += 1;
            if page.rooms.len() + part.rooms.len() > page_size {
                // Only a host can make a token that points into its shard, so ask it again for fewer rooms.
                break;
            }
            bytes += part.encoded_len();
            if bytes > MAX_PAGE_BYTES && !page.rooms.is_empty() {
                // This shard's rooms would make the page too large. Leave them for the next page.
                return Ok(page);
            }
            page.rooms.extend(part.rooms);
            page.unreachable.extend(part.unreachable);
            page.next_page_token = match part.next_page_token.parse() {
                Ok(RoomsPage { shard, after: None }) => {
                    (shard.0..shards).find(|shard| !is_empty(*shard)).map(start_of).unwrap_or_default()
                }
                _ => part.next_page_token,
            };
            if page.next_page_token.is_empty() || page.rooms.len() == page_size {
                return Ok(page);
            }
        }
    }
    Ok(page)
}

/// Returns the page size of a valid request.
fn check(request: &ListRoomsRequest) -> Result<usize, ApiError> {
    if !request.parent.is_empty() {
        return Err(ApiError::field_invalid("parent", "must be empty: rooms belong to the token's project"));
    }
    let page_size = match request.page_size {
        0 => DEFAULT_PAGE_SIZE,
        size if size <= MAX_PAGE_SIZE => size,
        _ => return Err(ApiError::field_invalid("page_size", "must be 1 to 1000")),
    };
    request.check_filters()?;
    Ok(page_size as usize)
}

/// True if the hosts' indexes serve the request. Fails if only they can, and some host may not have one yet.
fn is_ordered(call: &Call<'_>, request: &ListRoomsRequest) -> Result<bool, ApiError> {
    let method = Method { name: "ListRooms in order or by a token's pattern", ..WatchRoomsRequest::METHOD };
    let available = call.core.levels.check(&method);
    let claims = &call.caller.claims;
    let is_limited = claims.may_list_rooms() && !claims.covers_all_rooms();
    if request.order != 0 || is_limited || request.page_token.starts_with("n.") {
        return available.map(|()| true);
    }
    // A walk that began at an earlier feature level goes on.
    Ok(available.is_ok() && !request.name_prefix.is_empty() && request.page_token.is_empty())
}

/// Returns the page token for the first room of a shard.
fn start_of(shard: u16) -> String {
    RoomsPage { shard: ShardId(shard), after: None }.to_string()
}

/// Estimates the number of further shards that fill `capacity`, given that `asked` shards have filled `used` of it.
fn shards_to_fill(capacity: usize, used: usize, asked: usize) -> usize {
    let estimate = match (asked, used) {
        (0, _) => 1,
        (_, 0) => CONCURRENT_SHARDS,
        _ => capacity.saturating_sub(used) * asked / used,
    };
    estimate.clamp(1, CONCURRENT_SHARDS).min(SHARDS_PER_PAGE - asked)
}

/// Returns up to `wanted` rooms of the shard that `token` points to.
async fn list_shard(
    call: &Call<'_>,
    request: &ListRoomsRequest,
    token: &str,
    wanted: usize,
    shard_count: u16,
) -> Result<ListRoomsResponse, Status> {
    let shard = RoomsPage::from_page_token(token)?.shard;
    let request = ListRoomsRequest { page_size: wanted as u32, page_token: token.to_owned(), ..request.clone() };
    let answer = tokio::select! {
        biased;
        () = call.core.outages.wait_until_down(shard), if request.return_partial_success => {
            let next = Some(shard.0 + 1).filter(|next| *next < shard_count);
            let next_page_token = next.map(start_of).unwrap_or_default();
            let unreachable = unreachable::names([shard.0]);
            return Ok(ListRoomsResponse { rooms: Vec::new(), next_page_token, unreachable });
        }
        answer = call.forward_read_of_project(shard, framed(&request)) => answer,
    };
    let answer = answer.map_err(|status| match reason_of(&status) {
        Some(ErrorReason::NoLeader | ErrorReason::NotLeader) => call.core.outages.refusal().into(),
        _ => status,
    })?;
    Ok(ListRoomsResponse::decode(answer.message()).map_err(|_| ApiError::internal("list rooms"))?)
}
