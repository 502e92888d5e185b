//! Builds the keys of the document data that may differ between replicas: stored updates and the results of compaction.

use std::ops::Range;

use conclave_types::{DocumentNumber, Revision, RoomNumber, RoomUid, Slot};

use super::{CLASS_LOCAL, Keys, smallest_greater_key, take};
use crate::TableError;
use crate::codec::damaged;

/// Record type of a replica-local document key. The numeric values are stored on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum LocalKeyKind {
    Header = 0,
    BaseChunk = 1,
    Update = 2,
    ArchiveChunk = 3,
}

impl Keys {
    /// Returns the key prefix of a document's replica-local data.
    pub fn local_document_key_prefix(&self, room: RoomUid, document: DocumentNumber) -> Vec<u8> {
        let mut key = self.class(CLASS_LOCAL, 23);
        key.extend_from_slice(&room.slot.0.to_be_bytes());
        key.extend_from_slice(&room.number.0.to_be_bytes());
        key.extend_from_slice(&document.0.to_be_bytes());
        key
    }

    /// Returns the exclusive upper bound of a document's replica-local keys.
    pub fn end_of_local_document_keys(&self, room: RoomUid, document: DocumentNumber) -> Vec<u8> {
        self.local(room, document, 0xff)
    }

    fn local(&self, room: RoomUid, document: DocumentNumber, kind: u8) -> Vec<u8> {
        let mut key = self.local_document_key_prefix(room, document);
        key.push(kind);
        key
    }

    pub fn local_header(&self, room: RoomUid, document: DocumentNumber) -> Vec<u8> {
        self.local(room, document, LocalKeyKind::Header as u8)
    }

    pub fn compacted_document_chunk_key(&self, room: RoomUid, document: DocumentNumber, index: u32) -> Vec<u8> {
        let mut key = self.local(room, document, LocalKeyKind::BaseChunk as u8);
        key.extend_from_slice(&index.to_be_bytes());
        key
    }

    /// Returns the key range of the chunks that store the compacted document, starting at chunk `index`.
    pub fn compacted_document_chunk_key_range(
        &self,
        room: RoomUid,
        document: DocumentNumber,
        index: u32,
    ) -> Range<Vec<u8>> {
        self.compacted_document_chunk_key(room, document, index)..self.local(room, document, LocalKeyKind::Update as u8)
    }

    pub fn update(&self, room: RoomUid, document: DocumentNumber, revision: Revision) -> Vec<u8> {
        let mut key = self.local(room, document, LocalKeyKind::Update as u8);
        key.extend_from_slice(&revision.0.to_be_bytes());
        key
    }

    /// Returns the key range of a document's updates with revisions above `after`.
    pub fn key_range_of_later_updates(
        &self,
        room: RoomUid,
        document: DocumentNumber,
        after: Revision,
    ) -> Range<Vec<u8>> {
        smallest_greater_key(self.update(room, document, after))
            ..self.local(room, document, LocalKeyKind::ArchiveChunk as u8)
    }

    /// Returns the key of one chunk of a version archive, which holds the data of old document versions. `upto` is the
    /// revision of the document compaction that wrote the archive.
    pub fn archive_chunk_key(&self, room: RoomUid, document: DocumentNumber, upto: Revision, index: u32) -> Vec<u8> {
        let mut key = self.local(room, document, LocalKeyKind::ArchiveChunk as u8);
        key.extend_from_slice(&upto.0.to_be_bytes());
        key.extend_from_slice(&index.to_be_bytes());
        key
    }

    /// Returns the key range of one archive, which holds the data of old document versions and is stored in chunks.
    /// `upto` is the revision of the document compaction that wrote the archive.
    pub fn past(&self, room: RoomUid, document: DocumentNumber, upto: Revision) -> Range<Vec<u8>> {
        self.archive_chunk_key(room, document, upto, 0)
            ..smallest_greater_key(self.archive_chunk_key(room, document, upto, u32::MAX))
    }

    /// Returns the key range of a document's archives above `revision`, oldest first. An archive holds the data of old
    /// document versions. Its key contains the revision up to which the document was compacted.
    pub fn archive_key_range_after_revision(
        &self,
        room: RoomUid,
        document: DocumentNumber,
        revision: Revision,
    ) -> Range<Vec<u8>> {
        smallest_greater_key(self.archive_chunk_key(room, document, revision, u32::MAX))
            ..self.end_of_local_document_keys(room, document)
    }

    /// Parses the revision from an archive key, as found in the range that [`Self::archive_key_range_after_revision`]
    /// returns.
    pub fn parse_archive_revision(key: &[u8]) -> Result<Revision, TableError> {
        let last = key.last_chunk::<12>().and_then(|last| last.first_chunk::<8>());
        let upto = last.ok_or_else(|| damaged("past of a document", "key"))?;
        Ok(Revision(u64::from_be_bytes(*upto)))
    }

    /// Returns the key range of all replica-local data of the shard.
    pub fn all_replica_local_keys(&self) -> Range<Vec<u8>> {
        self.class(CLASS_LOCAL, 0)..self.class(CLASS_LOCAL + 1, 0)
    }

    /// Parses the room and document from a key of [`Self::all_replica_local_keys`].
    pub fn parse_replica_local_key(&self, key: &[u8]) -> Result<(RoomUid, DocumentNumber), TableError> {
        let broken = || damaged("local document data", "key");
        let mut rest = self.strip(key, CLASS_LOCAL).ok_or_else(broken)?;
        let slot = Slot(u16::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        let number = RoomNumber(u64::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        let document = DocumentNumber(u32::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        if rest.is_empty() { Err(broken()) } else { Ok((RoomUid { slot, number }, document)) }
    }
}
