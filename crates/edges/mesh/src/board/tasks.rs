//! Computes each task's present state from the stored records, and sorts tasks by priority and age.

use std::cmp::Reverse;

use super::Board;
use crate::records::{Assignment, TaskState};

/// Maximum number of times that agents may claim a task without delivering a result. After that, the task counts as
/// failed.
pub(crate) const MAX_ATTEMPTS: u32 = 3;

impl Board {
    /// Returns a task's present state. Claiming a task copies a random id from the agent's `claims` record into the
    /// task. The task counts as claimed only while that record still exists and holds the same id.
    pub fn state_of(&self, assignment: &Assignment) -> TaskState {
        let claims = assignment.holder.as_ref().and_then(|holder| self.claims.get(holder));
        match assignment.state {
            TaskState::Claimed if claims.is_some_and(|claims| Some(&claims.value) == assignment.claim.as_ref()) => {
                TaskState::Claimed
            }
            TaskState::Claimed | TaskState::Open if assignment.attempt >= MAX_ATTEMPTS => TaskState::Failed,
            TaskState::Claimed => TaskState::Open,
            state => state,
        }
    }

    /// Returns the ids of the board's tasks that pass the filter: highest priority first, and then oldest first.
    pub fn tasks_by_urgency(&self, filter: impl Fn(&Assignment, TaskState) -> bool) -> Vec<&str> {
        let tasks = self.assignments.iter().filter(|(_, task)| filter(&task.value, self.state_of(&task.value)));
        let mut tasks: Vec<_> = tasks.collect();
        tasks.sort_unstable_by_key(|(_, task)| (Reverse(task.value.priority), task.create_revision));
        tasks.into_iter().map(|(id, _)| id.as_str()).collect()
    }
}
