//! Checks the edits of one client and stores them, one batch at a time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_document::tree::{Author, Reviewed, recovery, review};
use conclave_document::{clocks_of, gather, split};
use conclave_proto::v1::ErrorReason;
use conclave_types::limits::MAX_UPDATE_BYTES;
use conclave_types::{AddedClocks, Clocks};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::inbox::{BATCH_BYTES, Edits, Inbox};
use super::outlines::{SharedOutline, size};
use super::target::Target;
use super::{bad_update, random};
use crate::call::Input;
use crate::error::{Code, Error, Result};
use crate::grants::Access;

/// Time for which a client that reopens a document may take to send the edits that the document lacks.
const RESEND_WITHIN: Duration = Duration::from_secs(10);
/// Maximum size of an update that is merged from several.
const MERGED_BYTES: usize = 64 << 10;
/// Maximum number of attempts to store a batch.
const MAX_ATTEMPTS: usize = 8;
/// Maximum wait before the next attempt, if the document does not change sooner.
const RETRY_AFTER: Duration = Duration::from_secs(1);

pub struct Writer<'a> {
    target: &'a Target,
    outline: SharedOutline,
    author: Arc<Author>,
    /// The revision up to which this client's stream has added updates to the outline.
    revision: watch::Sender<u64>,
    /// The updates in flight that the client need not get back.
    own: Mutex<VecDeque<Bytes>>,
}

impl<'a> Writer<'a> {
    pub fn new(target: &'a Target, outline: SharedOutline, author: Author, revision: u64) -> Self {
        Writer {
            target,
            outline,
            author: Arc::new(author),
            revision: watch::Sender::new(revision),
            own: Mutex::default(),
        }
    }

    /// Takes note of stored updates, and removes the client's own from them.
    pub async fn observe(&self, updates: &mut Vec<Bytes>, revision: u64) -> Result<()> {
        self.outline.add(updates.clone()).await?;
        let mut own = self.own.lock();
        updates.retain(|update| own.front() != Some(update) || own.pop_front().is_none());
        self.revision.send_replace(revision);
        Ok(())
    }

    /// Stores the client's edits until its input ends.
    pub async fn run(&self, input: &mut Input) -> Result<()> {
        let mut inbox = Inbox { input, end: None };
        if self.target.access == Access::Read {
            return Box::pin(self.refuse_edits(inbox)).await;
        }
        Box::pin(self.catch_up(&mut inbox)).await?;
        loop {
            if let Some(end) = inbox.end {
                return end;
            }
            let batch = inbox.next_batch().await;
            let edits = self.edits(batch, &mut inbox).await?;
            if !edits.updates.is_empty() {
                Box::pin(self.store(edits)).await?;
            }
        }
    }

    /// Reports the first edit of a client that may only read, and fails at the end if the client has added content. A
    /// deletion alone is no failure, because Yjs itself deletes the marks that others' edits have made redundant.
    async fn refuse_edits(&self, mut inbox: Inbox<'_>) -> Result<()> {
        let text = format!("an edit of {} was not stored: it needs a sync grant without read_only", self.target.path);
        let (mut is_reported, mut has_added) = (false, false);
        loop {
            if let Some(end) = inbox.end {
                return if has_added { end.and(Err(Error::new(Code::PermissionDenied, text))) } else { end };
            }
            let batch = inbox.next_batch().await;
            let edits = self.edits(batch, &mut inbox).await?;
            has_added |= edits.add_content();
            if !edits.updates.is_empty() && !std::mem::replace(&mut is_reported, true) {
                self.target.connection.warn(&text).await?;
            }
        }
    }

    /// Finds out which edits were lost, if the client's copy is ahead of the document. The client's first new block
    /// tells: the clocks in front of it will never arrive.
    async fn catch_up(&self, inbox: &mut Inbox<'_>) -> Result<()> {
        let ahead = self.gaps(self.author.clocks.clone()).await?;
        if ahead.is_empty() {
            return Ok(());
        }
        let mut needed: Clocks = ahead.iter().map(|gap| (gap.client, gap.to)).collect();
        let (mut held, mut later, deadline) = (Edits::default(), Vec::new(), Instant::now() + RESEND_WITHIN);
        while held.updates.is_empty() && inbox.end.is_none() && size(&later) < BATCH_BYTES {
            let Ok(batch) = timeout_at(deadline, inbox.next_batch()).await else { break };
            let edits = self.edits(batch, inbox).await?;
            held.problems.extend(edits.problems);
            for update in edits.updates {
                let mut continues = !held.updates.is_empty();
                for added in clocks_of(&update).map_err(bad_update)?.added {
                    if let Some(clock) = needed.get_mut(&added.client) {
                        (*clock, continues) = (added.from.min(*clock), true);
                    }
                }
                // An earlier update may delete blocks that are still to come.
                if continues { held.updates.push(update) } else { later.push(update) }
            }
        }
        held.updates.extend(later);
        self.recover(needed, &held.updates).await?;
        self.store(held).await
    }

