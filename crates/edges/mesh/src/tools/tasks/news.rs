//! Tells the team that a task has changed. The news are messages in the commit of the change, so they wake waiting
//! agents and come again until they are confirmed.

use crate::board::Board;
use crate::records::{EVERYBODY, Message, MessageKind, News, OWNER, Task, TaskState};
use crate::transaction::Transaction;

/// Offers an open task to its assignee, or else to all agents except `from`. Does nothing while the task waits.
pub(super) fn offer(board: &Board, task: &Task, from: &str, transaction: &mut Transaction) {
    if !task.assignment.blockers.is_empty() {
        return;
    }
    let to = task.assignment.assignee.as_deref().unwrap_or(EVERYBODY);
    let offer = News::Offer { task: task.id.clone(), attempt: task.assignment.attempt };
    board.store_news(&message(MessageKind::Task, task, [from, to], task.title.clone()), offer, transaction);
}

/// Tells the author how `agent` has ended its work on the task, and offers a released task to the others.
pub(super) fn reported(board: &Board, task: &Task, agent: &str, transaction: &mut Transaction) {
    let outcome = match task.assignment.state {
        TaskState::Claimed => return,
        TaskState::Done => "is done",
        TaskState::Failed => "has failed",
        TaskState::Open => "was released",
    };
    if task.by != agent {
        let event = format!("{outcome}: {}", task.report.as_deref().unwrap_or_default());
        notify(board, task, [agent, task.by.as_str()], &event, transaction);
    }
    if task.assignment.state == TaskState::Open {
        offer(board, task, agent, transaction);
    }
}

/// Tells the author that the holder's claim has expired.
pub(super) fn claim_expired(board: &Board, task: &Task, consequence: &str, transaction: &mut Transaction) {
    if let Some(holder) = task.assignment.holder.as_ref().filter(|_| task.assignment.announces_expiry) {
        let event = format!("got no result from {holder}, whose claim has ended; {consequence}.");
        notify(board, task, [OWNER, task.by.as_str()], &event, transaction);
    }
}

/// Sends a notice, unless its recipient has left the team. `event` continues a sentence whose subject is the task.
pub(super) fn notify(board: &Board, task: &Task, [from, to]: [&str; 2], event: &str, transaction: &mut Transaction) {
    if board.joined_at(to).is_some() {
        let text = format!("Task {} ({}) {event}", task.id, task.title);
        board.store_news(&message(MessageKind::Notice, task, [from, to], text), News::Notice, transaction);
    }
}

fn message(kind: MessageKind, task: &Task, [from, to]: [&str; 2], text: String) -> Message {
    Message { kind, from: from.to_owned(), to: [to.to_owned()], text, reply_to: None, task: Some(task.id.clone()) }
}
