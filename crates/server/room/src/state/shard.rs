//! Defines the shard header record.

use conclave_types::Timestamp;

use super::load;
use crate::codec::{Reader, Record, Writer};
use crate::keys::Keys;
use crate::queue::Backlog;
use crate::{TableError, TableReads};

/// State that belongs to the whole shard instead of one room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShardHeader {
    /// The shard's clock: the highest timestamp of any applied log entry.
    pub clock: Timestamp,
    /// The number the next room gets.
    pub next_room: u64,
    /// No timer has a deadline before this time. Scans of the timer index begin here, to skip the RocksDB tombstones of
    /// deleted timers.
    pub due_from: Timestamp,
    /// Item counts summed over all queues of the shard.
    pub backlog: Backlog,
}

impl ShardHeader {
    pub(super) const NEW: ShardHeader =
        ShardHeader { clock: Timestamp(0), next_room: 1, due_from: Timestamp(0), backlog: Backlog::NONE };

    pub fn load(reads: &(impl TableReads + ?Sized), keys: &Keys) -> Result<Self, TableError> {
        Ok(load(reads, &keys.shard())?.unwrap_or(ShardHeader::NEW))
    }
}

/// The format version of `ShardHeader` also serves as the storage schema version of the whole shard.
impl Record for ShardHeader {
    const NAME: &'static str = "shard header";
    /// Version 2 of the shard's storage schema added documents and messages.
    const VERSION: u8 = 2;

    fn write(&self, writer: &mut Writer) {
        writer.time(self.clock);
        writer.varint(self.next_room);
        writer.time(self.due_from);
        // Omit the counts of queue items if all are 0. The reader treats missing counts as 0, as it must for records
        // written by older releases.
        if self.backlog != Backlog::NONE {
            self.backlog.write(writer);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (clock, next_room, due_from) = (reader.time()?, reader.varint()?, reader.time()?);
        let backlog = if reader.is_at_end() { Backlog::NONE } else { Backlog::read(reader)? };
        Ok(ShardHeader { clock, next_room, due_from, backlog })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_header_encoding_is_stable() {
        let mut header =
            ShardHeader { clock: Timestamp(300), next_room: 2, due_from: Timestamp(1), backlog: Backlog::NONE };
        assert_eq!(&header.encode()[..], [2, 0xac, 2, 2, 1]);
        assert_eq!(ShardHeader::decode(header.encode()), Ok(header));
        header.backlog = Backlog { ready: 3, leased: 4, delayed: 5, dead: 6 };
        assert_eq!(&header.encode()[..], [2, 0xac, 2, 2, 1, 3, 4, 5, 6]);
        assert_eq!(ShardHeader::decode(header.encode()), Ok(header));
    }
}
