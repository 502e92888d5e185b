//! Provides the cluster's feature level: a version number for the commands that all hosts of the cluster understand.

use conclave_cluster::TableWatch;
use conclave_types::FeatureLevel;
use conclave_types::limits::{MAX_UPDATE_BYTES, UPDATE_PART_BYTES};

/// The cluster's feature level as this host knows it. The level never decreases. This host may learn of an increase
/// slightly later than other hosts. The delay is harmless: this host keeps proposing commands of the older level, which
/// all hosts still understand.
#[derive(Clone, Default)]
pub struct ClusterFeatureLevel(Option<TableWatch>);

impl ClusterFeatureLevel {
    pub fn of(table: TableWatch) -> Self {
        ClusterFeatureLevel(Some(table))
    }

    /// Returns the feature level at which this host proposes commands. If the host belongs to no cluster, as in
    /// single-shard tests, returns the latest level.
    ///
    /// The result never exceeds the latest level that this binary supports. If the cluster's level is higher than that,
    /// the host soon exits.
    pub fn now(&self) -> FeatureLevel {
        let Some(table) = &self.0 else { return FeatureLevel::LATEST };
        table.borrow().as_ref().map_or(FeatureLevel::FIRST, |table| table.feature_level.min(FeatureLevel::LATEST))
    }

    /// Returns the table from which the level comes.
    pub fn table(&self) -> Option<std::sync::Arc<conclave_cluster::ClusterTable>> {
        self.0.as_ref()?.borrow().clone()
    }

    /// Returns the maximum size of a document update. The maximum is lower while the cluster is at feature level 1,
    /// because the commands of that level cannot carry large updates.
    pub fn max_update_bytes(&self) -> usize {
        if self.now() == FeatureLevel::FIRST { UPDATE_PART_BYTES } else { MAX_UPDATE_BYTES }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use conclave_cluster::table::{ClusterTable, Secret, TableRevision};
    use conclave_types::{ClusterUuid, ReplicaId};
    use tokio::sync::watch;

    use super::*;

    fn cluster_at_feature_level(feature_level: FeatureLevel) -> ClusterFeatureLevel {
        let table = ClusterTable {
            cluster: ClusterUuid([9; 16]),
            revision: TableRevision(1),
            replication: 3,
            secret: Secret::new([5; 32]),
            feature_level,
            next_replica: ReplicaId(1_000),
            nodes: BTreeMap::new(),
            meta_replicas: Vec::new(),
            moves: Default::default(),
            grouping: Default::default(),
            projects: BTreeSet::new(),
            token_keys: BTreeMap::new(),
            token_history: Default::default(),
            access: Default::default(),
        };
        ClusterFeatureLevel::of(watch::channel(Some(Arc::new(table))).1)
    }

    #[test]
    fn feature_level_is_capped_at_the_latest_that_the_host_supports() {
        let later = FeatureLevel(FeatureLevel::LATEST.0 + 1);
        let rows = [(FeatureLevel::FIRST, FeatureLevel::FIRST), (later, FeatureLevel::LATEST)];
        for (of_cluster, expected) in rows {
            assert_eq!(cluster_at_feature_level(of_cluster).now(), expected);
        }
        assert_eq!(ClusterFeatureLevel::of(watch::channel(None).1).now(), FeatureLevel::FIRST, "no table yet");
    }
}
