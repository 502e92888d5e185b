//! Lists rooms: by continuation tokens for new clients, and by offset in the order of names for old ones.

use std::collections::BTreeMap;

use conclave_proto::v1::{ListRoomsRequest, ListRoomsResponse};
use serde_json::{Value, json};

use super::rooms::describe;
use super::{Failure, Request, Result};
use crate::aliases::name_of;

/// Maximum offset. The rooms before the offset are kept in memory, because the cluster does not sort rooms by name.
const MAX_OFFSET: usize = 10_000;
/// Maximum number of native pages that one request reads.
const MAX_PAGES: usize = 1_000;
const SCAN_PAGE_SIZE: usize = 1_000;

pub async fn list(request: &Request) -> Result<Value> {
    let size = request.page_size(100)?;
    match request.number("offset", 0..=MAX_OFFSET)? {
        Some(offset) => by_offset(request, offset, size).await,
        None => by_token(request, size).await,
    }
}

/// Fills the page, because the SDKs' `list_rooms` reads only one.
async fn by_token(request: &Request, size: usize) -> Result<Value> {
    let (mut rooms, mut token) = (Vec::new(), request.page_token());
    for _ in 0..MAX_PAGES {
        let page = read(request, token, size - rooms.len()).await?;
        rooms.extend(page.rooms.into_iter().map(describe));
        token = page.next_page_token;
        if token.is_empty() || rooms.len() >= size {
            break;
        }
    }
    Ok(json!({"total": rooms.len(), "rooms": rooms, "continuation_token": (!token.is_empty()).then_some(token)}))
}

async fn by_offset(request: &Request, offset: usize, size: usize) -> Result<Value> {
    let by_time = match request.query("order_by").as_deref() {
        None | Some("room_name" | "name") => false,
        Some("created_at") => true,
        Some(_) => return Err(Failure::invalid("order_by must be room_name or created_at")),
    };
    let (mut first, mut total, mut token) = (BTreeMap::new(), 0, String::new());
    for _ in 0..MAX_PAGES {
        let page = read(request, token, SCAN_PAGE_SIZE).await?;
        total += page.rooms.len();
        for room in page.rooms {
            let time = room.create_time.filter(|_| by_time).map(|time| (time.seconds, time.nanos));
            first.insert((time, name_of(&room), room.uid.clone()), room);
            if first.len() > offset + size {
                first.pop_last();
            }
        }
        token = page.next_page_token;
        if token.is_empty() {
            let rooms: Vec<Value> = first.into_values().skip(offset).map(describe).collect();
            return Ok(json!({"rooms": rooms, "total": total}));
        }
    }
    Err(Failure::invalid("the project has too many rooms for offset: use page_size and continuation_token"))
}

/// Reads a native page, and keeps the rooms whose MeshAgent name contains the query's `filter`.
async fn read(request: &Request, page_token: String, size: usize) -> Result<ListRoomsResponse> {
    let listing = ListRoomsRequest { page_size: size as u32, page_token, ..Default::default() };
    let mut page = request.actor().call(listing).await?;
    if let Some(filter) = request.query("filter").map(|filter| filter.to_lowercase()) {
        page.rooms.retain(|room| name_of(room).to_lowercase().contains(&filter));
    }
    Ok(page)
}
