//! Invariant I4: replicas that have applied the same entries hold the same state, byte for byte.
//!
//! Compacted documents are not compared, because each replica compacts on its own and may store different bytes. The
//! workload's clients compare the content of documents instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_raft::{LOCAL_CLASS, group_range, read_record, shard_range};
use conclave_storage::{Engine, EngineError, Family};
use conclave_types::GroupId;
use xxhash_rust::xxh3::Xxh3;

use crate::machine::Machine;

/// Offset of the byte that gives the class (kind of data) of a state machine key. It follows the two-byte prefix.
const CLASS_AT: usize = 2;

/// Final state of one group's replicas, by machine: the applied index and a digest of the state.
type Replicas = BTreeMap<String, (Option<u64>, u64)>;

/// Returns the replicas of each group on all machines.
pub fn states(machines: &[Arc<Machine>]) -> Result<BTreeMap<u16, Replicas>, EngineError> {
    let mut groups: BTreeMap<u16, Replicas> = BTreeMap::new();
    for machine in machines {
        for replica in machine.replicas() {
            let digest = digest(&*machine.disk.engine(), replica.group)?;
            groups.entry(replica.group.0).or_default().insert(machine.name.clone(), (replica.applied, digest));
        }
    }
    Ok(groups)
}

fn digest(engine: &dyn Engine, group: GroupId) -> Result<u64, EngineError> {
    let mut digest = Xxh3::new();
    let shards = read_record(engine, group)?.unwrap_or_default().active.into_keys().map(shard_range);
    for pair in shards.chain([group_range(group)]).flat_map(|range| engine.scan(Family::State, range)) {
        let (key, value) = pair?;
        if key.get(CLASS_AT) != Some(&LOCAL_CLASS) {
            digest.update(&(key.len() as u64).to_le_bytes());
            digest.update(&key);
            digest.update(&value);
        }
    }
    Ok(digest.digest())
}

/// Returns a violation for each group whose replicas have different applied indexes.
pub fn behind(groups: &BTreeMap<u16, Replicas>) -> Vec<String> {
    let differ = |replicas: &Replicas| {
        let mut applied = replicas.values().map(|(applied, _)| applied);
        let first = applied.next();
        applied.any(|other| Some(other) != first)
    };
    let behind = groups.iter().filter(|(_, replicas)| differ(replicas));
    behind.map(|(group, replicas)| format!("group {group}: replicas have applied {:?}", named(replicas))).collect()
}

/// Returns a violation for each replica whose state differs from another's at the same applied index.
pub fn differing(groups: &BTreeMap<u16, Replicas>) -> Vec<String> {
    let mut found = Vec::new();
    for (group, replicas) in groups {
        let mut first: BTreeMap<Option<u64>, (&str, u64)> = BTreeMap::new();
        for (machine, (applied, digest)) in replicas {
            let (other, known) = *first.entry(*applied).or_insert((machine, *digest));
            if known != *digest {
                found.push(format!("group {group}: {machine} and {other} have applied {applied:?} and differ"));
            }
        }
    }
    found
}

fn named(replicas: &Replicas) -> Vec<(&str, Option<u64>)> {
    replicas.iter().map(|(machine, (applied, _))| (machine.as_str(), *applied)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(replicas: &[(&str, u64, u64)]) -> BTreeMap<u16, Replicas> {
        let replicas = replicas.iter().map(|(name, applied, digest)| ((*name).to_owned(), (Some(*applied), *digest)));
        BTreeMap::from([(3, replicas.collect())])
    }

    #[test]
    fn different_states_at_the_same_applied_index_are_a_violation() {
        assert!(differing(&groups(&[("host-0", 7, 1), ("host-1", 7, 1), ("host-2", 6, 9)])).is_empty());
        assert_eq!(differing(&groups(&[("host-0", 7, 1), ("host-1", 7, 2)])).len(), 1);
    }

    #[test]
    fn lagging_replica_is_reported() {
        assert!(behind(&groups(&[("host-0", 7, 1), ("host-1", 7, 2)])).is_empty());
        assert_eq!(behind(&groups(&[("host-0", 7, 1), ("host-1", 6, 1)])).len(), 1);
    }
}
