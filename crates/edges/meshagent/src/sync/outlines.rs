//! Shares one outline of a document between the editors at a gateway.
//!
//! Every editor's stream adds an update to the outline before it sends the update on. All streams read the same log, so
//! the outline has whatever any editor can refer to, and nothing that is not durable.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use conclave_document::UpdateError;
use conclave_document::tree::Outline;
use conclave_edge::budget::{Budget, Held, Turns};
use conclave_types::Clocks;
use tokio::sync::Mutex;

use super::target::Target;
use super::unreadable;
use crate::error::{Code, Error, Result};

/// Maximum memory of one document's outline.
const MAX_OUTLINE_BYTES: usize = 256 << 20;
/// Memory of all outlines. Beyond its share, a project opens no further document.
const MAX_TOTAL_BYTES: usize = 1 << 30;
/// Maximum number of documents that are loaded into memory at once.
const MAX_COMPUTATIONS: usize = 4;
/// Size of the updates above which work on an outline gets a thread of its own.
const MAX_INLINE_BYTES: usize = 32 << 10;

/// The outline of the document at one path. An editor holds the lock while it opens the document.
pub type Slot = Mutex<Option<SharedOutline>>;

/// The state of the toolkit at one gateway.
pub struct Shared {
    /// By project and resource name.
    slots: parking_lot::Mutex<HashMap<(String, String), Weak<Slot>>>,
    total_bytes: Budget,
    computations: Turns,
}

#[derive(Clone)]
pub struct SharedOutline(Arc<Mutex<Accounted>>);

/// An outline whose memory counts in `total_bytes`.
struct Accounted {
    outline: Outline,
    bytes: Held,
}

impl Default for Shared {
    fn default() -> Shared {
        let (total_bytes, computations) = (Budget::new(MAX_TOTAL_BYTES), Turns::new(MAX_COMPUTATIONS));
        Shared { slots: Default::default(), total_bytes, computations }
    }
}

impl Shared {
    pub(super) fn slot(&self, target: &Target) -> Arc<Slot> {
        let mut slots = self.slots.lock();
        if slots.len() == slots.capacity() {
            slots.retain(|_, slot| slot.strong_count() > 0);
            let used = slots.len();
            slots.reserve(used);
        }
        let entry = slots.entry((target.connection.caller.project.clone(), target.name.clone())).or_default();
        let slot = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&slot);
        slot
    }

    pub(super) fn new_outline(&self, target: &Target) -> Result<SharedOutline> {
        let caller = &target.connection.caller;
        let bytes = self.total_bytes.share(&caller.project, &caller.name).take(1).map_err(|whose| {
            let text = format!("the {whose}'s open documents take its share of {MAX_TOTAL_BYTES} bytes: close some");
            Error::new(Code::OperationFailed, text)
        })?;
        let outline = Accounted { outline: Outline::default(), bytes };
        Ok(SharedOutline(Arc::new(Mutex::new(outline))))
    }

    /// Runs work on a whole document without holding up other tasks.
    pub(super) async fn compute<T: Send + 'static>(
        &self,
        project: &str,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let permit = self.computations.take(project).await;
        run(usize::MAX, move || {
            let _permit = permit;
            work()
        })
        .await
    }
}

impl SharedOutline {
    /// Adds stored updates, unless another stream has done so.
    pub async fn add(&self, updates: Vec<Bytes>) -> Result<()> {
        let mut shared = self.0.clone().lock_owned().await;
        run(size(&updates), move || {
            let added = updates.iter().try_for_each(|update| shared.outline.add(update, MAX_OUTLINE_BYTES));
            let bytes = shared.outline.bytes();
            shared.bytes.set(bytes);
            added.map_err(|error| match error {
                UpdateError::TooLarge { limit, .. } => {
                    unreadable(format!("its index exceeds {limit} bytes; use several documents"))
                }
                error => unreadable(error),
            })
        })
        .await
    }

    /// Runs work whose cost follows `bytes`.
    pub async fn read<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce(&Outline) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let shared = self.0.clone().lock_owned().await;
        run(bytes, move || work(&shared.outline)).await
    }

    pub async fn clocks(&self) -> Clocks {
        self.0.lock().await.outline.clocks().clone()
    }
}

pub fn size(updates: &[Bytes]) -> usize {
    updates.iter().map(Bytes::len).sum()
}

async fn run<T: Send + 'static>(bytes: usize, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    if bytes <= MAX_INLINE_BYTES {
        return work();
    }
    tokio::task::spawn_blocking(work).await.map_err(unreadable)?
}
