//! Decides, from one round of reports, which hosts count as lost and which moves begin, end or turn back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_types::{GroupId, NodeUuid};

use super::health::Health;
use super::plan::waiting_moves;
use crate::command::{ChangePlacement, WaitingMove};
use crate::table::{Move, NodeState, Replica};

/// Maximum number of moves in the whole cluster. Each move copies a replica, which takes disk and network from clients.
pub(super) const MAX_MOVES: usize = 8;
/// Maximum number of moves to one host. A host receives no more snapshots than that at a time.
pub(super) const MAX_MOVES_PER_TARGET: usize = 2;
/// Time without an answer after which a move no longer waits for a host. A restart of the host usually takes less.
pub(super) const TARGET_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Rules {
    pub replace_after: Option<Duration>,
    /// The replication that the cluster should have once it has enough hosts.
    pub replication: usize,
}

/// For how long the controller has been waiting for hosts.
#[derive(Default)]
pub(super) struct Waits {
    /// The hosts that do not answer.
    pub away: BTreeMap<NodeUuid, Duration>,
    /// The hosts that answer, but do not run a replica that is moving to them.
    pub failing: BTreeMap<NodeUuid, Duration>,
}

/// Returns the decisions of one round.
pub(super) fn decide(health: &Health<'_>, waits: &Waits, rules: &Rules) -> ChangePlacement {
    let (table, Waits { away, failing }) = (health.table, waits);
    let mut change = ChangePlacement::keeping(table);
    let is_lost = |node: &NodeUuid, away: Duration| {
        rules.replace_after.is_some_and(|after| away >= after || table.moves.lost.contains(node))
    };
    change.lost = away.iter().filter(|(node, away)| is_lost(node, **away)).map(|(node, _)| *node).collect();
    // Never settle for two replicas: such a group stops when either of its hosts does, so it is worse than one replica.
    let up = table.nodes.values().filter(|node| node.state == NodeState::Up && health.answers(node.node)).count();
    if up >= rules.replication {
        change.replication = table.replication.max(rules.replication);
    }
    if change != ChangePlacement::keeping(table) {
        // Moves are planned in the next round, from the table that has these changes.
        return change;
    }
    let is_given_up = |node: NodeUuid| {
        table.moves.lost.contains(&node)
            || away.get(&node).or(failing.get(&node)).is_some_and(|waited| *waited >= TARGET_TIMEOUT)
            || table.node(node).is_none_or(|node| node.state != NodeState::Up)
    };
    for (group, running) in &table.moves.running {
        match judge(health, *group, running, is_given_up) {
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

fn judge(health: &Health<'_>, group: GroupId, running: &Move, is_given_up: impl Fn(NodeUuid) -> bool) -> Verdict {
    let Some((leader, status)) = health.leader(group) else { return Verdict::Continue };
    // A leader that does not know of the move yet may be about to change the voters in the opposite direction.
    let knows_move = health.reports.get(&leader.node).is_some_and(|host| host.table_revision >= running.began.0);
    if !knows_move || status.changing_members {
        return Verdict::Continue;
    }
    let votes = |replica: &Replica| status.voters.contains(&replica.replica.0);
    let listed = health.table.members(group).map(|(replica, _)| replica);
    let learning: Vec<NodeUuid> = listed.filter(|replica| !votes(replica)).map(|replica| replica.node).collect();
    let is_stuck = learning.iter().any(|node| is_given_up(*node));
    let target_learns = running.to.is_some_and(|node| learning.contains(&node));
    let leaving_votes = running.from.as_ref().map(votes);
    match (leaving_votes, target_learns) {
        (None | Some(false), false) => Verdict::End,
        // The leaving replica has no vote to keep, so there is nothing to turn back to.
        (Some(false), true) if is_stuck => Verdict::End,
        (None | Some(true), _) if is_stuck => Verdict::Reverse,
        _ => Verdict::Continue,
    }
}

fn moves_to_begin(health: &Health<'_>, ending: &[GroupId]) -> Vec<WaitingMove> {
    let running = &health.table.moves.running;
    let continuing = running.iter().filter(|(group, _)| !ending.contains(group));
    let mut targets: Vec<Option<NodeUuid>> = continuing.map(|(_, running)| running.to).collect();
    let mut seen: BTreeSet<GroupId> = running.keys().copied().collect();
    let is_paused = health.endangered_group().is_some();
    let mut begin = Vec::new();
    for waiting in waiting_moves(health) {
        if targets.len() >= MAX_MOVES {
            break;
        }
        // A repair cannot wait for a ready host: the same loss that needs repairs may have made every host unready.
        let is_repair = waiting.from.is_some_and(|node| !health.answers(node));
        let has_room = |node: NodeUuid| {
            health.reports.get(&node).is_some_and(|host| host.ready || is_repair)
                && targets.iter().filter(|target| **target == Some(node)).count() < MAX_MOVES_PER_TARGET
        };
        // Only a group's first move can begin, because its later moves build on the first.
        if seen.insert(waiting.group) && waiting.to.is_none_or(has_room) && may_begin(health, &waiting, is_paused) {
            targets.push(waiting.to);
            begin.push(waiting);
        }
    }
    begin
}

/// True if the move is safe now. A repair, which replaces a replica on a silent host, needs only enough voters.
pub(super) fn may_begin(health: &Health<'_>, waiting: &WaitingMove, is_paused: bool) -> bool {
    match waiting.from {
        Some(node) if !health.answers(node) => health.has_enough_voters(waiting.group),
        from => {
            // The leaving replica itself need not be healthy: it may be the reason why its host is drained.
            let healthy = health.healthy_voters(waiting.group);
            let mut staying = health.table.members(waiting.group).filter(|(replica, _)| Some(replica.node) != from);
            !is_paused && staying.all(|(replica, _)| healthy.contains(&replica))
        }
    }
}
