//! Waits until a mirror has caught up with its room.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_proto::v1::{ErrorReason, ListEntryChangesRequest, RequestProgressRequest};
use tokio::time::{Instant, timeout};

use super::{Mirror, View};
use crate::unavailable;

/// Time to wait for a requested `Progress` event, which confirms that the view is up to date. After this time the
/// gateway requests the event again, because a failover can lose it.
const PROGRESS_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum time that a call waits for the mirror to catch up with the room; after that, the call fails.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(15);

impl<V: View> Mirror<V> {
    /// Waits until the view has every change that the room acknowledged before this call.
    pub async fn barrier(&self) -> Result<(), ClientError> {
        if self.catch_up_using_change_history().await? { Ok(()) } else { self.catch_up_using_progress_request().await }
    }

    /// Brings the view up to date: asks the room which changes the view lacks, and waits until the view has them.
    /// Returns false if the view cannot be confirmed as up to date, for instance because it is still loading. Unlike a
    /// `RequestProgress` call, this sends no event to other gateways.
    async fn catch_up_using_change_history(&self) -> Result<bool, ClientError> {
        let (parent, after_revision) = (self.room.path(), self.revision());
        if after_revision == 0 {
            return Ok(false);
        }
        let request =
            ListEntryChangesRequest { parent, after_revision, prefix: V::PREFIX.into(), ..Default::default() };
        let lacking = match self.room.call(request).await {
            Err(error) if matches!(error.reason, Some(ErrorReason::RevisionTooOld | ErrorReason::CursorAhead)) => {
                return Ok(false);
            }
            lacking => lacking?,
        };
        let last_change = lacking.events.last().map_or(after_revision, |event| event.revision);
        if !lacking.next_page_token.is_empty() || !self.reaches(last_change).await {
            return Ok(false);
        }
        // The revisions after `last_change` did not change the records that this mirror copies into memory. Advance the
        // mirror's revision past them, so that the next `ListEntryChanges` request covers fewer revisions.
        self.revision.send_if_modified(|revision| {
            let is_behind = (last_change..lacking.revision).contains(revision);
            if is_behind {
                *revision = lacking.revision;
            }
            is_behind
        });
        Ok(true)
    }

    async fn catch_up_using_progress_request(&self) -> Result<(), ClientError> {
        let deadline = Instant::now() + BARRIER_TIMEOUT;
        let mut wanted = u64::MAX;
        while Instant::now() < deadline {
            wanted = wanted.min(self.room.call(RequestProgressRequest { parent: self.room.path() }).await?.revision);
            if self.reaches(wanted).await {
                return Ok(());
            }
            if self.room.actor.edge.closing().is_cancelled() {
                return Err(unavailable("the gateway is stopping"));
            }
        }
        Err(unavailable("the gateway cannot follow the room"))
    }

    /// Waits until the view has all changes up to `revision`.
    pub async fn catch_up(&self, revision: u64) -> Result<(), ClientError> {
        if self.reaches(revision).await { Ok(()) } else { self.barrier().await }
    }

    pub(super) async fn reaches(&self, revision: u64) -> bool {
        let mut present = self.revision.subscribe();
        let reached = async { present.wait_for(|present| *present >= revision).await.is_ok() };
        tokio::select! {
            biased;
            reached = timeout(PROGRESS_TIMEOUT, reached) => reached.unwrap_or(false),
            () = self.room.actor.edge.closing().cancelled() => false,
        }
    }
}
