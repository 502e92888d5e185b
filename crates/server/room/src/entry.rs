//! Stores a room's key-value state.
//!
//! ```text
//! absent → put or add → present → delete → absent
//!                          └→ time to live ends → expired: absent, but still stored → `Advance` or a write removes it
//! ```
//!
//! A room stores one [`StateHeader`] with totals and limits, one record for each entry, an index of expiry times, and
//! the newest [`changes`]. Invariants: no two changes share a revision, and the totals in the [`StateHeader`] match the
//! stored records.

pub(crate) mod add;
pub(crate) mod changes;
pub(crate) mod condition;
pub(crate) mod delete;
pub(crate) mod delete_prefix;
pub(crate) mod expire;
pub(crate) mod header;
pub(crate) mod import;
pub(crate) mod put;
pub(crate) mod update_limits;
pub(crate) mod write;

use conclave_types::{EntryKey, ParticipantName, Revision, Timestamp};

use bytes::Bytes;

use crate::TableError;
use crate::codec::{Reader, Record, Writer};
use crate::room::{Labels, label_bytes, read_labels, write_labels};

pub(crate) use header::StateHeader;

/// The value of one key, and the details of its last write. The key itself is part of the storage key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub value: Bytes,
    pub headers: Labels,
    /// Revision of the last write.
    pub revision: Revision,
    pub create_revision: Revision,
    /// Number of writes to the entry since its creation. The write that creates the entry counts, so a new entry has
    /// version 1.
    pub version: u64,
    pub writer: ParticipantName,
    pub update_time: Timestamp,
    pub expire_time: Option<Timestamp>,
}

impl Entry {
    pub fn is_expired_at(&self, time: Timestamp) -> bool {
        self.expire_time.is_some_and(|expire_time| expire_time <= time)
    }

    /// Returns the size of the entry, as counted towards the room's `max_bytes` limit.
    pub(crate) fn size_bytes(&self, key: &EntryKey) -> u64 {
        (key.as_bytes().len() + self.value.len() + label_bytes(&self.headers)) as u64
    }
}

impl Record for Entry {
    const NAME: &'static str = "state entry";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.revision);
        writer.revision(self.create_revision);
        writer.varint(self.version);
        writer.bytes(self.writer.as_bytes());
        writer.time(self.update_time);
        writer.optional_time(self.expire_time);
        write_labels(writer, &self.headers);
        writer.rest(&self.value);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Entry {
            revision: reader.revision()?,
            create_revision: reader.revision()?,
            version: reader.varint()?,
            writer: reader.participant()?,
            update_time: reader.time()?,
            expire_time: reader.optional_time()?,
            headers: read_labels(reader)?,
            value: reader.rest(),
        })
    }

    fn expected_bytes(&self) -> usize {
        const NUMBERS_BYTES: usize = 32;
        NUMBERS_BYTES + self.writer.as_bytes().len() + label_bytes(&self.headers) + self.value.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_encodes_to_the_expected_bytes() {
        let entry = Entry {
            value: Bytes::from_static(b"lobby"),
            headers: [("a".to_owned(), "b".to_owned())].into(),
            revision: Revision(7),
            create_revision: Revision(3),
            version: 2,
            writer: "ada".parse().expect("a name"),
            update_time: Timestamp(100),
            expire_time: Some(Timestamp(120)),
        };
        let bytes = Bytes::from_static(b"\x01\x07\x03\x02\x03ada\x64\x79\x01\x01a\x01blobby");
        assert_eq!(entry.encode(), bytes);
        assert_eq!(Entry::decode(bytes), Ok(entry));
    }
}
