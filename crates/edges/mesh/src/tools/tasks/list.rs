//! Implements `tasks`: one task in full, or a page of the list.
//!
//! The list has the unfinished tasks by urgency, then the done tasks, and then the failed ones, each newest first.

use std::collections::HashSet;

use conclave_proto::v1::ListEntriesRequest;
use futures::future::try_join_all;
use serde_json::json;

use super::store::{closed_task_key_prefix, load, load_task_for_update, show};
use crate::actor::Actor;
use crate::board::task_number;
use crate::error::{Error, Result};
use crate::etags;
use crate::names::shorten;
use crate::records::{Assignment, TaskState};
use crate::room::Stored;
use crate::tools::{Answer, Arguments, fields, truncate_to_answer_size_limit};
use crate::transaction::Transaction;

const MAX_LISTED: usize = 50;
/// Number of closed tasks that one request reads from the index.
const INDEX_PAGE: u32 = 1_000;
/// Size to which a listing shortens each task's details and report.
const LISTED_TEXT_BYTES: usize = 500;
/// Sections 0 to 9 of the list hold the unfinished tasks of the priorities 9 to 0.
const LAST_OPEN_SECTION: u8 = 9;
const CLOSED_SECTIONS: [(u8, TaskState); 2] = [(10, TaskState::Done), (11, TaskState::Failed)];

/// A task's position in the list. It stays meaningful while tasks are added and closed.
#[derive(Default)]
struct Position {
    section: u8,
    number: u64,
    /// For a closed task, the token of the index page on which it was found.
    token: String,
}

impl Position {
    fn parse(text: &str) -> Option<Position> {
        let (section, rest) = text.split_once('.')?;
        let (number, token) = rest.split_once('.')?;
        Some(Position { section: section.parse().ok()?, number: number.parse().ok()?, token: token.to_owned() })
    }

    fn order(&self) -> (u8, u64) {
        (self.section, if self.section > LAST_OPEN_SECTION { u64::MAX - self.number } else { self.number })
    }
}

struct Filter<'a> {
    states: &'static [TaskState],
    /// The member that must hold the task or be its assignee.
    member: Option<&'a str>,
}

impl Filter<'_> {
    fn accepts(&self, task: &Assignment, state: TaskState) -> bool {
        let holds = state != TaskState::Open && task.holder.as_deref() == self.member;
        self.states.contains(&state) && (self.member.is_none() || holds || task.assignee.as_deref() == self.member)
    }
}

pub(crate) async fn list(actor: &Actor, arguments: &Arguments) -> Result<Answer> {
    use TaskState::*;
    let meshwork = &actor.meshwork;
    if let Some(id) = arguments.text("task") {
        let (task, state) = load_task_for_update(meshwork, id, &mut Transaction::default()).await?;
        let etag = etags::shown(actor, || Some(etags::of_task(&task, state)));
        return Ok(fields(json!({"task": meshwork.read(|board| show(board, &task, state)), "etag": etag})));
    }
    let states: &[TaskState] = match arguments.text("state") {
        Some("open") => &[Open],
        Some("claimed") => &[Claimed],
        Some("done") => &[Done],
        Some("failed") => &[Failed],
        Some(_) => &[Open, Claimed, Done, Failed],
        None => &[Open, Claimed],
    };
    let filter = Filter { states, member: arguments.is_argument_true("mine").then_some(actor.agent.as_str()) };
    let start = arguments.text("page").map(|page| Position::parse(page).ok_or_else(invalid_page)).transpose()?;
    let positions = positions(actor, &filter, &start.unwrap_or_default()).await?;
    let ids: Vec<String> = positions.iter().take(MAX_LISTED).map(|position| format!("t{}", position.number)).collect();
    let found = try_join_all(ids.iter().map(|id| load(meshwork, id))).await?;
    let mut tasks: Vec<Option<Answer>> = meshwork.read(|board| {
        let listed = found.into_iter().map(|stored| {
            let mut task = stored?.value;
            for text in [&mut task.detail, &mut task.report].into_iter().flatten() {
                *text = shorten(text, LISTED_TEXT_BYTES);
            }
            // Apply the filter again, because the task may have changed since its id was selected for the listing.
            let state = board.state_of(&task.assignment);
            filter.accepts(&task.assignment, state).then(|| show(board, &task, state))
        });
        listed.collect()
    });
    truncate_to_answer_size_limit(&mut tasks, actor.size.bytes);
    let rest = &positions[tasks.len()..];
    Ok(fields(json!({
        "tasks": Vec::from_iter(tasks.iter().flatten()),
        "more": (!rest.is_empty()).then_some(rest.len()),
        "next_page": rest.first().map(|next| format!("{}.{}.{}", next.section, next.number, next.token)),
    })))
}

/// Returns the positions from `start` on, in order: all of them, or more than fit on a page.
async fn positions(actor: &Actor, filter: &Filter<'_>, start: &Position) -> Result<Vec<Position>> {
    let room = &actor.meshwork.room;
    let mut positions: Vec<Position> = actor.meshwork.read(|board| {
        let tasks =
            board.assignments.iter().filter(|(_, task)| filter.accepts(&task.value, board.state_of(&task.value)));
        let positions = tasks.map(|(id, task)| Position {
            section: LAST_OPEN_SECTION.saturating_sub(task.value.priority),
            number: task_number(id),
            token: String::new(),
        });
        positions.filter(|position| position.order() >= start.order()).collect()
    });
    positions.sort_unstable_by_key(Position::order);
    // A task that is closed during the listing would otherwise appear twice.
    let unfinished: HashSet<u64> = positions.iter().map(|position| position.number).collect();
    for (section, state) in CLOSED_SECTIONS {
        let is_wanted = section >= start.section && filter.states.contains(&state);
        let mut next = is_wanted.then(|| if section == start.section { start.token.clone() } else { String::new() });
        while positions.len() <= MAX_LISTED
            && let Some(token) = next.take()
        {
            let request = ListEntriesRequest {
                parent: room.path(),
                prefix: closed_task_key_prefix(state),
                page_size: INDEX_PAGE,
                page_token: token.clone(),
                ..Default::default()
            };
            let page = match room.call(request).await {
                Err(error) if error.code == tonic::Code::InvalidArgument => return Err(invalid_page()),
                page => page?,
            };
            for entry in &page.entries {
                let number = task_number(entry.key.rsplit('/').next().unwrap_or_default());
                let position = Position { section, number, token: token.clone() };
                if position.order() >= start.order()
                    && !unfinished.contains(&number)
                    && Stored::<Assignment>::decode(entry).is_some_and(|task| filter.accepts(&task.value, state))
                {
                    positions.push(position);
                }
            }
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
    }
    Ok(positions)
}

fn invalid_page() -> Error {
    Error::invalid("page", "must be the `next_page` of the last answer")
}
