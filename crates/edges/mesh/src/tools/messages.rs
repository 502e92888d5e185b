//! Implements the MCP tools `send` and `read`, with which agents exchange messages.

use std::time::Duration;

use futures::future::try_join_all;
use serde_json::json;

use super::{Answer, Arguments, fields};
use crate::actor::Actor;
use crate::board::{Board, Letter, Page};
use crate::error::{Code, Result, check_length};
use crate::limits::MAX_TEXT_BYTES;
use crate::links;
use crate::meshwork::Meshwork;
use crate::records::{EVERYBODY, Message, MessageKind, key};
use crate::room::format_time;
use crate::transaction::Transaction;

pub(crate) const DEFAULT_READ_LIMIT: u64 = 20;
/// Maximum time that a sender waits for its message to be forwarded, if the recipient is in another meshwork that is
/// linked to the sender's.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

/// Splits a recipient, `AGENT` or `MESHWORK/AGENT`, into meshwork and agent. The meshwork is `None` if it is omitted or
/// is the sender's own.
fn split_recipient<'a>(actor: &Actor, to: &'a str) -> (Option<&'a str>, &'a str) {
    let Some((meshwork, agent)) = to.split_once('/') else { return (None, to) };
    (Some(meshwork).filter(|meshwork| *meshwork != actor.meshwork.name()), agent)
}

/// Sends a message by adding the necessary writes to `transaction`, and returns the tool's answer. The answer lacks the
/// message's id, which is known only after the transaction is committed.
pub(super) async fn send(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let (to, text) = (arguments.required("to")?, arguments.required("text")?);
    check_length(Code::MessageTooLong, "text", text, MAX_TEXT_BYTES)?;
    let (other_meshwork, agent) = split_recipient(actor, to);
    let mut message = Message {
        kind: MessageKind::Message,
        from: actor.agent.clone(),
        to: [if other_meshwork.is_some() { to } else { agent }.to_owned()],
        text: text.to_owned(),
        reply_to: arguments.number("reply_to").filter(|id| *id > 0),
        task: None,
    };
    if let Some(name) = other_meshwork {
        actor.caller.require_account()?;
        let target = links::open_linked_meshwork(&actor.meshwork, name).await?;
        links::send(actor, &target, agent, &message, transaction).await?;
        let offline = Vec::from_iter(target.read(|board| is_offline(board, agent)).then_some(to));
        return Ok(fields(json!({"to": [to], "offline": offline, "duplicate": false})));
    }
    actor.meshwork.read(|board| {
        let to: Vec<&String> = if agent == EVERYBODY {
            board.agents.keys().filter(|name| **name != actor.agent).collect()
        } else {
            message.to = [board.recipient(agent)?];
            vec![&message.to[0]]
        };
        board.check_inbox_has_space(&message.to[0])?;
        board.store(&message, None, transaction);
        let offline: Vec<_> = to.iter().filter(|name| is_offline(board, name)).collect();
        Ok(fields(json!({"to": to, "offline": offline, "duplicate": false})))
    })
}

fn is_offline(board: &Board, name: &str) -> bool {
    board.agents.contains_key(name) && !board.live.contains_key(name)
}

/// If the message just sent is addressed to a linked meshwork, delivers it there. If the delivery fails, the linked
/// meshwork fetches the message later.
pub(super) async fn forward(actor: &Actor, arguments: &Arguments) {
    let (Some(name), _) = split_recipient(actor, arguments.text("to").unwrap_or_default()) else { return };
    let own = &actor.meshwork;
    let delivery = async { links::deliver(own.name(), &links::open_linked_meshwork(own, name).await?).await };
    let _ = tokio::time::timeout(FORWARD_TIMEOUT, delivery).await;
}

pub(super) async fn read(actor: &Actor, arguments: &Arguments) -> Result<Answer> {
    let before = arguments.number("before").unwrap_or(u64::MAX);
    let limit = arguments.number("limit").unwrap_or(DEFAULT_READ_LIMIT) as usize;
    let involves = |letter: &Letter, agent: &str| {
        let (from, to) = (&letter.envelope.from, &letter.envelope.to);
        from == agent || to == agent || (to == EVERYBODY && *from == actor.agent)
    };
    let wanted =
        |letter: &&Letter| letter.id < before && arguments.text("agent").is_none_or(|agent| involves(letter, agent));
    let mut page = actor.meshwork.read(|board| {
        let history = board.letters().rev().filter(|letter| board.is_readable_by(letter, &actor.agent));
        Page::of(history.filter(wanted), limit, actor.size.bytes)
    });
    let before = page.last_id().filter(|_| page.more);
    page.letters.reverse();
    Ok(fields(json!({"messages": load(&actor.meshwork, &page, 0).await?, "before": before})))
}

/// Reads the messages that `page` lists. Messages with an id up to `given` were already delivered to the agent, so the
/// result marks them with `again: true`.
pub(crate) async fn load(meshwork: &Meshwork, page: &Page, given: u64) -> Result<Vec<Answer>> {
    let keys: Vec<_> = page.letters.iter().map(|letter| key::message(&letter.name)).collect();
    let messages = try_join_all(keys.iter().map(|key| meshwork.room.get::<Message>(key))).await?;
    // Skip missing messages. Sending a message also deletes old ones, so a concurrent send may just have deleted a
    // message of this page.
    let found = page.letters.iter().zip(messages).filter_map(|(letter, message)| {
        let message = message?;
        let again = (letter.id <= given).then_some(true);
        let mut shown = fields(json!(message.value));
        shown.extend(fields(json!({"id": letter.id, "time": format_time(message.time), "again": again})));
        Some(shown)
    });
    Ok(found.collect())
}
