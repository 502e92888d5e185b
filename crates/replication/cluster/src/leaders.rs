//! Leader hints: the leader of each shard, as reported by the hosts.
//!
//! Hints are not persisted and may be stale. A caller that follows a stale hint is redirected by the host it reaches,
//! so routing works without the metadata group.

use std::collections::{BTreeMap, BTreeSet};

use conclave_proto::internal::v1 as wire;
use conclave_types::{FeatureLevel, ReplicaId, ShardId};

use crate::table::{TableError, check_address};

/// The reported leader of one shard in one term.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    pub shard: ShardId,
    /// The [shard's term](conclave_types::Generation::shard_term). The hint with the higher term wins.
    pub term: u64,
    pub replica: ReplicaId,
    /// `host:port` of the leader's internal listener.
    pub address: String,
}

/// The most recently reported leader of every shard, and the feature level that each reporting host supports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderHints {
    shards: BTreeMap<ShardId, LeaderHint>,
    /// The shards that a connected host leads now. A hint stays when its leader is gone.
    led: BTreeSet<ShardId>,
    /// The highest feature level that each host supports, keyed by the host's address.
    levels: BTreeMap<String, FeatureLevel>,
    generation: u64,
}

impl LeaderHints {
    /// Returns a number that rises whenever the cluster may have been restored or replaced. Raft terms and other facts
    /// learned from hosts in an earlier generation may no longer hold.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Forgets all leaders, and raises the generation.
    pub(crate) fn begin_generation(&mut self) {
        self.shards.clear();
        self.generation += 1;
    }

    pub fn get(&self, shard: ShardId) -> Option<&LeaderHint> {
        self.shards.get(&shard)
    }

    /// True if a connected host reports that it leads the shard.
    pub fn is_led(&self, shard: ShardId) -> bool {
        self.led.contains(&shard)
    }

    /// Takes the present reports of all connected hosts. Returns true if that changes which shards are led.
    pub(crate) fn record_led<'a>(&mut self, reports: impl Iterator<Item = &'a LeaderHint>) -> bool {
        let led = reports.map(|hint| hint.shard).collect();
        std::mem::replace(&mut self.led, led) != self.led
    }

    pub fn iter(&self) -> impl Iterator<Item = &LeaderHint> {
        self.shards.values()
    }

    /// Returns the highest feature level that a host supports, or the lowest level if the host has not reported one.
    pub fn feature_level_of_host(&self, address: &str) -> FeatureLevel {
        self.levels.get(address).copied().unwrap_or(FeatureLevel::FIRST)
    }

    /// Records the feature level that the host at `address` reports. Returns true if the recorded level changed.
    pub fn record_host_feature_level(&mut self, address: &str, level: FeatureLevel) -> bool {
        self.levels.insert(address.to_owned(), level) != Some(level)
    }

    /// Stores each hint, unless a newer hint is already stored for the same shard. Returns true if any stored hint
    /// changed.
    pub fn merge(&mut self, hints: impl IntoIterator<Item = LeaderHint>) -> bool {
        let mut changed = false;
        for hint in hints {
            let known = self.shards.get(&hint.shard);
            if known.is_none_or(|known| known.term <= hint.term && *known != hint) {
                self.shards.insert(hint.shard, hint);
                changed = true;
            }
        }
        changed
    }
}

impl FromIterator<LeaderHint> for LeaderHints {
    fn from_iter<I: IntoIterator<Item = LeaderHint>>(hints: I) -> Self {
        let mut all = LeaderHints::default();
        all.merge(hints);
        all.led = all.shards.keys().copied().collect();
        all
    }
}

impl LeaderHint {
    pub(crate) fn to_wire(&self) -> wire::ShardLeader {
        wire::ShardLeader {
            shard: self.shard.0.into(),
            term: self.term,
            replica_id: self.replica.0,
            address: self.address.clone(),
        }
    }

    pub(crate) fn from_wire(leader: wire::ShardLeader) -> Result<Self, TableError> {
        check_address(&leader.address)?;
        let shard = u16::try_from(leader.shard).map_err(|_| TableError::new("shard", "does not exist"))?;
        Ok(LeaderHint {
            shard: ShardId(shard),
            term: leader.term,
            replica: ReplicaId(leader.replica_id),
            address: leader.address,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hint(shard: u16, term: u64, replica: u64) -> LeaderHint {
        let address = format!("host-{replica}:7000");
        LeaderHint { shard: ShardId(shard), term, replica: ReplicaId(replica), address }
    }

    #[test]
    fn leader_hint_with_the_higher_term_wins_in_any_order() {
        let mut hints = LeaderHints::default();
        assert!(hints.merge([hint(1, 4, 10), hint(2, 1, 11)]));
        assert!(!hints.merge([hint(1, 3, 12), hint(1, 4, 10)]));
        assert!(hints.merge([hint(1, 5, 12)]));
        assert_eq!(hints.get(ShardId(1)), Some(&hint(1, 5, 12)));
        assert_eq!(hints.iter().count(), 2);
    }

    #[test]
    fn valid_leader_hints_round_trip_and_invalid_ones_fail_to_decode() {
        assert_eq!(LeaderHint::from_wire(hint(3, 7, 9).to_wire()), Ok(hint(3, 7, 9)));
        assert!(LeaderHint::from_wire(wire::ShardLeader { shard: 70_000, ..hint(3, 7, 9).to_wire() }).is_err());
        assert!(LeaderHint::from_wire(wire::ShardLeader { address: "x".into(), ..hint(3, 7, 9).to_wire() }).is_err());
    }
}
