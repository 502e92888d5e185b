//! Reads how far a session's frames have been applied.

use conclave_types::{RoomUid, Sequence, SessionId, ShardId};

use crate::keys::Keys;
use crate::session::SessionRecord;
use crate::state::load;
use crate::{TableError, TableReads};

/// Returns the sequence number of the session's last applied frame, or 0. Proposing a frame up to that number again
/// does not run its operation.
pub fn last_applied_frame(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    session: SessionId,
) -> Result<Sequence, TableError> {
    let record: Option<SessionRecord> = load(reads, &Keys::new(shard).session(room, session))?;
    Ok(record.map_or(Sequence(0), |record| record.last))
}
