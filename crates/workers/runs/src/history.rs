//! Drops a project's oldest runs when its records fill their room.

use conclave_edge::history::{History, Log};
use conclave_edge::{Room, Stored};
use conclave_proto::v1::ListEntriesRequest;
use conclave_records::Result;
use futures::future::try_join_all;

use crate::records::{ALL_PREFIX, Run, events_prefix};

pub static HISTORY: History = History { trim: |room| Box::pin(trim(room)), max_bytes: None };
/// Half of so many runs fit one commit.
const PAGE_SIZE: u32 = 128;

async fn trim(room: &Room) -> Result<()> {
    let mut request = ListEntriesRequest {
        parent: room.path(),
        prefix: ALL_PREFIX.into(),
        page_size: PAGE_SIZE,
        reverse: true,
        ..Default::default()
    };
    loop {
        let page = room.call(request.clone()).await?;
        let runs = page.entries.iter().filter_map(Stored::<Run>::decode).map(|stored| stored.value);
        let mut ended: Vec<Run> = runs.filter(|run| run.end_ms.is_some()).collect();
        ended.truncate(ended.len().div_ceil(2));
        if !ended.is_empty() {
            try_join_all(ended.iter().map(|run| room.delete_prefix(events_prefix(&run.id)))).await?;
            return room.delete_keys(ended.iter().flat_map(Run::list_keys).collect()).await;
        }
        if page.next_page_token.is_empty() {
            return room.drop_oldest(&[Log::NewestFirst("events/")]).await;
        }
        request.page_token = page.next_page_token;
    }
}
