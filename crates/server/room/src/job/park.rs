//! Parks a job: its item gives back the lease, and is delayed until one of the job's waits ends.
//!
//! The check of the waits and the parking are one command, so no wake-up is lost.

use conclave_types::limits::MAX_ITEM_TIME_MS;
use conclave_types::{JobAttempt, JobId, RoomUid};

use super::{Job, Parking, Step, StepState, check_fence};
use crate::codec::damaged;
use crate::output::Output;
use crate::queue::Queue;
use crate::queue::ack::held;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, OutputRefusal, TableError, stream};

/// Delay of a parked item. A job that is still waiting then runs once more, and parks again.
const PARKED_MS: u64 = MAX_ITEM_TIME_MS;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParkJob {
    pub room: RoomUid,
    pub attempt: JobAttempt,
    /// The waits whose end wakes the job.
    pub steps: Vec<String>,
}

impl Apply for ParkJob {
    fn target(&self) -> Target<'_> {
        Target::Job(self.room, &self.attempt.job)
    }

    fn payload_bytes(&self) -> usize {
        self.steps.iter().map(|name| name.len() + 4).sum()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let ParkJob { room, attempt, steps } = self;
        check_fence(state, room, &attempt)?;
        let JobAttempt { job: id, number } = attempt;
        for name in &steps {
            let step = Step::find(&state.overlay, &state.keys, (room, &id), name)?;
            let wait = step.filter(|step| !step.source.is_work()).ok_or(OutputRefusal::WaitNotFound)?;
            if !matches!(wait.state, StepState::Open { .. }) {
                return Ok(Outcome::JobParked { is_parked: false, revision: state.revision(room)? });
            }
        }
        let mut job = Job::track(state, room, &id)?;
        if let Some(earlier) = job.flow.parked_attempt() {
            for path in &job.streams {
                stream::with_job::pass_on(state, room, path, earlier, number)?;
            }
        }
        let size = job.size();
        job.flow.parking = Some(Parking { attempt: number, after_step: job.flow.last_step, awaited: steps });
        Output::Jobs.resize(state, room, size, job.size())?;
        job.store(state, room, &id);

        let mut queue = Queue::find(state, room, &id.queue)?;
        let lease = held(state, &queue, id.item)?.ok_or_else(|| damaged("lease", "missing for a current delivery"))?;
        let lease = queue.end_lease(state, id.item, lease)?;
        queue.requeue_unprocessed_item(state, id.item, lease, PARKED_MS)?;
        Ok(Outcome::JobParked { is_parked: true, revision: queue.store(state)? })
    }
}

/// Makes the item of a job ready, if the delivery `attempt` has parked it and it has not been delivered since.
pub(super) fn wake(state: &mut State<'_>, room: RoomUid, id: &JobId, attempt: u32) -> Result<(), TableError> {
    let Some(number) = state.queue_number(room, &id.queue)? else { return Ok(()) };
    let mut queue = Queue::open(state, room, number)?;
    if queue.end_delay(state, id.item, attempt)? {
        queue.store(state)?;
    }
    Ok(())
}
