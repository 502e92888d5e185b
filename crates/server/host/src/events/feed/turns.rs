//! Limits how many subscriptions of one stream hold a whole document in memory at once. The limit keeps the stream's
//! memory use independent of the number of documents that the client opens.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of whole documents that one stream's subscriptions hold in memory at once: one being sent and one
/// being read.
const MAX_CONCURRENT: usize = 2;

#[derive(Debug, Clone)]
pub struct InMemoryDocumentPermits(Arc<Semaphore>);

/// Permit to hold one whole document in memory; released on drop.
pub type DocumentPermit = OwnedSemaphorePermit;

impl Default for InMemoryDocumentPermits {
    fn default() -> Self {
        InMemoryDocumentPermits(Arc::new(Semaphore::new(MAX_CONCURRENT)))
    }
}

impl InMemoryDocumentPermits {
    pub fn has_free_permit(&self) -> bool {
        self.0.available_permits() > 0
    }

    /// Acquires a permit to hold a document in memory, if one is free. A subscription that gets no permit tries again
    /// the next time that the client's stream polls it for events.
    ///
    /// Releasing a permit wakes no task, and does not need to. A subscription releases its permit only when it returns
    /// a batch of events. After every batch, the stream polls all its subscriptions again, including those that wait
    /// for a permit.
    pub fn take(&self) -> Option<DocumentPermit> {
        self.0.clone().try_acquire_owned().ok()
    }
}
