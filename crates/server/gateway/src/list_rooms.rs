//! Implements ListRooms, the only call that queries every shard.
//!
//! The gateway queries the shards one after another. A page token holds a shard number and a position among that
//! shard's rooms. Both shard leaders and gateways can decode the token. When a shard's leader has listed the shard's
//! last room, it returns a token that points to the next shard. The gateway keeps querying until the page has the
//! requested number of rooms or reaches the message size limit.

use conclave_proto::page::RoomsPage;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ListRoomsRequest, ListRoomsResponse};
use conclave_types::limits::{DEFAULT_PAGE_SIZE, MAX_PAGE_BYTES, MAX_PAGE_SIZE};
use prost::Message;
use tonic::Status;

use crate::frames::{Run, framed};
use crate::unary::{Call, malformed};

/// Maximum number of shards queried for one page of rooms. In a nearly empty cluster, a call would otherwise query
/// every shard while trying to fill its page. At the limit, the caller gets a short page and a next page token.
const SHARDS_PER_PAGE: usize = 128;

/// Returns one page of rooms.
pub async fn list_rooms(call: &Call<'_>, request: Run) -> Result<ListRoomsResponse, Status> {
    let request = ListRoomsRequest::decode(request.single()).map_err(|_| malformed("not a ListRoomsRequest"))?;
    if !request.parent.is_empty() {
        return Err(ApiError::field_invalid("parent", "must be empty: rooms belong to the token's project").into());
    }
    let page_size = match request.page_size {
        0 => DEFAULT_PAGE_SIZE,
        size if size <= MAX_PAGE_SIZE => size,
        _ => return Err(ApiError::field_invalid("page_size", "must be 1 to 1000").into()),
    };
    let shards = call.core.router.map().ok_or_else(ApiError::no_leader)?.shards.len();
    let mut token = request.page_token;
    let mut page = ListRoomsResponse::default();
    let mut bytes = 0;
    for _ in 0..SHARDS_PER_PAGE {
        let shard = RoomsPage::from_page_token(&token)?.shard;
        if usize::from(shard.0) >= shards {
            return Err(ApiError::field_invalid("page_token", "must be one that a list returned").into());
        }
        let wanted = page_size.saturating_sub(page.rooms.len() as u32);
        let part = ListRoomsRequest { parent: String::new(), page_size: wanted, page_token: token.clone() };
        let answer = call.forward_read_to_shard(shard, framed(&part)).await?;
        bytes += answer.message().len();
        if bytes > MAX_PAGE_BYTES && !page.rooms.is_empty() {
            // This shard's rooms would make the page too large. Leave them for the next page.
            break;
        }
        let part = ListRoomsResponse::decode(answer.message()).map_err(|_| ApiError::internal("list rooms"))?;
        page.rooms.extend(part.rooms);
        token = part.next_page_token;
        if token.is_empty() || page.rooms.len() >= page_size as usize {
            break;
        }
    }
    page.next_page_token = token;
    Ok(page)
}
