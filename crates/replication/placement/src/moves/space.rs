//! Moves replicas off the disks that are full, that are filling, or that hold more than their share of the bytes.

use std::cmp::Reverse;

use super::best_node_for_new_replica;
use super::layout::{Layout, Step};
use crate::GroupIndex;
use crate::disk::{Disk, FILL_TOLERANCE, Urgency};

/// A full disk stops the writes of its groups, so this gives up their spread over zones if it must.
pub(super) fn relieve_full_disks(layout: &mut Layout) {
    relieve(layout, Disk::is_full, |layout, group, from| {
        best_node_for_new_replica(layout, group, Some(from), Urgency::Full)
    });
}

pub(super) fn relieve_filling_disks(layout: &mut Layout) {
    relieve(layout, Disk::is_filling, |layout, group, from| {
        let to = best_node_for_new_replica(layout, group, Some(from), Urgency::Soon)?;
        layout.keeps_zone_spread(group, from, layout.nodes[to].zone).then_some(to)
    });
}

/// Moves replicas from disks that are well above the mean fill to disks that stay clearly emptier.
pub(super) fn even_out_fills(layout: &mut Layout) {
    let limit = layout.mean_fill() + 2 * FILL_TOLERANCE;
    let emptiest_node = |layout: &Layout, group: GroupIndex, from: usize| {
        let (bytes, giver) = (layout.bytes(group), layout.nodes[from].disk?);
        // Moving a group that is far below the node's average would upset the numbers of shards for no gain.
        if bytes < giver.held_bytes / (4 * layout.groups_of(from).count() as u64) {
            return None;
        }
        let fill_after = |to: usize| {
            let disk = layout.nodes[to].disk.filter(|disk| disk.has_room(bytes, Urgency::Optional))?;
            layout.keeps_zone_spread(group, from, layout.nodes[to].zone).then(|| (disk.fill_with(bytes), to))
        };
        let (fill, to) = layout.up_nodes_without(group).filter_map(fill_after).min()?;
        (fill + FILL_TOLERANCE <= giver.fill()).then_some(to)
    };
    relieve(layout, |disk| disk.fill() > limit, emptiest_node);
}

/// Moves the largest replicas of each node to the nodes that `receiver` chooses, while the node's disk is pressed.
fn relieve(
    layout: &mut Layout,
    is_pressed: impl Fn(&Disk) -> bool,
    receiver: impl Fn(&Layout, GroupIndex, usize) -> Option<usize>,
) {
    let needs_relief = |layout: &Layout, node: usize| layout.nodes[node].disk.as_ref().is_some_and(&is_pressed);
    let mut pressed: Vec<usize> = layout.up_nodes().filter(|node| needs_relief(layout, *node)).collect();
    pressed.sort_by_key(|node| layout.nodes[*node].disk.map(|disk| disk.spare_bytes));
    for from in pressed {
        let mut groups: Vec<GroupIndex> = layout.groups_of(from).collect();
        groups.sort_by_key(|group| Reverse(layout.bytes(*group)));
        for group in groups {
            if needs_relief(layout, from)
                && let Some(to) = receiver(layout, group, from)
            {
                layout.apply(group, Step { from: Some(from), to: Some(to) });
            }
        }
    }
}
