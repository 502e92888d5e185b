//! Shared helpers for this crate's tests.

use std::time::Duration;

use conclave_cluster::{ClusterTable, Secret, TableRevision};
use conclave_types::{Clock, ClusterUuid, FeatureLevel, ReplicaId, Timestamp};
use parking_lot::Mutex;

/// A clock that only advances manually.
#[derive(Debug, Default)]
pub struct ManualClock(Mutex<Duration>);

impl ManualClock {
    pub fn advance(&self, by: Duration) {
        *self.0.lock() += by;
    }
}

impl Clock for ManualClock {
    fn wall(&self) -> Timestamp {
        Timestamp(u64::try_from(self.monotonic().as_millis()).expect("tests are short"))
    }

    fn monotonic(&self) -> Duration {
        *self.0.lock()
    }
}

/// Returns a cluster table without hosts or signing keys. A gateway that uses this table rejects every token.
pub fn empty_table() -> ClusterTable {
    ClusterTable {
        cluster: ClusterUuid([1; 16]),
        revision: TableRevision(1),
        replication: 1,
        secret: Secret::new([2; 32]),
        feature_level: FeatureLevel::FIRST,
        next_replica: ReplicaId(1),
        nodes: Default::default(),
        meta_replicas: Vec::new(),
        moves: Default::default(),
        grouping: Default::default(),
        projects: Default::default(),
        token_keys: Default::default(),
        token_history: Default::default(),
        access: Default::default(),
    }
}
