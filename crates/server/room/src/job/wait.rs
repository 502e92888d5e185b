//! Begins and ends the waits of a job.
//!
//! A wait ends whether its job runs or is parked: by its timer, by a [signal](super::signal), or by the end of a
//! [child](super::spawn). Invariant: a name is an open wait or an ended step, never both.

use std::mem::discriminant;

use bytes::Bytes;
use conclave_types::job::{MAX_OPEN_WAITS, MAX_WAITS};
use conclave_types::{JobAttempt, JobId, RoomUid, Timestamp};

use super::{Job, RECORD_BYTES, Step, StepSource, StepState, check_fence, counted, signal, step};
use crate::advance::Budget;
use crate::codec::Record;
use crate::keys::{Due, Tag};
use crate::output::Output;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, OutputRefusal, TableError, TableReads, Tables};

/// Begins to wait for a signal, or without one for a time. Changes nothing if the job has this wait already,
/// unless it is [withdrawn](super::withdraw).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BeginJobWait {
    pub room: RoomUid,
    pub attempt: JobAttempt,
    pub step: String,
    pub signal: Option<String>,
    pub timeout_ms: Option<u64>,
}

impl Apply for BeginJobWait {
    fn target(&self) -> Target<'_> {
        Target::Job(self.room, &self.attempt.job)
    }

    fn payload_bytes(&self) -> usize {
        self.step.len() + self.signal.as_ref().map_or(0, String::len)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let BeginJobWait { room, attempt, step: name, signal, timeout_ms } = self;
        check_fence(state, room, &attempt)?;
        let at = (room, &attempt.job);
        let source = signal.clone().map_or(StepSource::Sleep, |name| StepSource::Signal { name, signaller: None });
        if let Some(earlier) = Step::find(&state.overlay, &state.keys, at, &name)? {
            if discriminant(&earlier.source) != discriminant(&source) {
                return Err(OutputRefusal::StepKindDiffers.into());
            }
            if earlier.state != StepState::Cancelled {
                return Ok(Outcome::StepStored { number: earlier.number, revision: state.revision(room)? });
            }
            step::delete(state, at, &name)?;
        }
        let mut job = Job::track(state, room, &attempt.job)?;
        let mut wait = Wait::new(name, source, state.clock(), timeout_ms);
        if let Some(signal) = &signal
            && let Some(newest) = signal::newest_wait(state, at, signal)?
        {
            // The times of beginning order the waits for one signal, so they must differ.
            wait.step.time = wait.step.time.max(newest.step.time.map(|time| time.plus_ms(1)));
        }
        wait.begin(state, at, &mut job)?;
        let number = match signal {
            Some(signal) => signal::take_kept(state, at, &mut job, wait, signal)?,
            None => 0,
        };
        job.store(state, room, &attempt.job);
        Ok(Outcome::StepStored { number, revision: state.next_revision(room)? })
    }
}

/// An open wait. The methods that change its job leave the storing of that job to their caller.
pub(super) struct Wait {
    pub name: String,
    pub step: Step,
}

impl Wait {
    pub fn new(name: String, source: StepSource, now: Timestamp, timeout_ms: Option<u64>) -> Wait {
        let state = StepState::Open { deadline: timeout_ms.map(|ms| now.plus_ms(ms)) };
        Wait { name, step: Step { source, state, number: 0, time: Some(now) } }
    }

    pub fn find(state: &State<'_>, (room, id): (RoomUid, &JobId), name: &str) -> Result<Option<Wait>, TableError> {
        let step = load(&state.overlay, &state.keys.of_job(room, Tag::JobWait, id, name))?;
        Ok(step.map(|step| Wait { name: name.to_owned(), step }))
    }

    /// Returns the first of a job's open waits, by name.
    pub fn list(state: &State<'_>, (room, id): (RoomUid, &JobId), most: usize) -> Result<Vec<Wait>, TableError> {
        let range = state.keys.range_of_job(room, Tag::JobWait, id);
        let decode =
            |(key, step): (Bytes, Bytes)| Ok(Wait { name: state.keys.parse_job(&key)?.1, step: Step::decode(step)? });
        state.overlay.scan(&range.start, &range.end).take(most).map(|pair| decode(pair?)).collect()
    }

    pub fn begin(&self, state: &mut State<'_>, (room, id): (RoomUid, &JobId), job: &mut Job) -> Result<(), ApplyError> {
        if job.flow.open_waits >= MAX_OPEN_WAITS {
            return Err(OutputRefusal::TooManyOpenWaits.into());
        }
        if job.flow.waits >= MAX_WAITS {
            return Err(OutputRefusal::TooManyWaits.into());
        }
        job.flow.open_waits += 1;
        job.flow.waits += 1;
        state.overlay.put(state.keys.of_job(room, Tag::JobWait, id, &self.name), self.step.encode());
        if let Some(deadline) = self.step.deadline() {
            state.schedule(deadline, &Due::Wait(room, id.clone(), self.name.clone()));
        }
        Output::Jobs.resize(state, room, 0, RECORD_BYTES)
    }

    /// Turns the wait into an ended step, and wakes the job if it is parked for this wait. Returns the step's number.
    ///
    /// The room's limit of bytes refuses no end. Each value was admitted once before, as a signal or a result.
    pub fn end(
        self,
        state: &mut State<'_>,
        (room, id): (RoomUid, &JobId),
        job: &mut Job,
        how: StepState,
        value: Bytes,
    ) -> Result<u32, TableError> {
        self.remove(state, (room, id), job)?;
        Output::Jobs.add(state, room, counted(&value))?;
        state.overlay.put(state.keys.job_result(room, id, &self.name), value);
        if job.flow.awaited().contains(&self.name) {
            job.forget_awaited(state, room)?;
            state.follow_ups.push((room, id.clone()));
        }
        Ok(Step { state: how, ..self.step }.append(state, (room, id), job, &self.name))
    }

    pub fn remove(
        &self,
        state: &mut State<'_>,
        (room, id): (RoomUid, &JobId),
        job: &mut Job,
    ) -> Result<(), TableError> {
        job.flow.open_waits = job.flow.open_waits.saturating_sub(1);
        state.overlay.delete(state.keys.of_job(room, Tag::JobWait, id, &self.name));
        if let Some(deadline) = self.step.deadline() {
            state.unschedule(deadline, &Due::Wait(room, id.clone(), self.name.clone()));
        }
        Output::Jobs.release(state, room, RECORD_BYTES)
    }
}

/// Ends a wait whose deadline has passed, unless an earlier timer of this command has removed it.
pub(crate) fn time_out(
    state: &mut State<'_>,
    deadline: Timestamp,
    (room, id): (RoomUid, &JobId),
    name: &str,
    budget: &mut Budget,
) -> Result<(), TableError> {
    budget.spend(1);
    state.unschedule(deadline, &Due::Wait(room, id.clone(), name.to_owned()));
    let Some((wait, mut job)) = Wait::find(state, (room, id), name)?.zip(Job::find(state, room, id)?) else {
        return Ok(());
    };
    let how = if wait.step.source == StepSource::Sleep { StepState::Complete } else { StepState::TimedOut };
    wait.end(state, (room, id), &mut job, how, Bytes::new())?;
    job.store(state, room, id);
    state.next_revision(room).map(drop)
}
