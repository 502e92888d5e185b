//! Stores documents. A document gets a number at creation and is looked up by its path. Yjs updates change the
//! document. The leader validates each update before proposing it.
//!
//! ```text
//! create, or a push with create → open ⇄ push, rename → delete → (clocks removed in steps) → gone
//! ```
//!
//! The state machine never parses an update. Instead, the leader proposes each update together with the update's Yjs
//! clocks. The state machine appends the update only if these clocks begin where the document's clocks end. Invariant:
//! the room stores one clock per Yjs client, and the document contains that client's content from clock 0 up to the
//! stored clock, without gaps. The document also contains everything that this content depends on.
//!
//! Only three things of a document must be identical on all replicas: its metadata record, its path, and its clock for
//! each Yjs client. The updates themselves are stored under keys whose contents may differ between replicas
//! ([`crate::local`]). Each replica merges its stored updates on its own schedule.

pub(crate) mod changes;
pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod former;
pub(crate) mod push;
pub(crate) mod rename;
pub(crate) mod trash;
pub(crate) mod version;

use conclave_types::limits::MAX_DOCUMENTS_PER_ROOM;
use conclave_types::{DocumentNumber, DocumentPath, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::file::write::check_no_file_at;
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{Refusal, TableError};

use changes::PathChange;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DocumentMetadata {
    pub path: DocumentPath,
    pub create_time: Timestamp,
    pub update_time: Timestamp,
    pub create_revision: Revision,
    /// The revision of the last update or renaming.
    pub revision: Revision,
    /// Number of updates pushed to the document so far. The field `bytes` is the total size of these updates.
    pub updates: u64,
    pub bytes: u64,
}

impl Record for DocumentMetadata {
    const NAME: &'static str = "document header";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.path.as_bytes());
        writer.time(self.create_time);
        writer.time(self.update_time);
        writer.revision(self.create_revision);
        writer.revision(self.revision);
        writer.varint(self.updates);
        writer.varint(self.bytes);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(DocumentMetadata {
            path: reader.document_path()?,
            create_time: reader.time()?,
            update_time: reader.time()?,
            create_revision: reader.revision()?,
            revision: reader.revision()?,
            updates: reader.varint()?,
            bytes: reader.varint()?,
        })
    }
}

/// Encodes a document's number for the lookup table that maps each document path to a number.
impl Record for DocumentNumber {
    const NAME: &'static str = "document directory";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0.into());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.document_number()
    }
}

/// The Yjs clock up to which a document contains the updates of one Yjs client id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct YjsClientClock(pub u64);

impl Record for YjsClientClock {
    const NAME: &'static str = "document clock";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.varint().map(YjsClientClock)
    }
}

/// A document loaded for modification by a command. Changes take effect when [`Document::store`] is called.
pub(crate) struct Document {
    pub room: RoomUid,
    pub number: DocumentNumber,
    pub header: DocumentMetadata,
    /// True if the current command creates the document.
    pub is_new: bool,
}

impl Document {
    /// Loads a document of an active room. Refuses the command if the room or the document does not exist.
    pub fn find(state: &mut State<'_>, room: RoomUid, path: &DocumentPath) -> Result<Document, ApplyError> {
        if state.active_room(room)?.is_none() {
            return Err(Refusal::RoomNotFound.into());
        }
        let number = state.document_number(room, path)?.ok_or(Refusal::DocumentNotFound)?;
        Ok(Document { room, number, header: state.document(room, number)?, is_new: false })
    }

    /// Loads the document at a path, or prepares a new document if the path is unused.
    pub fn find_or_prepare_new(
        state: &mut State<'_>,
        room: RoomUid,
        path: &DocumentPath,
    ) -> Result<Document, ApplyError> {
        match Document::find(state, room, path) {
            Err(ApplyError::Refused(Refusal::DocumentNotFound)) => {}
            found => return found,
        }
        let header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        if header.live_documents >= MAX_DOCUMENTS_PER_ROOM {
            return Err(Refusal::DocumentLimit.into());
        }
        check_no_file_at(state, room, path)?;
        let (number, now) = (DocumentNumber(header.documents + 1), state.clock());
        let header = DocumentMetadata {
            path: path.clone(),
            create_time: now,
            update_time: now,
            create_revision: Revision(0),
            revision: Revision(0),
            updates: 0,
            bytes: 0,
        };
        Ok(Document { room, number, header, is_new: true })
    }

    /// Stores the changes as one new revision of the room. For a new document, also emits the creation event.
    pub fn store(mut self, state: &mut State<'_>) -> Result<Revision, TableError> {
        let revision = state.next_revision(self.room)?;
        self.header.revision = revision;
        self.header.update_time = state.clock();
        if self.is_new {
            self.header.create_revision = revision;
            state.set_document_number(self.room, self.header.path.clone(), Some(self.number));
            if let Some(mut room) = state.room(self.room)? {
                room.documents = self.number.0;
                room.live_documents += 1;
                state.set_room(self.room, Some(room));
            }
            let change = PathChange::Created { path: self.header.path.clone() };
            changes::record(state, self.room, revision, self.number, change)?;
        }
        state.set_document(self.room, self.number, Some(self.header));
        Ok(revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_document_records_is_stable() {
        let header = DocumentMetadata {
            path: "a/b".parse().unwrap(),
            create_time: Timestamp(1),
            update_time: Timestamp(2),
            create_revision: Revision(3),
            revision: Revision(4),
            updates: 5,
            bytes: 130,
        };
        assert_eq!(&header.encode()[..], b"\x01\x03a/b\x01\x02\x03\x04\x05\x82\x01");
        assert_eq!(DocumentMetadata::decode(header.encode()), Ok(header));
        assert_eq!(&DocumentNumber(5).encode()[..], [1, 5]);
        assert_eq!(&YjsClientClock(300).encode()[..], [1, 0xac, 2]);
        assert_eq!(YjsClientClock::decode(YjsClientClock(300).encode()), Ok(YjsClientClock(300)));
    }
}
