//! Runs work that would block the serving threads: decoding, merging and compacting large documents.
//!
//! The work runs on the runtime's blocking threads, at most one job per core. Jobs that load a document have separate
//! permits, because a loaded document takes many times its stored size. A large document is loaded alone.

use std::sync::Arc;
use std::thread::available_parallelism;

use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};
use tracing::error;

use crate::documents::pages::PagedJsonCache;
use crate::faults::Fault;

/// Size above which only one document is loaded at a time. A loaded document takes up to 24 times its stored size.
const LARGE_BYTES: u64 = 2 << 20;

/// Selects where blocking work runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Blocking {
    /// On the runtime's blocking threads.
    #[default]
    Threads,
    /// On the calling thread, for simulations, whose virtual clock cannot account for other threads.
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
            cores: cores as u32,
            blocking,
            paged_json_cache: PagedJsonCache::default(),
        }
    }

    /// Returns the cache of paged JSON, which avoids loading a document for every page.
    pub fn paged_json_cache(&self) -> &PagedJsonCache {
        &self.paged_json_cache
    }

    /// Runs work on encoded updates on the worker pool. The work must not load a Yjs document.
    pub async fn request<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Fault> {
        run(&self.requests, 1, self.blocking, work).await
    }

    /// Runs work that loads a document of size `bytes`, with enough stack for a deeply nested document and its JSON.
    pub async fn load<T: Send + 'static>(
        &self,
        bytes: u64,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Fault> {
        let places = if bytes > LARGE_BYTES { self.cores } else { 1 };
        run(&self.loads, places, self.blocking, || conclave_document::with_large_stack(work)).await
    }
}

/// Runs `work` once it has acquired `places` permits of the semaphore. If this future is dropped after the work has
/// started, the work still runs to its end and holds the permits until then.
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
