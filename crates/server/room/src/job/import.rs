//! Imports archived jobs, which follow their items. Their steps, waits and signals follow all jobs.

use bytes::Bytes;
use conclave_types::{JobId, RoomUid};

use super::update::put_result;
use super::wait::Wait;
use super::{Ending, Job, Signals, Step, StepSource, StepState, conclude, mark_item, signal, spawn};
use crate::archive::import::{is_plausible, require};
use crate::codec::Record;
use crate::keys::Tag;
use crate::queue::{Item, Queue};
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{Conclusion, TableError};

pub(crate) fn job(state: &mut State<'_>, room: RoomUid, id: &JobId, mut job: Job) -> Result<(), ApplyError> {
    require(Job::find(state, room, id)?.is_none() && is_plausible(id.item, state.clock()))?;
    require(job.conclusion.is_some() == job.expire_time.is_some() && job.streams.is_empty())?;
    let has_item = find_item(state, room, id)?.is_some();
    require(!has_item || job.conclusion.is_none())?;
    require(job.flow.parent.as_ref().is_none_or(|parent| parent.job != *id))?;
    require(job.flow.last_step < u32::MAX / 2 && (job.conclusion.is_none() || job.flow.awaited().is_empty()))?;
    if let Some(letter) = job.flow.dead_letter.take() {
        require(matches!(job.conclusion, Some(Conclusion::Failed(_))))?;
        job.flow.dead_letter = link_dead_letter(state, room, id, &letter)?.then_some(letter);
    }
    // No later item may get this job's id.
    if let Some(mut header) = state.room(room)? {
        header.last_item = header.last_item.max(id.item);
        state.set_room(room, Some(header));
    }
    job.begin(state, room, id)?;
    match job.expire_time.take() {
        Some(time) => job.expire_at(state, room, id, time.max(state.clock())),
        None if has_item => drop(mark_item(state, room, id)?),
        None => conclude(state, room, id, Ending::Removed("the item has expired".into()))?,
    }
    Ok(())
}

/// Lets a dead letter keep the record of its job. Returns false if that letter has expired during the import.
fn link_dead_letter(state: &mut State<'_>, room: RoomUid, id: &JobId, letter: &JobId) -> Result<bool, ApplyError> {
    let Some((queue, item)) = find_item(state, room, letter)? else { return Ok(false) };
    require(item.origin_job().as_ref() == Some(id))?;
    state.overlay.put(state.keys.item(room, queue.number, letter.item), Item { keeps_job: true, ..item }.encode());
    Ok(true)
}

fn find_item(state: &mut State<'_>, room: RoomUid, id: &JobId) -> Result<Option<(Queue, Item)>, TableError> {
    let Some(number) = state.queue_number(room, &id.queue)? else { return Ok(None) };
    let queue = Queue::open(state, room, number)?;
    Ok(queue.find_item(state, id.item)?.map(|item| (queue, item)))
}

/// Skips the step of a job that has expired during the import, and the open wait of one that has ended.
pub(crate) fn step(
    state: &mut State<'_>,
    (room, id): (RoomUid, &JobId),
    name: String,
    step: Step,
    value: Bytes,
) -> Result<(), ApplyError> {
    let Some(mut job) = Job::find(state, room, id)? else { return Ok(()) };
    require(!name.is_empty() && Step::find(&state.overlay, &state.keys, (room, id), &name)?.is_none())?;
    if !matches!(step.state, StepState::Open { .. }) {
        require((1..=job.flow.last_step).contains(&step.number))?;
        job.flow.waits += u32::from(!step.source.is_work());
        job.store(state, room, id);
        state.overlay.put(state.keys.of_job(room, Tag::JobStep, id, &name), step.encode());
        return put_result(state, room, id, &name, value);
    }
    require(!step.source.is_work() && step.number == 0)?;
    if job.conclusion.is_some() && job.flow.dead_letter.is_none() {
        return Ok(());
    }
    let wait = Wait { name, step };
    wait.begin(state, (room, id), &mut job)?;
    job.store(state, room, id);
    let StepSource::Child { id: child, .. } = wait.step.source.clone() else { return Ok(()) };
    // The child may have ended during the import.
    match Job::find(state, room, &child)? {
        Some(record) => {
            require(record.flow.parent.as_ref().is_some_and(|parent| parent.job == *id && parent.step == wait.name))?;
            spawn::tell_parent(state, room, &child, &record)?;
        }
        None => {
            let source = StepSource::Child { id: child, error: "the item has expired".into() };
            let wait = Wait { step: Step { source, ..wait.step }, ..wait };
            wait.end(state, (room, id), &mut job, StepState::Failed, Bytes::new())?;
            job.store(state, room, id);
        }
    }
    Ok(())
}

pub(crate) fn signals(
    state: &mut State<'_>,
    at: (RoomUid, &JobId),
    name: &str,
    kept: &Signals,
) -> Result<(), ApplyError> {
    let (room, id) = at;
    let Some(mut job) = Job::find(state, room, id)? else { return Ok(()) };
    require(Signals::find(state, at, name)?.is_none())?;
    kept.replace(state, at, &mut job, name, None)?;
    signal::check_kept(&job)?;
    job.store(state, room, id);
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
    } else if job.flow.waits > 0 {
        require(Step::find(&state.overlay, &state.keys, (room, id), step)?.is_none())?;
    }
    put_result(state, room, id, step, result)
}
