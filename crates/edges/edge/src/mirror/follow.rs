//! Loads a mirror's view, and applies the room's changes to it.

use std::time::Duration;

use conclave_budget::Turns;
use conclave_client::{ClientError, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{ErrorReason, Event, WatchEntriesRequest};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::{BoundedView, Mirror, View};
use crate::slots::pause;

/// Maximum time for which a mirror counts as loading while its stream is still opening. Without this limit, mirrors on
/// a shard that has no leader could keep all others from loading.
const OPENING_COUNTED_FOR: Duration = Duration::from_millis(500);
/// Pause before the stream is opened again, so that a lasting refusal causes no tight loop.
const RELOAD_PAUSE: Duration = Duration::from_millis(250);
/// Interval at which an incomplete mirror checks whether more entries would fit now.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(30);

impl<V: View> Mirror<V> {
    /// Loads the view and keeps it up to date. Starts again after any failure, and never returns.
    pub(super) async fn follow(&self, loading: &Turns) {
        loop {
            let ended = tokio::select! {
                ended = Box::pin(self.watch(loading)) => ended,
                () = self.wait_for_space() => Ok(()),
            };
            self.revision.send_replace(0);
            if let Err(error) = ended {
                if error.reason == Some(ErrorReason::RoomNotFound) {
                    let mut present = self.view.write();
                    *present = BoundedView::new(&self.room);
                    present.view.loaded(&self.local, 0);
                }
                tracing::debug!(room = &*self.room.name, %error, "the watch of a mirror ended");
            }
            sleep(RELOAD_PAUSE).await;
        }
    }

    async fn wait_for_space(&self) {
        loop {
            pause(SPACE_CHECK_INTERVAL).await;
            if self.revision() > 0 && self.view.read().is_worth_reloading() {
                return;
            }
        }
    }

    /// Applies the events of one stream, which begins with a snapshot.
    async fn watch(&self, loading: &Turns) -> Result<(), ClientError> {
        let mut loading = Some(loading.take(&self.room.actor.project).await);
        let parent = self.room.path();
        let request = WatchEntriesRequest { parent, prefix: V::PREFIX.into(), progress: true, ..Default::default() };
        let client = self.room.actor.client()?;
        let mut opening = Box::pin(client.watch_entries(request));
        let mut stream = match timeout(OPENING_COUNTED_FOR, &mut opening).await {
            Ok(opened) => opened?,
            Err(_) => {
                drop(loading.take());
                opening.await?
            }
        };
        let mut snapshot = BoundedView::new(&self.room);
        while let Some(update) = stream.next().await.transpose()? {
            let events = match update.kind {
                // The view lacks the skipped changes until the snapshot that follows has arrived.
                UpdateKind::Gap(_) => continue,
                UpdateKind::Live(_) => {
                    drop(loading.take());
                    Vec::new()
                }
                UpdateKind::Events(batch) => batch.events().map_err(|_| Status::internal("undecodable events"))?,
            };
            self.apply(&events, update.revision, &mut snapshot);
        }
        Ok(())
    }

    /// Applies a batch of events that ends at `cursor`. `snapshot` collects the parts of a snapshot across batches.
    pub(super) fn apply(&self, events: &[Event], cursor: u64, snapshot: &mut BoundedView<V>) {
        let mut present = self.view.write();
        let is_same_commit =
            |one: &Event, next: &Event| one.commit_revision != 0 && one.commit_revision == next.commit_revision;
        for commit in events.chunk_by(is_same_commit) {
            let mut changed_at = None;
            for event in commit {
                match &event.kind {
                    Some(Kind::EntryChange(change)) => {
                        present.apply(&change.key, change.entry.as_ref());
                        changed_at = Some(event.revision.max(event.commit_revision));
                    }
                    Some(Kind::EntrySnapshot(part)) => {
                        if part.part == 0 {
                            present.release();
                            *snapshot = BoundedView::new(&self.room);
                        }
                        part.entries.iter().for_each(|entry| snapshot.apply(&entry.key, Some(entry)));
                        if !part.more {
                            *present = std::mem::replace(snapshot, BoundedView::new(&self.room));
                            present.view.loaded(&self.local, event.revision);
                        }
                    }
                    _ => {}
                }
            }
            if let Some(revision) = changed_at {
                present.view.committed(&self.local, revision);
            }
        }
        self.revision.send_modify(|revision| *revision = cursor.max(*revision));
    }
}
