//! Stores a job's progress, steps and result under the fence of its lease.

use bytes::Bytes;
use conclave_types::{JobAttempt, JobId, RoomUid};

use super::wait::Wait;
use super::withdraw::withdraw;
use super::{FLOW_LEVEL, Job, Step, StepSource, StepState, check_fence, counted, step};
use crate::output::Output;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, OutputRefusal, TableReads};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateJob {
    pub room: RoomUid,
    pub attempt: JobAttempt,
    pub progress: Option<Bytes>,
    pub result: Option<Bytes>,
    /// Empty if `result` is that of the job.
    pub step: String,
    pub change: StepChange,
}

/// The change to a step. Only the default exists below feature level 5.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepChange {
    Store {
        has_failed: bool,
        is_nested: bool,
    },
    /// Deletes a failure of work, or [withdraws](super::withdraw) a wait for a signal.
    Forget,
}

impl Default for StepChange {
    fn default() -> Self {
        StepChange::Store { has_failed: false, is_nested: false }
    }
}

impl Apply for UpdateJob {
    fn target(&self) -> Target<'_> {
        Target::Job(self.room, &self.attempt.job)
    }

    fn payload_bytes(&self) -> usize {
        self.progress.iter().chain(&self.result).map(Bytes::len).sum::<usize>() + self.step.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let UpdateJob { room, attempt, progress, result, step, change } = self;
        check_fence(state, room, &attempt)?;
        let mut job = Job::track(state, room, &attempt.job)?;
        let size = job.size();
        job.progress = progress.or(job.progress);
        Output::Jobs.resize(state, room, size, job.size())?;
        let mut number = None;
        if !step.is_empty() {
            number = change_step(state, (room, &attempt.job), &mut job, &step, change, result)?;
        } else if let Some(result) = result.filter(|_| job.keep_result_ms > 0) {
            put_result(state, room, &attempt.job, "", result)?;
            job.result_attempt = attempt.number;
        }
        job.store(state, room, &attempt.job);
        let revision = state.next_revision(room)?;
        Ok(number.map_or(Outcome::RoomUpdated { revision }, |number| Outcome::StepStored { number, revision }))
    }
}

/// Returns the number that the step gets, if any.
fn change_step(
    state: &mut State<'_>,
    (room, id): (RoomUid, &JobId),
    job: &mut Job,
    name: &str,
    change: StepChange,
    result: Option<Bytes>,
) -> Result<Option<u32>, ApplyError> {
    let is_needed = job.flow.waits > 0 || change == StepChange::Forget;
    let earlier = if is_needed { Step::find(&state.overlay, &state.keys, (room, id), name)? } else { None };
    if let Some(step) = earlier.clone().filter(|earlier| !earlier.source.is_work()) {
        return match change {
            StepChange::Forget => withdraw(state, (room, id), job, Wait { name: name.to_owned(), step }),
            StepChange::Store { .. } => Err(OutputRefusal::StepKindDiffers.into()),
        };
    }
    match (change, result) {
        (StepChange::Store { has_failed, is_nested }, Some(result)) => {
            put_result(state, room, id, name, result)?;
            let step = Step {
                source: if is_nested { StepSource::NestedWork } else { StepSource::Work },
                state: if has_failed { StepState::Failed } else { StepState::Complete },
                ..Step::default()
            };
            Ok((state.level >= FLOW_LEVEL).then(|| step.append(state, (room, id), job, name)))
        }
        (StepChange::Forget, _) if earlier.is_some_and(|earlier| earlier.state == StepState::Failed) => {
            step::delete(state, (room, id), name)?;
            Ok(None)
        }
        _ => Ok(None),
    }
}

pub(super) fn put_result(
    state: &mut State<'_>,
    room: RoomUid,
    id: &JobId,
    step: &str,
    result: Bytes,
) -> Result<(), ApplyError> {
    let key = state.keys.job_result(room, id, step);
    let replaced = state.overlay.get(&key)?.as_deref().map_or(0, counted);
    Output::Jobs.resize(state, room, replaced, counted(&result))?;
    state.overlay.put(key, result);
    Ok(())
}
