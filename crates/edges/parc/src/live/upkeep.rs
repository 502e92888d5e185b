//! The work of a mirror that no request waits for.

use std::time::Duration;

use conclave_client::{ClientError, UpdateKind};
use conclave_edge::{Mirror, Transaction, to_json};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{Event, FollowMessagesRequest, ListMessagesRequest};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::Records;
use crate::limits::{MAX_RECORD_BYTES, MAX_WRITES};
use crate::logs::MESSAGE_TYPE;
use crate::presence::Presence;
use crate::records::{AGENTS, Agent, MESSAGE_COUNT, PRESENCE, ROOM, key};
use crate::snapshot::Snapshot;
use crate::visit::snapshot_for_change;

/// Pause after a write of marks, and after a failure.
const PAUSE: Duration = Duration::from_secs(1);
/// Pause after a correction of the message count. It leaves most turns to other writers.
const COUNT_PAUSE: Duration = Duration::from_millis(20);

type Outcome<T = ()> = Result<T, ClientError>;

/// Writes the first mark at once, and later ones about once a second.
pub async fn write_marks(mirror: &Mirror<Records>) {
    loop {
        mirror.has_marks.notified().await;
        if let Err(error) = write_present_marks(mirror).await {
            tracing::debug!(room = &*mirror.room().name, %error, "heartbeats and read marks were not written");
            mirror.has_marks.notify_one();
            sleep(PAUSE).await;
        }
        let _ = timeout(PAUSE, mirror.room().actor.edge.closing().cancelled()).await;
    }
}

async fn write_present_marks(mirror: &Mirror<Records>) -> Outcome {
    let marks: Vec<_> = mirror.snapshot().marks.iter().map(|(id, mark)| (id.clone(), mark.clone())).collect();
    let mut rest = &marks[..];
    while !rest.is_empty() {
        let (count, _) = mirror.change_without_turn(mirror.room(), || plan_marks(mirror, rest)).await?;
        rest[..count].iter().for_each(|(id, mark)| mirror.forget_mark(id, mark));
        rest = &rest[count..];
    }
    Ok(())
}

/// Plans the write of as many marks as fit into a commit, and returns their number.
async fn plan_marks(mirror: &Mirror<Records>, marks: &[(String, Presence)]) -> Outcome<(Transaction, usize)> {
    let snapshot = snapshot_for_change(mirror);
    let mut transaction = Transaction::default();
    transaction.require_unchanged(PRESENCE, snapshot.revision);
    let mut bytes = 0;
    for (count, (id, mark)) in marks.iter().enumerate() {
        if count == MAX_WRITES || bytes > MAX_RECORD_BYTES {
            return Ok((transaction, count));
        }
        if read::<Agent>(mirror, &snapshot, &key(AGENTS, id)).await?.is_some_and(|agent| agent.key == mark.key) {
            let key = key(PRESENCE, id);
            let merged = read::<Presence>(mirror, &snapshot, &key).await?.unwrap_or_default().merge(mark.clone());
            bytes += to_json(&merged).len();
            transaction.put(&key, &merged);
        }
    }
    Ok((transaction, marks.len()))
}

/// Raises the message count for messages that were posted through other APIs, so that agents read them and wake.
pub async fn count_other_messages(mirror: &Mirror<Records>) {
    loop {
        mirror.wait_until(|view| view.is_partial || view.records.contains_key(ROOM)).await;
        if let Err(error) = follow_messages(mirror).await {
            tracing::debug!(room = &*mirror.room().name, %error, "the stream of messages ended");
        }
        sleep(PAUSE).await;
    }
}

async fn follow_messages(mirror: &Mirror<Records>) -> Outcome {
    let room = mirror.room();
    let mut counted = correct_count(mirror).await?;
    let request = FollowMessagesRequest { parent: room.path(), after_revision: counted };
    let mut stream = room.actor.client()?.follow_messages(request).await?;
    while let Some(update) = stream.next().await.transpose()? {
        let is_own = |event: &Event| {
            event.commit_revision != 0
                && matches!(&event.kind, Some(Kind::Message(message)) if message.r#type == MESSAGE_TYPE)
        };
        let needs_correction = match update.kind {
            UpdateKind::Events(batch) => {
                update.revision > counted && !batch.events().is_ok_and(|events| events.iter().all(is_own))
            }
            UpdateKind::Gap(_) => true,
            UpdateKind::Live(_) => false,
        };
        if needs_correction {
            counted = correct_count(mirror).await?;
            sleep(COUNT_PAUSE).await;
        }
    }
    Ok(())
}

/// Returns the revision up to which all messages are counted.
async fn correct_count(mirror: &Mirror<Records>) -> Outcome<u64> {
    let room = mirror.room();
    let plan = || async {
        let snapshot = snapshot_for_change(mirror);
        let count: u64 = read(mirror, &snapshot, MESSAGE_COUNT).await?.unwrap_or(0);
        let listed = room.call(ListMessagesRequest { parent: room.path(), page_size: 1, ..Default::default() }).await?;
        let mut transaction = Transaction::default();
        if listed.last_number > count {
            transaction.require_unchanged(MESSAGE_COUNT, snapshot.revision);
            transaction.put(MESSAGE_COUNT, &listed.last_number);
        }
        Outcome::Ok((transaction, listed.revision))
    };
    Ok(mirror.change(room, plan).await?.0)
}

async fn read<T: DeserializeOwned>(mirror: &Mirror<Records>, snapshot: &Snapshot, key: &str) -> Outcome<Option<T>> {
    Ok(match snapshot.records.get(key) {
        Some(json) => serde_json::from_slice(json).ok(),
        None if snapshot.is_partial => {
            mirror.room().entry(key).await?.and_then(|entry| serde_json::from_slice(&entry.value).ok())
        }
        None => None,
    })
}
