//! Computes each task's present state from the stored records, and decides which agent is offered which task.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};

use super::Board;
use crate::records::{Assignment, TaskState};

/// Number of expired claims after which a task counts as failed.
pub(super) const MAX_ATTEMPTS: u32 = 3;

/// Returns the number in a task's id, such as 7 for `t7`.
pub(crate) fn task_number(id: &str) -> u64 {
    id.trim_start_matches('t').parse().unwrap_or(0)
}

impl Board {
    /// Returns a task's present state. Claiming a task copies a random id from the agent's `claims` record into the
    /// task. The task counts as claimed only while that record still exists and holds the same id.
    pub fn state_of(&self, assignment: &Assignment) -> TaskState {
        let claims = assignment.holder.as_ref().and_then(|holder| self.claims.get(holder));
        let attempts = assignment.attempt.saturating_sub(assignment.excused);
        match assignment.state {
            TaskState::Claimed if claims.is_some_and(|claims| Some(&claims.value) == assignment.claim.as_ref()) => {
                TaskState::Claimed
            }
            TaskState::Claimed | TaskState::Open if attempts >= MAX_ATTEMPTS => TaskState::Failed,
            TaskState::Claimed => TaskState::Open,
            state => state,
        }
    }

    /// Returns the task that `claim_task` takes: highest priority first, and then oldest first. Tasks that the agent
    /// has released come after all others.
    pub fn next_task(&self, agent: &str) -> Option<&str> {
        let tasks = self.assignments.iter().filter(|(_, task)| self.may_take(&task.value, agent));
        let next = tasks
            .min_by_key(|(id, task)| (has_declined(&task.value, agent), Reverse(task.value.priority), task_number(id)));
        next.map(|(id, _)| id.as_str())
    }

    /// Returns the number of open tasks that the agent may take, and has neither released nor added for the others.
    pub fn offered_tasks(&self, agent: &str) -> usize {
        let is_delegated = |task: &Assignment| task.assignee.is_none() && task.author.as_deref() == Some(agent);
        self.assignments
            .values()
            .filter(|task| self.is_offered_to(&task.value, agent) && !is_delegated(&task.value))
            .count()
    }

    /// True if a task's record must be rewritten, because its claim has expired or its assignee was removed.
    pub fn is_outdated(&self, task: &Assignment) -> bool {
        match self.state_of(task) {
            TaskState::Open if task.assignee.as_ref().is_some_and(|name| self.joined_at(name).is_none()) => true,
            TaskState::Open => task.state == TaskState::Claimed && task.announces_expiry,
            state => state != task.state,
        }
    }

    /// True if the agent holds no task, and could take one.
    pub(super) fn is_free_for_open_task(&self, agent: &str) -> bool {
        self.offered_tasks(agent) > 0 && self.held_tasks(agent).next().is_none()
    }

    /// Returns the tasks that the agent holds, with their ids.
    pub fn held_tasks<'a>(&'a self, agent: &'a str) -> impl Iterator<Item = (&'a str, &'a Assignment)> {
        let tasks = self.assignments.iter().map(|(id, task)| (id.as_str(), &task.value));
        tasks
            .filter(move |(_, task)| task.holder.as_deref() == Some(agent) && self.state_of(task) == TaskState::Claimed)
    }

    /// Returns a shortest chain of unfinished tasks, each of which waits for the next, from one of `first` to `last`.
    pub fn path_of_waiting<'a>(&'a self, first: &'a [String], last: &str) -> Option<Vec<&'a str>> {
        let mut previous = HashMap::new();
        let mut pending = VecDeque::from_iter(first.iter().map(|id| (id.as_str(), None)));
        while let Some((id, waiter)) = pending.pop_front() {
            if previous.contains_key(id) {
                continue;
            }
            previous.insert(id, waiter);
            if id == last {
                let mut path = Vec::from_iter(std::iter::successors(Some(id), |id| previous[id]));
                path.reverse();
                return Some(path);
            }
            let next = self.assignments.get(id).into_iter().flat_map(|task| &task.value.blockers.blocked_by);
            pending.extend(next.map(|next| (next.as_str(), Some(id))));
        }
        None
    }

    pub(super) fn is_offered_to(&self, task: &Assignment, member: &str) -> bool {
        self.may_take(task, member) && !has_declined(task, member)
    }

    fn may_take(&self, task: &Assignment, member: &str) -> bool {
        self.state_of(task) == TaskState::Open
            && task.blockers.is_empty()
            && task.assignee.as_ref().is_none_or(|assignee| assignee == member)
    }
}

fn has_declined(task: &Assignment, agent: &str) -> bool {
    task.declined_by.iter().any(|name| name == agent)
}
