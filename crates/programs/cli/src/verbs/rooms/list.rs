//! Implements `conclave rooms list`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::{Client, ClientError};
use conclave_proto::v1;
use conclave_types::limits::MAX_PAGE_SIZE;
use tokio::time::{Instant, sleep};

use super::{check_whole, print_rooms, table};
use crate::flags::{ListRoomsArgs, Output, RoomOrder};
use crate::verbs::events::RECONNECT_FOR;
use crate::verbs::{access_output, print};

const RECONNECT_PAUSE: Duration = Duration::from_millis(500);

pub async fn run(client: &Client, output: Output, arguments: ListRoomsArgs) -> Result<()> {
    let ListRoomsArgs { page_size, prefix, contains, annotations, order, limit, follow: follows } = arguments;
    let order = i32::from(match order {
        None => v1::RoomOrder::Unspecified,
        Some(RoomOrder::Name) => v1::RoomOrder::Name,
        Some(RoomOrder::Id) => v1::RoomOrder::Id,
        Some(RoomOrder::Activity) => v1::RoomOrder::Activity,
    });
    let (name_prefix, name_contains) = (prefix.unwrap_or_default(), contains.unwrap_or_default());
    if follows {
        let page_size = limit.unwrap_or(MAX_PAGE_SIZE);
        ensure!(page_size <= MAX_PAGE_SIZE, "--follow shows at most {MAX_PAGE_SIZE} rooms: lower --limit");
        let request =
            v1::WatchRoomsRequest { page_size, name_prefix, name_contains, annotations, order, ..Default::default() };
        return follow(client, output, request, limit).await;
    }
    let page_size = page_size.min(limit.unwrap_or(page_size));
    let request =
        v1::ListRoomsRequest { page_size, name_prefix, name_contains, annotations, order, ..Default::default() };
    let (rooms, unreachable) = read(client, request, limit).await?;
    print_rooms(output, &rooms)?;
    check_whole(&unreachable)
}

/// Joins the pages. Returns the rooms, and the unreachable shards, which the caller must pass to [`check_whole`].
pub async fn read(
    client: &Client,
    mut request: v1::ListRoomsRequest,
    limit: Option<u32>,
) -> Result<(Vec<v1::Room>, Vec<String>)> {
    request.return_partial_success = true;
    let limit = limit.map_or(usize::MAX, |limit| limit as usize);
    let (mut rooms, mut unreachable, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    loop {
        let page = client.list_rooms(request.clone()).await?;
        rooms.extend(page.rooms);
        unreachable.extend(page.unreachable.into_iter().filter(|shard| seen.insert(shard.clone())));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || rooms.len() >= limit {
            rooms.truncate(limit);
            return Ok((rooms, unreachable));
        }
    }
}

/// Prints the whole list after each change, and resumes a lost stream.
async fn follow(client: &Client, output: Output, request: v1::WatchRoomsRequest, limit: Option<u32>) -> Result<()> {
    let (mut shown, mut lost_at) = (None, None);
    let mut stream = Ok(client.stream(request.clone()).await.map_err(ClientError::from)?);
    loop {
        let next = match &mut stream {
            Ok(stream) => stream.message().await,
            Err(status) => Err(tonic::Status::clone(status)),
        };
        match next.map_err(ClientError::from) {
            Ok(Some(page)) => {
                lost_at = None;
                if shown.as_ref() != Some(&page.rooms) {
                    print_snapshot(output, &page.rooms)?;
                    if limit.is_none() && !page.next_page_token.is_empty() {
                        eprintln!("notice: these are only the first {} rooms", page.rooms.len());
                    }
                    shown = Some(page.rooms);
                }
                continue;
            }
            Err(error)
                if !error.is_transient() || lost_at.get_or_insert_with(Instant::now).elapsed() > RECONNECT_FOR =>
            {
                return Err(error.into());
            }
            Ok(None) | Err(_) => sleep(RECONNECT_PAUSE).await,
        }
        stream = client.stream(request.clone()).await;
    }
}

fn print_snapshot(output: Output, rooms: &[v1::Room]) -> Result<()> {
    let (columns, records) = table(output, rooms);
    let object = |record| access_output::object(&columns, record);
    print::line(&match output {
        Output::Table => print::table(&columns, &records),
        Output::Json => print::json_line(&records.into_iter().map(object).collect()),
    })
}
