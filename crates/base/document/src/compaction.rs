//! Document compaction: merges a document's stored snapshot (the base) and its later updates (the tail) into a new
//! base.
//!
//! Compaction garbage-collects deleted content, as Yjs does by default, and keeps only the content's clocks. Replicas
//! may compact at different times and still have the same document, for two reasons:
//! - A garbage-collected element still determines the order of its neighbours.
//! - A later insertion into a garbage-collected shared type is garbage-collected as well. A replica that has not
//!   compacted yet deletes the same insertion, so the content is invisible on both replicas.
//!
//! The encoded bytes may differ between replicas, but the state vector and delete set do not. Before compaction returns
//! its result, it reloads the compacted document and checks that the state vector and delete set are preserved.

use bytes::Bytes;
use conclave_types::{AddedClocks, Clocks, YjsClient};
use yrs::block::ClientID;
use yrs::{IdSet, ReadTxn, StateVector};

use crate::admission::UpdateError;
use crate::guard::Panicked;
use crate::load::{DocumentError, Loaded, Pieces};

/// The reason why document compaction failed. The caller must keep the document's old snapshot and updates.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompactionError {
    #[error(transparent)]
    Document(#[from] DocumentError),
    #[error("the document's clocks are not those of its updates")]
    Clocks,
    #[error("a deletion of client {} is lost", client.0)]
    Deletion { client: YjsClient },
    #[error("the compacted document reads differently")]
    Different,
    #[error("the compacted document is not valid: {0}")]
    Invalid(UpdateError),
}

impl From<Panicked> for CompactionError {
    fn from(panic: Panicked) -> Self {
        Self::Document(panic.into())
    }
}

/// Merges the document's snapshot `base` and its later updates `tail` into one update. `clocks` is the state vector
/// that the result must have.
pub fn compact(base: Option<&[u8]>, tail: &[Bytes], clocks: &Clocks) -> Result<Bytes, CompactionError> {
    let pieces = Pieces::read(base, tail)?;
    let before = pieces.load(|txn| txn.gc(None))?;
    let deleted = deletions(&before)?;
    let known = clocks.iter().filter(|(_, clock)| **clock > 0).map(|(client, clock)| (*client, *clock));
    if !known.eq(before.clocks()?) {
        return Err(CompactionError::Clocks);
    }
    for range in pieces.surveys.iter().flat_map(|survey| &survey.deleted) {
        if !contains(&deleted, range) {
            return Err(CompactionError::Deletion { client: range.client });
        }
    }
    let compacted = before.read(|txn| txn.encode_state_as_update_v1(&StateVector::default()))?;
    drop(before);
    let compacted = pieces.options_of_subdocuments()?.put_back(compacted).map_err(CompactionError::Invalid)?;
    verify(&compacted, clocks, &deleted)?;
    Ok(compacted)
}

/// Reloads the compacted document and checks its state vector and delete set.
fn verify(compacted: &[u8], clocks: &Clocks, deleted: &IdSet) -> Result<(), CompactionError> {
    let pieces = Pieces::read(Some(compacted), &[]).map_err(|error| match error {
        DocumentError::Invalid(error) => CompactionError::Invalid(error),
        other => CompactionError::Document(other),
    })?;
    let after = pieces.load(|_| ())?;
    let known = clocks.iter().filter(|(_, clock)| **clock > 0).map(|(client, clock)| (*client, *clock));
    if !known.eq(after.clocks()?) || deletions(&after)? != *deleted {
        return Err(CompactionError::Different);
    }
    Ok(())
}

fn deletions(loaded: &Loaded) -> Result<IdSet, Panicked> {
    loaded.read(|txn| txn.snapshot().delete_set)
}

fn contains(deleted: &IdSet, range: &AddedClocks) -> bool {
    let Some(ranges) = deleted.get(&ClientID::new(range.client.0)) else { return false };
    let ranges = ranges.as_slice();
    let after = ranges.partition_point(|(held, ())| u64::from(held.start) <= range.from);
    after.checked_sub(1).is_some_and(|at| u64::from(ranges[at].0.end) >= range.to)
}
