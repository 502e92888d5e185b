//! Fires due timers of several projects and rooms in one command, so that a burst in one of them delays no other.
//!
//! The leader finds the timers ([`super::planner`]) and names them in the command. Each project then gets an equal part
//! of the command's budget, and divides it among its rooms. One further part goes to the earliest timers of the shard,
//! as does all that the projects leave. So every timer fires in the end, even one that the leader never names.
//!
//! A timer may fire before one with an earlier deadline, but never before its own deadline.

use conclave_types::{RoomUid, Timestamp};

use super::{Budget, Revisions, fire, fire_earliest};
use crate::keys::Due;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableError, TableReads};

/// Operation that runs due timers like [`super::Advance`], in the order that the leader has chosen. Needs feature
/// level 5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdvanceInTurns {
    /// Maximum number of records that the command may change, in all turns together.
    pub limit: u32,
    /// The timers of each project. Those that are gone, or not due, are skipped.
    pub turns: Vec<Vec<RoomTimers>>,
}

/// All timers of one room that have the same deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoomTimers {
    pub room: RoomUid,
    pub deadline: Timestamp,
}

impl Apply for AdvanceInTurns {
    fn target(&self) -> Target<'_> {
        Target::Shard
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let (mut budget, mut revisions) = (Budget::new(self.limit.max(1) as usize), Revisions::default());
        for (done, turn) in self.turns.iter().enumerate() {
            budget.spend_part(self.turns.len() - done + 1, |budget| take_turn(state, turn, budget, &mut revisions))?;
        }
        Ok(fire_earliest(state, &mut budget, &mut revisions)?)
    }
}

fn take_turn(
    state: &mut State<'_>,
    turn: &[RoomTimers],
    budget: &mut Budget,
    revisions: &mut Revisions,
) -> Result<(), TableError> {
    for (done, timers) in turn.iter().enumerate() {
        budget.spend_part(turn.len() - done, |budget| {
            let due = timers.due_now(state, budget.left())?;
            fire(state, due, budget, revisions)
        })?;
    }
    Ok(())
}

impl RoomTimers {
    fn due_now(self, state: &State<'_>, limit: usize) -> Result<Vec<(Timestamp, Due)>, TableError> {
        if self.deadline > state.clock() {
            return Ok(Vec::new());
        }
        let range = state.keys.timers_of_room(self.deadline, self.room);
        let pairs = state.overlay.scan(&range.start, &range.end);
        pairs.take(limit).map(|pair| state.keys.parse_timer_key(&pair?.0)).collect()
    }
}
