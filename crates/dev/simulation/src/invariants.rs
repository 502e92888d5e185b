//! Internal invariants of the replicas, checked periodically during a simulation run.
//!
//! Each submodule holds one invariant, and a test that the check detects a violation. The behaviour that clients see is
//! checked by `conclave-workload` instead.

pub mod applied;
mod committed;
mod order;
pub mod owners;
pub mod placement;
mod progress;
mod reopened;

use std::sync::Arc;

use conclave_raft::{GroupStatus, group_range, log_range};
use conclave_storage::{Engine, EngineError, Family};
use conclave_types::GroupId;

use crate::machine::Machine;
use committed::Committed;
use owners::Owners;
use progress::Progress;
use reopened::Reopened;

/// A replica's status, with the machine and process that reported it.
pub struct Observation<'a> {
    pub machine: &'a str,
    /// Number of the host process on `machine`. The number increases with each restart.
    pub incarnation: u64,
    pub replica: &'a GroupStatus,
}

/// The state that the invariant checks keep between calls.
#[derive(Default)]
pub struct Invariants {
    progress: Progress,
    committed: Committed,
    reopened: Reopened,
    owners: Owners,
}

impl Invariants {
    /// Checks the status of every replica and returns the violations.
    pub fn look(&mut self, machines: &[Arc<Machine>]) -> Vec<String> {
        let mut found = Vec::new();
        // A host that has given up a copied disk is about to be stopped.
        for machine in machines.iter().filter(|machine| machine.refusal_of_image().is_none()) {
            found.extend(machine.disk.damage().map(|reason| format!("{} gave up its store: {reason}", machine.name)));
            let (replicas, process) = (machine.replicas(), (machine.name.as_str(), machine.incarnation()));
            let owners = self.owners.check(process, &*machine.disk.engine(), replicas.iter().map(|one| one.group));
            found.extend(owners.unwrap_or_else(|error| vec![format!("{}: {error}", machine.name)]));
            for replica in replicas {
                let observation =
                    Observation { machine: &machine.name, incarnation: machine.incarnation(), replica: &replica };
                found.extend(order::check(&observation));
                // Ignore a replica's fatal error if the replica's disk is full. A full disk is an injected fault, and
                // the fault injector is about to stop the process.
                let broken = replica.fatal.as_ref().filter(|_| !machine.disk.has_failed_a_write());
                found.extend(
                    broken.map(|reason| {
                        format!("{}, group {}: the replica broke: {reason}", machine.name, replica.group.0)
                    }),
                );
                found.extend(self.progress.check(&observation));
                found.extend(self.reopened.check(&observation, &*machine.disk.engine()));
            }
        }
        found
    }

    /// Returns the total number of leader changes in all Raft groups.
    pub fn leader_change_count(&self) -> u64 {
        self.progress.leader_change_count()
    }

    /// Checks that the committed log entries are the same on all disks.
    pub fn compare_logs(&mut self, machines: &[Arc<Machine>]) -> Result<Vec<String>, EngineError> {
        let mut found = Vec::new();
        for machine in machines {
            let engine = machine.disk.engine();
            for replica in machine.replicas() {
                found.extend(self.committed.check(&machine.name, &*engine, &replica)?);
            }
        }
        Ok(found)
    }
}

/// True if the column family `family`, which must be the log or the state family, holds a key of `group`.
fn has_keys_of_group(engine: &dyn Engine, family: Family, group: GroupId) -> bool {
    engine.scan(family, if family == Family::Log { log_range(group) } else { group_range(group) }).next().is_some()
}

#[cfg(test)]
pub mod tests {
    use std::collections::BTreeMap;

    use conclave_raft::{Leadership, PeerAddress};
    use conclave_types::ReplicaId;

    use super::*;

    pub fn replica(term: u64) -> GroupStatus {
        GroupStatus {
            group: GroupId(1),
            replica: ReplicaId(1),
            leadership: Leadership::Follower { term, leader: None },
            term,
            last: None,
            committed: None,
            applied: None,
            purged: None,
            changing: false,
            voters: BTreeMap::new(),
            learners: BTreeMap::new(),
            matched: BTreeMap::new(),
            fatal: None,
        }
    }

    pub fn members(ids: &[u64]) -> BTreeMap<ReplicaId, PeerAddress> {
        ids.iter().map(|id| (ReplicaId(*id), PeerAddress { node: None, address: format!("host-{id}:1") })).collect()
    }
}
