//! Compacts one document: merges its recent updates into its compacted state, a single Yjs update that holds all
//! earlier content.

use std::sync::Arc;

use conclave_faults::{Point, reached};
use conclave_raft::LocalWriteError;
use conclave_room::local::{self, CompactionPlan};
use conclave_room::read;
use conclave_storage::{EngineError, Family};
use conclave_types::FeatureLevel;
use conclave_types::limits::MAX_DOCUMENT_BYTES;

use crate::documents::join::DocumentReader;
use crate::documents::marks::DocumentKey;
use crate::faults::Fault;
use crate::shard::tables::EngineTables;
use crate::shard::{Shard, broken};

/// A document is compacted once its uncompacted updates exceed both this size and half the size of its compacted state.
/// Because of the second condition, a large document is rewritten only when uncompacted updates make up a third of its
/// total size.
const TAIL_BYTES: u64 = 64 << 10;
/// A document is compacted once it has more than this number of uncompacted updates, however small they are. A reader
/// must merge each uncompacted update separately.
const TAIL_UPDATES: u64 = 4_096;
/// Maximum amount of content in one write to the store. A write blocks its thread and the host's other writes. Writing
/// a document of 32 MiB at once blocked them for up to a second, which is long enough for a leader's lease to expire.
const STEP_BYTES: usize = 512 << 10;
/// Feature level from which a document is written in several steps. Conclave 0.1.0 cannot read the result, and could
/// get it in a snapshot or after a downgrade.
const STEPS_LEVEL: FeatureLevel = FeatureLevel(2);

/// Result of a document compaction.
pub enum Compacted {
    Swapped,
    /// The compaction was abandoned, because the document was deleted or a Raft snapshot replaced it in the meantime.
    Overtaken,
}

/// Reason why a document was not compacted.
#[derive(Debug, thiserror::Error)]
pub enum CompactError {
    #[error("the replica stops")]
    Stopped,
    #[error("{}", .0.message)]
    Read(Fault),
    #[error(transparent)]
    Merge(#[from] conclave_document::CompactionError),
    #[error(transparent)]
    Write(LocalWriteError),
}

/// Returns the document's number of updates if the document needs compaction, and `None` otherwise. A document near its
/// size limit needs compaction after every update, because compaction frees the space of deleted content for further
/// updates.
pub fn due(shard: &Shard, (room, document): DocumentKey) -> Result<Option<u64>, conclave_room::TableError> {
    let (tables, shard_id) = (shard.tables(), shard.id());
    let Some(view) = read::document_by_number(&tables, shard_id, room, document)? else { return Ok(None) };
    let local = read::local_header(&tables, shard_id, room, document)?;
    let (base, updates, bytes) = local.map_or((0, 0, 0), |local| (local.base_bytes, local.updates, local.bytes));
    let (tail_bytes, tail_updates) = (view.bytes.saturating_sub(bytes), view.updates.saturating_sub(updates));
    let is_full = base + tail_bytes + TAIL_BYTES > MAX_DOCUMENT_BYTES;
    let is_due = tail_bytes > TAIL_BYTES.max(base / 2) || tail_updates > TAIL_UPDATES || (is_full && tail_updates > 0);
    Ok(is_due.then_some(view.updates))
}

/// Merges a document's compacted state and its later updates into a new compacted state.
pub async fn compact(shard: &Arc<Shard>, (room, document): DocumentKey) -> Result<Compacted, CompactError> {
    // Installing a Raft snapshot removes what the steps have written so far, which the plan's precondition cannot see.
    let installed = shard.snapshots_installed();
    let whole = DocumentReader::of(shard, room, document);
    let bytes = match whole.header() {
        Ok(header) => header.bytes(),
        Err(_) => return Ok(Compacted::Overtaken),
    };
    let step_bytes = if shard.feature_level() >= STEPS_LEVEL { STEP_BYTES } else { usize::MAX };
    let plan = shard.workers().load(bytes, move || merge(&whole, step_bytes)).await.map_err(CompactError::Read)??;
    let Some(CompactionPlan { steps, precondition }) = plan else { return Ok(Compacted::Overtaken) };
    let mut steps = steps.into_iter().peekable();
    while let Some(step) = steps.next() {
        match steps.peek() {
            Some(_) => tokio::task::yield_now().await,
            None => reached(Point::CompactionSwap),
        }
        let written = shard.group().write_local(shard.holding(), |view, writes| {
            let holds = precondition.holds(&EngineTables(view)).map_err(|reason| EngineError::Foreign(reason.0))?;
            if !holds || shard.snapshots_installed() != installed {
                return Ok(false);
            }
            for (key, value) in step {
                match value {
                    Some(value) => writes.put(Family::State, key, value),
                    None => writes.delete(Family::State, key),
                }
            }
            Ok(true)
        });
        match written.await {
            Ok(true) => {}
            Ok(false) => return Ok(Compacted::Overtaken),
            Err(LocalWriteError::Stopped) => return Err(CompactError::Stopped),
            Err(reason) => return Err(CompactError::Write(reason)),
        }
    }
    reached(Point::CompactionSwapped);
    Ok(Compacted::Swapped)
}

/// Merges the document and plans the writes. Both read the whole document, so this runs on the worker pool.
fn merge(whole: &DocumentReader, step_bytes: usize) -> Result<Option<CompactionPlan>, CompactError> {
    let header = whole.header().map_err(CompactError::Read)?;
    let (base, behind) = whole.content(&header).map_err(CompactError::Read)?;
    let Some(upto) = behind.last().map(|update| update.revision) else { return Ok(None) };
    let updates: Vec<_> = behind.into_iter().map(|stored| stored.update).collect();
    let clocks = whole.clocks().map_err(CompactError::Read)?;
    let base = conclave_document::compact(base.as_deref(), &updates, &clocks)?;
    local::plan_compaction(&whole.tables(), whole.shard_id, (whole.room, whole.document), &base, upto, step_bytes)
        .map_err(|reason| CompactError::Read(broken(reason)))
}
