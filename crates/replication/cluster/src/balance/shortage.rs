//! Tells operators which disks are short of space, and which moves that prevents.

use std::collections::BTreeMap;
use std::fmt;

use conclave_placement::disk::mean_fill;
use conclave_placement::{Disk, Urgency};
use conclave_types::{GroupId, NodeUuid};

use super::health::Health;
use super::space::{Disks, disks};
use crate::table::{Node, NodeState};

/// The worst problem of one host's disk. Its text continues "the disk of host-1 …".
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    Full {
        free_bytes: u64,
        reserve_bytes: u64,
    },
    /// A replica of the host cannot catch up, because its snapshot does not fit.
    Snapshot {
        lacking_bytes: u64,
    },
    TurnedBack {
        lacking_bytes: u64,
    },
    /// The group needs another replica, and fits neither here nor elsewhere.
    BlockedMove {
        group: GroupId,
    },
    Filling {
        free_bytes: u64,
        reserve_bytes: u64,
    },
    /// The host holds no shards, and balancing gives it none.
    TooSmall,
}

impl Shortage {
    pub const REMEDY: &str = "enlarge the disk, delete data, or add a host. Replicas move to hosts that have space.";
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: u64| bytes.div_ceil(1 << 20);
        let figures = |free: u64, reserve: u64| format!("{} MiB free, reserve {} MiB", free >> 20, mib(reserve));
        match *self {
            Shortage::Full { free_bytes, reserve_bytes } => {
                write!(f, "is full ({})", figures(free_bytes, reserve_bytes))
            }
            Shortage::Snapshot { lacking_bytes } => write!(f, "lacks {} MiB for a replica", mib(lacking_bytes)),
            Shortage::TurnedBack { lacking_bytes } => {
                write!(f, "lacked {} MiB for a move, which turned back", mib(lacking_bytes))
            }
            Shortage::BlockedMove { group } => write!(f, "has no space for the replica that {group} needs"),
            Shortage::Filling { free_bytes, reserve_bytes } => {
                write!(f, "is filling ({})", figures(free_bytes, reserve_bytes))
            }
            Shortage::TooSmall => f.write_str("has too little space for a share of the replicas"),
        }
    }
}

/// Returns the hosts whose disks are short of space.
pub fn shortages(health: &Health<'_>) -> BTreeMap<NodeUuid, Shortage> {
    let disks = disks(health);
    let (unfit, mean_fill) = (unfit_replicas(health, &disks), mean_fill(disks.values()));
    let worst = |node: NodeUuid, disk: &Disk| {
        let measured = health.reports.get(&node)?.disk?;
        let (free_bytes, reserve_bytes) = (measured.free_bytes, measured.reserve_bytes);
        let is_filling = Disk { outgoing_bytes: 0, ..*disk }.is_filling();
        let takes_no_group = || {
            let mut groups = health.table.placements().map(|(group, _)| health.bytes(group));
            !groups.any(|bytes| disk.takes_for_balance(bytes, mean_fill))
        };
        let is_empty = health.table.groups_on_node(node).next().is_none();
        let stays = health.table.node(node)?.state == NodeState::Up;
        (free_bytes < reserve_bytes)
            .then_some(Shortage::Full { free_bytes, reserve_bytes })
            .or(unfit.get(&node).copied())
            .or(is_filling.then_some(Shortage::Filling { free_bytes, reserve_bytes }))
            .or((stays && is_empty && takes_no_group()).then_some(Shortage::TooSmall))
    };
    disks.iter().filter_map(|(node, disk)| Some((*node, worst(*node, disk)?))).collect()
}

/// Returns the hosts on which a replica does not fit.
pub(super) fn unfit_replicas(health: &Health<'_>, disks: &Disks) -> BTreeMap<NodeUuid, Shortage> {
    let table = health.table;
    let blocked = blocked_move(health, disks).into_iter();
    let blocked = blocked
        .flat_map(|(group, hosts)| hosts.into_iter().map(move |host| (host.node, Shortage::BlockedMove { group })));
    let replicas = table.groups().flat_map(|group| table.members(group));
    let snapshots = replicas.filter_map(|(replica, _)| {
        Some((replica.node, Shortage::Snapshot { lacking_bytes: health.lacking_bytes(replica)? }))
    });
    let turned_back =
        health.turned_back.iter().map(|(node, bytes)| (*node, Shortage::TurnedBack { lacking_bytes: *bytes }));
    // A later entry for a host replaces an earlier one.
    blocked.chain(snapshots).chain(turned_back).collect()
}

/// Returns a group that needs another replica, with the hosts that could take it if one of them had space. Running
/// moves may still free some, so this waits for their end.
pub(super) fn blocked_move<'a>(health: &Health<'a>, disks: &Disks) -> Option<(GroupId, Vec<&'a Node>)> {
    let table = health.table;
    let stays = |node: &Node| node.state == NodeState::Up && !table.moves.lost.contains(&node.node);
    let blocked = |group: GroupId| {
        let holds = |node: &Node| table.members(group).any(|(replica, _)| replica.node == node.node);
        let others = table.nodes.values().filter(|node| stays(node) && health.answers(node.node) && !holds(node));
        let (others, bytes): (Vec<&Node>, u64) = (others.collect(), health.bytes(group));
        let has_room = |node: &&Node| disks.get(&node.node).is_none_or(|disk| disk.has_room(bytes, Urgency::Required));
        (!others.is_empty() && !others.iter().any(has_room)).then_some((group, others))
    };
    let lacks_replica =
        |group: &GroupId| table.members(*group).filter(|(_, node)| stays(node)).count() < table.replication;
    table.groups().filter(|group| table.moves.running.is_empty() && lacks_replica(group)).find_map(blocked)
}
