//! Lets a client of the management API change a record only in the state that it has read.
//!
//! An etag is a digest of the fields that a person edits, so nothing is stored for it. The transaction that follows a
//! check must require the revision of the record that was checked.

use serde_json::{Value, json};

use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::names::digest;
use crate::records::{Task, TaskState};

/// The tools whose routes take `if_etag`. Their schemas lack it, because it would lengthen every agent's prompt.
pub(crate) const TOOLS: [&str; 7] =
    ["edit_agent", "remove_agent", "edit_task", "remember", "forget", "scratchpad_set", "scratchpad_delete"];
pub(crate) const MAX_BYTES: usize = 64;
/// The etag of a record that does not exist.
const ABSENT: &str = "-";

/// Fails if the request has an etag, and that is not the `present` one of its record.
pub(crate) fn check(expected: Option<&str>, present: impl FnOnce() -> Option<String>) -> Result<()> {
    if expected.is_some_and(|expected| expected != present().as_deref().unwrap_or(ABSENT)) {
        let message = "it has changed since this etag was read: read it again";
        return Err(Error::new(Code::VersionConflict, message).with("field", "if_etag"));
    }
    Ok(())
}

/// Returns the value of `etag` in a tool's answer, which only the management API gives.
pub(crate) fn shown(actor: &Actor, etag: impl FnOnce() -> Option<String>) -> Value {
    json!(actor.window.is_none().then(etag))
}

pub(crate) fn of_text(text: &str) -> String {
    digest(&[text])
}

pub(crate) fn of_agent(role: &str, prompt: Option<&str>) -> String {
    digest(&[role, prompt.unwrap_or_default()])
}

/// Leaves out the progress, the report and the end of the claim, which change while an agent works.
pub(crate) fn of_task(task: &Task, state: TaskState) -> String {
    let Task { title, detail, waits_for, assignment, .. } = task;
    let holder = assignment.holder.as_ref().filter(|_| state != TaskState::Open);
    of_text(&json!([title, detail, waits_for, assignment.priority, assignment.assignee, state, holder]).to_string())
}
