//! Checks two invariants (I2 and I3): a committed log entry is the same on all machines, and it never changes.

use std::collections::BTreeMap;

use conclave_raft::{GroupStatus, read_raw_log_entries};
use conclave_storage::{Engine, EngineError};
use conclave_types::ReplicaId;
use xxhash_rust::xxh3::xxh3_64;

#[derive(Default)]
pub struct Committed {
    /// Log entries that any replica has applied, by group and log index. Each value is the entry's digest and the
    /// machine on which the entry was first seen.
    entries: BTreeMap<(u32, u64), (u64, String)>,
    /// Index of the next log entry to compare with `entries`, keyed by group and replica id.
    compared: BTreeMap<(u32, ReplicaId), u64>,
}

impl Committed {
    /// Checks that the log entries that a replica has applied since the last check equal the entries seen at the same
    /// indexes on other machines.
    pub fn check(
        &mut self,
        machine: &str,
        engine: &dyn Engine,
        replica: &GroupStatus,
    ) -> Result<Vec<String>, EngineError> {
        // Check only applied entries, which are both committed and on this disk. An entry that is committed but not yet
        // applied may not be on this disk yet.
        let Some(applied) = replica.applied else { return Ok(Vec::new()) };
        let group = u32::from(replica.group.0);
        let from = self.compared.get(&(group, replica.replica)).copied().unwrap_or_default();
        if from > applied {
            return Ok(Vec::new());
        }
        let entries = read_raw_log_entries(engine, replica.group, from..applied + 1)?;
        let found = entries.iter().filter_map(|(index, bytes)| self.compare(machine, group, *index, bytes)).collect();
        if let Some((last, _)) = entries.last() {
            self.compared.insert((group, replica.replica), last + 1);
        }
        Ok(found)
    }

    fn compare(&mut self, machine: &str, group: u32, index: u64, bytes: &[u8]) -> Option<String> {
        let digest = xxh3_64(bytes);
        let (known, first) = self.entries.entry((group, index)).or_insert_with(|| (digest, machine.to_owned()));
        (*known != digest)
            .then(|| format!("group {group}, index {index}: {machine} and {first} committed different entries"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_entries_at_the_same_index_are_a_violation() {
        let mut committed = Committed::default();
        assert_eq!(committed.compare("host-0", 1, 7, b"one"), None);
        assert_eq!(committed.compare("host-1", 1, 7, b"one"), None);
        assert_eq!(committed.compare("host-1", 2, 7, b"two"), None);
        assert!(committed.compare("host-2", 1, 7, b"two").is_some());
    }
}
