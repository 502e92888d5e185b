//! Exports jobs with their results, steps, waits and signals.

use bytes::Bytes;

use super::{Archived, Cursor};
use crate::codec::Record;
use crate::keys::Tag;
use crate::state::load;
use crate::{Flow, Job, Signals, Step, TableError, TableReads, read};

impl Cursor {
    /// Returns `None` for the records of a job that has expired.
    pub(super) fn part_of_job(
        &self,
        reads: &dyn TableReads,
        tag: Tag,
        key: &[u8],
        value: Bytes,
    ) -> Result<Option<Archived>, TableError> {
        let (id, name) = self.keys.parse_job(key)?;
        let Some(job) = read::job(reads, self.keys.shard_id(), self.room, &id)? else { return Ok(None) };
        Ok(match tag {
            Tag::JobSignals => Some(Archived::JobSignals(id, name, Signals::decode(value)?)),
            Tag::JobWait => Some(Archived::JobStep(id, name, Box::new(Step::decode(value)?), Bytes::new())),
            Tag::JobResult if name.is_empty() => job.has_result().then_some(Archived::JobResult(id, name, value)),
            Tag::JobResult => Some(match load(reads, &self.keys.of_job(self.room, Tag::JobStep, &id, &name))? {
                Some(step) => Archived::JobStep(id, name, Box::new(step), value),
                None => Archived::JobResult(id, name, value),
            }),
            _ => Some(Archived::Job(id, Box::new(without_derived_fields(job)))),
        })
    }
}

/// An import derives these fields from the records that follow.
fn without_derived_fields(job: Job) -> Job {
    let Flow { last_step, parking, parent, dead_letter, is_error_public, .. } = job.flow;
    let flow = Flow { last_step, parking, parent, dead_letter, is_error_public, ..Flow::default() };
    Job { streams: Default::default(), result_attempt: 0, flow, ..job }
}
