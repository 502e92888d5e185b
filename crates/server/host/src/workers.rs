//! Runs work that would block the serving threads: decoding, merging and compacting large documents.
//!
//! The work runs on the runtime's blocking threads. There are two kinds of job: those that process encoded updates, and
//! those that load a document. Each kind is limited to one job per core. Loading has a separate limit because a loaded
//! document takes many times its stored size in memory. While a large document is loaded, no other job loads a
//! document.

use std::sync::Arc;
use std::thread::available_parallelism;

use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};
use tracing::error;

use crate::documents::pages::PagedJsonCache;
use crate::faults::Fault;

/// Stored size above which a document counts as large. While a large document is loaded, no other job loads a document.
/// A loaded document takes up to 24 times its stored size in memory.
const LARGE_BYTES: u64 = 2 << 20;

/// Selects the thread on which blocking work runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Blocking {
    /// On the threads that Tokio keeps for blocking work.
    #[default]
    Threads,
    /// On the calling thread. Simulations use this variant, because their virtual clock does not wait for work on other
    /// threads.
    Inline,
}

impl Blocking {
    pub async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
        match self {
            Blocking::Threads => spawn_blocking(work).await,
            Blocking::Inline => Ok(work()),
        }
    }
}

/// A host's worker pool for document work, limited by semaphores.
#[derive(Debug)]
pub struct Workers {
    requests: Arc<Semaphore>,
    loads: Arc<Semaphore>,
    scans: Arc<Semaphore>,
    cores: u32,
    blocking: Blocking,
    paged_json_cache: PagedJsonCache,
}

impl Workers {
    pub fn new(blocking: Blocking) -> Self {
        let cores = match blocking {
            Blocking::Threads => available_parallelism().map_or(1, |cores| cores.get()),
            Blocking::Inline => 1,
        };
        let places = || Arc::new(Semaphore::new(cores));
        Workers {
            requests: places(),
            loads: places(),
            scans: Arc::new(Semaphore::new(cores.div_ceil(2))),
            cores: cores as u32,
            blocking,
            paged_json_cache: PagedJsonCache::default(),
        }
    }

    /// Returns the cache of documents that were converted to JSON. A client that reads the JSON page by page is served
    /// from the cache, without loading the document again.
    pub fn paged_json_cache(&self) -> &PagedJsonCache {
        &self.paged_json_cache
    }

    /// Runs `work` on the worker pool for jobs that process encoded Yjs updates. `work` must not load a Yjs document.
    pub async fn request<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Fault> {
        run(&self.requests, 1, self.blocking, work).await
    }

    /// Runs `work`, which passes over a room's history. Such jobs get half of the cores, and never delay a document's.
    pub async fn scan<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Fault> {
        run(&self.scans, 1, self.blocking, work).await
    }

    /// Runs `work`, which loads a document of size `bytes`. Gives `work` enough stack to load a deeply nested document
    /// and convert it to JSON.
    pub async fn load<T: Send + 'static>(
        &self,
        bytes: u64,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Fault> {
        let places = if bytes > LARGE_BYTES { self.cores } else { 1 };
        run(&self.loads, places, self.blocking, || conclave_document::with_large_stack(work)).await
    }
}

/// Acquires `places` permits of the semaphore, then runs `work`. Dropping this future does not interrupt work that has
/// started; the work keeps the permits until it finishes.
async fn run<T: Send + 'static>(
    semaphore: &Arc<Semaphore>,
    places: u32,
    blocking: Blocking,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Fault> {
    let places = semaphore.clone().acquire_many_owned(places).await.map_err(|_| Fault::internal("workers"))?;
    let done = blocking.run(move || {
        let done = work();
        drop(places);
        done
    });
    done.await.map_err(|reason| {
        error!(%reason, "a document worker task panicked or was cancelled");
        Fault::internal("document")
    })
}
