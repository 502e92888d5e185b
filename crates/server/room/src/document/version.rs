//! Stores document versions: earlier states that a client can read or restore.
//!
//! A version is a record of about fifty bytes, identified by a revision of the room. The record does not contain the
//! document's content. Each replica keeps the content at that revision in its local data ([`crate::local`]). So
//! creating a version adds almost nothing to the Raft log, regardless of the document's size.
//!
//! Users create versions with labels. The leader also creates automatic versions while a document is edited. Most
//! automatic versions are deleted as they age ([`thin`]). When a document is deleted, the cleanup that removes its
//! stored Yjs clocks also removes its versions.

pub(crate) mod create;
pub(crate) mod delete;
mod thin;

use bytes::Bytes;
use conclave_types::{DocumentNumber, ParticipantName, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Keys;
use crate::{TableError, TableReads};

/// Stored metadata of a document version. The version's revision is stored in the record's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VersionRecord {
    pub create_time: Timestamp,
    /// Time of the document's last change before this version.
    pub change_time: Timestamp,
    /// The participant that created the version, or `None` if the host created it automatically.
    pub author: Option<ParticipantName>,
    pub label: String,
    /// True if the host created the version. Old automatic versions may be deleted.
    pub automatic: bool,
    /// Size of the document in bytes, as stored on the leader when the version was created.
    pub bytes: u64,
    /// Number of updates that the document had received when this version was saved. If the document's current count is
    /// the same, its content has not changed since.
    pub updates: u64,
}

const AUTOMATIC: u8 = 1;

impl Record for VersionRecord {
    const NAME: &'static str = "document version";

    fn write(&self, writer: &mut Writer) {
        writer.time(self.create_time);
        writer.time(self.change_time);
        writer.optional_participant(self.author.as_ref());
        writer.bytes(self.label.as_bytes());
        writer.u8(if self.automatic { AUTOMATIC } else { 0 });
        writer.varint(self.bytes);
        writer.varint(self.updates);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(VersionRecord {
            create_time: reader.time()?,
            change_time: reader.time()?,
            author: reader.optional_participant()?,
            label: reader.text()?,
            automatic: reader.flag()?,
            bytes: reader.varint()?,
            updates: reader.varint()?,
        })
    }
}

/// Returns all versions of a document, oldest first. The list is short, because [`create`] limits the number of
/// versions per document.
pub(crate) fn versions(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    document: DocumentNumber,
) -> Result<Vec<(Revision, VersionRecord)>, TableError> {
    let range = keys.document_versions(room, document);
    let record = |pair: Result<(Bytes, Bytes), TableError>| {
        let (key, value) = pair?;
        Ok((Keys::parse_trailing_revision(&key)?, VersionRecord::decode(value)?))
    };
    reads.scan(&range.start, &range.end).map(record).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_record_encoding_is_stable() {
        let version = VersionRecord {
            create_time: Timestamp(300),
            change_time: Timestamp(2),
            author: Some("ann".parse().unwrap()),
            label: "né".into(),
            automatic: false,
            bytes: 4,
            updates: 5,
        };
        assert_eq!(&version.encode()[..], b"\x01\xac\x02\x02\x03ann\x03n\xc3\xa9\x00\x04\x05");
        assert_eq!(VersionRecord::decode(version.encode()), Ok(version.clone()));
        let automatic = VersionRecord { author: None, label: String::new(), automatic: true, ..version };
        assert_eq!(&automatic.encode()[..], [1, 0xac, 2, 2, 0, 0, 1, 4, 5]);
        assert_eq!(VersionRecord::decode(automatic.encode()), Ok(automatic));
    }
}
