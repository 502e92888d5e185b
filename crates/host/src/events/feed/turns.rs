//! Limits how many feeds of one stream hold a whole document in memory at once, so that a stream's memory does not grow
//! with the number of documents that it opens.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of whole documents that one stream's subscriptions hold in memory at once: one being sent and one
/// being read.
const MAX_CONCURRENT: usize = 2;

#[derive(Debug, Clone)]
pub struct DocumentPermits(Arc<Semaphore>);

/// Permit to hold one whole document in memory; released on drop.
pub type DocumentPermit = OwnedSemaphorePermit;

impl Default for DocumentPermits {
    fn default() -> Self {
        DocumentPermits(Arc::new(Semaphore::new(MAX_CONCURRENT)))
    }
}

impl DocumentPermits {
    pub fn has_free_permit(&self) -> bool {
        self.0.available_permits() > 0
    }

    /// Acquires a permit if one is free. A feed that gets none tries again on its next poll. It needs no wake-up:
    /// another feed releases its permit only as it returns a batch, after which the stream polls its feeds again.
    pub fn take(&self) -> Option<DocumentPermit> {
        self.0.clone().try_acquire_owned().ok()
    }
}
