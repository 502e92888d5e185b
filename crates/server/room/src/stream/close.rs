//! Ends a stream. An end is final.

use conclave_types::{JobAttempt, RoomUid, StreamPath};

use super::Stream;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Conclusion, Outcome, OutputRefusal, TableError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloseStream {
    pub room: RoomUid,
    pub path: StreamPath,
    /// Empty if the stream is complete.
    pub error: String,
    pub writer: Option<JobAttempt>,
}

impl Apply for CloseStream {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let CloseStream { room, path, error, writer } = self;
        let stream =
            Stream::find_to_write(state, room, &path, writer.as_ref())?.ok_or(OutputRefusal::StreamNotFound)?;
        let conclusion = if error.is_empty() { Conclusion::Complete } else { Conclusion::Failed(error) };
        let revision = match &stream.conclusion {
            Some(earlier) if *earlier == conclusion => state.revision(room)?,
            Some(_) => return Err(OutputRefusal::StreamClosed.into()),
            None => {
                stream.leave_job(state, room, &path)?;
                conclude(state, room, &path, stream, conclusion);
                state.next_revision(room)?
            }
        };
        Ok(Outcome::RoomUpdated { revision })
    }
}

/// Ends a stream whose job has ended. An attempt that has failed may have left only a part of the data.
pub(crate) fn end_with_job(
    state: &mut State<'_>,
    room: RoomUid,
    path: &StreamPath,
    of_job: &Conclusion,
    acked_attempt: Option<u32>,
) -> Result<(), TableError> {
    let Some(stream) = Stream::find(state, room, path)? else { return Ok(()) };
    let conclusion = match of_job {
        Conclusion::Complete if stream.writer.as_ref().map(|writer| writer.number) != acked_attempt => {
            Conclusion::Failed("only a failed attempt of the job has written the stream".into())
        }
        other => other.for_streams(),
    };
    conclude(state, room, path, stream, conclusion);
    Ok(())
}

fn conclude(state: &mut State<'_>, room: RoomUid, path: &StreamPath, stream: Stream, conclusion: Conclusion) {
    Stream { conclusion: Some(conclusion), update_time: state.clock(), ..stream }.store(state, room, path);
}
