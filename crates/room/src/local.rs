//! Manages the document data that is not replicated byte for byte, and so may differ between replicas. This data
//! consists of the individual Yjs updates, and of one merged update (the base) that document compaction builds from
//! them.
//!
//! ```text
//!            kept_from        base_revision       the document's revision
//!  ──────────────┼───────────────────┼────────────────────┼
//!   only in base │ in base, and kept │ kept, not in base  │
//! ```
//!
//! Applying a log entry only appends updates, and never compacts a document. Replicas compact at different times,
//! possibly with different versions of the Yjs library. The stored bytes may therefore differ between replicas, but the
//! document's content is the same.
//!
//! The host calls the functions of this module between applying two log entries, never concurrently with other writes
//! to the replica's state. Each function reads the current state and returns the writes to make. Those writes are not
//! replicated, and applying a log entry never reads the data that they write.
//!
//! Invariant: the whole document consists of the base (the single merged update that the last compaction produced) plus
//! the updates after `base_revision`. The individual updates that were merged into the base stay stored until the next
//! document compaction, so that a slightly lagging reader can still read them. Data that a saved document version needs
//! stays stored as long as the version exists ([`past`]).

pub(crate) mod past;
mod swap;
mod sweep;
mod update;

use conclave_types::Revision;

use crate::TableError;
use crate::codec::{Reader, Record, Writer};

pub use swap::store_compacted_document;
pub use sweep::{LocalDataCleanupCursor, sweep};
pub(crate) use update::UpdateRecord;

/// Size of the chunks in which a compacted document is stored. A chunk is small enough not to crowd the RocksDB block
/// cache, and large enough that its key adds little overhead.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;

/// State of a document's compaction on this replica. The record does not exist before the replica first compacts the
/// document. Without the record, all of the document's updates are stored individually.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DocumentCompactionState {
    /// The compacted document (the base) contains all updates up to this revision.
    pub base_revision: Revision,
    /// All updates after this revision are still stored individually. Earlier updates may exist only as part of the
    /// compacted document.
    pub kept_from: Revision,
    /// Size of the compacted document in bytes.
    pub base_bytes: u64,
    /// Number of updates merged into the compacted document. `bytes` is their total size.
    pub updates: u64,
    pub bytes: u64,
}

impl Record for DocumentCompactionState {
    const NAME: &'static str = "local document header";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.base_revision);
        writer.revision(self.kept_from);
        writer.varint(self.base_bytes);
        writer.varint(self.updates);
        writer.varint(self.bytes);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(DocumentCompactionState {
            base_revision: reader.revision()?,
            kept_from: reader.revision()?,
            base_bytes: reader.varint()?,
            updates: reader.varint()?,
            bytes: reader.varint()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_state_encoding_is_stable() {
        let header = DocumentCompactionState {
            base_revision: Revision(300),
            kept_from: Revision(2),
            base_bytes: 3,
            updates: 4,
            bytes: 5,
        };
        assert_eq!(&header.encode()[..], [1, 0xac, 2, 2, 3, 4, 5]);
        assert_eq!(DocumentCompactionState::decode(header.encode()), Ok(header));
    }
}
