//! Pushes the changes of files, and of the names of documents, to every client that may see them.
//!
//! A gateway watches each room once, for all its connections to that room.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{ClientError, UpdateKind};
use conclave_edge::{Room, last_path_segment};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{DescribeFilesRequest, Event, Topic, WatchRoomRequest, document_change, file_change};
use serde_json::{Value, json};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::broadcast::{self, Receiver, Sender};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::paths::{MARKER, name};
use super::permissions::{Action, Permissions};
use crate::connection::Connection;
use crate::error::Result;
use crate::version::is_before;

/// Number of batches by which a client may fall behind.
const BACKLOG_BATCHES: usize = 256;
/// Time for which a room's first connection waits for the watch to have its start.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The first version of the Python SDK that knows the event `moved`.
const MOVES_SINCE: [u32; 3] = [0, 36, 3];

/// The watch of one room. It starts with the first client that has the grant `storage`.
#[derive(Default)]
pub struct Feed(OnceLock<Watch>);

struct Watch {
    batches: Sender<Batch>,
    /// Cancelled after the first attempt to read the revision at which the watch starts.
    started: CancellationToken,
    _task: AbortOnDropHandle<()>,
}

#[derive(Clone)]
enum Batch {
    Changes(Arc<[Change]>),
    Gap,
}

/// A write has only `new`, a deletion only `old`, and a move both.
struct Change {
    old: Option<String>,
    new: Option<String>,
    participant: String,
}

/// The way in which a client learns of a move.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moves {
    AsOneEvent,
    AsDeletionAndWrite,
}

/// Pushes every change that happens after this returns. `sdk_version` is `None` for an SDK that names none.
pub async fn start(connection: &Arc<Connection>, sdk_version: Option<String>) {
    if Permissions::of(&connection.grants).is_err() {
        return;
    }
    let watch = connection.active_room.files.0.get_or_init(|| {
        let actor = connection.shared.edge.own_actor(&connection.caller.project);
        let (batches, _) = broadcast::channel(BACKLOG_BATCHES);
        let started = CancellationToken::new();
        let task = follow(actor.room(&last_path_segment(&connection.room)), batches.clone(), started.clone());
        Watch { batches, started, _task: AbortOnDropHandle::new(tokio::spawn(task)) }
    });
    let is_old = sdk_version.is_some_and(|version| is_before(&version, MOVES_SINCE));
    let moves = if is_old { Moves::AsDeletionAndWrite } else { Moves::AsOneEvent };
    connection.spawn(deliver(connection.clone(), watch.batches.subscribe(), moves));
    // A room that does not answer has no changes either.
    let _ = timeout(START_TIMEOUT, watch.started.cancelled()).await;
}

async fn follow(room: Room, batches: Sender<Batch>, started: CancellationToken) {
    let mut revision = loop {
        let described = Box::pin(room.call(DescribeFilesRequest { parent: room.path(), ..Default::default() })).await;
        started.cancel();
        match described {
            Ok(files) => break files.revision,
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    };
    loop {
        if let Err(error) = watch(&room, &mut revision, &batches).await {
            tracing::debug!(%error, "watch of files ended");
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn watch(room: &Room, revision: &mut u64, batches: &Sender<Batch>) -> Result<(), ClientError> {
    let topics = vec![Topic::Files.into(), Topic::Documents.into()];
    let request = WatchRoomRequest { name: room.path(), after_revision: *revision, topics };
    let mut updates = Box::pin(room.actor.client()?.watch_room(request)).await?;
    while let Some(update) = updates.next().await {
        let update = update?;
        *revision = update.revision.max(*revision);
        let batch = match update.kind {
            UpdateKind::Events(batch) => {
                Batch::Changes(batch.events().unwrap_or_default().into_iter().filter_map(Change::of).collect())
            }
            UpdateKind::Gap(gap) if gap.to_revision > gap.from_revision => Batch::Gap,
            _ => continue,
        };
        if !matches!(&batch, Batch::Changes(changes) if changes.is_empty()) {
            // This fails only while no client listens.
            let _ = batches.send(batch);
        }
    }
    Ok(())
}

async fn deliver(connection: Arc<Connection>, mut batches: Receiver<Batch>, moves: Moves) {
    loop {
        let batch = match batches.recv().await {
            Ok(batch) => batch,
            Err(RecvError::Lagged(_)) => Batch::Gap,
            Err(RecvError::Closed) => return,
        };
        if Box::pin(push(&connection, batch, moves)).await.is_err() {
            return;
        }
    }
}

async fn push(connection: &Connection, batch: Batch, moves: Moves) -> Result<()> {
    let Batch::Changes(changes) = batch else {
        return connection.warn("this client has missed events of files: list the folders again").await;
    };
    let permissions = Permissions::of(&connection.grants)?;
    for change in changes.iter() {
        for (kind, mut header) in change.events(permissions, moves) {
            header["participant_id"] = change.participant.as_str().into();
            connection.push(kind, header, Bytes::new()).await?;
        }
    }
    Ok(())
}

impl Change {
    fn of(event: Event) -> Option<Change> {
        let (old, new) = match event.kind? {
            Kind::FileChange(file) => match file.kind() {
                file_change::Kind::Written => (None, Some(file.path)),
                file_change::Kind::Moved => (Some(file.path), Some(file.new_path)),
                file_change::Kind::Deleted => (Some(file.path), None),
                file_change::Kind::Unspecified => return None,
            },
            Kind::DocumentChange(change) => match change.kind() {
                document_change::Kind::Created => (None, Some(change.document)),
                document_change::Kind::Renamed => (Some(change.document), Some(change.new_document)),
                document_change::Kind::Deleted => (Some(change.document), None),
                document_change::Kind::Unspecified => return None,
            },
            _ => return None,
        };
        Some(Change { old, new, participant: event.participant })
    }

    /// Returns the types and headers of the events for one client. They name only the paths that it may see.
    fn events(&self, permissions: Permissions<'_>, moves: Moves) -> Vec<(&'static str, Value)> {
        let is_visible = |path: &&str| {
            name(path) != MARKER && (permissions.allows(Action::List, path) || permissions.allows(Action::Read, path))
        };
        match (self.old.as_deref().filter(is_visible), self.new.as_deref().filter(is_visible)) {
            (Some(old), Some(new)) if moves == Moves::AsOneEvent => {
                vec![("storage.file.moved", json!({"source_path": old, "destination_path": new}))]
            }
            (old, new) => {
                let halves = [("storage.file.deleted", old), ("storage.file.updated", new)];
                halves.into_iter().filter_map(|(kind, path)| path.map(|path| (kind, json!({"path": path})))).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn move_is_split_for_an_old_sdk_and_for_a_client_that_sees_one_side() {
        let change = Change { old: Some("private/a".into()), new: Some("public/a".into()), participant: String::new() };
        let deleted = ("storage.file.deleted", json!({"path": "private/a"}));
        let updated = ("storage.file.updated", json!({"path": "public/a"}));
        assert_eq!(change.events(Permissions::Paths(None), Moves::AsDeletionAndWrite), [deleted, updated.clone()]);
        let public = [json!({"path": "public"})];
        assert_eq!(change.events(Permissions::Paths(Some(&public[..])), Moves::AsOneEvent), [updated]);
    }
}
