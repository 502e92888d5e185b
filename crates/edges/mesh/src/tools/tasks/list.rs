//! Implements `tasks`.

use futures::future::try_join_all;
use serde_json::json;

use super::store::{close_tasks_out_of_attempts, closed_task_key_prefix, load, show};
use crate::error::Result;
use crate::meshwork::Meshwork;
use crate::names::shorten;
use crate::records::{Assignment, TaskState};
use crate::room::Stored;
use crate::tools::{Answer, Arguments, fields, truncate_to_answer_size_limit};

const MAX_LISTED: usize = 50;
/// Maximum number of closed tasks per final state (done or failed) that a listing reads, newest first.
const MAX_SCANNED: usize = 1_000;
/// Size to which a listing shortens each task's details and report. An agent that claims the task gets the full texts.
const LISTED_TEXT_BYTES: usize = 500;

/// Lists open and claimed tasks by urgency, and then closed tasks, newest first.
pub(crate) async fn list(meshwork: &Meshwork, you: Option<&str>, arguments: &Arguments) -> Result<Answer> {
    use TaskState::*;
    let states: &[TaskState] = match arguments.text("state") {
        Some("open") => &[Open],
        Some("claimed") => &[Claimed],
        Some("done") => &[Done],
        Some("failed") => &[Failed],
        Some(_) => &[Open, Claimed, Done, Failed],
        None => &[Open, Claimed],
    };
    let wanted = |task: &Assignment, state: TaskState| {
        let is_mine = task.assignee.as_deref() == you || (state != Open && task.holder.as_deref() == you);
        states.contains(&state) && (is_mine || !arguments.is_argument_true("mine"))
    };
    close_tasks_out_of_attempts(meshwork).await?;
    let mut ids: Vec<String> =
        meshwork.read(|board| board.tasks_by_urgency(wanted).into_iter().map(str::to_owned).collect());
    for state in [Done, Failed].into_iter().filter(|state| states.contains(state)) {
        for entry in meshwork.room.list(&closed_task_key_prefix(state), false, MAX_SCANNED).await? {
            let is_wanted = Stored::decode(&entry).is_some_and(|task| wanted(&task.value, state));
            let id = entry
                .key
                .rsplit('/')
                .next()
                .filter(|id| is_wanted && !ids.iter().take(MAX_LISTED).any(|known| known == id));
            ids.extend(id.map(str::to_owned));
        }
    }
    let found = try_join_all(ids.iter().take(MAX_LISTED).map(|id| load(meshwork, id))).await?;
    let mut tasks: Vec<Answer> = meshwork.read(|board| {
        let listed = found.into_iter().flatten().filter_map(|Stored { value: mut task, .. }| {
            for text in [&mut task.detail, &mut task.report].into_iter().flatten() {
                *text = shorten(text, LISTED_TEXT_BYTES);
            }
            // Apply the filter again, because the task may have changed since its id was selected for the listing.
            let state = board.state_of(&task.assignment);
            wanted(&task.assignment, state).then(|| show(board, &task, state))
        });
        listed.collect()
    });
    let count = tasks.len();
    truncate_to_answer_size_limit(&mut tasks);
    let more = ids.len().saturating_sub(MAX_LISTED) + count - tasks.len();
    Ok(fields(json!({"tasks": tasks, "more": (more > 0).then_some(more)})))
}
