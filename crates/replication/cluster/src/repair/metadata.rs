//! Derives the table with which the metadata group continues.
//!
//! The newest surviving table may lack changes on which hosts have acted. The new table therefore takes the replicas
//! from the hosts, and skips all numbers that the lost changes may have used.

use conclave_raft::unapplied_commands;
use conclave_storage::{EngineError, EngineView};
use conclave_types::{Epoch, Generation, GroupId, NodeUuid, ReplicaId, Timestamp};

use super::Plan;
use super::replicas::Replicas;
use crate::apply::repair::{give_up, new_replica};
use crate::apply::{Applied, MetaRefusal, apply};
use crate::balance::Reports;
use crate::command::MetaCommand;
use crate::table::{ClusterTable, GroupState, Placement, Replica, TableRevision};

/// Least distance by which the revision and the replica ids jump.
const JUMP: u64 = 1 << 32;
/// Number of reassignments that the lost changes may have begun.
const SKIPPED_GENERATIONS: u32 = 1 << 20;
/// Number of groups that they may have created, beyond those that a host still has.
const SKIPPED_GROUPS: u16 = 64;

/// Returns the result of a store's whole metadata log if that log leads through `published`, and otherwise `published`.
/// The log may have acknowledged changes that no host has applied, or entries that a later leader replaced.
pub(super) fn continued_by_log(view: &dyn EngineView, published: ClusterTable) -> Result<ClusterTable, EngineError> {
    let Some(stored) = ClusterTable::load(view)? else { return Ok(published) };
    let logged = unapplied_commands(view, GroupId::META)?;
    Ok(continued(stored, logged.iter().map_while(|entry| MetaCommand::decode(&entry.payload).ok()), published))
}

pub(super) fn continued(
    mut table: ClusterTable,
    commands: impl Iterator<Item = MetaCommand>,
    published: ClusterTable,
) -> ClusterTable {
    let mut leads_through = table.revision >= published.revision;
    for command in commands {
        if let Ok(Applied::Changed(changed)) = apply(Some(&table), &command) {
            leads_through |= changed == published;
            table = changed;
        }
    }
    if leads_through { table } else { published }
}

/// Lists exactly the replicas that the hosts have, so that none is erased. The controller later removes surplus ones by
/// ordinary moves.
pub(super) fn list_found_replicas(table: &mut ClusterTable, replicas: &Replicas<'_>, reports: &Reports) {
    for (node, host) in reports {
        table.nodes.entry(*node).and_modify(|node| node.store = host.store);
    }
    table.moves.running.clear();
    for group in replicas.groups().into_iter().filter(|group| *group != GroupId::META) {
        let found = replicas.of(group);
        let has_started = found.iter().any(|found| found.status.applied_index.is_some());
        let is_new = table.placement(group).is_some_and(|placement| placement.state == GroupState::Creating);
        if found.is_empty() || is_new && !has_started || replicas.awaited_heir(group).is_some() {
            continue;
        }
        let listed: Vec<Replica> = found.iter().map(|found| found.replica).collect();
        let placement = table.grouping.placements.entry(group).or_insert(Placement {
            epoch: Epoch(0),
            state: GroupState::Active,
            replicas: Vec::new(),
            preferred_leader: ReplicaId(0),
        });
        placement.state = GroupState::Active;
        placement.relist(listed);
    }
}

/// Returns the planned table, whose only metadata replica is on `heir`.
///
/// The jump follows the time, as that of a shard does. If the heir is lost at once and the repair is repeated from the
/// same table, the second result then outranks the first.
pub(super) fn repaired_table(plan: &Plan, heir: NodeUuid, now: Timestamp) -> Result<ClusterTable, MetaRefusal> {
    let past = |number: u64| now.0.saturating_mul(1_000).max(number + JUMP);
    let mut table = plan.table.clone();
    table.next_replica = ReplicaId(past(table.next_replica.0));
    let grouping = &mut table.grouping;
    grouping.last_reassignment = Generation(grouping.last_reassignment.0.saturating_add(SKIPPED_GENERATIONS));
    let found = grouping.placements.keys().filter_map(|group| group.0.checked_sub(GroupId::FIRST_SHARED.0)).max();
    grouping.created_groups = grouping.created_groups.max(found.unwrap_or(0)).saturating_add(SKIPPED_GROUPS);
    table.meta_replicas = vec![new_replica(&mut table, heir)?];
    table.moves.running.remove(&GroupId::META);
    give_up(&mut table, &plan.command)?;
    table.revision = TableRevision(past(table.revision.0));
    table.check()?;
    Ok(table)
}
