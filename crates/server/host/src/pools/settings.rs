//! Reads a pool's settings from the cluster table.

use conclave_cluster::ClusterTable;
use conclave_proto::time::ms_of_duration;
use conclave_room::Retries;
use conclave_types::{ProjectId, QueueName};

use super::limits::Limits;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Settings {
    pub retries: Retries,
    /// `None` if the pool has no limit.
    pub limits: Option<Limits>,
}

impl Settings {
    pub fn read(table: Option<&ClusterTable>, project: &ProjectId, queue: &QueueName) -> Settings {
        let Some(stored) = table.map(|table| table.access.of(project).pool(queue)) else { return Settings::default() };
        let [backoff_ms, max_backoff_ms] = [stored.backoff, stored.max_backoff].map(|time| ms_of_duration(&time?));
        let limits = [stored.concurrency, stored.per_group, stored.per_second];
        let [concurrency, per_group, per_second] = limits.map(|limit| limit.map_or(Limits::NONE, u64::from));
        Settings {
            retries: Retries { max_attempts: stored.max_attempts, backoff_ms, max_backoff_ms },
            limits: (limits != [None; 3]).then_some(Limits { concurrency, per_group, per_second }),
        }
    }
}
