//! Follows the cluster table, and records when each move of a shard's replica begins and ends.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_cluster::{ClusterTable, TableClient, TableRevision, TableWatch};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_types::ShardId;
use conclave_workload::patience::READY_WITHIN;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// Slow calls are still attributed to a replica move for this long after the move has ended. In this time, the gateway
/// receives the new shard map, and the old host erases its replica.
pub const AFTER_END: Duration = Duration::from_millis(250);

/// One move of a shard's replica, with the times at which the benchmark saw it in the cluster table.
#[derive(Debug, Clone)]
pub struct ObservedReplicaMove {
    pub shard: ShardId,
    /// Revision of the cluster table in which the move began. Distinguishes consecutive moves of one shard.
    pub revision: TableRevision,
    pub began: Instant,
    pub ended: Option<Instant>,
}

/// Records the replica moves that appear in the cluster table, until this value is dropped.
pub struct MoveWatcher {
    client: TableClient,
    moves: Arc<Mutex<Vec<ObservedReplicaMove>>>,
    _task: JoinSet<()>,
}

impl MoveWatcher {
    pub async fn start(cluster: &Cluster) -> Result<MoveWatcher> {
        let client = TableClient::start(cluster.host_addresses().to_vec(), CLUSTER_TOKEN.parse()?);
        let mut tables = client.table();
        timeout(READY_WITHIN, tables.wait_for(Option::is_some)).await.context("no cluster table in time")??;
        let moves = Arc::new(Mutex::new(Vec::new()));
        let mut task = JoinSet::new();
        task.spawn(record(tables, moves.clone()));
        Ok(MoveWatcher { client, moves, _task: task })
    }

    pub fn shard_moves(&self) -> Vec<ObservedReplicaMove> {
        self.moves.lock().clone()
    }

    /// True from the beginning of a move of this shard until [`AFTER_END`] after its end.
    pub fn is_moving(&self, shard: ShardId) -> bool {
        let moves = self.moves.lock();
        let newest = moves.iter().rfind(|seen| seen.shard == shard);
        newest.is_some_and(|seen| seen.ended.is_none_or(|ended| ended.elapsed() < AFTER_END))
    }

    /// Returns the number of replica moves that have ended, according to the cluster table. The number includes moves
    /// of the metadata group's replicas.
    pub fn ended_moves(&self) -> u64 {
        self.table().map_or(0, |table| table.moves.ended)
    }

    /// True if no move is running, and every host of the cluster holds a replica.
    pub fn is_idle_and_uses_all_hosts(&self) -> bool {
        self.table().is_some_and(|table| {
            table.moves.running.is_empty()
                && table.nodes_not_removed().all(|node| table.replicas_held_by(node.node) > 0)
        })
    }

    fn table(&self) -> Option<Arc<ClusterTable>> {
        self.client.table().borrow().clone()
    }
}

async fn record(mut tables: TableWatch, moves: Arc<Mutex<Vec<ObservedReplicaMove>>>) {
    while tables.changed().await.is_ok() {
        let Some(table) = tables.borrow_and_update().clone() else { continue };
        let running = table
            .moves
            .running
            .iter()
            .flat_map(|(group, running)| table.shards_of(*group).into_iter().map(|shard| (shard, running.began)));
        update(&mut moves.lock(), running.collect(), Instant::now());
    }
}

/// Ends the recorded moves that are not `running` any more, and adds the running moves that are new.
fn update(moves: &mut Vec<ObservedReplicaMove>, mut running: Vec<(ShardId, TableRevision)>, now: Instant) {
    for seen in moves.iter_mut().filter(|seen| seen.ended.is_none()) {
        match running.iter().position(|key| *key == (seen.shard, seen.revision)) {
            Some(index) => {
                running.remove(index);
            }
            None => seen.ended = Some(now),
        }
    }
    moves.extend(running.into_iter().map(|(shard, revision)| ObservedReplicaMove {
        shard,
        revision,
        began: now,
        ended: None,
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_moves_of_one_shard_without_a_pause_between_them_are_recorded_as_two_moves() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut moves = Vec::new();
        for (second, revision) in [(0, 5), (1, 5), (2, 7)] {
            update(&mut moves, vec![(ShardId(3), TableRevision(revision))], at(second));
        }
        update(&mut moves, Vec::new(), at(3));
        let times: Vec<_> = moves.iter().map(|seen| (seen.began, seen.ended)).collect();
        assert_eq!(times, [(at(0), Some(at(2))), (at(2), Some(at(3)))]);
    }
}
