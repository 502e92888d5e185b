//! Reads jobs on behalf of a caller, and checks the values that workers store.

use bytes::Bytes;
use conclave_auth::Claims;
use conclave_proto::items::{MAX_CONTENT_TYPE_BYTES, check, is_json};
use conclave_proto::v1;
use conclave_room::read::{self, ItemStatus, StepView};
use conclave_room::{Conclusion, Job, OutputRefusal};
use conclave_room_wire::output;
use conclave_types::job::MAX_STEP_NAME_BYTES;
use conclave_types::{JobId, RoomUid, ShardId};
use prost::Message;

use crate::faults::{Fault, unreadable};
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;

/// Number of waits in the description of a parked job, which each watcher reads after every change.
const MAX_SHOWN_WAITS: usize = 16;

/// The jobs of one room in one snapshot.
pub struct Jobs<'a> {
    pub tables: &'a SnapshotTables,
    pub shard: ShardId,
    pub room: RoomUid,
}

impl Jobs<'_> {
    /// Returns a job with its result and its waits. A caller that may not read the queue finds only its own jobs, and
    /// gets no text of an exception.
    pub fn get(&self, claims: &Claims, id: &JobId) -> Result<v1::Job, Fault> {
        let may_read = claims.rights.may_read_queue(&id.queue);
        let is_visible = |job: &Job| may_read || job.sender == claims.participant;
        let mut job = self.find(id)?.filter(is_visible).ok_or_else(|| output::refused(OutputRefusal::JobNotFound))?;
        if !may_read && !job.flow.is_error_public {
            job.conclusion = job.conclusion.as_ref().map(Conclusion::for_streams);
        }
        let awaited: Vec<String> = job.flow.awaited().iter().take(MAX_SHOWN_WAITS).cloned().collect();
        let mut described = self.describe(id, job)?;
        if described.state() == v1::JobState::Parked {
            for name in awaited {
                described.waits.extend(self.step(id, &name)?);
            }
        }
        let result = read::job_result(self.tables, self.shard, self.room, id).map_err(broken)?;
        described.result = result.map(output::value).transpose().map_err(|why| unreadable(&why))?;
        Ok(described)
    }

    pub fn find(&self, id: &JobId) -> Result<Option<Job>, Fault> {
        read::job(self.tables, self.shard, self.room, id).map_err(broken)
    }

    pub fn describe(&self, id: &JobId, job: Job) -> Result<v1::Job, Fault> {
        let parked_attempt = job.flow.parked_attempt().filter(|_| !job.flow.awaited().is_empty());
        let etag = job.etag().to_string();
        let mut described = v1::Job { etag, ..output::job(id, job).map_err(|why| unreadable(&why))? };
        if described.expire_time.is_none()
            && let Some(item) = read::item(self.tables, self.shard, self.room, &id.queue, id.item).map_err(broken)?
        {
            described.attempt = item.attempts;
            described.set_state(match item.place {
                ItemStatus::InFlight => v1::JobState::Running,
                ItemStatus::Delayed if parked_attempt == Some(item.attempts) => v1::JobState::Parked,
                ItemStatus::Delayed | ItemStatus::Ready | ItemStatus::Grouped => v1::JobState::Waiting,
            });
        }
        Ok(described)
    }

    /// Returns a step or a wait. The caller must know that the job has not expired.
    pub fn step(&self, id: &JobId, name: &str) -> Result<Option<v1::JobStep>, Fault> {
        read::job_step(self.tables, self.shard, (self.room, id), name).map_err(broken)?.map(describe_step).transpose()
    }
}

pub fn describe_step(view: StepView) -> Result<v1::JobStep, Fault> {
    output::step(view.name, view.step, view.value).map_err(|why| unreadable(&why))
}

/// Checks the name of a step or of a signal.
pub fn check_name(field: &str, name: &str) -> Result<(), Fault> {
    let is_valid = (1..=MAX_STEP_NAME_BYTES).contains(&name.len());
    if is_valid { Ok(()) } else { Err(Fault::field_invalid(field, "must be 1 to 128 bytes")) }
}

pub fn encode(field: &str, limit: usize, value: Option<&v1::JobValue>) -> Result<Option<Bytes>, Fault> {
    let Some(value) = value else { return Ok(None) };
    check(value.data.len(), limit, || format!("{field}.data"))?;
    check(value.content_type.len(), MAX_CONTENT_TYPE_BYTES, || format!("{field}.content_type"))?;
    let parses = |text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
    if is_json(&value.content_type) && !str::from_utf8(&value.data).is_ok_and(parses) {
        return Err(Fault::field_invalid(&format!("{field}.data"), "is not the JSON that its content_type says"));
    }
    Ok(Some(value.encode_to_vec().into()))
}
