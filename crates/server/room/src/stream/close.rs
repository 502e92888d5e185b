//! Ends a stream. An end is final.

use conclave_types::{JobAttempt, RoomUid, StreamPath};

use super::Stream;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Conclusion, Outcome, OutputRefusal};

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
                stream.conclude(state, room, &path, conclusion);
                state.next_revision(room)?
            }
        };
        Ok(Outcome::RoomUpdated { revision })
    }
}
