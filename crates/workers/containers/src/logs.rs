//! Reads the end of a container's log, and keeps that of a service after its container is removed.
//!
//! The project's system room `logs` has a `ServiceLog` under `ROOM_UID/SERVICE/TIME-CONTAINER`.

use std::collections::VecDeque;
use std::time::{Duration, UNIX_EPOCH};

use conclave_backends::{Container, Logs};
use conclave_edge::{Edge, ServiceContext, Transaction};
use conclave_proto::v1::{self, ServiceLog};
use conclave_records::{Collection, Store, put, rooms};
use conclave_types::limits::{MAX_COMMIT_WRITES, MAX_PAGE_SIZE};
use futures::TryStreamExt;

use crate::Result;
use crate::engine::Engine;
use crate::error::{at_most, invalid, of_backend};
use crate::name::{ID, ROOM_UID, SERVICE, label, room_of, to_message};
use crate::service::LONGEST_WAIT;

static LOGS: Collection = Collection { segment: "logs", purpose: "logs", noun: "log", limit: u64::MAX };
const KEPT_LOGS: usize = 8;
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

/// Keeps the log of a service's container, which has ended. `loss` describes files that did not reach the room.
pub async fn keep(engine: &Engine, container: &Container, loss: Option<String>) -> Result<()> {
    let [room, uid, service] = [crate::name::ROOM, ROOM_UID, SERVICE].map(|key| label(container, key));
    if service.is_empty() || rooms::find(&engine.edge.own_actor(&container.project), room, uid).await?.is_none() {
        return Ok(());
    }
    let mut ended = engine.backend.inspect(&container.id).await.map_err(of_backend)?;
    ended.exit_reason = loss.or(ended.exit_reason);
    let log = read_end(engine, &container.id, KEPT_LINES, KEPT_BYTES).await?;
    let store = open(&engine.edge, &container.project);
    let prefix = format!("{uid}/{service}/");
    let time_ms = ended.create_time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let key = format!("{time_ms:015}-{}", label(container, ID));
    let mut transaction = Transaction::default();
    let others = Box::pin(store.room.list(&prefix, true, MAX_COMMIT_WRITES)).await?;
    for old in others.iter().rev().filter(|other| other.key != key).skip(KEPT_LOGS - 1) {
        transaction.delete(&format!("{prefix}{}", old.key));
    }
    put(
        &mut transaction,
        &format!("{prefix}{key}"),
        &ServiceLog { container: Some(to_message(&ended)), log },
        Some(KEPT_FOR),
    );
    store.commit(transaction).await.map(drop)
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
