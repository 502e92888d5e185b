//! Describes the replica moves that are running or waiting to start, so that operators can follow their progress.

use std::fmt;

use conclave_types::{GroupId, NodeUuid};

use super::Reports;
use super::decide::may_begin_move;
use super::health::Health;
use super::plan::waiting_moves;
use super::shortage::blocked_move;
use super::space::disks;
use crate::apply::MOVES_FEATURE_LEVEL;
use crate::command::PendingReplicaMove;
use crate::table::{ClusterTable, Move};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    pub running: Vec<MoveProgress>,
    /// The moves that are planned and have not begun, most urgent first.
    pub waiting: Vec<PendingReplicaMove>,
    /// The reason why none of the waiting moves can begin, or why a needed move cannot be planned.
    pub paused: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveProgress {
    pub group: GroupId,
    pub from: Option<NodeUuid>,
    pub to: Option<NodeUuid>,
    pub step: MoveStep,
    /// Number of log entries that the new replica lacks. `None` until the replica has received any data.
    pub entries_behind: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveStep {
    /// The group has no leader to carry out the move.
    NoLeader,
    /// The new replica is not a member of the group yet.
    Starting,
    /// The new replica is receiving a snapshot.
    Copying,
    /// The new replica is receiving the log.
    CatchingUp,
    /// The Raft leader is changing the group's set of voters.
    Voting,
    /// The group's voters have changed, and the controller is about to mark the replica move as finished.
    Ending,
}

impl fmt::Display for MoveStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MoveStep::NoLeader => "no leader",
            MoveStep::Starting => "starting",
            MoveStep::Copying => "copying",
            MoveStep::CatchingUp => "catching up",
            MoveStep::Voting => "voting",
            MoveStep::Ending => "ending",
        })
    }
}

/// Returns the replica moves that are running and those that wait to start. If moves are paused, also returns the
/// reason. Uses the same rules as the controller that starts the moves.
pub fn progress(table: &ClusterTable, reports: &Reports) -> Progress {
    let health = Health::new(table, reports);
    let running: Vec<_> =
        table.moves.running.iter().map(|(group, running)| describe(&health, *group, running)).collect();
    let waiting = waiting_moves(&health);
    let paused = reason_for_pause(&health, &waiting);
    Progress { running, waiting, paused }
}

fn describe(health: &Health<'_>, group: GroupId, running: &Move) -> MoveProgress {
    let target = health.table.members(group).map(|(replica, _)| replica).find(|new| Some(new.node) == running.to);
    let leader = health.leader(group).map(|(_, status)| status);
    let entries_behind = target.zip(leader).and_then(|(target, leader)| health.lag(target, leader));
    let step = match (leader, target.map(|target| target.replica.0)) {
        (None, _) => MoveStep::NoLeader,
        (Some(leader), Some(new)) if leader.learners.contains(&new) => match entries_behind {
            None => MoveStep::Copying,
            Some(_) => MoveStep::CatchingUp,
        },
        (Some(leader), Some(new)) if !leader.voters.contains(&new) => MoveStep::Starting,
        (Some(leader), _) => match running.from.is_some_and(|old| leader.voters.contains(&old.replica.0)) {
            true => MoveStep::Voting,
            false => MoveStep::Ending,
        },
    };
    MoveProgress { group, from: running.from.map(|old| old.node), to: running.to, step, entries_behind }
}

fn reason_for_pause(health: &Health<'_>, waiting: &[PendingReplicaMove]) -> Option<String> {
    let Some(first) = waiting.first() else {
        let (group, hosts) = blocked_move(health, &disks(health))?;
        let host = &hosts.first()?.address;
        return Some(format!("no disk has space for {group}; enlarge one, such as that of {host}, or add a host"));
    };
    if health.table.feature_level < MOVES_FEATURE_LEVEL {
        return Some("replicas move only after all hosts are upgraded".into());
    }
    if !health.table.grouping.running.is_empty() && waiting.iter().all(|waiting| !may_begin_move(health, waiting, true))
    {
        return Some("shards are passing between groups".into());
    }
    let endangered = health.group_lacking_healthy_voters();
    if waiting.iter().any(|waiting| may_begin_move(health, waiting, endangered.is_some())) {
        return None;
    }
    match endangered {
        Some(group) => Some(format!("{group} has fewer than two healthy voters")),
        None if health.table.moves.running.is_empty() => {
            Some(format!("a replica of {} is away or behind, and should stay", first.group))
        }
        None => None,
    }
}
