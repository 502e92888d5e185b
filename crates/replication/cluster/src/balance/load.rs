//! Measures the load of each group, and finds the shards that crowd out their neighbours.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::internal::v1::GroupReport;
use conclave_types::{GroupId, ReplicaId, ShardId};
use tokio::time::Instant;

use super::health::Health;

/// Time over which load is averaged, so that a short burst does not cause a leadership transfer.
const LOAD_WINDOW: Duration = Duration::from_secs(20);
/// Number of windows in a row after which a crowding shard is reported: one minute.
const CROWDED_WINDOWS: u32 = 3;

#[derive(Default)]
pub(super) struct LoadMeter {
    window_began: Option<Instant>,
    /// The leader of each group and its counters, when the window began.
    at_begin: BTreeMap<GroupId, (ReplicaId, GroupReport)>,
    writes_per_second: BTreeMap<GroupId, u64>,
    crowded_windows: BTreeMap<ShardId, u32>,
}

impl LoadMeter {
    pub fn observe(&mut self, health: &Health<'_>, now: Instant) {
        let elapsed = self.window_began.map_or(LOAD_WINDOW, |began| now - began);
        if elapsed < LOAD_WINDOW {
            return;
        }
        let counters = |(group, _)| {
            let (leader, _) = health.leader(group)?;
            Some((group, (leader.replica, health.report(leader)?.clone())))
        };
        let before = std::mem::replace(&mut self.at_begin, health.table.placements().filter_map(counters).collect());
        let crowded = std::mem::take(&mut self.crowded_windows);
        self.writes_per_second.retain(|group, _| health.table.placement(*group).is_some());
        for (group, (leader, after)) in &self.at_begin {
            // Each replica counts for itself, so a group with another leader keeps its last rate.
            let Some((_, before)) = before.get(group).filter(|(former, _)| former == leader) else { continue };
            self.writes_per_second.insert(*group, after.writes.saturating_sub(before.writes) / elapsed.as_secs());
            if let Some(shard) = crowding_shard(before, after) {
                self.crowded_windows.insert(shard, crowded.get(&shard).unwrap_or(&0) + 1);
            }
        }
        self.window_began = Some(now);
    }

    pub fn writes_per_second(&self, group: GroupId) -> u64 {
        self.writes_per_second.get(&group).copied().unwrap_or(0)
    }

    pub fn crowding_shards(&self) -> impl Iterator<Item = ShardId> {
        self.crowded_windows.iter().filter(|(_, windows)| **windows >= CROWDED_WINDOWS).map(|(shard, _)| *shard)
    }
}

/// Returns the shard that caused most, but not all, of the work of a group in which most entries were full.
fn crowding_shard(before: &GroupReport, after: &GroupReport) -> Option<ShardId> {
    let is_saturated =
        2 * after.full_entries.saturating_sub(before.full_entries) > after.entries.saturating_sub(before.entries);
    let grown =
        |(shard, bytes): (&u32, &u64)| (bytes.saturating_sub(*before.proposed_bytes.get(shard).unwrap_or(&0)), *shard);
    let total: u64 = after.proposed_bytes.iter().map(|shard| grown(shard).0).sum();
    let (most, shard) = after.proposed_bytes.iter().map(grown).max()?;
    u16::try_from(shard).ok().map(ShardId).filter(|_| is_saturated && 2 * most > total && most < total)
}
