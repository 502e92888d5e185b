//! Reads jobs on behalf of a caller, and checks the values that workers store.

use bytes::Bytes;
use conclave_auth::Claims;
use conclave_proto::items::{MAX_CONTENT_TYPE_BYTES, check};
use conclave_proto::v1;
use conclave_room::read::{self, ItemStatus};
use conclave_room::{Job, OutputRefusal};
use conclave_room_wire::output;
use conclave_types::{JobId, RoomUid, ShardId};
use prost::Message;

use crate::faults::{Fault, unreadable};
use crate::fields::is_json;
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;

/// The jobs of one room in one snapshot.
pub struct Jobs<'a> {
    pub tables: &'a SnapshotTables,
    pub shard: ShardId,
    pub room: RoomUid,
}

impl Jobs<'_> {
    /// Returns a job with its result. A caller that may not read the queue finds only its own jobs.
    pub fn get(&self, claims: &Claims, id: &JobId) -> Result<v1::Job, Fault> {
        let is_visible = |job: &Job| claims.rights.may_read_queue(&id.queue) || job.sender == claims.participant;
        let job = self.find(id)?.filter(is_visible).ok_or_else(|| output::refused(OutputRefusal::JobNotFound))?;
        Ok(v1::Job { result: self.result(id, "")?, ..self.describe(id, job)? })
    }

    pub fn find(&self, id: &JobId) -> Result<Option<Job>, Fault> {
        read::job(self.tables, self.shard, self.room, id).map_err(broken)
    }

    pub fn describe(&self, id: &JobId, job: Job) -> Result<v1::Job, Fault> {
        let mut described = output::job(id, job).map_err(|why| unreadable(&why))?;
        if described.expire_time.is_none()
            && let Some(item) = read::item(self.tables, self.shard, self.room, &id.queue, id.item).map_err(broken)?
        {
            described.attempt = item.attempts;
            if item.place == ItemStatus::InFlight {
                described.set_state(v1::JobState::Running);
            }
        }
        Ok(described)
    }

    pub fn result(&self, id: &JobId, step: &str) -> Result<Option<v1::JobValue>, Fault> {
        let stored = read::job_result(self.tables, self.shard, self.room, id, step).map_err(broken)?;
        stored.map(output::value).transpose().map_err(|why| unreadable(&why))
    }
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
