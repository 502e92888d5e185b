//! Serves a person's inbox. Reading changes nothing, so a person can have any number of terminals and pages open.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use serde_json::json;
use tokio::time::sleep;

use super::agents::MAX_READ_LIMIT;
use super::body::Fields;
use super::number_in_query;
use crate::actor::Actor;
use crate::board::Page;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::records::{Inbox, key};
use crate::room::revision_of;
use crate::tools::{Answer, fields, messages};
use crate::transaction::Transaction;

/// Longest wait. The response sends no keep-alives, and proxies commonly end a silent one after a minute.
const MAX_WAIT_SECONDS: u64 = 50;

/// Returns the oldest unread messages, or those above the id `after`. Waits for up to `seconds` if there are none.
pub(super) async fn read(caller: Arc<Caller>, meshwork: &str, uri: &Uri) -> Result<Answer> {
    caller.require_account()?;
    let seconds = number_in_query(uri, "seconds")?.unwrap_or(0);
    if seconds > MAX_WAIT_SECONDS {
        return Err(Error::invalid("seconds", format!("must be at most {MAX_WAIT_SECONDS}")));
    }
    let actor = Actor::in_person(caller, meshwork).await?;
    let Actor { meshwork, agent: person, size, .. } = &actor;
    let after = number_in_query(uri, "after")?.unwrap_or_else(|| meshwork.read(|board| board.confirmed(person)));
    if seconds > 0 {
        wait_for_message(&actor, after, Duration::from_secs(seconds)).await?;
        actor.caller.check_key().await?;
    }
    let page = meshwork.read(|board| Page::of(board.letters_for(person, after), MAX_READ_LIMIT as usize, size.bytes));
    let messages = messages::load(meshwork, &page, 0).await?;
    let after = page.last_id().unwrap_or(after);
    Ok(fields(json!({"you": person, "messages": messages, "after": after, "more": page.more.then_some(true)})))
}

/// Marks the person's messages up to the id `after` as read.
pub(super) async fn mark_read(caller: Arc<Caller>, meshwork: &str, mut body: Fields) -> Result<Answer> {
    caller.require_account()?;
    let after = body.count("after", u64::MAX)?.ok_or_else(|| Error::invalid("after", "is missing"))?;
    body.finish("after")?;
    let actor = Actor::in_person(caller, meshwork).await?;
    let person = &actor.agent;
    let marked = actor.meshwork.change_board(|board, transaction| {
        actor.require_membership(board, transaction)?;
        let read = board.letters_for(person, board.confirmed(person)).map(|letter| letter.id).filter(|id| *id <= after);
        if let Some(id) = read.max() {
            transaction.require(&key::inbox(person), revision_of(board.inboxes.get(person)));
            transaction.put(&key::inbox(person), &Inbox { confirmed: id, given: id, ..Inbox::default() });
        }
        Ok(())
    });
    marked.await?;
    Ok(fields(json!({"unread": actor.meshwork.read(|board| board.unread(person))})))
}

async fn wait_for_message(actor: &Actor, after: u64, duration: Duration) -> Result<()> {
    let edge = &actor.caller.shared.edge;
    let _permit = actor.caller.begin_waiting()?;
    let mut time_is_over = pin!(sleep(duration));
    let mut key_ends = pin!(actor.caller.key_ends());
    loop {
        let changed = actor.calls.changed.notified();
        actor.meshwork.read(|board| actor.require_membership(board, &mut Transaction::default()))?;
        if actor.meshwork.read(|board| board.letters_for(&actor.agent, after).next().is_some()) {
            return Ok(());
        }
        tokio::select! {
            () = changed => {}
            () = &mut time_is_over => return Ok(()),
            () = edge.closing().cancelled() => return Ok(()),
            error = &mut key_ends => return Err(error),
        }
    }
}
