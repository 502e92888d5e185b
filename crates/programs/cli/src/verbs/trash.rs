//! Implements `conclave trash …`.

mod restore;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::RoomName;
use conclave_types::limits::MAX_PAGE_SIZE;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;

use super::access_output::{self, id, optional, time, word};
use super::rooms;
use crate::flags::{ClientFlags, PurgeTrashArgs, TrashCommand, TrashFilterArgs, TrashKind, TrashSelection};

const ALL_ROOMS: &str = "rooms/-";
const COLUMNS: [&str; 9] =
    ["room", "id", "kind", "path", "branch", "size_bytes", "deleter", "delete_time", "expire_time"];

pub async fn run(flags: &ClientFlags, command: TrashCommand) -> Result<()> {
    let client = flags.connect().await?;
    match command {
        TrashCommand::List { room, filter, limit } => {
            let record = |entry: v1::TrashEntry| {
                vec![
                    json!(id(&entry.room)),
                    json!(entry.id),
                    json!(word(entry.kind().as_str_name())),
                    optional(&entry.path),
                    optional(&entry.branch),
                    json!(entry.size_bytes),
                    json!(entry.deleter),
                    time(entry.delete_time),
                    time(entry.expire_time),
                ]
            };
            let entries = list(&client, parent(room.as_ref()), to_filter(&filter), limit).await?;
            access_output::list(flags.output, &COLUMNS, entries.into_iter().map(record))
        }
        TrashCommand::Restore(arguments) => Box::pin(restore::run(&client, flags.output, arguments)).await,
        TrashCommand::Purge(PurgeTrashArgs { room, selection, .. }) => {
            let mut count = 0;
            for filter in filters(&selection) {
                let request = v1::PurgeTrashRequest { parent: parent(room.as_ref()), filter: Some(filter) };
                count += client.call_with_retries(request).await?.purged_count;
            }
            access_output::one(flags.output, &["purged"], vec![json!(count)])
        }
    }
}

/// Returns the deleted rooms that match `filter` and whose names start with `prefix`, the newest first.
pub(super) async fn deleted_rooms(
    client: &Client,
    prefix: &str,
    filter: v1::TrashFilter,
) -> Result<Vec<v1::TrashEntry>> {
    let filter = v1::TrashFilter { kind: v1::TrashKind::Room.into(), ..filter };
    let mut entries = list(client, parent(None), filter, None).await?;
    entries.retain(|entry| id(&entry.room).starts_with(prefix));
    Ok(entries)
}

async fn list(
    client: &Client,
    parent: String,
    filter: v1::TrashFilter,
    limit: Option<u64>,
) -> Result<Vec<v1::TrashEntry>> {
    let limit = limit.and_then(|limit| u32::try_from(limit).ok()).unwrap_or(u32::MAX);
    let page_size = limit.min(MAX_PAGE_SIZE);
    let pages = client.pages(v1::ListTrashRequest { parent, filter: Some(filter), page_size, ..Default::default() });
    let entries = pages.map_ok(|page| stream::iter(page.entries).map(anyhow::Ok)).err_into::<anyhow::Error>();
    entries.try_flatten().take(limit as usize).try_collect().await
}

fn parent(room: Option<&RoomName>) -> String {
    room.map_or(ALL_ROOMS.to_owned(), rooms::name)
}

/// Returns one filter for each id or range, or one without ids.
fn filters(selection: &TrashSelection) -> Vec<v1::TrashFilter> {
    let filter = to_filter(&selection.filter);
    if selection.ids.is_empty() {
        return vec![filter];
    }
    let mut ids = selection.ids.clone();
    // Of two entries with one path, the newer must come back.
    ids.sort_by_key(|(_, last)| std::cmp::Reverse(last.revision()));
    let narrowed = ids.into_iter().map(|(first, last)| v1::TrashFilter {
        id: first.to_string(),
        last_id: if first == last { String::new() } else { last.to_string() },
        ..filter.clone()
    });
    narrowed.collect()
}

fn to_filter(given: &TrashFilterArgs) -> v1::TrashFilter {
    let TrashFilterArgs { kind, path, prefix, deleter, since } = given.clone();
    let kind = match kind {
        None => v1::TrashKind::Unspecified,
        Some(TrashKind::Room) => v1::TrashKind::Room,
        Some(TrashKind::Document) => v1::TrashKind::Document,
        Some(TrashKind::File) => v1::TrashKind::File,
        Some(TrashKind::Database) => v1::TrashKind::Database,
        Some(TrashKind::Table) => v1::TrashKind::Table,
        Some(TrashKind::Memory) => v1::TrashKind::Memory,
    };
    v1::TrashFilter {
        kind: kind.into(),
        path: path.unwrap_or_default(),
        path_prefix: prefix.unwrap_or_default(),
        deleter: deleter.unwrap_or_default(),
        since_time: since,
        ..Default::default()
    }
}
