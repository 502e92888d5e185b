//! Lets a task wait for other tasks, its *prerequisites*.
//!
//! A waiting task is open, but is not offered and cannot be claimed. Its record lists the prerequisites that are not
//! done. One task can free more tasks than a commit can write, so [`update_waiting`] rewrites them afterwards, each in
//! a commit of its own.
//!
//! Invariant: the unfinished tasks never wait for each other in a circle.

use std::collections::{BTreeMap, BTreeSet};

use super::news;
use super::store::{load, load_task_for_update, save};
use crate::board::Board;
use crate::error::{Code, Error, Result};
use crate::limits::MAX_PREREQUISITES;
use crate::meshwork::Meshwork;
use crate::names::shorten;
use crate::records::{Blockers, OWNER, Task, TaskState};
use crate::tools::Arguments;
use crate::transaction::Transaction;

const FIELD: &str = "waits_for";
/// Stands for an empty list, which counts as absent if a model passes it.
const NONE: &str = "none";
/// Name of the counter that orders the edits which could close a circle.
const COUNTER: &str = "prerequisites";

/// Returns the distinct ids in the argument `waits_for`.
pub(super) fn requested(arguments: &Arguments) -> Result<Option<Vec<String>>> {
    let Some(mut ids) = arguments.texts(FIELD) else { return Ok(None) };
    let mut seen = BTreeSet::from([NONE, ""]);
    ids.retain(|id| seen.insert(*id));
    if ids.len() > MAX_PREREQUISITES {
        let problem = format!("may name {MAX_PREREQUISITES} tasks; add a task that waits for some, and wait for that");
        return Err(Error::invalid(FIELD, problem).with("limit", MAX_PREREQUISITES));
    }
    Ok(Some(ids.into_iter().map(str::to_owned).collect()))
}

/// Finds the tasks among `ids` that are not done, and makes the transaction conditional on their states. A task that
/// does not exist counts as failed.
pub(super) async fn blockers(meshwork: &Meshwork, ids: &[String], transaction: &mut Transaction) -> Result<Blockers> {
    let mut blockers = Blockers::default();
    for id in ids {
        let state = match load_task_for_update(meshwork, id, transaction).await {
            Err(error) if error.code == Code::TaskUnknown => TaskState::Failed,
            found => found?.1,
        };
        blockers.add(id, state);
    }
    Ok(blockers)
}

/// Refuses to begin waiting for a task that will not be done.
pub(super) fn check_none_has_failed(new: &Blockers, old: &Blockers) -> Result<()> {
    let Some(id) = new.blocked_by_failed.iter().find(|id| !old.blocked_by.contains(id)) else { return Ok(()) };
    let problem = "which has failed, was cancelled or does not exist; reopen that task first, or leave it out";
    Err(Error::invalid(FIELD, format!("names {}, {problem}", shorten(id, 64))))
}

/// Refuses to let the task `id` wait for a task that waits for it.
pub(super) fn check_no_circle(board: &Board, id: &str, new: &Blockers, transaction: &mut Transaction) -> Result<()> {
    if let Some(path) = board.path_of_waiting(&new.blocked_by, id) {
        let circle = shorten(&format!("{id} waits for {}", path.join(", which waits for ")), 500);
        return Err(Error::invalid(FIELD, format!("would close a circle: {circle}; take one of these out")));
    }
    // Two concurrent edits could each add one half of a circle.
    board.set_counter(COUNTER, board.counter(COUNTER) + 1, transaction);
    Ok(())
}

pub(super) fn check_is_ready(task: &Task) -> Result<()> {
    let Blockers { blocked_by, .. } = &task.assignment.blockers;
    if blocked_by.is_empty() {
        return Ok(());
    }
    let message = format!("this task waits for {}; take another one until it is offered", blocked_by.join(", "));
    Err(Error::new(Code::TaskWaiting, message).with("blocked_by", blocked_by))
}

/// Rewrites and announces the tasks of which a prerequisite was closed or reopened. Any number of gateways may run this
/// at once.
pub(crate) async fn update_waiting(meshwork: &Meshwork) -> Result<()> {
    let closed: BTreeSet<String> = meshwork.read(|board| {
        let prerequisites = board.assignments.values().flat_map(|task| &task.value.blockers.blocked_by);
        prerequisites.filter(|id| !board.assignments.contains_key(*id)).cloned().collect()
    });
    let mut states = BTreeMap::new();
    for id in &closed {
        states.insert(id, load(meshwork, id).await?.map_or(TaskState::Failed, |task| task.value.assignment.state));
    }
    let is_outdated = |stored: &Blockers| {
        let mut present = Blockers::default();
        stored.blocked_by.iter().for_each(|id| present.add(id, states.get(id).copied().unwrap_or_default()));
        present != *stored
    };
    let outdated: Vec<String> = meshwork.read(|board| {
        board
            .assignments
            .iter()
            .filter(|(_, task)| is_outdated(&task.value.blockers))
            .map(|(id, _)| id.clone())
            .collect()
    });
    for id in &outdated {
        match meshwork.change(|| plan_update(meshwork, id)).await {
            Err(error) if error.code != Code::TaskUnknown => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

async fn plan_update(meshwork: &Meshwork, id: &str) -> Result<(Transaction, ())> {
    let mut transaction = Transaction::default();
    let (mut task, state) = load_task_for_update(meshwork, id, &mut transaction).await?;
    let new = blockers(meshwork, &task.assignment.blockers.blocked_by, &mut transaction).await?;
    let old = std::mem::replace(&mut task.assignment.blockers, new.clone());
    if state == TaskState::Open && new != old {
        meshwork.read(|board| {
            save(board, &task, &mut transaction);
            news::offer(board, &task, &task.by, &mut transaction);
            if new.blocked_by_failed.iter().any(|id| !old.blocked_by_failed.contains(id)) {
                let failed = new.blocked_by_failed.join(", ");
                let event = format!("cannot start, because {failed} failed. Reopen that, change `{FIELD}`, or cancel.");
                news::notify(board, &task, [OWNER, &task.by], &event, &mut transaction);
            }
        });
    }
    Ok((transaction, ()))
}
