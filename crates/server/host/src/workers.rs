//! Runs work that would block the serving threads: decoding, merging and compacting large documents.
//!
//! The work runs on the runtime's blocking threads. There are two kinds of job: those that process encoded updates, and
//! those that load a document. Each kind is limited to one job per core. Loading has a separate limit because a loaded
//! document takes many times its stored size in memory. While a large document is loaded, no other job loads a
//! document.
//!
//! Projects take turns. Work that no client waits for, such as document compaction, counts as one more project.

use std::sync::Arc;
use std::thread::available_parallelism;

use conclave_admission::{Turn, Turns};
use conclave_types::ProjectId;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};
use tracing::error;

use crate::documents::pages::PagedJsonCache;
use crate::documents::residents::Residents;
use crate::faults::Fault;

/// Stored size above which a document counts as large. While a large document is loaded, no other job loads a document.
/// A loaded document takes up to 24 times its stored size in memory.
const LARGE_BYTES: u64 = 2 << 20;

tokio::task_local! {
    static PROJECT: ProjectId;
}

/// Runs a client's request or session, whose jobs wait for the turns of `project`.
pub fn on_behalf_of<F: Future>(project: ProjectId, work: F) -> impl Future<Output = F::Output> {
    PROJECT.scope(project, work)
}

/// Returns `None` in work that no client waits for.
pub fn current_project() -> Option<ProjectId> {
    PROJECT.try_with(ProjectId::clone).ok()
}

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

/// A host's worker pool for document work.
pub struct Workers {
    requests: Turns,
    loads: Turns,
    /// One place for each core. A large document takes them all.
    loaded: Arc<Semaphore>,
    scans: Turns,
    cores: u32,
    blocking: Blocking,
    paged_json_cache: PagedJsonCache,
    residents: Residents,
}

impl Workers {
    pub fn new(blocking: Blocking) -> Self {
        let cores = match blocking {
            Blocking::Threads => available_parallelism().map_or(1, |cores| cores.get()),
            Blocking::Inline => 1,
        };
        Workers {
            requests: Turns::new(cores),
            loads: Turns::new(cores),
            loaded: Arc::new(Semaphore::new(cores)),
            scans: Turns::new(cores.div_ceil(2)),
            cores: cores as u32,
            blocking,
            paged_json_cache: PagedJsonCache::default(),
            residents: Residents::default(),
        }
    }

    /// Returns the threads for short work that must not wait for a turn.
    pub fn blocking(&self) -> Blocking {
        self.blocking
    }

    /// Returns the cache of documents that were converted to JSON. A client that reads the JSON page by page is served
    /// from the cache, without loading the document again.
    pub fn paged_json_cache(&self) -> &PagedJsonCache {
        &self.paged_json_cache
    }

    pub fn residents(&self) -> &Residents {
        &self.residents
    }

    /// Runs `work` on the worker pool for jobs that process encoded Yjs updates. `work` must not load a Yjs document.
    pub async fn request<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Fault> {
        run(wait_for_turn(&self.requests).await, self.blocking, work).await
    }

    /// Runs `work`, which passes over a room's history. Such jobs get half of the cores, and never delay a document's.
    pub async fn scan<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Fault> {
        run(wait_for_turn(&self.scans).await, self.blocking, work).await
    }

    /// Runs `work`, which loads a document of size `bytes`. Gives `work` enough stack to load a deeply nested document
    /// and convert it to JSON.
    pub async fn load<T: Send + 'static>(
        &self,
        bytes: u64,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Fault> {
        let places = if bytes > LARGE_BYTES { self.cores } else { 1 };
        let turn = wait_for_turn(&self.loads).await;
        let places = self.loaded.clone().acquire_many_owned(places).await.map_err(|_| Fault::internal("workers"))?;
        run((turn, places), self.blocking, || conclave_document::with_large_stack(work)).await
    }
}

async fn wait_for_turn(turns: &Turns) -> Turn {
    turns.take(current_project().as_ref().map_or("", ProjectId::as_str)).await
}

/// Runs `work`. Dropping this future does not interrupt work that has started; the work keeps `places` until it
/// finishes.
async fn run<T: Send + 'static>(
    places: impl Send + 'static,
    blocking: Blocking,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Fault> {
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

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use parking_lot::Mutex;

    use super::*;

    #[tokio::test]
    async fn job_of_a_second_project_overtakes_the_waiting_jobs_of_the_first() {
        let (workers, order) = (Workers::new(Blocking::Inline), Arc::new(Mutex::new(Vec::new())));
        let running = wait_for_turn(&workers.requests).await;
        let jobs = ["busy"; 20].into_iter().chain(["quiet"]).map(|project| {
            let order = order.clone();
            on_behalf_of(project.parse().unwrap(), workers.request(move || order.lock().push(project)))
        });
        tokio::join!(biased; join_all(jobs), async { drop(running) });
        assert_eq!(order.lock()[..2], ["busy", "quiet"]);
    }
}
