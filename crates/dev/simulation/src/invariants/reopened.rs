//! Invariant: a replica that has acknowledged log entries never runs again with an empty log.
//!
//! A host erases a replica that has moved away. If the host opened the same replica id again, for example because it
//! read an outdated cluster table, the replica would have forgotten its vote and its acknowledged entries.

use std::collections::BTreeSet;

use conclave_raft::Leadership;
use conclave_storage::{Engine, Family};
use conclave_types::{GroupId, ReplicaId};

use super::{Observation, has_keys_of_group};

#[derive(Default)]
pub struct Reopened {
    /// Replicas that have acknowledged log entries to a leader. Each of them must already have synced its Raft vote to
    /// disk.
    acknowledged: BTreeSet<(GroupId, ReplicaId)>,
}

impl Reopened {
    pub fn check(&mut self, observation: &Observation<'_>, engine: &dyn Engine) -> Option<String> {
        let replica = observation.replica;
        let matched = replica.matched.iter().filter(|(_, index)| index.is_some());
        self.acknowledged.extend(matched.map(|(id, _)| (replica.group, *id)));
        // Check the log on disk too, because the status of a replica that is still starting may not show its log yet.
        let has_forgotten = replica.last.is_none()
            && replica.leadership != Leadership::Stopped
            && self.acknowledged.contains(&(replica.group, replica.replica))
            && !has_keys_of_group(engine, Family::Log, replica.group);
        has_forgotten.then(|| {
            let (machine, group, id) = (observation.machine, replica.group.0, replica.replica.0);
            format!("{machine}, group {group}: replica {id} has acknowledged entries, and now runs with an empty log")
        })
    }
}

#[cfg(test)]
mod tests {
    use conclave_raft::GroupStatus;
    use conclave_storage::MemoryEngine;

    use super::*;
    use crate::invariants::tests::replica;

    #[test]
    fn empty_replica_is_a_violation_only_after_it_has_acknowledged_entries() {
        let (mut reopened, engine) = (Reopened::default(), MemoryEngine::new());
        let mut check = |replica: &GroupStatus| {
            reopened.check(&Observation { machine: "host-0", incarnation: 1, replica }, &engine)
        };
        let empty = GroupStatus { replica: ReplicaId(9), ..replica(0) };
        assert_eq!(check(&empty), None);
        assert_eq!(
            check(&GroupStatus { last: Some(5), matched: [(ReplicaId(9), Some(5))].into(), ..replica(1) }),
            None
        );
        assert!(check(&empty).is_some());
    }
}
