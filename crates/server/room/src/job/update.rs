//! Stores a job's progress, steps and result under the fence of its lease.

use bytes::Bytes;
use conclave_types::{JobAttempt, JobId, RoomUid};

use super::{Job, check_fence, counted};
use crate::output::Output;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableReads};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateJob {
    pub room: RoomUid,
    pub attempt: JobAttempt,
    pub progress: Option<Bytes>,
    pub result: Option<Bytes>,
    /// Empty if `result` is that of the job.
    pub step: String,
}

impl Apply for UpdateJob {
    fn target(&self) -> Target<'_> {
        Target::Job(self.room, &self.attempt.job)
    }

    fn payload_bytes(&self) -> usize {
        self.progress.iter().chain(&self.result).map(Bytes::len).sum::<usize>() + self.step.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let UpdateJob { room, attempt, progress, result, step } = self;
        check_fence(state, room, &attempt)?;
        let mut job = Job::track(state, room, &attempt.job)?;
        let size = job.size();
        job.progress = progress.or(job.progress);
        Output::Jobs.resize(state, room, size, job.size())?;
        if let Some(result) = result.filter(|_| !step.is_empty() || job.keep_result_ms > 0) {
            put_result(state, room, &attempt.job, &step, result)?;
            job.result_attempt = if step.is_empty() { attempt.number } else { job.result_attempt };
        }
        job.store(state, room, &attempt.job);
        Ok(Outcome::RoomUpdated { revision: state.next_revision(room)? })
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