    async fn edits(&self, batch: Vec<Bytes>, inbox: &mut Inbox<'_>) -> Result<Edits> {
        let mut edits = self.outline.read(size(&batch), move |outline| Ok(Edits::of_batch(outline, &batch))).await?;
        if let Some(error) = edits.error.take() {
            inbox.end = Some(Err(error));
        }
        Ok(edits)
    }

    /// Stores a batch. A further attempt skips what an earlier one has stored.
    async fn store(&self, mut edits: Edits) -> Result<()> {
        for _ in 0..MAX_ATTEMPTS {
            let (author, updates) = (self.author.clone(), edits.updates.clone());
            let reviewing = self
                .outline
                .read(size(&updates), move |outline| review(outline, &author, &updates, random()).map_err(bad_update));
            let review = reviewing.await?;
            let (all, own) = merge(&review.updates)?;
            *self.own.lock() = if edits.problems.is_empty() { own } else { VecDeque::new() };
            if !self.push(&all).await? {
                continue;
            }
            for problem in std::mem::take(&mut edits.problems).into_iter().chain(review.problems) {
                self.warn(&problem).await;
            }
            if review.missing.is_empty() {
                return Ok(());
            }
            if self.author.clocks.is_empty() {
                return Err(Error::invalid(
                    "an update builds on edits that the document lacks: open the document again",
                ));
            }
            // The SDKs also drop the edits that a program makes while the document is being reopened.
            self.recover(review.missing, &edits.updates).await?;
        }
        Err(does_not_fit())
    }

    /// Gives up the clocks below `needed` that the document lacks; see [`recovery`].
    async fn recover(&self, needed: Clocks, waiting: &[Bytes]) -> Result<()> {
        for _ in 0..MAX_ATTEMPTS {
            let gaps = self.gaps(needed.clone()).await?;
            if gaps.is_empty() {
                return Ok(());
            }
            if !self.push(&[recovery::fill(&gaps)]).await? {
                continue;
            }
            let (author, waiting) = (self.author.clone(), waiting.to_vec());
            let mending = self.outline.read(usize::MAX, move |outline| {
                let update = recovery::mend(outline, &author, &gaps, &waiting, random()).map_err(bad_update)?;
                update.map(|update| split(&update, MAX_UPDATE_BYTES).map_err(bad_update)).transpose()
            });
            let Some(parts) = mending.await? else { return Ok(()) };
            if !self.push(&parts).await? {
                break;
            }
            self.warn("it was lost with the previous connection").await;
            return Ok(());
        }
        Err(does_not_fit())
    }

    /// Stores updates, and waits until the outline has them. Returns false if they no longer fit, because the client's
    /// previous connection has stored some of their clocks.
    async fn push(&self, updates: &[Bytes]) -> Result<bool> {
        let mut revision = self.revision.subscribe();
        match self.target.push(updates).await {
            Ok(stored) => Ok(revision.wait_for(|revision| *revision >= stored).await.is_ok()),
            Err(error) if error.reason == Some(ErrorReason::NeedSync) => {
                let _ = timeout(RETRY_AFTER, revision.changed()).await;
                Ok(false)
            }
            Err(error) => Err(self.target.failure(error)),
        }
    }

    async fn gaps(&self, needed: Clocks) -> Result<Vec<AddedClocks>> {
        self.outline.read(needed.len(), move |outline| Ok(recovery::gaps(outline, &needed))).await
    }

    async fn warn(&self, reason: &str) {
        // The remaining edits of a client that has left must still be stored.
        let _ = self.target.connection.warn(&format!("an edit of {} was undone: {reason}", self.target.path)).await;
    }
}

/// Merges neighbouring simple updates; the SDKs misread other merged updates. Returns all updates to store, and those
/// of them that their author has already.
fn merge(reviewed: &[Reviewed]) -> Result<(Vec<Bytes>, VecDeque<Bytes>)> {
    let (mut all, mut own) = (Vec::new(), VecDeque::new());
    for group in reviewed.chunk_by(|one, next| one.is_simple && next.is_simple) {
        let updates: Vec<_> = group.iter().map(|reviewed| reviewed.update.clone()).collect();
        for merged in gather(&updates, MERGED_BYTES) {
            if group[0].corrects_author {
                // Restored values can make the update too large.
                all.extend(split(&merged.update, MAX_UPDATE_BYTES).map_err(bad_update)?);
            } else {
                own.push_back(merged.update.clone());
                all.push(merged.update);
            }
        }
    }
    Ok((all, own))
}

fn does_not_fit() -> Error {
    Error::new(Code::Conflict, "the client's edits do not fit the document: open it again")
}
