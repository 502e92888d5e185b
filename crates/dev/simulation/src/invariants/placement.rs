//! Invariant: once a cluster has replaced its initial hosts, its hosts hold exactly the replicas that the cluster table
//! lists.

use std::collections::BTreeSet;
use std::sync::Arc;

use conclave_cluster::ClusterTable;
use conclave_raft::GroupStatus;
use conclave_storage::{Engine, Family};
use conclave_types::{GroupId, NodeUuid, ReplicaId};

use super::{has_keys_of_group, owners};
use crate::machine::{Machine, addresses_in_service, newest_table};

/// Describes each way in which the cluster differs from its expected final state, such as a running move or a missing
/// replica.
pub fn differences(machines: &[Arc<Machine>]) -> Vec<String> {
    let Some(table) = newest_table(machines) else { return vec!["no host knows the cluster table".to_owned()] };
    let mut found = Vec::new();
    let present: BTreeSet<String> = table.nodes_not_removed().map(|node| node.address.clone()).collect();
    let in_service: BTreeSet<String> = addresses_in_service(machines).into_iter().collect();
    if present != in_service {
        found.push(format!("the table lists the hosts {present:?} instead of {in_service:?}"));
    }
    found.extend(table.moves.running.keys().map(|group| format!("group {}: a move is running", group.0)));
    found.extend(table.grouping.running.iter().map(|running| format!("{running:?} is running")));
    for machine in machines.iter().filter(|machine| machine.has_started_and_not_retired()) {
        let Some(node) = machine.node_uuid_in_table(&table) else { continue };
        let differences = owners::differences(&table, node, &*machine.disk.engine());
        found.extend(differences.into_iter().map(|what| format!("{}: {what}", machine.name)));
    }
    for group in table.groups() {
        let listed = Listed::of(&table, group);
        if listed.replicas.len() != table.replication && !(group == GroupId::META && listed.replicas.len() == 5) {
            found.push(format!("group {}: the table lists {} replicas", group.0, listed.replicas.len()));
        }
        for machine in machines.iter().filter(|machine| machine.has_started_and_not_retired()) {
            let difference = listed.compare(
                machine.node_uuid_in_table(&table),
                machine.replica_status(group),
                &*machine.disk.engine(),
            );
            found.extend(difference.map(|what| format!("{}, group {}: {what}", machine.name, group.0)));
        }
    }
    found
}

/// The replicas that the cluster table lists for one group.
struct Listed {
    group: GroupId,
    replicas: Vec<(NodeUuid, ReplicaId)>,
}

impl Listed {
    fn of(table: &ClusterTable, group: GroupId) -> Listed {
        Listed { group, replicas: table.members(group).map(|(replica, _)| (replica.node, replica.replica)).collect() }
    }

    /// Checks that one host's open replica and its data on disk match the replicas that the cluster table lists for the
    /// group. Returns a description of the first difference.
    fn compare(&self, node: Option<NodeUuid>, open: Option<GroupStatus>, engine: &dyn Engine) -> Option<String> {
        let expected = self.replicas.iter().find(|(holder, _)| Some(*holder) == node).map(|(_, id)| *id);
        let actual = open.as_ref().map(|status| status.replica);
        if actual != expected {
            return Some(format!("the open replica is {actual:?}, and the table lists {expected:?}"));
        }
        let Some(status) = open else {
            let left =
                [Family::Log, Family::State].into_iter().find(|family| has_keys_of_group(engine, *family, self.group));
            return left.map(|family| format!("the {} of an old replica is not erased", family.name()));
        };
        let listed: BTreeSet<ReplicaId> = self.replicas.iter().map(|(_, id)| *id).collect();
        let is_final = !status.changing && status.learners.is_empty() && status.voters.keys().eq(&listed);
        (!is_final).then(|| {
            let (voters, learners) = (status.voters.keys(), status.learners.keys());
            format!("the voters are {voters:?} and the learners {learners:?}, and the table lists {listed:?}")
        })
    }
}

#[cfg(test)]
mod tests {
    use conclave_storage::{MemoryEngine, WriteBatch};

    use super::*;
    use crate::invariants::tests::{members, replica};

    const HOLDER: Option<NodeUuid> = Some(NodeUuid([1; 16]));
    const OTHER_HOST: Option<NodeUuid> = Some(NodeUuid([9; 16]));

    fn listed() -> Listed {
        Listed { group: GroupId(1), replicas: (1..=3).map(|id| (NodeUuid([id; 16]), ReplicaId(id.into()))).collect() }
    }

    #[test]
    fn replica_or_voter_that_differs_from_the_table_is_reported() {
        let engine = MemoryEngine::new();
        let with_voters = |voters: &[u64]| Some(GroupStatus { voters: members(voters), ..replica(1) });
        assert_eq!(listed().compare(HOLDER, with_voters(&[1, 2, 3]), &engine), None);
        assert!(listed().compare(HOLDER, with_voters(&[1, 2, 4]), &engine).is_some());
        assert!(listed().compare(HOLDER, None, &engine).is_some());
        assert!(listed().compare(OTHER_HOST, with_voters(&[1, 2, 3]), &engine).is_some());
    }

    #[test]
    fn data_of_an_unlisted_replica_is_reported() {
        for family in [Family::Log, Family::State] {
            let engine = MemoryEngine::new();
            assert_eq!(listed().compare(OTHER_HOST, None, &engine), None);
            let mut batch = WriteBatch::new();
            batch.put(family, [0, 1, 0, b'a'], [7]);
            engine.write(batch).expect("written");
            assert!(listed().compare(OTHER_HOST, None, &engine).is_some(), "{family:?}");
        }
    }
}
