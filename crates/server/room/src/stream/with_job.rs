//! Carries a stream along with its job: through parking, the job's end, and a redrive.

use conclave_types::{JobAttempt, JobId, RoomUid, StreamPath};

use super::Stream;
use crate::state::State;
use crate::{Conclusion, Job, TableError};

/// Ends a stream whose job has ended. It is complete only if one of the attempts in `whole` wrote last: the one that
/// was acknowledged, or the one that parked. An attempt that has failed may have left only a part of the data.
pub(crate) fn end(
    state: &mut State<'_>,
    room: RoomUid,
    path: &StreamPath,
    of_job: &Conclusion,
    whole: [Option<u32>; 2],
) -> Result<(), TableError> {
    let Some(stream) = Stream::find(state, room, path)? else { return Ok(()) };
    let conclusion = match of_job {
        Conclusion::Complete if !stream.writer.as_ref().is_some_and(|writer| whole.contains(&Some(writer.number))) => {
            Conclusion::Failed("only a failed attempt of the job has written the stream".into())
        }
        other => other.for_streams(),
    };
    stream.conclude(state, room, path, conclusion);
    Ok(())
}

/// Hands a stream that nothing has written since the attempt `from` parked to the attempt `to`, which parks now.
pub(crate) fn pass_on(
    state: &mut State<'_>,
    room: RoomUid,
    path: &StreamPath,
    from: u32,
    to: u32,
) -> Result<(), TableError> {
    if let Some(mut stream) = Stream::find(state, room, path)?
        && let Some(writer) = stream.writer.as_mut().filter(|writer| writer.number == from)
    {
        writer.number = to;
        stream.store(state, room, path);
    }
    Ok(())
}

/// True if a woken attempt finds the stream as the attempt that parked has left it.
pub(super) fn is_kept_for(
    state: &State<'_>,
    room: RoomUid,
    stream: &Stream,
    writer: Option<&JobAttempt>,
) -> Result<bool, TableError> {
    let Some(last) = stream.writer.as_ref().filter(|last| Some(*last) != writer) else { return Ok(false) };
    Ok(Job::find(state, room, &last.job)?.is_some_and(|job| job.flow.parked_attempt() == Some(last.number)))
}

/// Opens a stream again that has failed with the job. Returns false if the path has no such stream any more.
pub(crate) fn reopen(state: &mut State<'_>, room: RoomUid, path: &StreamPath, job: &JobId) -> Result<bool, TableError> {
    let found = Stream::find(state, room, path)?.filter(|stream| stream.failed_with_job() == Some(job));
    let Some(stream) = found else { return Ok(false) };
    Stream { conclusion: None, ..stream }.store(state, room, path);
    Ok(true)
}

impl Stream {
    /// Returns the job whose failure has ended this stream.
    pub(super) fn failed_with_job(&self) -> Option<&JobId> {
        let has_failed =
            matches!(&self.conclusion, Some(Conclusion::Failed(error)) if error == Conclusion::HIDDEN_ERROR);
        self.writer.as_ref().filter(|_| has_failed).map(|writer| &writer.job)
    }
}
