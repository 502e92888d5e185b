//! Ends a job, and lets it continue if its dead letter is redriven.

use conclave_types::{JobId, RoomUid};

use super::{FLOW_LEVEL, Job, spawn};
use crate::keys::Due;
use crate::state::State;
use crate::stream::with_job;
use crate::{Conclusion, TableError};

/// The way in which a job's item has left its queue.
pub(crate) enum Ending {
    /// Only the result of this attempt counts.
    Acked {
        attempt: u32,
    },
    Cancelled,
    /// With a cause in the state machine's own words.
    Removed(String),
    DeadLetter {
        letter: JobId,
        error: String,
        is_error_public: bool,
    },
}

/// Ends a job and its streams, and tells its parent, unless it has ended or has no record.
///
/// Takes no revision, because the change of the queue has one.
pub(crate) fn conclude(state: &mut State<'_>, room: RoomUid, id: &JobId, ending: Ending) -> Result<(), TableError> {
    let Some(mut job) = Job::find(state, room, id)?.filter(|job| job.conclusion.is_none()) else { return Ok(()) };
    let (conclusion, acked, dead_letter, is_error_public) = match ending {
        Ending::Acked { attempt } => (Conclusion::Complete, Some(attempt), None, false),
        Ending::Cancelled => (Conclusion::Cancelled, None, None, false),
        Ending::Removed(cause) => (Conclusion::Failed(cause), None, None, true),
        Ending::DeadLetter { letter, error, is_error_public } => {
            (Conclusion::Failed(error), None, Some(letter), is_error_public)
        }
    };
    if state.level >= FLOW_LEVEL {
        job.flow.dead_letter = dead_letter;
        job.flow.is_error_public = is_error_public;
    }
    for path in &job.streams {
        with_job::end(state, room, path, &conclusion, [acked, job.flow.parked_attempt()])?;
    }
    if job.flow.dead_letter.is_none() {
        job.streams.clear();
    }
    job.forget_awaited(state, room)?;
    job.result_attempt = acked.filter(|acked| *acked == job.result_attempt).unwrap_or(0);
    job.conclusion = Some(conclusion);
    job.expire_at(state, room, id, state.clock().plus_ms(job.keep_result_ms));
    spawn::tell_parent(state, room, id, &job)
}

/// Lets the record of a failed job expire, because its dead letter has left its queue.
pub(crate) fn release(state: &mut State<'_>, room: RoomUid, id: &JobId, letter: &JobId) -> Result<(), TableError> {
    let is_held = |job: &Job| job.flow.dead_letter.as_ref() == Some(letter);
    if let Some(mut job) = Job::find(state, room, id)?.filter(is_held) {
        job.flow.dead_letter = None;
        job.expire_at(state, room, id, job.expire_time.unwrap_or_default().max(state.clock()));
    }
    Ok(())
}

/// Lets a failed job continue with its steps, waits and streams. Returns false if it has no record.
pub(crate) fn revive(state: &mut State<'_>, room: RoomUid, id: &JobId) -> Result<bool, TableError> {
    let Some(mut job) = Job::find(state, room, id)? else { return Ok(false) };
    if let Some(time) = job.expire_time.take() {
        state.unschedule(time, &Due::Job(room, id.clone()));
    }
    for path in std::mem::take(&mut job.streams) {
        if with_job::reopen(state, room, &path, id)? {
            job.streams.insert(path);
        }
    }
    job.conclusion = None;
    job.flow.dead_letter = None;
    job.flow.is_error_public = false;
    // The next attempt restarts every stream.
    job.flow.parking = None;
    job.store(state, room, id);
    Ok(true)
}
