//! Reads the end of a container's log, and keeps it after the container is removed.
//!
//! The project's system room `logs` has a `ServiceLog` under `ROOM_UID/SERVICE/TIME-CONTAINER`. The service is `-` for
//! a container without one.

use std::collections::VecDeque;
use std::time::{Duration, UNIX_EPOCH};

use conclave_backends::{Container, Logs};
use conclave_client::ClientError;
use conclave_edge::{Edge, ServiceContext, Transaction};
use conclave_proto::v1::{self, ErrorReason, ServiceLog};
use conclave_records::{Collection, Store, put, rooms};
use conclave_types::limits::{MAX_COMMIT_WRITES, MAX_PAGE_SIZE};
use futures::TryStreamExt;

use crate::Result;
use crate::engine::Engine;
use crate::error::{at_most, invalid, of_backend};
use crate::name::{ID, Name, ROOM_UID, SERVICE, label, room_of, to_message};
use crate::service::LONGEST_WAIT;

static LOGS: Collection = Collection { segment: "logs", purpose: "logs", noun: "log", limit: u64::MAX };
const NO_SERVICE: &str = "-";
/// Numbers of logs for each service, and for a room's other containers.
const KEPT_LOGS: usize = 8;
const KEPT_OTHER_LOGS: usize = 32;
const KEPT_LINES: u32 = 10_000;
const KEPT_BYTES: usize = 192 << 10;
const KEPT_FOR: Duration = Duration::from_secs(7 * 86_400);

pub async fn read_end(engine: &Engine, key: &str, lines: u32, max_bytes: usize) -> Result<String> {
    let mut chunks = engine.backend.logs(key, Logs { follow: false, tail: Some(lines) }).await.map_err(of_backend)?;
    let mut log = VecDeque::<u8>::new();
    let reading = async {
        while let Some(chunk) = chunks.try_next().await? {
            log.extend(&chunk[..]);
            log.drain(..log.len().saturating_sub(max_bytes));
        }
        Ok(())
    };
    // A program may print faster than the engine reads its log.
    tokio::time::timeout(LONGEST_WAIT, reading).await.unwrap_or(Ok(())).map_err(of_backend)?;
    let text = String::from_utf8_lossy(log.make_contiguous());
    Ok(text[text.ceil_char_boundary(text.len().saturating_sub(max_bytes))..].to_owned())
}

/// Keeps the log of a container that has ended.
pub async fn keep(engine: &Engine, ended: &Container) -> Result<()> {
    let [room, uid, service] = [crate::name::ROOM, ROOM_UID, SERVICE].map(|key| label(ended, key));
    if rooms::find(&engine.edge.own_actor(&ended.project), room, uid).await?.is_none() {
        return Ok(());
    }
    let (service, most) = if service.is_empty() { (NO_SERVICE, KEPT_OTHER_LOGS) } else { (service, KEPT_LOGS) };
    let log = read_end(engine, &ended.id, KEPT_LINES, KEPT_BYTES).await?;
    let store = open(&engine.edge, &ended.project);
    let prefix = format!("{uid}/{service}/");
    let time_ms = ended.create_time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let key = format!("{time_ms:015}-{}", label(ended, ID));
    let mut transaction = Transaction::default();
    let others = Box::pin(store.room.list(&prefix, true, MAX_COMMIT_WRITES)).await?;
    for old in others.iter().rev().filter(|other| other.key != key).skip(most - 1) {
        transaction.delete(&format!("{prefix}{}", old.key));
    }
    put(
        &mut transaction,
        &format!("{prefix}{key}"),
        &ServiceLog { container: Some(to_message(ended)), log },
        Some(KEPT_FOR),
    );
    store.commit(transaction).await.map(drop)
}

/// Answers a read that has failed with the last lines of the kept log, if the container was removed and has one.
pub async fn kept_instead(engine: &Engine, name: &Name, lines: Option<u32>, error: ClientError) -> Result<ServiceLog> {
    if error.reason != Some(ErrorReason::RecordNotFound) {
        return Err(error);
    }
    let room = match rooms::get(&engine.edge.own_actor(&name.project), &name.room).await {
        Err(absent) if absent.reason == Some(ErrorReason::RoomNotFound) => return Err(error),
        found => found?,
    };
    let store = open(&engine.edge, &name.project);
    let prefix = format!("{}/", room.uid);
    let all = Box::pin(store.room.list(&prefix, true, usize::MAX)).await?;
    let own = all.iter().filter_map(|entry| {
        let (time, id) = entry.key.rsplit_once('/')?.1.split_once('-')?;
        (id == name.id).then_some((time, &entry.key))
    });
    let Some((_, key)) = own.max() else { return Err(error) };
    // The key itself comes before all that start with it.
    let mut kept: ServiceLog =
        store.read_page(format!("{prefix}{key}"), 1, String::new()).await?.0.pop().ok_or(error)?;
    let tail = kept.log.split_inclusive('\n').rev().take(lines.map_or(usize::MAX, |lines| lines as usize));
    let start = kept.log.len() - tail.map(str::len).sum::<usize>();
    kept.log.drain(..start);
    Ok(kept)
}

pub async fn list(ctx: ServiceContext, request: v1::ListServiceLogsRequest) -> Result<v1::ListServiceLogsResponse> {
    at_most("page_size", MAX_PAGE_SIZE as usize, request.page_size as usize)?;
    let malformed = || invalid("parent", "must be rooms/{room}/services/{service}");
    let (room, service) = request.parent.split_once("/services/").ok_or_else(malformed)?;
    let prefix = format!("{}/{service}/", rooms::get(&ctx.actor(), &room_of(room)?).await?.uid);
    let (logs, next_page_token) =
        open(&ctx.edge, ctx.project()).read_page(prefix, request.page_size, request.page_token).await?;
    Ok(v1::ListServiceLogsResponse { logs, next_page_token })
}

pub async fn delete_room(edge: &Edge, project: &str, room_uid: &str) -> Result<()> {
    let store = open(edge, project);
    let prefix = format!("{room_uid}/");
    while !store.read_page::<()>(prefix.clone(), 1, String::new()).await?.0.is_empty() {
        let mut transaction = Transaction::default();
        for log in Box::pin(store.room.list(&prefix, true, MAX_COMMIT_WRITES)).await? {
            transaction.delete(&format!("{prefix}{}", log.key));
        }
        store.commit(transaction).await?;
    }
    Ok(())
}

fn open(edge: &Edge, project: &str) -> Store<ServiceLog> {
    Store::open(edge, project, &LOGS)
}
