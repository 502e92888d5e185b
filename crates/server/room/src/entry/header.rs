//! Defines the record that holds the totals and limits of a room's key-value state.

use conclave_types::limits::{
    DEFAULT_MAX_CHANGE_BYTES, DEFAULT_MAX_CHANGES, DEFAULT_MAX_ENTRIES, DEFAULT_MAX_STATE_BYTES,
};
use conclave_types::{Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Keys;
use crate::room::RoomHeader;
use crate::state::load;
use crate::{TableError, TableReads};

/// Limits of a room's key-value state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateLimits {
    pub max_entries: u64,
    /// Maximum total size of the keys, values and headers.
    pub max_bytes: u64,
    /// Number of recent changes to entries that the room keeps.
    pub max_changes: u64,
    pub max_change_bytes: u64,
}

impl Default for StateLimits {
    fn default() -> Self {
        StateLimits {
            max_entries: DEFAULT_MAX_ENTRIES,
            max_bytes: DEFAULT_MAX_STATE_BYTES,
            max_changes: DEFAULT_MAX_CHANGES,
            max_change_bytes: DEFAULT_MAX_CHANGE_BYTES,
        }
    }
}

/// Totals and limits of a room's key-value state. A room that never had an entry uses the default values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StateHeader {
    /// Number of stored entries, including expired ones.
    pub entries: u64,
    /// Total size of the stored entries' keys, values and headers.
    pub bytes: u64,
    /// Number of changes to entries that are stored in the room's change history.
    pub changes: u64,
    /// Total size of the stored changes, including their values.
    pub change_bytes: u64,
    /// Revision of the newest record that was dropped from the room's change history, or 0 if none was. All later
    /// changes are stored.
    pub trimmed_to: Revision,
    pub limits: StateLimits,
    /// Timer that deletes expired entries. The timer is set while any entry has a time to live, and may stay set after
    /// the last of those entries is gone.
    pub(crate) timer: Option<ExpiryTimer>,
}

/// The timer that removes a room's expired entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ExpiryTimer {
    /// No stored entry expires before this time. Scans of the expiry index start here, to skip the RocksDB tombstones
    /// of index keys that were already removed.
    pub earliest: Timestamp,
    /// Time at which the timer fires. Normally equals `earliest`. The deadline is later if the last run of the timer
    /// could not remove all expired entries.
    pub deadline: Timestamp,
}

impl StateHeader {
    /// Returns `None` if the room never had an entry or a limit.
    pub(crate) fn load(
        reads: &(impl TableReads + ?Sized),
        keys: &Keys,
        room: RoomUid,
    ) -> Result<Option<Self>, TableError> {
        // In this order, a reader without a snapshot also finds a header that moves between the two reads.
        match load(reads, &keys.state_header(room))? {
            Some(separate) => Ok(Some(separate)),
            None => Ok(load::<RoomHeader>(reads, &keys.room_header_key(room))?.and_then(|room| room.state_header)),
        }
    }

    /// True if a stored entry may have expired by `time`.
    pub fn may_have_expired_entries_at(&self, time: Timestamp) -> bool {
        self.timer.is_some_and(|timer| timer.earliest <= time)
    }
}

impl Record for StateHeader {
    const NAME: &'static str = "state header";

    fn write(&self, writer: &mut Writer) {
        let StateLimits { max_entries, max_bytes, max_changes, max_change_bytes } = self.limits;
        let totals = [self.entries, self.bytes, self.changes, self.change_bytes, self.trimmed_to.0];
        for number in totals.into_iter().chain([max_entries, max_bytes, max_changes, max_change_bytes]) {
            writer.varint(number);
        }
        writer.optional_time(self.timer.map(|timer| timer.earliest));
        if let Some(timer) = self.timer {
            writer.time(timer.deadline);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(StateHeader {
            entries: reader.varint()?,
            bytes: reader.varint()?,
            changes: reader.varint()?,
            change_bytes: reader.varint()?,
            trimmed_to: reader.revision()?,
            limits: StateLimits {
                max_entries: reader.varint()?,
                max_bytes: reader.varint()?,
                max_changes: reader.varint()?,
                max_change_bytes: reader.varint()?,
            },
            timer: match reader.optional_time()? {
                Some(earliest) => Some(ExpiryTimer { earliest, deadline: reader.time()? }),
                None => None,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn state_header_has_stable_bytes() {
        let header = StateHeader {
            entries: 1,
            bytes: 2,
            changes: 3,
            change_bytes: 4,
            trimmed_to: Revision(5),
            limits: StateLimits { max_entries: 6, max_bytes: 7, max_changes: 8, max_change_bytes: 9 },
            timer: Some(ExpiryTimer { earliest: Timestamp(10), deadline: Timestamp(12) }),
        };
        let bytes = Bytes::from_static(&[1, 1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12]);
        assert_eq!(header.encode(), bytes);
        assert_eq!(StateHeader::decode(bytes), Ok(header));
    }
}
