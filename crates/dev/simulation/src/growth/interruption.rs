//! Crashes a host at a chosen step of a replica move. Random faults would rarely hit the steps that last only
//! milliseconds.

use std::collections::BTreeSet;
use std::sync::Arc;

use conclave_cluster::{ClusterTable, Move};
use conclave_raft::GroupStatus;
use conclave_types::{GroupId, ReplicaId};
use conclave_workload::dice::Dice;
use conclave_workload::load::Faults;
use turmoil::Sim;

use crate::machine::{Machine, leader_of, newest_table};
use crate::nemesis::Nemesis;

/// Maximum number of steps of replica moves at which a host is crashed, per stage of the growth scenario.
const STEPS_PER_STAGE: usize = 2;

/// A step in moving a replica to another host, as the leader of the replica's Raft group sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The cluster table lists the new replica, but the leader has not yet added it to the Raft group as a learner.
    Starting,
    /// The new replica is a learner that has acknowledged nothing.
    Copying,
    /// The new replica is a learner that has acknowledged a snapshot or log entries.
    CatchingUp,
    /// The group is in joint consensus.
    Voting,
    /// The Raft group has its final set of voters, but the replica that is being replaced is not erased yet.
    Ending,
}

impl Step {
    pub const ALL: [Step; 5] = [Step::Starting, Step::Copying, Step::CatchingUp, Step::Voting, Step::Ending];

    /// Returns the name of the counter of crashes that the simulation injected at this step of a replica move.
    pub fn event_name(self) -> &'static str {
        match self {
            Step::Starting => "crashes while starting",
            Step::Copying => "crashes while copying",
            Step::CatchingUp => "crashes while catching up",
            Step::Voting => "crashes while voting",
            Step::Ending => "crashes while ending",
        }
    }

    /// Returns the step that a replica move has reached, given the leader's status and the replicas that the cluster
    /// table lists.
    fn of(leader: &GroupStatus, listed: &BTreeSet<ReplicaId>) -> Step {
        if leader.changing {
            return Step::Voting;
        }
        if leader.voters.keys().eq(listed) {
            return Step::Ending;
        }
        match listed.iter().find(|replica| leader.learners.contains_key(replica)) {
            None => Step::Starting,
            Some(learner) if leader.matched.get(learner).is_some_and(Option::is_some) => Step::CatchingUp,
            Some(_) => Step::Copying,
        }
    }
}

pub struct Interruptions {
    machines: Vec<Arc<Machine>>,
    dice: Dice,
    /// Steps of a replica move at which a host is still to be crashed in the current stage of the scenario.
    pending: Vec<Step>,
}

impl Interruptions {
    pub fn new(machines: Vec<Arc<Machine>>, dice: Dice) -> Interruptions {
        Interruptions { machines, dice, pending: Vec::new() }
    }

    /// Chooses at random the steps of a replica move at which a host will crash. The choice holds for one stage of the
    /// simulation.
    pub fn choose_steps(&mut self) {
        self.pending = Step::ALL.to_vec();
        self.dice.shuffle(&mut self.pending);
        self.pending.truncate(STEPS_PER_STAGE);
    }

    /// Crashes a host that takes part in a replica move, if the move has reached a step that is still to be
    /// interrupted. Returns that step.
    pub fn act(&mut self, sim: &mut Sim<'_>, nemesis: &mut Nemesis, faults: &Faults) -> Option<Step> {
        if self.pending.is_empty() {
            return None;
        }
        let table = newest_table(&self.machines)?;
        for (group, running) in &table.moves.running {
            let Some((leader, status)) = leader_of(&self.machines, *group) else { continue };
            let listed = table.members(*group).map(|(replica, _)| replica.replica).collect();
            let step = Step::of(&status, &listed);
            if !self.pending.contains(&step) {
                continue;
            }
            let involved = self.involved_hosts(&table, running, leader);
            if nemesis.crash_host_briefly(sim, *self.dice.pick(&involved), faults) {
                tracing::info!(target: "conclave_simulation", group = group.0, ?step, "interrupted a move");
                self.pending.retain(|pending| *pending != step);
                return Some(step);
            }
        }
        None
    }

    /// Returns the hosts that take part in a move: the group's leader, the metadata leader, the source and the target.
    fn involved_hosts(&self, table: &ClusterTable, running: &Move, leader: usize) -> Vec<usize> {
        let nodes = running.from.map(|replica| replica.node).into_iter().chain(running.to);
        let ends = nodes.filter_map(|node| {
            self.machines.iter().position(|machine| machine.node_uuid_in_table(table) == Some(node))
        });
        ends.chain([leader]).chain(leader_of(&self.machines, GroupId::META).map(|(host, _)| host)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::{members, replica};

    #[test]
    fn current_step_of_a_replica_move_is_derived_from_the_leaders_status() {
        let listed = [1, 2, 9].map(ReplicaId).into();
        let mut leader = GroupStatus { voters: members(&[1, 2, 3]), ..replica(1) };
        assert_eq!(Step::of(&leader, &listed), Step::Starting);
        leader.learners = members(&[9]);
        leader.matched.insert(ReplicaId(9), None);
        assert_eq!(Step::of(&leader, &listed), Step::Copying);
        leader.matched.insert(ReplicaId(9), Some(4));
        assert_eq!(Step::of(&leader, &listed), Step::CatchingUp);
        leader.changing = true;
        assert_eq!(Step::of(&leader, &listed), Step::Voting);
        assert_eq!(Step::of(&GroupStatus { voters: members(&[1, 2, 9]), ..replica(1) }, &listed), Step::Ending);
    }
}
