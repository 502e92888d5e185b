//! Agrees on the id of a *room run*: a period in which SDKs are connected to the room.
//!
//! The id is a state entry with a time to live, which every gateway with a connection renews. It therefore outlives
//! failovers and reconnects, and ends a few minutes after the last SDK has left.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::Room;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::entry_condition::Kind;
use conclave_proto::v1::{EntryCondition, ErrorReason, PutEntryRequest};
use tokio::sync::watch;
use tokio::time::sleep;
use uuid::Uuid;

const KEY: &str = "meshagent/run";
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
/// Time to live of the entry, which survives one failed renewal.
const TTL_MS: u64 = 180_000;

/// Returns the id of the current run. A room that cannot store the entry uses its uid, so that clients can still join.
pub async fn join(room: &Room, uid: String) -> Result<String, ClientError> {
    use ErrorReason::{DiskFull, NotYetAvailable, StateFull};
    match renew(room, Uuid::new_v4().to_string()).await {
        Err(ClientError { reason: Some(DiskFull | NotYetAvailable | StateFull), .. }) => {
            Ok(room.entry(KEY).await.ok().flatten().and_then(|entry| id_in(&entry.value)).unwrap_or(uid))
        }
        joined => joined,
    }
}

/// Renews the run until the task is aborted.
pub async fn keep(room: Room, id: watch::Sender<String>) {
    loop {
        sleep(RENEWAL_INTERVAL).await;
        let known = id.borrow().clone();
        match Box::pin(renew(&room, known)).await {
            Ok(current) => drop(id.send_replace(current)),
            Err(error) => tracing::debug!(%error, "room run was not renewed"),
        }
    }
}

/// Extends the current run and returns its id. Starts the run `proposed` if there is none.
async fn renew(room: &Room, proposed: String) -> Result<String, ClientError> {
    let entry = room.entry(KEY).await?.unwrap_or_default();
    let id = id_in(&entry.value).unwrap_or(proposed);
    let request = PutEntryRequest {
        name: format!("{}/state/{KEY}", room.path()),
        value: id.clone().into(),
        ttl: Some(duration_of_ms(TTL_MS)),
        condition: Some(EntryCondition { kind: Some(Kind::Revision(entry.revision)) }),
        ..Default::default()
    };
    match room.call(request).await {
        // Another gateway has just started or extended the run.
        Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => {
            room.entry(KEY).await?.and_then(|entry| id_in(&entry.value)).ok_or(error)
        }
        written => written.map(|_| id),
    }
}

fn id_in(value: &[u8]) -> Option<String> {
    str::from_utf8(value).ok().filter(|id| !id.is_empty()).map(str::to_owned)
}
