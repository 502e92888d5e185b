//! Compacts one document: merges its recent updates into its compacted state, a single Yjs update that holds all
//! earlier content.

use std::sync::Arc;

use bytes::Bytes;
use conclave_faults::{Point, reached};
use conclave_raft::LocalWriteError;
use conclave_room::{DocumentCompactionState, local, read};
use conclave_storage::{EngineError, Family};
use conclave_types::Revision;
use conclave_types::limits::MAX_DOCUMENT_BYTES;

use crate::documents::join::DocumentReader;
use crate::documents::marks::DocumentKey;
use crate::faults::Fault;
use crate::shard::Shard;
use crate::shard::tables::EngineTables;

/// A document is compacted once its uncompacted updates exceed both this size and half the size of its compacted state.
/// Because of the second condition, a large document is rewritten only when uncompacted updates make up a third of its
/// total size.
const TAIL_BYTES: u64 = 64 << 10;
/// A document is compacted once it has more than this number of uncompacted updates, however small they are. A reader
/// must merge each uncompacted update separately.
const TAIL_UPDATES: u64 = 4_096;

/// Result of a document compaction.
pub enum Compacted {
    Swapped,
    /// The compaction was abandoned, because the document was deleted or its compacted state changed during the merge.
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
    let (tables, group) = (shard.tables(), shard.group_id());
    let Some(view) = read::document_by_number(&tables, group, room, document)? else { return Ok(None) };
    let local = read::local_header(&tables, group, room, document)?;
    let (base, updates, bytes) = local.map_or((0, 0, 0), |local| (local.base_bytes, local.updates, local.bytes));
    let (tail_bytes, tail_updates) = (view.bytes.saturating_sub(bytes), view.updates.saturating_sub(updates));
    let is_full = base + tail_bytes + TAIL_BYTES > MAX_DOCUMENT_BYTES;
    let is_due = tail_bytes > TAIL_BYTES.max(base / 2) || tail_updates > TAIL_UPDATES || (is_full && tail_updates > 0);
    Ok(is_due.then_some(view.updates))
}

/// Merges a document's compacted state and its later updates into a new compacted state.
pub async fn compact(shard: &Arc<Shard>, (room, document): DocumentKey) -> Result<Compacted, CompactError> {
    let whole = DocumentReader::of(shard, room, document);
    let bytes = match whole.header() {
        Ok(header) => header.bytes(),
        Err(_) => return Ok(Compacted::Overtaken),
    };
    let merged = shard.workers().load(bytes, move || merge(&whole)).await.map_err(CompactError::Read)??;
    let Some(Merged { from, base, upto }) = merged else { return Ok(Compacted::Overtaken) };
    let group = shard.group_id();
    reached(Point::CompactionSwap);
    let swapped = shard.group().write_local(|view, writes| {
        let swap =
            local::store_compacted_document(&EngineTables(view), group, room, document, from.as_ref(), &base, upto);
        let Some(changes) = swap.map_err(|reason| EngineError::Foreign(reason.0))? else { return Ok(false) };
        for (key, value) in changes {
            match value {
                Some(value) => writes.put(Family::State, key, value),
                None => writes.delete(Family::State, key),
            }
        }
        Ok(true)
    });
    match swapped.await {
        Ok(true) => {
            reached(Point::CompactionSwapped);
            Ok(Compacted::Swapped)
        }
        Ok(false) => Ok(Compacted::Overtaken),
        Err(LocalWriteError::Stopped) => Err(CompactError::Stopped),
        Err(reason) => Err(CompactError::Write(reason)),
    }
}

struct Merged {
    /// Metadata of the document's previous compaction, as read when this merge started. `None` if the document was
    /// never compacted.
    from: Option<DocumentCompactionState>,
    base: Bytes,
    /// Revision of the last update that the new compacted state includes.
    upto: Revision,
}

fn merge(whole: &DocumentReader) -> Result<Option<Merged>, CompactError> {
    let header = whole.header().map_err(CompactError::Read)?;
    let (base, behind) = whole.content(&header).map_err(CompactError::Read)?;
    let Some(upto) = behind.last().map(|update| update.revision) else { return Ok(None) };
    let updates: Vec<_> = behind.into_iter().map(|stored| stored.update).collect();
    let clocks = whole.clocks().map_err(CompactError::Read)?;
    let base = conclave_document::compact(base.as_deref(), &updates, &clocks)?;
    Ok(Some(Merged { from: header.local, base, upto }))
}
