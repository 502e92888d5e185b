//! Builds the storage keys for the replicated part of a document's data, which is identical on all replicas.

use std::ops::Range;

use conclave_types::{DocumentNumber, DocumentPath, ProjectId, Revision, RoomName, RoomUid, Slot, YjsClient};

use super::{CLASS_DEPARTURE, CLASS_FORMER, Keys, Tag, escape, parse_trailing_name, smallest_greater_key, take};
use crate::TableError;
use crate::codec::damaged;

impl Keys {
    /// Returns the key prefix for the records of a room's deleted or renamed documents. A room that is deleted and
    /// recreated under the same name gets the same prefix.
    pub fn removed_documents_key_prefix(slot: Slot, project: &ProjectId, room: &RoomName) -> Vec<u8> {
        let mut names = Vec::with_capacity(6 + project.as_bytes().len() + room.as_bytes().len());
        names.extend_from_slice(&slot.0.to_be_bytes());
        escape(project.as_bytes(), &mut names);
        escape(room.as_bytes(), &mut names);
        names
    }

    /// Returns the key that holds the Yjs client ids of a deleted or renamed document whose path was `path`. `names` is
    /// the key prefix made of the project and room names.
    pub fn removed_document_client_ids_key(&self, names: &[u8], path: &DocumentPath, number: u64) -> Vec<u8> {
        let mut key = self.class(CLASS_FORMER, names.len() + path.as_bytes().len() + 10);
        key.extend_from_slice(names);
        escape(path.as_bytes(), &mut key);
        key.extend_from_slice(&number.to_be_bytes());
        key
    }

    /// Returns the key range for documents that used to be at `path`. The range has a numbered record for each document
    /// that was deleted there or renamed to another path. It starts at record number `from`.
    pub fn removed_documents_key_range(&self, names: &[u8], path: &DocumentPath, from: u64) -> Range<Vec<u8>> {
        self.removed_document_client_ids_key(names, path, from)
            ..smallest_greater_key(self.removed_document_client_ids_key(names, path, u64::MAX))
    }

    /// Returns the key of the record that counts a room's deleted or renamed documents. `names` holds the project's
    /// name and the room's name, encoded together.
    pub fn departures(&self, names: &[u8]) -> Vec<u8> {
        let mut key = self.class(CLASS_DEPARTURE, names.len() + 8);
        key.extend_from_slice(names);
        key
    }

    pub fn departure(&self, names: &[u8], number: u64) -> Vec<u8> {
        let mut key = self.departures(names);
        key.extend_from_slice(&number.to_be_bytes());
        key
    }

    /// Returns the key range of a room's records of document deletions and renames, starting at record number `from`.
    pub fn document_removal_key_range(&self, names: &[u8], from: u64) -> Range<Vec<u8>> {
        self.departure(names, from)..smallest_greater_key(self.departure(names, u64::MAX))
    }

    pub fn document_path_index_key(&self, room: RoomUid, path: &DocumentPath) -> Vec<u8> {
        let mut key = self.room(room, Tag::DocumentDirectory, path.as_bytes().len() + 2);
        escape(path.as_bytes(), &mut key);
        key
    }

    pub fn document_directory_key_range(&self, room: RoomUid) -> Range<Vec<u8>> {
        self.room_key_range_with_tag(room, Tag::DocumentDirectory)
    }

    /// Returns the part of the directory with the paths that start with `prefix`. Paths have no zero byte to escape.
    pub fn documents_under(&self, room: RoomUid, prefix: &str) -> Range<Vec<u8>> {
        let mut first = self.document_directory_key_range(room).start;
        first.extend_from_slice(prefix.as_bytes());
        let end = [&first[..], &[0xff]].concat();
        first..end
    }

    /// Parses the document path from a storage key in the range [`Self::document_directory_key_range`].
    pub fn parse_document_path(&self, key: &[u8]) -> Result<DocumentPath, TableError> {
        parse_trailing_name(self, key)?.ok_or_else(|| damaged("document directory", "key"))
    }

