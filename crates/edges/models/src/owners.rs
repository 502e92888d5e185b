//! Lets a project name only those of the provider's responses, items, containers and files that were stored for it.
//!
//! The cluster's system rooms `model-ids-N` have an expiring entry `ids/HASH/OWNER` for each id that an answer has
//! introduced. An id without an entry passes only if it loads nothing, because a client may have made it up.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::history::{History, Log};
use conclave_edge::{Edge, Room, Transaction};
use conclave_proto::v1::{GetRoomRequest, ListEntriesRequest};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::sleep;
use xxhash_rust::xxh3::xxh3_128;

use crate::ledger;

static HISTORY: History = History { trim: |room| room.drop_oldest(&[Log::Hashed("ids/")]), max_bytes: None };
/// It decides where stored entries lie, so it must never change.
const ROOMS: u128 = 8;
/// OpenAI keeps a response for 30 days, and Anthropic a container.
const KEPT_FOR: Duration = Duration::from_hours(366 * 24);
const CONCURRENT_READS: usize = 32;
/// Pauses between the looks for an entry that may be on its way.
const PAUSES: [Duration; 3] = [Duration::from_millis(50), Duration::from_millis(250), Duration::from_secs(1)];

/// Returns an id that only other projects have, or one of `loaded` that this project lacks.
pub async fn find_foreign(
    edge: &Edge,
    project: &str,
    ids: BTreeSet<String>,
    loaded: &BTreeSet<String>,
) -> Result<Option<String>, ClientError> {
    if ids.is_empty() {
        return Ok(None);
    }
    let owner = &owner(edge, project).await?;
    let foreign = move |id: String| async move {
        let (room, prefix) = place(edge, &id);
        let own = format!("{prefix}{owner}");
        let is_foreign = if loaded.contains(&id) {
            !appears(&room, &own).await?
        } else {
            let request = ListEntriesRequest { parent: room.path(), prefix, page_size: 1, ..Default::default() };
            // Simple servers give the same id to several projects.
            room.call(request).await?.entries.iter().any(|entry| entry.key != own) && room.entry(&own).await?.is_none()
        };
        Ok::<_, ClientError>(is_foreign.then_some(id))
    };
    let mut verdicts = stream::iter(ids).map(foreign).buffer_unordered(CONCURRENT_READS);
    while let Some(verdict) = verdicts.try_next().await? {
        if verdict.is_some() {
            return Ok(verdict);
        }
    }
    Ok(None)
}

/// True if the entry exists, or does soon: a client can name an id of a stream before that id is recorded.
async fn appears(room: &Room, key: &str) -> Result<bool, ClientError> {
    for pause in PAUSES {
        if room.entry(key).await?.is_some() {
            return Ok(true);
        }
        sleep(pause).await;
    }
    Ok(room.entry(key).await?.is_some())
}

pub async fn record(edge: Edge, project: String, ids: Vec<String>) {
    let store = async {
        let owner = ledger::persist(|| owner(&edge, &project)).await?;
        for id in &ids {
            let (room, prefix) = place(&edge, id);
            let mut transaction = Transaction::default();
            transaction.put_with_ttl(&format!("{prefix}{owner}"), &(), KEPT_FOR);
            ledger::commit_once(&room, transaction).await?;
        }
        Ok::<(), ClientError>(())
    };
    if let Err(error) = Box::pin(store).await {
        tracing::warn!(project, %error, "the owner of a model's answer was not stored");
    }
}

/// Returns a text that no other project has, not even a later one of the same name.
async fn owner(edge: &Edge, project: &str) -> Result<String, ClientError> {
    let room = ledger::room(edge, project);
    Ok(room.call(GetRoomRequest { name: room.path(), ..Default::default() }).await?.room.unwrap_or_default().uid)
}

fn place(edge: &Edge, id: &str) -> (Room, String) {
    let hash = xxh3_128(id.trim().to_ascii_lowercase().as_bytes());
    (edge.cluster_room(&format!("model-ids-{}", hash % ROOMS)).with_history(&HISTORY), format!("ids/{hash:032x}/"))
}
