//! Implements `edit_task`, with which a task's author or a person reassigns, reopens, closes or rewords it.

use std::collections::BTreeSet;

use serde_json::json;

use super::store::{closed_task_index_key, load_task_for_update, save, show};
use super::{news, waiting};
use crate::actor::Actor;
use crate::board::{Board, task_number};
use crate::error::{Code, Error, Result, check_below_limit};
use crate::etags;
use crate::limits::{MAX_DETAIL_BYTES, MAX_OPEN_TASKS, MAX_REPORT_BYTES};
use crate::records::{Assignment, Blockers, EVERYBODY, Task, TaskState};
use crate::tools::{Answer, Arguments, fields};
use crate::transaction::Transaction;

pub(crate) async fn edit(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let (mut old, state) = load_task_for_update(&actor.meshwork, arguments.required("task")?, transaction).await?;
    if !actor.is_person() && old.by != actor.agent {
        return Err(Error::new(Code::Forbidden, format!("only {} or a person can change this task; ask them", old.by)));
    }
    etags::check(arguments.if_etag(), || Some(etags::of_task(&old, state)))?;
    let stored_state = std::mem::replace(&mut old.assignment.state, state);
    let is_closed = matches!(state, TaskState::Done | TaskState::Failed);
    let (waits_for, old_blockers) = (waiting::requested(arguments)?, &old.assignment.blockers);
    // The upkeep does not update what a closed task waits for.
    let new_prerequisites = waits_for.as_ref().or(is_closed.then_some(&old_blockers.blocked_by));
    let blockers = match new_prerequisites {
        Some(ids) => waiting::blockers(&actor.meshwork, ids, transaction).await?,
        None => old_blockers.clone(),
    };
    waiting::check_none_has_failed(&blockers, old_blockers)?;
    actor.meshwork.read(|board| {
        let mut task = edited(board, &old, &actor.agent, arguments, blockers)?;
        task.waits_for = waits_for.as_ref().unwrap_or(&old.waits_for).clone();
        let answer = fields(json!({"task": show(board, &task, task.assignment.state)}));
        if task == old {
            return Ok(answer);
        }
        if is_closed {
            if task.assignment.state != TaskState::Open {
                let closed = Error::new(Code::TaskClosed, "this task is closed; reopen it with the state `open`");
                return Err(closed.with("state", state));
            }
            check_below_limit("open tasks", board.assignments.len(), MAX_OPEN_TASKS, "finish some first")?;
            transaction.delete(&closed_task_index_key(state, task_number(&task.id)));
        }
        if new_prerequisites.is_some() && task.assignment.state == TaskState::Open {
            waiting::check_no_circle(board, &task.id, &task.assignment.blockers, transaction)?;
        }
        transaction.advances_task = task.assignment.state == TaskState::Done;
        save(board, &task, transaction);
        notify_author_and_worker(board, &old, &task, &actor.agent, transaction);
        let is_new_offer = stored_state != TaskState::Open
            || old.assignment.assignee != task.assignment.assignee
            || old.assignment.declined_by != task.assignment.declined_by
            || !old_blockers.is_empty();
        if task.assignment.state == TaskState::Open && is_new_offer {
            news::offer(board, &task, &actor.agent, transaction);
        }
        Ok(answer)
    })
}

/// Returns the task with the arguments applied.
fn edited(board: &Board, old: &Task, editor: &str, arguments: &Arguments, blockers: Blockers) -> Result<Task> {
    let mut task = old.clone();
    let assignee = match arguments.text("assignee") {
        None => old.assignment.assignee.clone().filter(|name| board.joined_at(name).is_some()),
        Some("" | EVERYBODY) => None,
        Some(name) => Some(board.recipient(name)?),
    };
    let is_handed_over = arguments.text("assignee").is_some()
        && match old.assignment.state {
            TaskState::Open => true,
            TaskState::Claimed => assignee != old.assignment.holder,
            TaskState::Done | TaskState::Failed => false,
        };
    let must_wait = old.assignment.state == TaskState::Claimed && !blockers.is_empty();
    if let Some(next) = arguments.text("state").or((is_handed_over || must_wait).then_some("open")) {
        let state = match next {
            "open" => TaskState::Open,
            "done" => TaskState::Done,
            _ => TaskState::Failed,
        };
        // Without a holder, a late report of the previous holder is refused.
        let Assignment { priority, attempt, .. } = old.assignment;
        let author = old.assignment.author.clone();
        task.assignment = Assignment { state, priority, author, attempt, excused: attempt, ..Assignment::default() };
        task.progress = (state == TaskState::Done).then_some(100);
        task.cancelled_by = (state == TaskState::Failed).then(|| editor.to_owned());
    }
    task.assignment.blockers = match task.assignment.state {
        TaskState::Open | TaskState::Claimed => blockers,
        TaskState::Failed => old.assignment.blockers.clone(),
        TaskState::Done => Blockers::default(),
    };
    task.assignment.assignee = assignee;
    task.assignment.priority = arguments.number("priority").map_or(old.assignment.priority, |priority| priority as u8);
    if let Some(title) = arguments.text("title").filter(|title| !title.is_empty()) {
        task.title = title.to_owned();
    }
    task.detail = arguments.bounded("detail", MAX_DETAIL_BYTES)?.map(str::to_owned).or(task.detail);
    task.report = arguments.bounded("report", MAX_REPORT_BYTES)?.map(str::to_owned).or(task.report);
    Ok(task)
}

fn notify_author_and_worker(board: &Board, old: &Task, task: &Task, editor: &str, transaction: &mut Transaction) {
    let (before, now) = (&old.assignment, &task.assignment);
    let mut event = match now.state {
        TaskState::Done => "was closed as done.".to_owned(),
        TaskState::Failed => "was cancelled; work on it must stop.".to_owned(),
        TaskState::Open if !now.blockers.is_empty() && before.state == TaskState::Claimed => {
            format!("now waits for {}; the claim has ended.", now.blockers.blocked_by.join(", "))
        }
        TaskState::Open if before.state != now.state || before.assignee != now.assignee => {
            format!("is now open for {}; an earlier claim has ended.", now.assignee.as_deref().unwrap_or("any agent"))
        }
        TaskState::Open | TaskState::Claimed => "was edited; read it again.".to_owned(),
    };
    if let Some(report) = task.report.as_ref().filter(|_| task.report != old.report) {
        event = format!("{event} {report}");
    }
    let worker = match before.state {
        TaskState::Claimed => before.holder.as_deref(),
        TaskState::Open => before.assignee.as_deref(),
        TaskState::Done | TaskState::Failed => None,
    };
    let members: BTreeSet<&str> = worker.into_iter().chain([task.by.as_str()]).filter(|name| *name != editor).collect();
    for member in members {
        news::notify(board, task, [editor, member], &event, transaction);
    }
}
