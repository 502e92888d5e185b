//! Keeps recently used documents loaded, so that a small change or a pointer read does not load a whole document.
//!
//! Nothing has to tell this cache of a change. Each use first applies the updates that were stored since the last one,
//! and a document is known by its room's uid, its number and the leader's term, none of which is ever reused.
//!
//! The documents [borrow](crate::memory::HostMemory::spare_for_documents) the memory that connections leave. To make
//! room, the project that holds the most gives up the document that it has used least recently.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_document::Resident;
use conclave_raft::LeaderTerm;
use conclave_types::{DocumentNumber, ProjectId, Revision, RoomUid, YjsClient};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::{Instant, sleep};

use super::describe::unrendered;
use super::join::{DocumentReader, Header};
use crate::faults::Fault;
use crate::memory::HostMemory;
use crate::shard::Shard;
use crate::workers::{Blocking, current_project};

/// Bounds the search for a document to unload. Each document counts as at least this fraction of the memory.
const MAX_DOCUMENTS: usize = 1_024;
/// Time after which an unused document is unloaded. This also frees deleted documents and those of an earlier term.
const MAX_IDLE: Duration = Duration::from_secs(120);
const TRIM_INTERVAL: Duration = Duration::from_secs(1);
/// A document keeps deleted content. It is loaded anew once it holds twice its stored size, and this much more.
const MAX_DELETED_BYTES: u64 = 256 << 10;

type Key = (LeaderTerm, RoomUid, DocumentNumber);
type Place = Arc<tokio::sync::Mutex<Option<Kept>>>;

/// A host's loaded documents.
#[derive(Default)]
pub struct Residents {
    entries: Mutex<BTreeMap<Key, Entry>>,
    added: Notify,
    #[cfg(test)]
    loads: Mutex<usize>,
}

struct Entry {
    place: Place,
    project: Option<ProjectId>,
    bytes: usize,
    used: Instant,
}

struct Kept {
    resident: Resident,
    /// The revision and the number of the stored updates that the document was given.
    revision: Revision,
    updates: u64,
}

/// The exclusive use of one document's place in the cache. A change holds it until its outcome is known.
pub struct Lease {
    key: Key,
    kept: OwnedMutexGuard<Option<Kept>>,
}

impl Residents {
    /// Waits until no other request uses the document. Cancel-safe.
    pub async fn lease(&self, term: LeaderTerm, room: RoomUid, document: DocumentNumber) -> Lease {
        let key = (term, room, document);
        let entry = || {
            self.added.notify_one();
            Entry { place: Place::default(), project: current_project(), bytes: 0, used: Instant::now() }
        };
        let place = self.entries.lock().entry(key).or_insert_with(entry).place.clone();
        Lease { key, kept: place.lock_owned().await }
    }

    /// Unloads idle documents, and others when connections need the memory. Sleeps while there is no document.
    pub async fn trim_regularly(&self, memory: &HostMemory, blocking: Blocking) {
        loop {
            self.added.notified().await;
            while !self.entries.lock().is_empty() {
                sleep(TRIM_INTERVAL).await;
                let unloaded = self.trim(memory.spare_for_documents());
                if !unloaded.is_empty() {
                    let _ = blocking.run(|| conclave_document::with_large_stack(|| drop(unloaded))).await;
                }
            }
        }
    }

    /// Records a use and the document's size, and makes room. Returns the documents for the caller to free.
    fn account(&self, lease: &Lease, bytes: usize, max_bytes: usize) -> Vec<Entry> {
        if let Some(entry) = self.entries.lock().get_mut(&lease.key).filter(|entry| lease.is_of(entry)) {
            (entry.bytes, entry.used) = (bytes, Instant::now());
        }
        self.trim(max_bytes)
    }

    /// A document that a request still uses is freed when that ends.
    fn trim(&self, max_bytes: usize) -> Vec<Entry> {
        let (mut entries, now) = (self.entries.lock(), Instant::now());
        let unfit = entries.extract_if(.., |_, entry| now - entry.used >= MAX_IDLE || entry.bytes > max_bytes);
        let mut unloaded: Vec<Entry> = unfit.map(|(_, entry)| entry).collect();
        let weight = |entry: &Entry| entry.bytes.max(max_bytes.div_ceil(MAX_DOCUMENTS)).max(1);
        let mut excess = entries.values().map(weight).sum::<usize>().saturating_sub(max_bytes);
        if excess == 0 {
            return unloaded;
        }
        // For each project: what it holds, and its documents by their last use.
        let mut projects = BTreeMap::<_, (usize, BTreeSet<(Instant, Key)>)>::new();
        for (key, entry) in entries.iter() {
            let (held, documents) = projects.entry(entry.project.clone()).or_default();
            *held += weight(entry);
            documents.insert((entry.used, *key));
        }
        while excess > 0
            && let Some((held, documents)) = projects.values_mut().max_by_key(|(held, _)| *held)
            && let Some(entry) = documents.pop_first().and_then(|(_, key)| entries.remove(&key))
        {
            *held -= weight(&entry);
            excess = excess.saturating_sub(weight(&entry));
            unloaded.push(entry);
        }
        unloaded
    }
}

