//! Describes a job's steps. A wait is a step whose value the state machine supplies.
//!
//! An open wait has one record. An ended step has its value, which may be empty, and a record of its own. A value
//! without that record was stored below feature level 5, and reads as the [default](Step::default) step.

use bytes::Bytes;
use conclave_types::{JobId, ParticipantName, RoomUid, Timestamp};

use super::{Job, counted};
use crate::codec::{Reader, Record, Writer};
use crate::keys::{Keys, Tag};
use crate::output::Output;
use crate::state::{State, load};
use crate::{TableError, TableReads, Tables};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Step {
    pub source: StepSource,
    pub state: StepState,
    /// Position among the job's ended steps, from 1; 0 for an open wait.
    pub number: u32,
    /// Time of the beginning of an open wait, or else of the end.
    pub time: Option<Timestamp>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum StepSource {
    #[default]
    Work,
    /// Work inside another step.
    NestedWork,
    Sleep,
    Signal {
        name: String,
        signaller: Option<ParticipantName>,
    },
    Child {
        id: JobId,
        /// The cause, if the child has failed.
        error: String,
    },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum StepState {
    Open {
        deadline: Option<Timestamp>,
    },
    #[default]
    Complete,
    Failed,
    Cancelled,
    TimedOut,
}

impl StepSource {
    pub fn is_work(&self) -> bool {
        matches!(self, StepSource::Work | StepSource::NestedWork)
    }
}

impl Step {
    pub fn deadline(&self) -> Option<Timestamp> {
        match self.state {
            StepState::Open { deadline } => deadline,
            _ => None,
        }
    }

    /// Looks for an open wait or an ended step.
    pub(crate) fn find(
        reads: &(impl TableReads + ?Sized),
        keys: &Keys,
        (room, id): (RoomUid, &JobId),
        name: &str,
    ) -> Result<Option<Step>, TableError> {
        for tag in [Tag::JobStep, Tag::JobWait] {
            if let Some(step) = load(reads, &keys.of_job(room, tag, id, name))? {
                return Ok(Some(step));
            }
        }
        Ok(reads.get(&keys.job_result(room, id, name))?.map(|_| Step::default()))
    }

    /// Stores this ended step under the job's next number, which it returns. The caller stores the value and the job.
    pub(super) fn append(self, state: &mut State<'_>, (room, id): (RoomUid, &JobId), job: &mut Job, name: &str) -> u32 {
        job.flow.last_step = job.flow.last_step.saturating_add(1);
        let step = Step { number: job.flow.last_step, time: Some(state.clock()), ..self };
        state.overlay.put(state.keys.of_job(room, Tag::JobStep, id, name), step.encode());
        step.number
    }
}

/// Deletes an ended step with its value.
pub(super) fn delete(state: &mut State<'_>, (room, id): (RoomUid, &JobId), name: &str) -> Result<(), TableError> {
    let key = state.keys.job_result(room, id, name);
    let value: Option<Bytes> = state.overlay.get(&key)?;
    state.overlay.delete(key);
    state.overlay.delete(state.keys.of_job(room, Tag::JobStep, id, name));
    Output::Jobs.release(state, room, value.as_deref().map_or(0, counted))
}

impl Record for Step {
    const NAME: &'static str = "step of a job";

    fn write(&self, writer: &mut Writer) {
        match &self.source {
            StepSource::Work => writer.u8(1),
            StepSource::NestedWork => writer.u8(2),
            StepSource::Sleep => writer.u8(3),
            StepSource::Signal { name, signaller } => {
                writer.u8(4);
                writer.bytes(name.as_bytes());
                writer.optional_participant(signaller.as_ref());
            }
            StepSource::Child { id, error } => {
                writer.u8(5);
                writer.job_id(id);
                writer.bytes(error.as_bytes());
            }
        }
        match self.state {
            StepState::Open { deadline } => {
                writer.u8(1);
                writer.optional_time(deadline);
            }
            StepState::Complete => writer.u8(2),
            StepState::Failed => writer.u8(3),
            StepState::Cancelled => writer.u8(4),
            StepState::TimedOut => writer.u8(5),
        }
        writer.varint(self.number.into());
        writer.optional_time(self.time);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let source = match reader.u8()? {
            1 => StepSource::Work,
            2 => StepSource::NestedWork,
            3 => StepSource::Sleep,
            4 => StepSource::Signal { name: reader.text()?, signaller: reader.optional_participant()? },
            5 => StepSource::Child { id: reader.job_id()?, error: reader.text()? },
            _ => return Err(reader.damaged("unknown source")),
        };
        let state = match reader.u8()? {
            1 => StepState::Open { deadline: reader.optional_time()? },
            2 => StepState::Complete,
            3 => StepState::Failed,
            4 => StepState::Cancelled,
            5 => StepState::TimedOut,
            _ => return Err(reader.damaged("unknown state")),
        };
        Ok(Step { source, state, number: reader.u32()?, time: reader.optional_time()? })
    }
}
