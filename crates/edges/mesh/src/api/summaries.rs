//! Lists every meshwork that the caller can see, with what a console's first screen shows of it.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use serde_json::json;

use super::meshworks::{CONCURRENT_LISTINGS, meshworks_of_project};
use crate::board::{Board, Page};
use crate::caller::{Caller, Membership};
use crate::error::{Code, Result};
use crate::meshwork::Meshwork;
use crate::names::shorten;
use crate::records::{TaskState, key};
use crate::tools::{Answer, fields, messages, status};

const EXCERPT_BYTES: usize = 300;

pub(super) async fn list(caller: &Caller) -> Result<Answer> {
    let names = match &caller.verified.room {
        Some(only) => vec![(only.clone(), true)],
        None => meshworks_of_project(caller).await?,
    };
    let mut summaries = Vec::new();
    for names in names.chunks(CONCURRENT_LISTINGS) {
        let pending = Vec::from_iter(names.iter().map(|(name, is_own)| async move {
            match summarize_if_visible(caller, name, *is_own).await {
                // `Revoked` is the answer to a room key that is not a guest's.
                Err(error) if matches!(error.code, Code::MeshworkUnknown | Code::Revoked) => Ok(None),
                summary => summary,
            }
        }));
        summaries.extend(try_join_all(pending).await?.into_iter().flatten());
    }
    Ok(fields(json!({"meshworks": summaries})))
}

async fn summarize_if_visible(caller: &Caller, name: &str, is_own: bool) -> Result<Option<Answer>> {
    let room = caller.room(name);
    // One read rules out the meshworks of others, without loading their boards.
    if !(is_own || caller.is_admin() || caller.is_spectator || room.entry(&key::person(&caller.name)).await?.is_some())
    {
        return Ok(None);
    }
    let (meshwork, identity) = Meshwork::open(room).await?;
    let membership = match caller.membership(&meshwork) {
        Err(_) if caller.is_admin() => None,
        membership => Some(membership?),
    };
    let mut summary = meshwork.read(counts);
    let kind = membership.as_ref().map_or("none", Membership::kind);
    summary.extend(fields(json!({"name": name, "owner": identity.owner, "membership": kind})));
    if let Some(person @ (Membership::Owner | Membership::Person)) = &membership {
        summary.extend(unread(&meshwork, &caller.name_in(&meshwork, person)?).await?);
    }
    Ok(Some(summary))
}

fn counts(board: &Board) -> Answer {
    let mut statuses = BTreeMap::<&str, usize>::new();
    for agent in board.agents.keys() {
        *statuses.entry(status::status_of(board, agent)).or_default() += 1;
    }
    let tasks =
        |state: TaskState| board.assignments.values().filter(|task| board.state_of(&task.value) == state).count();
    fields(json!({
        "agents": Vec::from_iter(board.agents.keys()),
        "statuses": statuses,
        "tasks": {"open": tasks(TaskState::Open), "claimed": tasks(TaskState::Claimed)},
        "held": board.describe_hold(),
    }))
}

/// Counts the unread messages that members wrote to the person. The news of tasks need no answer, and are left out.
async fn unread(meshwork: &Meshwork, person: &str) -> Result<Answer> {
    let (count, newest) = meshwork.read(|board| {
        let letters = board.letters_for(person, board.confirmed(person));
        let letters = Vec::from_iter(letters.filter(|letter| letter.envelope.news.is_none()));
        (letters.len(), Page::of(letters.into_iter().rev(), 1, 0))
    });
    let mut newest = messages::load(meshwork, &newest, 0).await?.pop();
    if let Some(text) = newest.as_mut().and_then(|message| message.get_mut("text")) {
        *text = shorten(text.as_str().unwrap_or_default(), EXCERPT_BYTES).into();
    }
    Ok(fields(json!({"unread": count, "last_unread": newest})))
}
