//! Imports archived jobs, which follow their items.

use bytes::Bytes;
use conclave_types::{JobId, RoomUid};

use super::update::put_result;
use super::{Job, conclude, mark_item};
use crate::Conclusion;
use crate::archive::import::{is_plausible, require};
use crate::queue::Queue;
use crate::state::State;
use crate::transaction::ApplyError;

pub(crate) fn job(state: &mut State<'_>, room: RoomUid, id: &JobId, mut job: Job) -> Result<(), ApplyError> {
    require(Job::find(state, room, id)?.is_none() && is_plausible(id.item, state.clock()))?;
    require(job.conclusion.is_some() == job.expire_time.is_some() && job.streams.is_empty())?;
    let has_item = match state.queue_number(room, &id.queue)? {
        Some(number) => Queue::open(state, room, number)?.find_item(state, id.item)?.is_some(),
        None => false,
    };
    require(!has_item || job.conclusion.is_none())?;
    // No later item may get this job's id.
    if let Some(mut header) = state.room(room)? {
        header.last_item = header.last_item.max(id.item);
        state.set_room(room, Some(header));
    }
    job.begin(state, room, id)?;
    match job.expire_time.take() {
        Some(time) => job.expire_at(state, room, id, time.max(state.clock())),
        None if has_item => drop(mark_item(state, room, id)?),
        None => conclude(state, room, id, Conclusion::Failed("the item has expired".into()), None)?,
    }
    Ok(())
}

/// Skips the result of a job that has expired during the import.
pub(crate) fn result(
    state: &mut State<'_>,
    room: RoomUid,
    id: &JobId,
    step: &str,
    result: Bytes,
) -> Result<(), ApplyError> {
    let Some(mut job) = Job::find(state, room, id)? else { return Ok(()) };
    if step.is_empty() {
        require(job.conclusion == Some(Conclusion::Complete))?;
        job.result_attempt = 1;
        job.store(state, room, id);
    }
    put_result(state, room, id, step, result)
}
