//! Appends to a stream, after creating or restarting it if needed.

use bytes::Bytes;
use conclave_types::{JobAttempt, RoomUid, StreamPath};

use super::{Piece, Stream, deleted, shift, with_job};
use crate::output::Output;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, OutputRefusal};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendToStream {
    pub room: RoomUid,
    pub path: StreamPath,
    /// The type against which the leader has checked the data.
    pub content_type: String,
    pub data: Bytes,
    pub writer: Option<JobAttempt>,
    pub restart: bool,
    pub if_end: Option<u64>,
    pub ttl_ms: Option<u64>,
}

impl Apply for AppendToStream {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.data.len() + self.path.as_bytes().len() + self.content_type.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let found = Stream::find_to_write(state, self.room, &self.path, self.writer.as_ref())?;
        self.check(found.as_ref())?;
        let AppendToStream { room, path, content_type, data, writer, restart, ttl_ms, .. } = self;
        let (revision, size) = (state.next_revision(room)?, found.as_ref().map_or(0, Stream::size));
        let mut stream = match found {
            Some(mut stream) => {
                stream.shift_past_lost_appends(state, room)?;
                stream
            }
            None => {
                let start = deleted::forget(state, room, &path)?.max(shift::lowest_start(state)?);
                let create_time = state.clock();
                Stream { content_type, content: revision, start, end: start, create_time, ..Stream::default() }
            }
        };
        if restart && stream.end > stream.start && !with_job::is_kept_for(state, room, &stream, writer.as_ref())? {
            stream.discard_pieces(state, room);
            // One offset is skipped, so that a reader at the former end also lies before the new start.
            stream = Stream { content: revision, start: stream.end + 1, end: stream.end + 1, shift: None, ..stream };
        }
        if std::mem::replace(&mut stream.writer, writer).is_none() {
            stream.join_job(state, room, &path)?;
        }
        stream.push(state, room, Piece { revision, data });
        Output::Streams.resize(state, room, size, stream.size())?;
        let outcome = Outcome::Appended { revision, start: stream.start, end: stream.end };
        Stream { ttl_ms: ttl_ms.or(stream.ttl_ms), update_time: state.clock(), ..stream }.store(state, room, &path);
        Ok(outcome)
    }
}

impl AppendToStream {
    fn check(&self, found: Option<&Stream>) -> Result<(), OutputRefusal> {
        match found {
            None if self.if_end.is_some() => Err(OutputRefusal::StreamNotFound),
            Some(stream) if stream.conclusion.is_some() => Err(OutputRefusal::StreamClosed),
            Some(stream) if stream.content_type != self.content_type => Err(OutputRefusal::ContentTypeDiffers),
            Some(&Stream { end, .. }) if self.if_end.is_some_and(|asked| asked != end) => {
                Err(OutputRefusal::EndDiffers { end })
            }
            _ => Ok(()),
        }
    }
}
