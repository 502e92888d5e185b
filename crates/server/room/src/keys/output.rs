//! Keys of jobs and streams. Those of a job have its queue's name, because a result outlasts the queue.

use std::ops::Range;

use conclave_types::{JobId, Revision, RoomUid, StreamPath};

use super::{Keys, Tag, escape, name, take, unescape};
use crate::TableError;
use crate::codec::damaged;

impl Keys {
    pub fn output_sizes(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::OutputSizes, 0)
    }

    pub fn job(&self, room: RoomUid, job: &JobId) -> Vec<u8> {
        self.of_job(room, Tag::Job, job, "")
    }

    pub fn job_result(&self, room: RoomUid, job: &JobId, step: &str) -> Vec<u8> {
        self.of_job(room, Tag::JobResult, job, step)
    }

    /// Returns the keys of a job's results, steps, waits or signals.
    pub fn range_of_job(&self, room: RoomUid, tag: Tag, job: &JobId) -> Range<Vec<u8>> {
        let start = self.of_job(room, tag, job, "");
        // No name has this byte.
        let end = [&start[..], &[0xff]].concat();
        start..end
    }

    /// Returns the job and the name in a key that [`Self::of_job`] has made.
    pub fn parse_job(&self, key: &[u8]) -> Result<(JobId, String), TableError> {
        let (_, mut rest) = self.split_room_data_key(key)?;
        let mut parse = || {
            let job = JobId { queue: name(unescape(&mut rest)?)?, item: u64::from_be_bytes(take(&mut rest)?) };
            Some((job, name(rest.to_vec())?))
        };
        parse().ok_or_else(|| damaged("job", "key"))
    }

    pub fn stream(&self, room: RoomUid, path: &StreamPath) -> Vec<u8> {
        [&self.room(room, Tag::Stream, 0), path.as_bytes()].concat()
    }

    pub fn deleted_stream(&self, room: RoomUid, path: &StreamPath) -> Vec<u8> {
        [&self.room(room, Tag::DeletedStream, 0), path.as_bytes()].concat()
    }

    pub fn streams_under(&self, room: RoomUid, prefix: &str) -> Range<Vec<u8>> {
        let start = [&self.room(room, Tag::Stream, 0), prefix.as_bytes()].concat();
        start.clone()..[&start[..], &[0xff]].concat()
    }

    pub fn parse_stream(&self, key: &[u8]) -> Result<StreamPath, TableError> {
        name(self.split_room_data_key(key)?.1.to_vec()).ok_or_else(|| damaged("stream", "key"))
    }

    pub fn stream_piece(&self, room: RoomUid, content: Revision, end: u64) -> Vec<u8> {
        let mut key = self.room(room, Tag::StreamPiece, 16);
        key.extend_from_slice(&content.0.to_be_bytes());
        key.extend_from_slice(&end.to_be_bytes());
        key
    }

    /// Returns the keys of the pieces that have a byte at `offset` or later.
    pub fn stream_pieces(&self, room: RoomUid, content: Revision, offset: u64) -> Range<Vec<u8>> {
        self.stream_piece(room, content, offset + 1)..self.stream_piece(room, content, u64::MAX)
    }

    pub fn of_job(&self, room: RoomUid, tag: Tag, job: &JobId, name: &str) -> Vec<u8> {
        let mut key = self.room(room, tag, job.queue.as_bytes().len() + 10 + name.len());
        escape(job.queue.as_bytes(), &mut key);
        key.extend_from_slice(&job.item.to_be_bytes());
        key.extend_from_slice(name.as_bytes());
        key
    }
}
