//! Manages replica-local document data: the updates as pushed, and the base (one merged update) that they are compacted
//! into.
//!
//! ```text
//!            kept_from        base_revision       the document's revision
//!  ──────────────┼───────────────────┼────────────────────┼
//!   only in base │ in base, and kept │ kept, not in base  │
//! ```
//!
//! Applying an entry only appends updates. Replicas compact at different times, possibly with different versions of the
//! document library, and still agree on a document's content. The functions here run between entries, in order with the
//! replica's other writes: they read the current state and return the writes to make. Those writes are not replicated,
//! and apply never reads them.
//!
//! Invariant: the base plus the updates after `base_revision` form the whole document. Updates merged into a base are
//! kept until the next document compaction, for readers that lag slightly. Data that document versions need is kept as
//! long as those versions exist ([`past`]).

pub(crate) mod past;
mod swap;
mod sweep;
mod update;

use conclave_types::Revision;

use crate::TableError;
use crate::codec::{Reader, Record, Writer};

pub use swap::store_compacted_document;
pub use sweep::{SweepCursor, sweep};
pub(crate) use update::UpdateRecord;

/// Size of the chunks in which a compacted document is stored: small compared with the RocksDB block cache, and large
/// compared with a key.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;

/// Compaction state of a document on this replica. Before the first document compaction there is no header, and every
/// update is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalHeader {
    /// The compacted document (the base) contains all updates up to this revision.
    pub base_revision: Revision,
    /// Every update after this revision is still stored individually.
    pub kept_from: Revision,
    /// Size of the compacted document in bytes.
    pub base_bytes: u64,
    /// Number of updates merged into the compacted document. `bytes` is their total size.
    pub updates: u64,
    pub bytes: u64,
}

impl Record for LocalHeader {
    const NAME: &'static str = "local document header";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.base_revision);
        writer.revision(self.kept_from);
        writer.varint(self.base_bytes);
        writer.varint(self.updates);
        writer.varint(self.bytes);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(LocalHeader {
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
    fn record_encoding_is_stable() {
        let header =
            LocalHeader { base_revision: Revision(300), kept_from: Revision(2), base_bytes: 3, updates: 4, bytes: 5 };
        assert_eq!(&header.encode()[..], [1, 0xac, 2, 2, 3, 4, 5]);
        assert_eq!(LocalHeader::decode(header.encode()), Ok(header));
    }
}
