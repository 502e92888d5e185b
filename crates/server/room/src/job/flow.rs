//! The part of a job's record that feature level 5 adds: its steps' counters, its parking, its parent and its dead letter.

use conclave_types::JobId;

use crate::TableError;
use crate::codec::{Reader, Writer};

/// It is stored only if it differs from its default, which it never does below feature level 5.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Flow {
    /// Number of the step that has ended last.
    pub last_step: u32,
    /// Number of waits in the job's life.
    pub waits: u32,
    pub open_waits: u32,
    /// Number of names under which the job has had signals.
    pub signal_names: u32,
    /// Number of signals that no wait has taken yet.
    pub kept_signals: u32,
    pub kept_signal_bytes: u64,
    pub parking: Option<Parking>,
    pub parent: Option<Parent>,
    /// The dead letter that keeps the record of this failed job for a redrive.
    pub dead_letter: Option<JobId>,
    /// False if the job's error may be the text of an exception, which its sender must not see.
    pub is_error_public: bool,
}

/// The last time that a job parked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parking {
    pub attempt: u32,
    /// [`Flow::last_step`] at that moment.
    pub after_step: u32,
    /// The waits whose end wakes the job. Empty once it has woken.
    pub awaited: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parent {
    pub job: JobId,
    /// The parent's wait for this job.
    pub step: String,
    /// Number of this job's ancestors.
    pub depth: u32,
    /// True if the parent's worker may read this job's queue.
    pub sees_error: bool,
}

impl Flow {
    pub fn parked_attempt(&self) -> Option<u32> {
        self.parking.as_ref().map(|parking| parking.attempt)
    }

    pub fn awaited(&self) -> &[String] {
        self.parking.as_ref().map_or(&[], |parking| &parking.awaited)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        for count in [self.last_step, self.waits, self.open_waits, self.signal_names, self.kept_signals] {
            writer.varint(count.into());
        }
        writer.varint(self.kept_signal_bytes);
        writer.u8(self.parking.is_some().into());
        if let Some(Parking { attempt, after_step, awaited }) = &self.parking {
            writer.varint((*attempt).into());
            writer.varint((*after_step).into());
            writer.varint(awaited.len() as u64);
            awaited.iter().for_each(|name| writer.bytes(name.as_bytes()));
        }
        writer.u8(self.parent.is_some().into());
        if let Some(Parent { job, step, depth, sees_error }) = &self.parent {
            writer.job_id(job);
            writer.bytes(step.as_bytes());
            writer.varint((*depth).into());
            writer.u8((*sees_error).into());
        }
        writer.u8(self.dead_letter.is_some().into());
        self.dead_letter.iter().for_each(|letter| writer.job_id(letter));
        writer.u8(self.is_error_public.into());
    }

    pub(super) fn read(reader: &mut Reader) -> Result<Flow, TableError> {
        let parking = |reader: &mut Reader| {
            Ok::<_, TableError>(Parking {
                attempt: reader.u32()?,
                after_step: reader.u32()?,
                awaited: (0..reader.varint()?).map(|_| reader.text()).collect::<Result<_, _>>()?,
            })
        };
        let parent = |reader: &mut Reader| {
            Ok::<_, TableError>(Parent {
                job: reader.job_id()?,
                step: reader.text()?,
                depth: reader.u32()?,
                sees_error: reader.flag()?,
            })
        };
        Ok(Flow {
            last_step: reader.u32()?,
            waits: reader.u32()?,
            open_waits: reader.u32()?,
            signal_names: reader.u32()?,
            kept_signals: reader.u32()?,
            kept_signal_bytes: reader.varint()?,
            parking: reader.flag()?.then(|| parking(reader)).transpose()?,
            parent: reader.flag()?.then(|| parent(reader)).transpose()?,
            dead_letter: reader.flag()?.then(|| reader.job_id()).transpose()?,
            is_error_public: reader.flag()?,
        })
    }
}
