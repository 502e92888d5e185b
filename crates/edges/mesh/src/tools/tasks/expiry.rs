//! Rewrites and announces the tasks whose claim has expired or whose assignee was removed.
//!
//! Every gateway that mirrors the meshwork tries this. The condition on the task's record lets only one succeed.

use super::news;
use super::store::{load_task_for_update, save};
use crate::error::{Code, Result};
use crate::meshwork::Meshwork;
use crate::records::{OWNER, TaskState};
use crate::transaction::Transaction;

pub(crate) async fn update_outdated(meshwork: Meshwork) -> Result<()> {
    let ids: Vec<String> = meshwork.read(|board| {
        board.assignments.iter().filter(|(_, task)| board.is_outdated(&task.value)).map(|(id, _)| id.clone()).collect()
    });
    for id in &ids {
        match meshwork.change(|| plan(&meshwork, id)).await {
            Err(error) if error.code != Code::TaskUnknown => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

async fn plan(meshwork: &Meshwork, id: &str) -> Result<(Transaction, ())> {
    let mut transaction = Transaction::default();
    let (mut task, state) = load_task_for_update(meshwork, id, &mut transaction).await?;
    meshwork.read(|board| {
        if state == TaskState::Claimed || !board.is_outdated(&task.assignment) {
            return;
        }
        if task.assignment.state == TaskState::Claimed {
            let consequence = if state == TaskState::Open { "it is open again" } else { "it has failed" };
            news::claim_expired(board, &task, consequence, &mut transaction);
        }
        task.assignment.state = state;
        task.assignment.assignee.take_if(|name| board.joined_at(name).is_none());
        if state == TaskState::Open {
            news::offer(board, &task, OWNER, &mut transaction);
        }
        save(board, &task, &mut transaction);
    });
    Ok((transaction, ()))
}
