//! Reads, writes and shows the records of one task.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;

use crate::board::Board;
use crate::error::{Code, Error, Result};
use crate::meshwork::Meshwork;
use crate::records::{Task, TaskState, key};
use crate::room::{Stored, format_time, revision_of};
use crate::tools::{Answer, fields};
use crate::transaction::Transaction;

/// Time for which a closed task is kept. Its reports stay in the room's log.
const CLOSED_TASK_TTL: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Maximum number of failed tasks that one call takes off the board.
const CLOSINGS_PER_CALL: usize = 20;

/// Reads a task. Afterwards the board is at least as new as the task.
pub(super) async fn load(meshwork: &Meshwork, id: &str) -> Result<Option<Stored<Task>>> {
    if !crate::names::is_valid(id) {
        return Ok(None);
    }
    let Some(task) = meshwork.room.get::<Task>(&key::task(id)).await? else { return Ok(None) };
    // An older board would lack the holder's `claims` record, and a new claim would look as if it had ended.
    meshwork.mirror.catch_up(task.revision, &meshwork.room).await?;
    Ok(Some(task))
}

/// Reads a task and its present state, and makes the transaction depend on both.
pub(super) async fn load_for_update(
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

/// Plans to write a task. A closed task moves from the board to the list of closed tasks.
pub(super) fn save(task: &Task, transaction: &mut Transaction) {
    let Task { id, assignment, .. } = task;
    if matches!(assignment.state, TaskState::Open | TaskState::Claimed) {
        transaction.put(&key::task(id), task);
        transaction.put(&key::assignment(id), assignment);
        return;
    }
    // Listings only ascend, so the time is inverted to put the newest task first.
    let inverted = u64::MAX - SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    transaction.put_for(&key::task(id), task, CLOSED_TASK_TTL);
    transaction.put_for(&format!("{}{inverted}/{id}", closed_prefix(assignment.state)), assignment, CLOSED_TASK_TTL);
    transaction.delete(&key::assignment(id));
}

pub(super) fn closed_prefix(state: TaskState) -> String {
    key::closed(if state == TaskState::Done { "done/" } else { "failed/" })
}

/// Takes tasks off the board whose last allowed claim has ended.
pub(super) async fn close_exhausted(meshwork: &Meshwork) -> Result<()> {
    let ids: Vec<String> = meshwork.read(|board| {
        let failed = board.tasks_by_urgency(|_, state| state == TaskState::Failed);
        failed.into_iter().take(CLOSINGS_PER_CALL).map(str::to_owned).collect()
    });
    for id in &ids {
        let attempt = || async {
            let mut transaction = Transaction::default();
            let (mut task, state) = load_for_update(meshwork, id, &mut transaction).await?;
            if task.assignment.state != state && state == TaskState::Failed {
                task.assignment.state = state;
                save(&task, &mut transaction);
            }
            Ok((transaction, ()))
        };
        Box::pin(meshwork.change(attempt)).await?;
    }
    Ok(())
}

/// Returns a task as agents see it.
pub(super) fn show(board: &Board, task: &Task, state: TaskState) -> Answer {
    let assignment = &task.assignment;
    let holder = assignment.holder.as_ref().filter(|_| state != TaskState::Open);
    let claims = holder.filter(|_| state == TaskState::Claimed).and_then(|holder| board.claims.get(holder));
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
        "by": task.by,
        "time": task.time,
    }))
}
