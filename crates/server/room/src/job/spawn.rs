//! Sends a child job, and hands its end to its parent.

use bytes::Bytes;
use conclave_types::job::MAX_CHILD_DEPTH;
use conclave_types::{JobAttempt, JobId, ParticipantName, QueueName, RoomUid};

use super::wait::Wait;
use super::{Job, Parent, Step, StepSource, StepState, check_fence};
use crate::codec::damaged;
use crate::operation::SendItems;
use crate::queue::Queue;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Conclusion, ItemOptions, Outcome, OutputRefusal, TableError, TableReads};

/// Sends a child and begins to wait for it. Changes nothing if the job has this child already.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpawnJob {
    pub room: RoomUid,
    pub attempt: JobAttempt,
    pub step: String,
    /// See [`Parent::sees_error`].
    pub sees_error: bool,
    pub queue: QueueName,
    pub sender: ParticipantName,
    pub item: Bytes,
    /// They have no message id and no files.
    pub options: ItemOptions,
}

impl Apply for SpawnJob {
    fn target(&self) -> Target<'_> {
        Target::Job(self.room, &self.attempt.job)
    }

    fn payload_bytes(&self) -> usize {
        self.item.len() + self.step.len() + self.queue.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let SpawnJob { room, attempt, step, sees_error, queue, sender, item, options } = self;
        check_fence(state, room, &attempt)?;
        let id = attempt.job;
        match Step::find(&state.overlay, &state.keys, (room, &id), &step)?.map(|earlier| earlier.source) {
            Some(StepSource::Child { id: child, .. }) => {
                return Ok(Outcome::JobSpawned { child, revision: state.revision(room)? });
            }
            Some(_) => return Err(OutputRefusal::StepKindDiffers.into()),
            None => {}
        }
        let depth = Job::track(state, room, &id)?.flow.parent.map_or(0, |parent| parent.depth) + 1;
        if depth > MAX_CHILD_DEPTH {
            return Err(OutputRefusal::ChildTooDeep.into());
        }
        if let Some(group) = &options.group {
            check_group_is_free(state, room, id.clone(), &queue, group)?;
        }
        let (items, options) = (vec![item], vec![(0, options)]);
        let send = SendItems { room, queue: queue.clone(), create: true, sender, items, options };
        let Outcome::Sent { first_item, revision, .. } = send.apply(state)? else {
            return Err(damaged("child of a job", "it was not sent").into());
        };
        let child = JobId { queue, item: first_item };
        let mut record = Job::track(state, room, &child)?;
        record.flow.parent = Some(Parent { job: id.clone(), step: step.clone(), depth, sees_error });
        record.store(state, room, &child);

        // The send may have dropped another child from a full queue, so the parent is read only now.
        let mut job = Job::track(state, room, &id)?;
        let source = StepSource::Child { id: child.clone(), error: String::new() };
        Wait::new(step, source, state.clock(), None).begin(state, (room, &id), &mut job)?;
        job.store(state, room, &id);
        Ok(Outcome::JobSpawned { child, revision })
    }
}

/// Refuses a child that would wait behind one of its ancestors, which would wait for it.
fn check_group_is_free(
    state: &mut State<'_>,
    room: RoomUid,
    mut ancestor: JobId,
    queue: &QueueName,
    group: &Bytes,
) -> Result<(), ApplyError> {
    let Some(number) = state.queue_number(room, queue)? else { return Ok(()) };
    let queue = Queue::open(state, room, number)?;
    for _ in 0..MAX_CHILD_DEPTH {
        if ancestor.queue == queue.header.name
            && queue.find_item(state, ancestor.item)?.is_some_and(|item| item.group.as_ref() == Some(group))
        {
            return Err(OutputRefusal::ChildInGroupOfAncestor.into());
        }
        let Some(parent) = Job::find(state, room, &ancestor)?.and_then(|job| job.flow.parent) else { break };
        ancestor = parent.job;
    }
    Ok(())
}

/// Ends the wait for a child that has ended, if its parent still has that wait.
pub(super) fn tell_parent(state: &mut State<'_>, room: RoomUid, id: &JobId, child: &Job) -> Result<(), TableError> {
    let (Some(parent), Some(conclusion)) = (&child.flow.parent, &child.conclusion) else { return Ok(()) };
    let at = (room, &parent.job);
    let is_for_it = |wait: &Wait| matches!(&wait.step.source, StepSource::Child { id: own, .. } if own == id);
    let Some(mut wait) = Wait::find(state, at, &parent.step)?.filter(is_for_it) else { return Ok(()) };
    let Some(mut job) = Job::find(state, room, &parent.job)? else { return Ok(()) };
    let (how, value) = match conclusion {
        Conclusion::Complete if child.has_result() => {
            (StepState::Complete, state.overlay.get(&state.keys.job_result(room, id, ""))?.unwrap_or_default())
        }
        Conclusion::Complete => (StepState::Complete, Bytes::new()),
        Conclusion::Cancelled => (StepState::Cancelled, Bytes::new()),
        Conclusion::Failed(error) => {
            let error = if parent.sees_error || child.flow.is_error_public { error } else { Conclusion::HIDDEN_ERROR };
            wait.step.source = StepSource::Child { id: id.clone(), error: error.to_owned() };
            (StepState::Failed, Bytes::new())
        }
    };
    wait.end(state, at, &mut job, how, value)?;
    job.store(state, room, &parent.job);
    Ok(())
}
