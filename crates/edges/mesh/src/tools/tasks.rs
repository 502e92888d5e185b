//! Implements `add_task`, `claim_task` and `done`.
//!
//! ```text
//! open ──claim──► claimed ──done──► done or failed
//!   ▲                │ released, taken back, or expired; failed after the third expiry
//!   └────────────────┘
//! ```

mod edit;
mod expiry;
mod list;
mod news;
mod store;
mod waiting;

use std::time::Duration;

use serde_json::json;

use super::{Answer, Arguments, fields};
use crate::actor::Actor;
use crate::board::Board;
use crate::error::{Code, Error, Result, check_below_limit, check_length};
use crate::limits::{MAX_DETAIL_BYTES, MAX_OPEN_TASKS, MAX_REPORT_BYTES};
use crate::names::random_id;
use crate::records::{Assignment, Blockers, EVERYBODY, Message, MessageKind, Task, TaskState, key};
use crate::room::{format_time, revision_of};
use crate::transaction::{Transaction, to_json};
pub(super) use edit::edit;
pub(crate) use expiry::update_outdated;
pub(crate) use list::list;
use store::{COUNTER, load_task_for_update, save, show};
pub(crate) use waiting::update_waiting;

/// Number of agents of which a task remembers that they released it. Gateways keep these names in memory.
const MAX_DECLINERS: usize = 8;
/// Number of an agent's own tasks that an answer names.
const MAX_NAMED_TASKS: usize = 20;
/// Longest time that a call spends on the tasks that waited for its own. The upkeep does the rest.
const FREEING_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const HOLDING_HINT: &str =
    "you hold `your_tasks`; read each with meshcode_tasks, then finish or release it with meshcode_done";

pub(super) async fn add(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let (title, detail) = (arguments.required("title")?, arguments.bounded("detail", MAX_DETAIL_BYTES)?);
    let assignee = arguments.text("assignee").filter(|name| !name.is_empty() && *name != EVERYBODY);
    let waits_for = waiting::requested(arguments)?.unwrap_or_default();
    let blockers = waiting::blockers(&actor.meshwork, &waits_for, transaction).await?;
    waiting::check_none_has_failed(&blockers, &Blockers::default())?;
    actor.meshwork.read(|board| {
        check_below_limit("open tasks", board.assignments.len(), MAX_OPEN_TASKS, "finish some first")?;
        let number = board.counter(COUNTER) + 1;
        board.set_counter(COUNTER, number, transaction);
        let task = Task {
            id: format!("t{number}"),
            title: title.to_owned(),
            detail: detail.map(str::to_owned),
            by: actor.agent.clone(),
            time: format_time(actor.caller.shared.edge.now().into()),
            progress: None,
            report: None,
            cancelled_by: None,
            waits_for,
            assignment: Assignment {
                priority: arguments.number("priority").unwrap_or(0) as u8,
                assignee: assignee.map(|name| board.recipient(name)).transpose()?,
                author: Some(actor.agent.clone()),
                blockers,
                ..Assignment::default()
            },
        };
        if let Some(assignee) = task.assignment.assignee.as_ref().filter(|_| task.assignment.blockers.is_empty()) {
            board.check_inbox_has_space(assignee)?;
            let (from, to, text) = (actor.agent.clone(), [assignee.to_owned()], title.to_owned());
            let message =
                Message { kind: MessageKind::Task, from, to, text, reply_to: None, task: Some(task.id.clone()) };
            board.store(&message, None, transaction);
        } else {
            news::offer(board, &task, &actor.agent, transaction);
        }
        save(board, &task, transaction);
        store::delete_old_task_if_closed(board, number, transaction);
        Ok(fields(json!({"task": show(board, &task, TaskState::Open), "duplicate": false})))
    })
}

pub(super) async fn claim(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let Actor { meshwork, agent, .. } = actor;
    let (mut task, state) = match arguments.text("task") {
        Some(id) => load_task_for_update(meshwork, id, transaction).await?,
        None => {
            let most_urgent = meshwork.read(|board| {
                let id = board.next_task(agent)?;
                transaction.require(&key::assignment(id), revision_of(board.assignments.get(id)));
                Some(id.to_owned())
            });
            let Some(id) = most_urgent else { return Ok(Answer::new()) };
            // If the task is no longer open, the `transaction.require` above makes the commit fail, and the retry picks
            // another task.
            (load_task_for_update(meshwork, &id, transaction).await?.0, TaskState::Open)
        }
    };
    meshwork.read(|board| {
        let shown = |task: &Task| show(board, task, TaskState::Claimed);
        match state {
            TaskState::Open => waiting::check_is_ready(&task)?,
            TaskState::Claimed if task.assignment.holder.as_ref() == Some(agent) => {
                return Ok(fields(json!({"task": shown(&task)})));
            }
            TaskState::Claimed => {
                let taken = Error::new(Code::TaskTaken, "another agent works on this task; take another one");
                return Err(taken.with("holder", &task.assignment.holder).with("until", shown(&task).get("until")));
            }
            TaskState::Done | TaskState::Failed => {
                return Err(Error::new(Code::TaskClosed, "this task is closed; take another one").with("state", state));
            }
        }
        let (claims, ttl) = (board.claims.get(agent), actor.caller.shared.options.claim_ttl);
        let claim = claims.map_or_else(random_id, |claims| claims.value.clone());
        transaction.require(&key::claims(agent), revision_of(claims));
        transaction.put_with_ttl(&key::claims(agent), &claim, ttl);
        // This claim can overtake the upkeep, which would have announced that the previous claim expired.
        if task.assignment.state == TaskState::Claimed {
            news::claim_expired(board, &task, &format!("{agent} has claimed it"), transaction);
        }
        task.assignment.state = TaskState::Claimed;
        task.assignment.announces_expiry = true;
        task.assignment.holder = Some(agent.clone());
        task.assignment.claim = Some(claim);
        task.assignment.window = Some(actor.window_id().to_owned());
        task.assignment.attempt += 1;
        transaction.advances_task = task.assignment.attempt == 1;
        save(board, &task, transaction);
        let mut shown = shown(&task);
        shown.insert("until".into(), json!(format_time((actor.caller.shared.edge.now() + ttl).into())));
        Ok(fields(json!({"task": shown})))
    })
}

