//! Reads the records and results of jobs.

use bytes::Bytes;
use conclave_types::{JobId, RoomUid, ShardId};

use super::clock;
use crate::codec::Record;
use crate::keys::Keys;
use crate::state::load;
use crate::{Job, TableError, TableReads};

pub fn job(reads: &dyn TableReads, shard: ShardId, room: RoomUid, id: &JobId) -> Result<Option<Job>, TableError> {
    let clock = clock(reads, shard)?;
    Ok(load(reads, &Keys::new(shard).job(room, id))?.filter(|job: &Job| !job.is_expired_at(clock)))
}

/// Returns the jobs of a queue from `first` on, including expired ones.
pub fn jobs(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    first: &JobId,
    limit: usize,
) -> Result<Vec<(JobId, Job)>, TableError> {
    let keys = Keys::new(shard);
    let end = keys.job(room, &JobId { item: u64::MAX, ..first.clone() });
    let decode = |(key, value): (Bytes, Bytes)| Ok((keys.parse_job(&key)?.0, Job::decode(value)?));
    reads.scan(&keys.job(room, first), &end).take(limit).map(|pair| decode(pair?)).collect()
}

/// Returns the result of a step, or for an empty name that of the job.
pub fn job_result(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    id: &JobId,
    step: &str,
) -> Result<Option<Bytes>, TableError> {
    let counts = |job: Job| !step.is_empty() || (job.conclusion.is_some() && job.result_attempt > 0);
    if job(reads, shard, room, id)?.is_some_and(counts) {
        reads.get(&Keys::new(shard).job_result(room, id, step))
    } else {
        Ok(None)
    }
}
