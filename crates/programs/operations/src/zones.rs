//! Finds the zones whose loss would stop a group.

use std::collections::BTreeSet;

use conclave_proto::v1::{ClusterShard, ClusterStatus};

/// Returns the zones without which a shard or the metadata group has no majority. A cluster in a single zone has none,
/// because it does not use zones for safety.
pub fn indispensable(status: &ClusterStatus) -> Vec<&str> {
    let holders = status.hosts.iter().filter(|host| !host.draining && !host.zone.is_empty());
    let zones: BTreeSet<&str> = holders.map(|host| host.zone.as_str()).collect();
    let stops = |group: &ClusterShard, zone: &str| {
        let hosts = group.replicas.iter().filter_map(|replica| status.hosts.get(replica.host as usize));
        2 * hosts.filter(|host| host.zone != zone).count() <= group.replicas.len()
    };
    let is_needed = |zone: &&str| status.shards.iter().chain(&status.metadata_group).any(|group| stops(group, zone));
    zones.iter().copied().filter(|zone| zones.len() > 1 && is_needed(zone)).collect()
}
