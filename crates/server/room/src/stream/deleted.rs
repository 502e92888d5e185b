//! Remembers the end of a deleted stream for a day.
//!
//! A new stream at that path starts beyond this end, so a reader that resumes by offset learns of a restart.
//! Invariant: a path has a stream or this record, never both.

use conclave_types::{RoomUid, StreamPath, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Due;
use crate::state::{State, load};
use crate::{TableError, Tables};

pub(crate) const KEPT_MS: u64 = 24 * 60 * 60 * 1_000;

pub(crate) struct DeletedStream {
    end: u64,
    pub expire_time: Timestamp,
}

pub(super) fn remember(state: &mut State<'_>, room: RoomUid, path: &StreamPath, end: u64) {
    if end > 0 {
        let deleted = DeletedStream { end, expire_time: state.clock().plus_ms(KEPT_MS) };
        state.schedule(deleted.expire_time, &Due::Stream(room, path.clone()));
        state.overlay.put(state.keys.deleted_stream(room, path), deleted.encode());
    }
}

/// Removes the record, and returns the first offset that the path has never had.
pub(super) fn forget(state: &mut State<'_>, room: RoomUid, path: &StreamPath) -> Result<u64, TableError> {
    let key = state.keys.deleted_stream(room, path);
    let Some(deleted) = load::<DeletedStream>(&state.overlay, &key)? else { return Ok(0) };
    state.unschedule(deleted.expire_time, &Due::Stream(room, path.clone()));
    state.overlay.delete(key);
    Ok(deleted.end + 1)
}

impl Record for DeletedStream {
    const NAME: &'static str = "deleted stream";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.end);
        writer.time(self.expire_time);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(DeletedStream { end: reader.varint()?, expire_time: reader.time()? })
    }
}
