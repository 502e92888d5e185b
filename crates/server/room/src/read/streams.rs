//! Reads streams. The cost depends only on the stream that is read.

use bytes::Bytes;
use conclave_types::{Revision, RoomUid, ShardId, StreamPath};

use crate::codec::{Record, damaged};
use crate::keys::{Keys, smallest_greater_key};
use crate::state::load;
use crate::stream::Piece;
use crate::{Stream, TableError, TableReads};

/// Number of pieces that one read joins.
const MAX_PIECES: usize = 4_096;

/// A stream in one snapshot.
pub struct StreamView<'a> {
    pub stream: Stream,
    reads: &'a dyn TableReads,
    keys: Keys,
    room: RoomUid,
}

impl<'a> StreamView<'a> {
    pub fn open(
        reads: &'a dyn TableReads,
        shard: ShardId,
        room: RoomUid,
        path: &StreamPath,
    ) -> Result<Option<Self>, TableError> {
        let keys = Keys::new(shard);
        Ok(load(reads, &keys.stream(room, path))?.map(|stream| StreamView { stream, reads, keys, room }))
    }

    /// Reads from `offset` to the end of the append with which there are `enough` bytes. Also returns that append's
    /// revision. The offset must lie within the stream.
    pub fn read(&self, offset: u64, enough: usize) -> Result<(Vec<u8>, Revision), TableError> {
        let (mut data, mut revision) = (Vec::new(), self.stream.content);
        let shift = self.stream.shifted_bytes();
        let range = self.keys.stream_pieces(self.room, self.stream.content, offset.saturating_sub(shift));
        let mut pairs = self.reads.scan(&range.start, &range.end);
        for _ in 0..MAX_PIECES {
            let position = offset + data.len() as u64;
            if position >= self.stream.end || data.len() >= enough {
                break;
            }
            let missing = || damaged(Piece::NAME, "missing");
            let (key, value) = pairs.next().ok_or_else(missing)??;
            let (piece, unread) = (Piece::decode(value)?, Keys::parse_trailing_number(&key)? + shift - position);
            data.extend_from_slice(&piece.data[piece.data.len().checked_sub(unread as usize).ok_or_else(missing)?..]);
            revision = piece.revision;
        }
        Ok((data, revision))
    }

    /// Returns the end that the present content had at `revision`, by a binary search.
    pub fn end_at(&self, revision: Revision) -> Result<u64, TableError> {
        let (mut low, mut high) = (self.stream.start, self.stream.end);
        while low < high {
            let middle = low.midpoint(high);
            match self.read(middle, 1)? {
                (data, written) if written <= revision => low = middle + data.len() as u64,
                _ => high = middle,
            }
        }
        Ok(low)
    }
}

pub fn streams(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    prefix: &str,
    after: Option<&StreamPath>,
    limit: usize,
) -> Result<Vec<(StreamPath, Stream)>, TableError> {
    let keys = Keys::new(shard);
    let range = keys.streams_under(room, prefix);
    let resumed = after.map(|after| smallest_greater_key(keys.stream(room, after))).unwrap_or_default();
    let decode = |(key, value): (Bytes, Bytes)| Ok((keys.parse_stream(&key)?, Stream::decode(value)?));
    reads
        .scan(&resumed.clamp(range.start, range.end.clone()), &range.end)
        .take(limit)
        .map(|pair| decode(pair?))
        .collect()
}
