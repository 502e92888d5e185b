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
//! The functions of this module read the state and return the writes to make. The host makes those writes between
//! applying two log entries, never concurrently with other writes to the replica's state. The writes are not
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

pub use swap::{CompactionPlan, CompactionPrecondition, plan_compaction};
pub use sweep::{LocalDataCleanupCursor, sweep};
pub(crate) use update::UpdateRecord;

/// Size of the chunks in which a compacted document is stored. A chunk is small enough not to crowd the RocksDB block
/// cache, and large enough that its key adds little overhead.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;

/// One of the two ranges of chunk numbers that can hold a document's base. A compaction that takes several steps fills
/// one range while readers use the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BaseLocation {
    /// The only location that Conclave 0.1.0 knows.
    First,
    Second,
}

impl BaseLocation {
    pub(crate) fn first_chunk(self) -> u32 {
        match self {
            BaseLocation::First => 0,
            BaseLocation::Second => 1 << 31,
        }
    }

    fn other(self) -> BaseLocation {
        match self {
            BaseLocation::First => BaseLocation::Second,
            BaseLocation::Second => BaseLocation::First,
        }
    }
}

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
    pub location: BaseLocation,
}

impl Record for DocumentCompactionState {
    const NAME: &'static str = "local document header";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.base_revision);
        writer.revision(self.kept_from);
        writer.varint(self.base_bytes);
        writer.varint(self.updates);
        writer.varint(self.bytes);
        // A header of the first location ends here, so that Conclave 0.1.0 can read it.
        if self.location == BaseLocation::Second {
            writer.u8(1);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(DocumentCompactionState {
            base_revision: reader.revision()?,
            kept_from: reader.revision()?,
            base_bytes: reader.varint()?,
            updates: reader.varint()?,
            bytes: reader.varint()?,
            location: if !reader.is_at_end() && reader.flag()? { BaseLocation::Second } else { BaseLocation::First },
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
            location: BaseLocation::First,
        };
        assert_eq!(&header.encode()[..], [1, 0xac, 2, 2, 3, 4, 5]);
        assert_eq!(DocumentCompactionState::decode(header.encode()), Ok(header));
        let second = DocumentCompactionState { location: BaseLocation::Second, ..header };
        assert_eq!(&second.encode()[..], [1, 0xac, 2, 2, 3, 4, 5, 1]);
        assert_eq!(DocumentCompactionState::decode(second.encode()), Ok(second));
    }
}
