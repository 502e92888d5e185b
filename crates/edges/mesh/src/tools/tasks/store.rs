//! Reads and writes the records of one task, and formats them for a tool's answer.

use std::time::Duration;

use serde_json::json;

use crate::board::{Board, task_number};
use crate::error::{Code, Error, Result};
use crate::limits::KEPT_TASKS;
use crate::meshwork::Meshwork;
use crate::records::{Task, TaskState, key};
use crate::room::{Stored, format_time, revision_of};
use crate::tools::{Answer, fields};
use crate::transaction::Transaction;

/// Name of the counter from which new tasks get their ids.
pub(super) const COUNTER: &str = "tasks";
/// Time for which a newly closed task is kept if `KEPT_TASKS` newer tasks already exist. Such an old task would
/// otherwise be deleted as soon as it closes, and a retried call of the `done` tool could not find it.
const OLD_TASK_TTL: Duration = Duration::from_secs(10 * 60);

/// Reads a task from the room. Also waits until the board is at least as new as the task.
pub(super) async fn load(meshwork: &Meshwork, id: &str) -> Result<Option<Stored<Task>>> {
    if !crate::names::is_valid_name(id) {
        return Ok(None);
    }
    let Some(task) = meshwork.room.get::<Task>(&key::task(id)).await? else { return Ok(None) };
    // Bring the board up to the task's revision. If an agent has just claimed the task, older records could lack that
    // agent's `claims` record. The claim would then look expired.
    meshwork.mirror.catch_up(task.revision).await?;
    Ok(Some(task))
}

/// Reads a task and its present state. Adds conditions to the transaction, so that it fails if either has changed by
/// the time it commits.
pub(super) async fn load_task_for_update(
    meshwork: &Meshwork,
    id: &str,
    transaction: &mut Transaction,
) -> Result<(Task, TaskState)> {
    let unknown = || Error::new(Code::TaskUnknown, "there is no task with this id; meshcode_tasks lists them");
    let Stored { value: task, revision, .. } = load(meshwork, id).await?.ok_or_else(unknown)?;
    transaction.require(&key::task(id), revision);
    let state = meshwork.read(|board| {
        if let Some(holder) = task.assignment.holder.as_ref().filter(|_| task.assignment.state == TaskState::Claimed) {
            transaction.require(&key::claims(holder), revision_of(board.claims.get(holder)));
        }
        board.state_of(&task.assignment)
    });
    Ok((task, state))
}

/// Adds writes to `transaction` that store `task`. If the task is closed, the writes also move it from the open and
/// claimed tasks to the list of closed tasks.
pub(super) fn save(board: &Board, task: &Task, transaction: &mut Transaction) {
    let Task { id, assignment, .. } = task;
    if matches!(assignment.state, TaskState::Open | TaskState::Claimed) {
        transaction.put(&key::task(id), task);
        transaction.put(&key::assignment(id), assignment);
        return;
    }
    let number = task_number(id);
    let ttl = (number + KEPT_TASKS <= board.counter(COUNTER)).then_some(OLD_TASK_TTL);
    transaction.put_with_ttl(&key::task(id), task, ttl);
    transaction.put_with_ttl(&closed_task_index_key(assignment.state, number), assignment, ttl);
    transaction.delete(&key::assignment(id));
}

/// Makes space for the new task `number`: adds the deletion of task `number - KEPT_TASKS` to the transaction, if that
/// old task is closed.
pub(super) fn delete_old_task_if_closed(board: &Board, number: u64, transaction: &mut Transaction) {
    let oldest = number.saturating_sub(KEPT_TASKS);
    if oldest > 0 && !board.assignments.contains_key(&format!("t{oldest}")) {
        // The task may be reopened at the same moment.
        transaction.require(&key::assignment(format!("t{oldest}")), 0);
        transaction.delete(&key::task(format!("t{oldest}")));
        transaction.delete(&closed_task_index_key(TaskState::Done, oldest));
        transaction.delete(&closed_task_index_key(TaskState::Failed, oldest));
    }
}

/// Returns the key that indexes a closed task. Keys can be listed only in ascending order, so the key contains
/// `u64::MAX - number` to put the newest task first.
pub(super) fn closed_task_index_key(state: TaskState, number: u64) -> String {
    format!("{}{}/t{number}", closed_task_key_prefix(state), u64::MAX - number)
}

pub(super) fn closed_task_key_prefix(state: TaskState) -> String {
    key::closed(if state == TaskState::Done { "done/" } else { "failed/" })
}

/// Returns a task as agents see it.
pub(super) fn show(board: &Board, task: &Task, state: TaskState) -> Answer {
    let assignment = &task.assignment;
    let holder = assignment.holder.as_ref().filter(|_| state != TaskState::Open);
    let claims = holder.filter(|_| state == TaskState::Claimed).and_then(|holder| board.claims.get(holder));
    let list = |ids: &Vec<String>| (!ids.is_empty()).then(|| json!(ids));
    let blockers = (state == TaskState::Open).then_some(&assignment.blockers);
    fields(json!({
        "id": task.id,
        "title": task.title,
        "detail": task.detail,
        "state": state,
        "priority": assignment.priority,
        "assignee": assignment.assignee,
        "holder": holder,
        "until": claims.and_then(|claims| claims.expires).map(format_time),
        "attempt": assignment.attempt,
        "progress": task.progress,
        "report": task.report,
        "cancelled_by": task.cancelled_by,
        "waits_for": list(&task.waits_for),
        "blocked_by": blockers.and_then(|blockers| list(&blockers.blocked_by)),
        "blocked_by_failed": blockers.and_then(|blockers| list(&blockers.blocked_by_failed)),
        "by": task.by,
        "time": task.time,
    }))
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::Entry;

    use super::*;

    #[test]
    fn adding_a_task_beyond_the_limit_deletes_the_oldest_task_only_if_it_is_closed() {
        let deletions = |board: &Board, number| {
            let mut transaction = Transaction::default();
            delete_old_task_if_closed(board, number, &mut transaction);
            transaction.write_count()
        };
        let mut board = Board::default();
        let value = json!({"state": "open", "priority": 0, "attempt": 0}).to_string().into();
        board.apply(&key::assignment("t2"), Some(&Entry { value, ..Entry::default() }));
        assert_eq!([0, 1, 2].map(|oldest| deletions(&board, KEPT_TASKS + oldest)), [0, 3, 0]);
    }

    #[test]
    fn closed_tasks_are_listed_newest_first() {
        assert!(closed_task_index_key(TaskState::Done, 10) < closed_task_index_key(TaskState::Done, 9));
    }
}
