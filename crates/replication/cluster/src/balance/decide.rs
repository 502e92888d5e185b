//! Decides, from one status report per host, which hosts count as lost and which replica moves begin, end or are
//! reversed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_proto::internal::v1::GetHostStatusResponse;
use conclave_types::{GroupId, NodeUuid};

use super::health::Health;
use super::plan::waiting_moves;
use super::space::unfit_target;
use crate::command::{ChangePlacement, PendingReplicaMove};
use crate::table::{Move, NodeState, Replica};

/// Maximum number of concurrent moves in the whole cluster. Each move copies a replica, and so competes with clients
/// for disk and network bandwidth.
pub(super) const MAX_MOVES: usize = 8;
/// Maximum number of concurrent moves to one host. It matches the number of snapshots that a host receives at a time.
pub(super) const MAX_MOVES_PER_TARGET: usize = 2;
/// Time after which a replica move gives up on a host that does not answer. Restarting a host usually takes less time.
pub(super) const TARGET_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Rules {
    pub replace_after: Option<Duration>,
    /// Number of replicas that each shard should have once the cluster has enough hosts.
    pub replication: usize,
}

/// For each unavailable host, the time for which the balancing controller has been waiting for it.
#[derive(Default)]
pub(super) struct Waits {
    /// The hosts that do not answer, each with the time for which it has been silent.
    pub away: BTreeMap<NodeUuid, Duration>,
    /// The hosts that answer, but are the target of a replica move and are not running the new replica. Each is listed
    /// with the time for which this has been so.
    pub failing: BTreeMap<NodeUuid, Duration>,
}

/// Returns the changes to replica placement that the balancer decides on in one round.
pub(super) fn decide(health: &Health<'_>, waits: &Waits, rules: &Rules) -> ChangePlacement {
    let (table, Waits { away, failing }) = (health.table, waits);
    let mut change = ChangePlacement::keeping(table);
    let is_lost = |node: &NodeUuid, away: Duration| {
        rules.replace_after.is_some_and(|after| away >= after || table.moves.lost.contains(node))
    };
    change.lost = away.iter().filter(|(node, away)| is_lost(node, **away)).map(|(node, _)| *node).collect();
    // Raise the number of replicas per shard only when enough hosts are up for the configured number, so that groups
    // never stay at two replicas. A group of two stops when either host stops, so it is less available than a single
    // replica.
    let can_hold_replicas = |node: NodeUuid| {
        let has_space =
            |host: &GetHostStatusResponse| host.disk.is_none_or(|disk| disk.free_bytes >= disk.reserve_bytes);
        health.reports.get(&node).is_some_and(|host| has_space(host) || table.replicas_held_by(node) > 0)
    };
    let up = table.nodes.values().filter(|node| node.state == NodeState::Up && can_hold_replicas(node.node)).count();
    if up >= rules.replication {
        change.replication = table.replication.max(rules.replication);
    }
    if change != ChangePlacement::keeping(table) {
        // Return this change without planning any replica moves. The balancer plans them on its next pass, from a
        // cluster table that already includes this change.
        return change;
    }
    let is_given_up = |node: NodeUuid| {
        table.moves.lost.contains(&node)
            || away.get(&node).or(failing.get(&node)).is_some_and(|waited| *waited >= TARGET_TIMEOUT)
            || table.node(node).is_none_or(|node| node.state != NodeState::Up)
    };
    for (group, running) in &table.moves.running {
        match assess_move(health, *group, running, is_given_up) {
            Verdict::Continue => {}
            Verdict::End => change.end.push(*group),
            Verdict::Reverse => change.reverse.push(*group),
        }
    }
    change.begin = moves_to_begin(health, &change.end);
    change
}

enum Verdict {
    Continue,
    End,
    Reverse,
}

fn assess_move(health: &Health<'_>, group: GroupId, running: &Move, is_given_up: impl Fn(NodeUuid) -> bool) -> Verdict {
    let Some((leader, status)) = health.leader(group) else { return Verdict::Continue };
    // Decide nothing until the group's leader has a cluster table that includes this replica move. A leader with an
    // older table may be about to make the opposite change to the voters.
    let knows_move = health.reports.get(&leader.node).is_some_and(|host| host.table_revision >= running.began.0);
    if !knows_move || status.changing_members {
        return Verdict::Continue;
    }
    let votes = |replica: &Replica| status.voters.contains(&replica.replica.0);
    let listed = health.table.members(group).map(|(replica, _)| replica);
    let learning: Vec<NodeUuid> = listed.filter(|replica| !votes(replica)).map(|replica| replica.node).collect();
    let is_stuck = learning.iter().any(|node| is_given_up(*node)) || unfit_target(health, group).is_some();
    let target_learns = running.to.is_some_and(|node| learning.contains(&node));
    let leaving_votes = running.from.as_ref().map(votes);
    match (leaving_votes, target_learns) {
        (None | Some(false), false) => Verdict::End,
        // The move is stuck. Reversing it would only help by keeping the old replica as a voter, but that replica is
        // not a voter. End the move instead.
        (Some(false), true) if is_stuck => Verdict::End,
        (None | Some(true), _) if is_stuck => Verdict::Reverse,
        _ => Verdict::Continue,
    }
}

fn moves_to_begin(health: &Health<'_>, ending: &[GroupId]) -> Vec<PendingReplicaMove> {
    let running = &health.table.moves.running;
    let continuing = running.iter().filter(|(group, _)| !ending.contains(group));
    let mut targets: Vec<Option<NodeUuid>> = continuing.map(|(_, running)| running.to).collect();
    let mut seen: BTreeSet<GroupId> = running.keys().copied().collect();
    let is_paused = health.group_lacking_healthy_voters().is_some();
    let mut begin = Vec::new();
    for waiting in waiting_moves(health) {
        if targets.len() >= MAX_MOVES {
            break;
        }
        // A repair is a move that replaces a replica on an unreachable host. It may begin even if its target host is
        // not ready. Losing a host can make all other hosts report that they are not ready, so a repair that waited
        // might never begin.
        let is_repair = waiting.from.is_some_and(|node| !health.answers(node));
        let has_room = |node: NodeUuid| {
            health.reports.get(&node).is_some_and(|host| host.ready || is_repair)
                && targets.iter().filter(|target| **target == Some(node)).count() < MAX_MOVES_PER_TARGET
        };
        // If several replica moves are planned for one Raft group, only the first can begin. The later moves assume
        // that the first has finished.
        if seen.insert(waiting.group) && waiting.to.is_none_or(has_room) && may_begin_move(health, &waiting, is_paused)
        {
            targets.push(waiting.to);
            begin.push(waiting);
        }
    }
    begin
}

/// True if the move can safely begin now. If the leaving replica's host does not answer, the group only needs to have
/// enough voters. Any other move requires that moves are not paused, and that all replicas that stay in the group are
/// healthy.
pub(super) fn may_begin_move(health: &Health<'_>, waiting: &PendingReplicaMove, is_paused: bool) -> bool {
    match waiting.from {
        Some(node) if !health.answers(node) => health.has_enough_healthy_voters(waiting.group),
        from => {
            // Require only the replicas that stay in the group to be healthy. The leaving replica may be faulty, which
            // may be the very reason why its host is being drained.
            let healthy = health.healthy_voters(waiting.group);
            let mut staying = health.table.members(waiting.group).filter(|(replica, _)| Some(replica.node) != from);
            // Balancing waits for all reassignments, because they change the sizes of the groups.
            !is_paused
                && health.table.grouping.running.is_empty()
                && staying.all(|(replica, _)| healthy.contains(&replica))
        }
    }
}