impl Lease {
    /// Runs `work` on the worker pool, with the document as it is stored now. A change needs a Yjs client id.
    pub async fn run<T, W>(
        self,
        shard: &Arc<Shard>,
        client: Option<YjsClient>,
        work: W,
    ) -> Result<(Lease, Header, T), Fault>
    where
        T: Send + 'static,
        W: FnOnce(&mut Resident, &Header) -> Result<T, Fault> + Send + 'static,
    {
        // The snapshot is taken under the lease, so it is never older than the loaded document.
        let whole = DocumentReader::of(shard, self.key.1, self.key.2);
        let header = whole.header()?;
        let bytes = header.bytes();
        let editor = client.or_else(|| self.kept.as_ref()?.resident.client());
        let is_loaded = self.kept.is_some();
        let mut request = Request { lease: self, shard: shard.clone(), whole, header, work };
        if is_loaded {
            match shard.workers().load(0, move || request.run_if_loaded(editor)).await?? {
                Attempt::Done(done) => return Ok(done),
                Attempt::MustLoad(again) => request = again,
            }
        }
        shard.workers().load(bytes, move || request.load_and_run(editor)).await?
    }

    fn is_of(&self, entry: &Entry) -> bool {
        Arc::ptr_eq(&entry.place, OwnedMutexGuard::mutex(&self.kept))
    }
}

struct Request<W> {
    lease: Lease,
    shard: Arc<Shard>,
    whole: DocumentReader,
    header: Header,
    work: W,
}

enum Attempt<T, W> {
    Done((Lease, Header, T)),
    MustLoad(Request<W>),
}

impl<T, W: FnOnce(&mut Resident, &Header) -> Result<T, Fault>> Request<W> {
    fn run_if_loaded(mut self, client: Option<YjsClient>) -> Result<Attempt<T, W>, Fault> {
        let kept = self.lease.kept.take().filter(|kept| kept.resident.client() == client);
        match kept.map(|kept| kept.catch_up(&self.whole, &self.header)).transpose()?.flatten() {
            Some(resident) => self.run(resident).map(Attempt::Done),
            None => Ok(Attempt::MustLoad(self)),
        }
    }

    fn load_and_run(self, client: Option<YjsClient>) -> Result<(Lease, Header, T), Fault> {
        #[cfg(test)]
        {
            *self.shard.workers().residents().loads.lock() += 1;
        }
        let (base, updates) = self.whole.content(&self.header)?;
        let updates: Vec<_> = updates.into_iter().map(|stored| stored.update).collect();
        let resident = Resident::load(base.as_deref(), &updates, client).map_err(unrendered)?;
        self.run(resident)
    }

    fn run(self, mut resident: Resident) -> Result<(Lease, Header, T), Fault> {
        let Request { mut lease, shard, header, work, .. } = self;
        let done = work(&mut resident, &header);
        let bytes = if resident.can_stay_loaded() { resident.footprint_bytes() } else { 0 };
        let unloaded = shard.workers().residents().account(&lease, bytes, shard.memory().spare_for_documents());
        // The document is freed here if it has no place, because the lease may end on a serving thread.
        if resident.can_stay_loaded() && !unloaded.iter().any(|entry| lease.is_of(entry)) {
            *lease.kept = Some(Kept { resident, revision: header.document.revision, updates: header.document.updates });
        }
        done.map(|done| (lease, header, done))
    }
}

impl Kept {
    /// Returns `None` if the document must be loaded anew, as when a compaction has merged updates that it lacks.
    fn catch_up(self, whole: &DocumentReader, header: &Header) -> Result<Option<Resident>, Fault> {
        if self.resident.applied_bytes() as u64 > 2 * header.bytes() + MAX_DELETED_BYTES {
            return Ok(None);
        }
        let updates: Vec<_> = whole.updates(self.revision)?.into_iter().map(|stored| stored.update).collect();
        if self.updates + updates.len() as u64 != header.document.updates {
            return Ok(None);
        }
        self.resident.catch_up(&updates).map_err(unrendered)
    }
}
