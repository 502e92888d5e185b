//! Imports archived streams. They keep their offsets until [the next append](super::shift), but get new revisions: a
//! reader with an old one starts anew.

use bytes::Bytes;
use conclave_types::{RoomUid, StreamPath};

use super::{Piece, Shift, Stream, deleted};
use crate::archive::import::{is_plausible, require};
use crate::output::Output;
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{Conclusion, Job};

pub(crate) fn stream(
    state: &mut State<'_>,
    room: RoomUid,
    path: &StreamPath,
    archived: Stream,
) -> Result<(), ApplyError> {
    require(Stream::find(state, room, path)?.is_none() && is_plausible(archived.start, state.clock()))?;
    deleted::forget(state, room, path)?;
    let shift = Shift::of_import(state).filter(|_| archived.conclusion.is_none());
    let mut stream =
        Stream { content: state.next_revision(room)?, end: archived.start, timer: None, shift, ..archived };
    if let (None, Some(writer)) = (&stream.conclusion, &stream.writer) {
        match Job::find(state, room, &writer.job)? {
            Some(Job { conclusion: None, .. }) => stream.join_job(state, room, path)?,
            _ => stream.conclusion = Some(Conclusion::Failed(String::new()).for_streams()),
        }
    }
    if let Some(job) = stream.failed_with_job()
        && Job::find(state, room, job)?.is_some_and(|job| job.flow.dead_letter.is_some())
    {
        stream.join_job(state, room, path)?;
    }
    Output::Streams.resize(state, room, 0, stream.size())?;
    stream.store(state, room, path);
    Ok(())
}

/// Skips the data of a stream that has expired during the import.
pub(crate) fn data(state: &mut State<'_>, room: RoomUid, path: &StreamPath, data: Bytes) -> Result<(), ApplyError> {
    let Some(mut stream) = Stream::find(state, room, path)? else { return Ok(()) };
    let (revision, size) = (state.next_revision(room)?, stream.size());
    stream.push(state, room, Piece { revision, data });
    Output::Streams.resize(state, room, size, stream.size())?;
    stream.store(state, room, path);
    Ok(())
}
