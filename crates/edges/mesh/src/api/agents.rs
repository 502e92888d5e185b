//! Lets a person inspect agents, and read and send messages. An agent's editor keeps its lease. Messages that the
//! person reads are not confirmed.

use std::sync::Arc;

use http::Uri;
use serde_json::json;

use super::body::Fields;
use super::number_in_query;
use crate::actor::{Actor, describe as describe_window, end_lease};
use crate::board::Page;
use crate::caller::Caller;
use crate::catalog;
use crate::error::{Error, Result};
use crate::etags;
use crate::records::key;
use crate::tools::{self, Answer, Arguments, fields, messages};

pub(super) const MAX_READ_LIMIT: u64 = 100;

pub(super) async fn describe(caller: Arc<Caller>, meshwork: &str, agent: &str) -> Result<Answer> {
    let actor = Actor::in_person(caller, meshwork).await?;
    actor.check_may_inspect(agent)?;
    let meshwork = actor.meshwork;
    let prompt = meshwork.room.get::<String>(&key::prompt(agent)).await?.map(|prompt| prompt.value);
    meshwork.read(|board| {
        let role = &board.agent(agent)?.value.role;
        Ok(fields(json!({
            "name": agent,
            "role": role,
            "launch_prompt": prompt,
            "etag": etags::of_agent(role, prompt.as_deref()),
            "unread": board.unread(agent),
            "live": board.live.get(agent).map(describe_window),
        })))
    })
}

/// Returns messages of one agent or of the whole team: the newest ones below the id `before`, or the first ones above
/// the id `after`.
pub(super) async fn read(caller: Arc<Caller>, meshwork: &str, agent: Option<&str>, uri: &Uri) -> Result<Answer> {
    let after = number_in_query(uri, "after")?;
    let before = number_in_query(uri, "before")?.unwrap_or(u64::MAX);
    let limit = number_in_query(uri, "limit")?.unwrap_or(messages::DEFAULT_READ_LIMIT);
    if !(1..=MAX_READ_LIMIT).contains(&limit) {
        return Err(Error::invalid("limit", format!("must be 1 to {MAX_READ_LIMIT}")));
    }
    let actor = Actor::in_person(caller, meshwork).await?;
    agent.map_or(Ok(()), |agent| actor.check_may_inspect(agent))?;
    let reader = actor.caller.membership(&actor.meshwork)?;
    let mut page = actor.meshwork.read(|board| {
        let letters = board.letters().filter(|letter| letter.id < before).filter(|letter| match agent {
            Some(agent) => board.involves(letter, agent),
            None => reader.sees_message(&letter.envelope.from, &letter.envelope.to),
        });
        match after {
            Some(after) => Page::of(letters.filter(|letter| letter.id > after), limit as usize, actor.size.bytes),
            None => Page::of(letters.rev(), limit as usize, actor.size.bytes),
        }
    });
    let before = page.last_id().filter(|_| page.more && after.is_none());
    page.letters.sort_by_key(|letter| letter.id);
    let messages = messages::load(&actor.meshwork, &page, 0).await?;
    Ok(fields(json!({"messages": messages, "before": before, "more": page.more.then_some(true)})))
}

/// Sends a message as the agent `from`, or without that field under the caller's own name.
pub(super) async fn send(caller: Arc<Caller>, meshwork: &str, mut body: Fields) -> Result<Answer> {
    let from = body.text("from", 63)?;
    let arguments = Arguments::new(catalog::check_arguments("send", body.rest())?);
    let actor = match from {
        Some(from) => Actor::new(caller, meshwork, Some(&from), None).await?,
        None => Actor::in_person(caller, meshwork).await?,
    };
    tools::call_as_agent(&actor, "send", &arguments, None).await
}

/// Ends the lease of the editor window that currently acts as the agent. The next call from any other window takes the
/// lease.
pub(super) async fn free(caller: Arc<Caller>, meshwork: &str, agent: &str) -> Result<Answer> {
    let actor = Actor::new(caller, meshwork, Some(agent), None).await?;
    let freed = actor.meshwork.change_board(|board, transaction| {
        actor.require_membership(board, transaction)?;
        let lease = board.live.get(agent);
        if let Some(lease) = lease {
            end_lease(agent, lease, transaction);
            // Record the old editor window as dismissed, which bars it from acting as the agent for a while. Otherwise
            // that window would take the agent's lease again before the user has started another editor.
            transaction.put_with_ttl(
                &key::dismissed(agent),
                &lease.value.window,
                actor.caller.shared.editor_lease_duration(),
            );
        }
        Ok(fields(json!({"agent": agent, "taken_from": lease.map(describe_window)})))
    });
    freed.await
}