    fn document(&self, room: RoomUid, tag: Tag, document: DocumentNumber, capacity: usize) -> Vec<u8> {
        let mut key = self.room(room, tag, 4 + capacity);
        key.extend_from_slice(&document.0.to_be_bytes());
        key
    }

    pub fn document_header_key(&self, room: RoomUid, document: DocumentNumber) -> Vec<u8> {
        self.document(room, Tag::DocumentMetadata, document, 0)
    }

    pub fn document_header_key_range(&self, room: RoomUid) -> Range<Vec<u8>> {
        self.room_key_range_with_tag(room, Tag::DocumentMetadata)
    }

    /// Parses the document number from a key of [`Self::document_header_key_range`].
    pub fn parse_document_number(&self, key: &[u8]) -> Result<DocumentNumber, TableError> {
        let (_, mut rest) = self.split_room_data_key(key)?;
        let number = take(&mut rest).filter(|_| rest.is_empty()).ok_or_else(|| damaged("document", "key"))?;
        Ok(DocumentNumber(u32::from_be_bytes(number)))
    }

    pub fn document_clock(&self, room: RoomUid, document: DocumentNumber, client: YjsClient) -> Vec<u8> {
        let mut key = self.document(room, Tag::YjsClientClock, document, 8);
        key.extend_from_slice(&client.0.to_be_bytes());
        key
    }

    pub fn document_clocks(&self, room: RoomUid, document: DocumentNumber) -> Range<Vec<u8>> {
        let from = self.document(room, Tag::YjsClientClock, document, 0);
        let mut to = from.clone();
        to.extend_from_slice(&[0xff; 9]);
        from..to
    }

    /// Parses the Yjs client id from a key of [`Self::document_clocks`].
    pub fn parse_yjs_client_id_from_clock_key(key: &[u8]) -> Result<YjsClient, TableError> {
        let client = key.last_chunk::<8>().ok_or_else(|| damaged("document clock", "key"))?;
        Ok(YjsClient(u64::from_be_bytes(*client)))
    }

    pub fn document_version(&self, room: RoomUid, document: DocumentNumber, version: Revision) -> Vec<u8> {
        let mut key = self.document(room, Tag::DocumentVersion, document, 8);
        key.extend_from_slice(&version.0.to_be_bytes());
        key
    }

    pub fn document_versions(&self, room: RoomUid, document: DocumentNumber) -> Range<Vec<u8>> {
        self.document(room, Tag::DocumentVersion, document, 0)
            ..smallest_greater_key(self.document_version(room, document, Revision(u64::MAX)))
    }

    pub fn deleted_document_marker_key(&self, room: RoomUid, document: DocumentNumber) -> Vec<u8> {
        self.document(room, Tag::DeletedDocumentMarker, document, 0)
    }

    pub fn document_changes(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::PathChangeSummary, 0)
    }

    pub fn document_change(&self, room: RoomUid, revision: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::DocumentChange, revision)
    }

    /// Returns the key range of the document path changes with revisions above `after`.
    pub fn later_path_changes_key_range(&self, room: RoomUid, after: Revision) -> Range<Vec<u8>> {
        smallest_greater_key(self.document_change(room, after))
            ..self.room_key_range_with_tag(room, Tag::DocumentChange).end
    }

    pub(super) fn key_with_revision(&self, room: RoomUid, tag: Tag, revision: Revision) -> Vec<u8> {
        let mut key = self.room(room, tag, 8);
        key.extend_from_slice(&revision.0.to_be_bytes());
        key
    }

    /// Parses the revision at the end of the key of a message, a document update or a path change.
    pub fn parse_trailing_revision(key: &[u8]) -> Result<Revision, TableError> {
        let revision = key.last_chunk::<8>().ok_or_else(|| damaged("record of a revision", "key"))?;
        Ok(Revision(u64::from_be_bytes(*revision)))
    }
}
