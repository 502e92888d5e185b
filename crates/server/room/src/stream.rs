//! Stores streams: a header under the path, and a piece for each append under its end offset.
//!
//! Pieces are not part of the room's history, but each has a revision, after which a reader can resume.
//! Invariant: an open stream has a writer if, and only if, that job has not ended and its record lists the stream.

pub(crate) mod append;
pub(crate) mod close;
pub(crate) mod delete;
pub(crate) mod deleted;
pub(crate) mod import;
pub(crate) mod shift;
pub(crate) mod with_job;

use bytes::Bytes;
use conclave_types::job::MAX_JOB_STREAMS;
use conclave_types::{JobAttempt, Revision, RoomUid, StreamPath, Timestamp};

use self::shift::Shift;
use crate::codec::{Reader, Record, Writer};
use crate::keys::Due;
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{Conclusion, Effect, Job, OutputRefusal, Refusal, TableError, job};

/// Streams are counted in units of this size, so that most appends leave the room's total alone.
const COUNTED_BYTES: u64 = 1 << 10;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stream {
    pub content_type: String,
    /// The revision of the creation or of the last restart. It is part of each piece's key.
    pub content: Revision,
    pub start: u64,
    pub end: u64,
    pub conclusion: Option<Conclusion>,
    pub writer: Option<JobAttempt>,
    pub ttl_ms: Option<u64>,
    pub create_time: Timestamp,
    pub update_time: Timestamp,
    /// Appends do not move the timer. If it fires too early, it is set again.
    pub timer: Option<Timestamp>,
    pub shift: Option<Shift>,
}

pub(crate) struct Piece {
    pub revision: Revision,
    pub data: Bytes,
}

impl Stream {
    pub(crate) fn find(state: &State<'_>, room: RoomUid, path: &StreamPath) -> Result<Option<Stream>, TableError> {
        load(&state.overlay, &state.keys.stream(room, path))
    }

    /// Looks for a stream on behalf of a writer. Refuses a stale fence, and the open stream of another job.
    fn find_to_write(
        state: &mut State<'_>,
        room: RoomUid,
        path: &StreamPath,
        writer: Option<&JobAttempt>,
    ) -> Result<Option<Stream>, ApplyError> {
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        writer.map(|writer| job::check_fence(state, room, writer)).transpose()?;
        match Stream::find(state, room, path)? {
            Some(Stream { conclusion: None, writer: Some(owner), .. })
                if writer.is_none_or(|own| own.job != owner.job) =>
            {
                Err(OutputRefusal::StreamHeld.into())
            }
            found => Ok(found),
        }
    }

    fn push(&mut self, state: &mut State<'_>, room: RoomUid, piece: Piece) {
        if !piece.data.is_empty() {
            self.end += piece.data.len() as u64;
            state
                .overlay
                .put(state.keys.stream_piece(room, self.content, self.end - self.shifted_bytes()), piece.encode());
        }
    }

    fn store(mut self, state: &mut State<'_>, room: RoomUid, path: &StreamPath) {
        if let Some(time) = self.expire_time(state).filter(|time| self.timer.is_none_or(|timer| *time < timer)) {
            self.cancel_timer(state, room, path);
            state.schedule(*self.timer.insert(time), &Due::Stream(room, path.clone()));
        }
        state.overlay.put(state.keys.stream(room, path), self.encode());
        state.emit(Effect::StreamChanged { room, path: path.clone() });
    }

    fn conclude(self, state: &mut State<'_>, room: RoomUid, path: &StreamPath, conclusion: Conclusion) {
        Stream { conclusion: Some(conclusion), update_time: state.clock(), ..self }.store(state, room, path);
    }

    fn cancel_timer(&mut self, state: &mut State<'_>, room: RoomUid, path: &StreamPath) {
        if let Some(timer) = self.timer.take() {
            state.unschedule(timer, &Due::Stream(room, path.clone()));
        }
    }

    fn discard_pieces(&self, state: &mut State<'_>, room: RoomUid) {
        state.schedule(state.clock(), &Due::Pieces(room, self.content, self.start - self.shifted_bytes()));
    }

    fn join_job(&self, state: &mut State<'_>, room: RoomUid, path: &StreamPath) -> Result<(), ApplyError> {
        let Some(writer) = &self.writer else { return Ok(()) };
        let mut job = Job::track(state, room, &writer.job)?;
        if job.streams.len() >= MAX_JOB_STREAMS {
            return Err(OutputRefusal::TooManyStreamsOfJob.into());
        }
        job.streams.insert(path.clone());
        job.store(state, room, &writer.job);
        Ok(())
    }

    fn leave_job(&self, state: &mut State<'_>, room: RoomUid, path: &StreamPath) -> Result<(), TableError> {
        if let Some(writer) = &self.writer
            && let Some(mut job) = Job::find(state, room, &writer.job)?
            && job.streams.remove(path)
        {
            job.store(state, room, &writer.job);
        }
        Ok(())
    }

    /// The time to live of a job's stream starts when the stream ends.
    fn expire_time(&self, state: &State<'_>) -> Option<Timestamp> {
        let is_held = self.writer.is_some() && self.conclusion.is_none() && state.level >= job::FLOW_LEVEL;
        self.ttl_ms.filter(|_| !is_held).map(|ms| self.update_time.plus_ms(ms))
    }

    fn size(&self) -> u64 {
        (self.end - self.start).max(1).next_multiple_of(COUNTED_BYTES)
    }
}

impl Record for Stream {
    const NAME: &'static str = "stream";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.content_type.as_bytes());
        writer.revision(self.content);
        writer.varint(self.start);
        writer.varint(self.end);
        Conclusion::write(self.conclusion.as_ref(), writer);
        writer.u8(self.writer.is_some().into());
        if let Some(JobAttempt { job, number }) = &self.writer {
            writer.job_id(job);
            writer.varint((*number).into());
        }
        writer.varint(self.ttl_ms.unwrap_or(0));
        writer.time(self.create_time);
        writer.time(self.update_time);
        writer.optional_time(self.timer);
        if let Some(Shift { bytes, past }) = self.shift {
            writer.varint(bytes);
            writer.revision(past);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let attempt =
            |reader: &mut Reader| Ok::<_, TableError>(JobAttempt { job: reader.job_id()?, number: reader.u32()? });
        Ok(Stream {
            content_type: reader.text()?,
            content: reader.revision()?,
            start: reader.varint()?,
            end: reader.varint()?,
            conclusion: Conclusion::read(reader)?,
            writer: reader.flag()?.then(|| attempt(reader)).transpose()?,
            ttl_ms: Some(reader.varint()?).filter(|ms| *ms > 0),
            create_time: reader.time()?,
            update_time: reader.time()?,
            timer: reader.optional_time()?,
            shift: if reader.is_at_end() {
                None
            } else {
                Some(Shift { bytes: reader.varint()?, past: reader.revision()? })
            },
        })
    }
}

impl Record for Piece {
    const NAME: &'static str = "piece of a stream";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.revision);
        writer.rest(&self.data);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Piece { revision: reader.revision()?, data: reader.rest() })
    }
}