/// Handles the tool `done`, with which an agent reports on its work. Adds the tool's writes to `transaction`.
pub(super) async fn report(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let Actor { meshwork, agent, .. } = actor;
    let (report, id) = (arguments.required("report")?, arguments.text("task"));
    check_length(Code::MessageTooLong, "report", report, MAX_REPORT_BYTES)?;
    let mut shown = None;
    if let Some(id) = id {
        let (mut task, state) = load_task_for_update(meshwork, id, transaction).await?;
        let next = match arguments.text("state") {
            Some("working") => TaskState::Claimed,
            Some("released") => TaskState::Open,
            Some("failed") => TaskState::Failed,
            _ => TaskState::Done,
        };
        let was_mine = task.assignment.holder.as_ref() == Some(agent);
        let show = |task: &Task, state| meshwork.read(|board| show(board, task, state));
        // If this call is a retry, the task already has the state that the first call wrote. Return success without
        // writing.
        if was_mine && next != TaskState::Claimed && task.assignment.state == next && task.assignment.claim.is_none() {
            return Ok(fields(json!({"task": show(&task, state)})));
        }
        if !was_mine || state != TaskState::Claimed {
            let lost = Error::new(Code::ClaimLost, "you do not hold this task, so nothing was changed; claim it first");
            return Err(lost.with("task", show(&task, state)));
        }
        task.report = Some(report.to_owned());
        let progress = arguments.number("progress").map(|progress| progress as u8);
        transaction.advances_task = match next {
            TaskState::Done | TaskState::Failed => true,
            TaskState::Open | TaskState::Claimed => progress.unwrap_or(0) > task.progress.unwrap_or(0),
        };
        task.progress = if next == TaskState::Done { Some(100) } else { progress.or(task.progress) };
        task.assignment.state = next;
        task.assignment.claim.take_if(|_| next != TaskState::Claimed);
        if next == TaskState::Open {
            decline(&mut task.assignment, agent);
        }
        meshwork.read(|board| {
            save(board, &task, transaction);
            news::reported(board, &task, agent, transaction);
        });
        shown = Some(show(&task, next));
    }
    transaction.put(&key::report(agent), &report);
    let state = shown.as_ref().and_then(|task| task.get("state"));
    let entry = fields(json!({"from": agent, "report": report, "task": id, "state": state}));
    transaction.post("mesh.report", to_json(&entry));
    let open_tasks = Some(meshwork.read(|board| board.offered_tasks(agent))).filter(|count| *count > 0);
    let held = if id.is_none() { meshwork.read(|board| held_by(board, agent)?.into_iter().next()) } else { None };
    let hint = held.map(|id| format!("you still hold task {id}; once it is finished, report with `task` set to {id}"));
    Ok(fields(json!({"task": shown, "open_tasks": open_tasks, "hint": hint})))
}

/// Returns the ids of the tasks that the agent holds, or `None` if there are none.
pub(super) fn held_by(board: &Board, agent: &str) -> Option<Vec<String>> {
    let ids = board.held_tasks(agent).take(MAX_NAMED_TASKS).map(|(id, _)| id.to_owned());
    Some(Vec::from_iter(ids)).filter(|ids| !ids.is_empty())
}

/// Updates the tasks that wait for the task in `answer`, so that the caller's next call finds them ready.
pub(super) async fn free_waiting_tasks(actor: &Actor, answer: &mut Answer) {
    let meshwork = &actor.meshwork;
    if !matches!(tokio::time::timeout(FREEING_TIMEOUT, update_waiting(meshwork)).await, Ok(Ok(()))) {
        meshwork.mirror.tasks_outdated.notify_one();
    }
    let open_tasks = meshwork.read(|board| board.offered_tasks(&actor.agent));
    if open_tasks > 0 && !actor.is_person() {
        answer.insert("open_tasks".into(), json!(open_tasks));
    }
}

/// Records that `agent` has released the task. If the task was meant for that agent, it is now for any agent.
fn decline(assignment: &mut Assignment, agent: &str) {
    assignment.excused += 1;
    assignment.assignee.take_if(|assignee| assignee.as_str() == agent);
    assignment.declined_by.retain(|name| name != agent);
    assignment.declined_by.push(agent.to_owned());
    if assignment.declined_by.len() > MAX_DECLINERS {
        assignment.declined_by.remove(0);
    }
}
