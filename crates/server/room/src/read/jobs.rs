//! Reads the records, results, steps and waits of jobs.

use bytes::Bytes;
use conclave_types::{JobId, RoomUid, ShardId};

use super::clock;
use crate::codec::Record;
use crate::keys::{Keys, Tag};
use crate::state::load;
use crate::{Job, Pairs, ReverseReads, Step, TableError, TableReads};

pub fn job(reads: &dyn TableReads, shard: ShardId, room: RoomUid, id: &JobId) -> Result<Option<Job>, TableError> {
    let clock = clock(reads, shard)?;
    Ok(load(reads, &Keys::new(shard).job(room, id))?.filter(|job: &Job| !job.is_expired_at(clock)))
}

pub type JobScan<'r> = Box<dyn Iterator<Item = Result<(JobId, Job), TableError>> + 'r>;

/// Returns the jobs of a queue from `first` on, including expired ones.
pub fn jobs<'r>(reads: &'r dyn TableReads, shard: ShardId, room: RoomUid, first: &JobId) -> JobScan<'r> {
    let keys = Keys::new(shard);
    let end = keys.job(room, &JobId { item: u64::MAX, ..first.clone() });
    decode_jobs(shard, reads.scan(&keys.job(room, first), &end))
}

/// Like [`jobs`], from `first` back to the oldest job.
pub fn jobs_back<'r>(reads: &'r impl ReverseReads, shard: ShardId, room: RoomUid, first: &JobId) -> JobScan<'r> {
    let key = |item| Keys::new(shard).job(room, &JobId { item, ..first.clone() });
    decode_jobs(shard, reads.scan_back(&key(0), &key(first.item.saturating_add(1))))
}

fn decode_jobs(shard: ShardId, pairs: Pairs<'_>) -> JobScan<'_> {
    Box::new(pairs.map(move |pair| {
        let (key, value) = pair?;
        Ok((Keys::new(shard).parse_job(&key)?.0, Job::decode(value)?))
    }))
}

/// Returns the result of a job that is complete.
pub fn job_result(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    id: &JobId,
) -> Result<Option<Bytes>, TableError> {
    if job(reads, shard, room, id)?.is_some_and(|job| job.has_result()) {
        reads.get(&Keys::new(shard).job_result(room, id, ""))
    } else {
        Ok(None)
    }
}

/// A step or a wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepView {
    pub job: JobId,
    pub name: String,
    pub step: Step,
    /// An encoded `JobValue`; empty for none.
    pub value: Bytes,
}

pub type StepScan<'r> = Box<dyn Iterator<Item = Result<StepView, TableError>> + 'r>;

/// Returns a step in any state, also of a job that has expired.
pub fn job_step(
    reads: &dyn TableReads,
    shard: ShardId,
    (room, id): (RoomUid, &JobId),
    name: &str,
) -> Result<Option<StepView>, TableError> {
    let keys = Keys::new(shard);
    let Some(step) = Step::find(reads, &keys, (room, id), name)? else { return Ok(None) };
    let value = reads.get(&keys.job_result(room, id, name))?.unwrap_or_default();
    Ok(Some(StepView { job: id.clone(), name: name.to_owned(), step, value }))
}

/// Iterates over a job's ended steps by name, from `first` on.
pub fn ended_steps<'r>(
    reads: &'r dyn TableReads,
    shard: ShardId,
    (room, id): (RoomUid, &JobId),
    first: &str,
) -> StepScan<'r> {
    let keys = Keys::new(shard);
    // The job's own result has the empty name.
    let from = keys.job_result(room, id, first.max("\0"));
    Box::new(reads.scan(&from, &keys.range_of_job(room, Tag::JobResult, id).end).map(move |pair| {
        let (key, value) = pair?;
        let (job, name) = keys.parse_job(&key)?;
        let step = load(reads, &keys.of_job(room, Tag::JobStep, &job, &name))?.unwrap_or_default();
        Ok(StepView { job, name, step, value })
    }))
}

/// Iterates over the open waits of a room by queue, item and name, from the wait `first` on.
pub fn open_waits<'r>(
    reads: &'r dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    first: Option<(&JobId, &str)>,
) -> StepScan<'r> {
    let keys = Keys::new(shard);
    let range = keys.room_key_range_with_tag(room, Tag::JobWait);
    let from = first.map_or(range.start, |(job, name)| keys.of_job(room, Tag::JobWait, job, name));
    Box::new(reads.scan(&from, &range.end).map(move |pair| {
        let (key, step) = pair?;
        let (job, name) = keys.parse_job(&key)?;
        Ok(StepView { job, name, step: Step::decode(step)?, value: Bytes::new() })
    }))
}
