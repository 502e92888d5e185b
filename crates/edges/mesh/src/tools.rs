//! Runs the MCP tools. A tool does not write data itself, but plans a transaction. This module adds two things to that
//! transaction:
//!
//! - The condition that the calling MCP client is still the one that acts as the agent.
//! - A stored copy of the call's answer (a receipt), so that a resent call takes effect only once.

mod arguments;
mod content;
pub(crate) mod manage;
mod memory;
pub(crate) mod messages;
mod parts;
pub(crate) mod remove;
mod scratchpad;
pub(crate) mod status;
pub(crate) mod tasks;
mod wait;

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::actor::Actor;
use crate::board::Board;
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::instructions;
use crate::receipts::Receipts;
use crate::transaction::{Transaction, to_json};
pub(crate) use arguments::Arguments;
pub(crate) use wait::wait;

/// The fields of a tool's result, without `ok`.
pub(crate) type Answer = Map<String, Value>;

/// Returns the fields of a JSON object that are not null.
pub(crate) fn fields(object: Value) -> Answer {
    let Value::Object(mut fields) = object else { return Answer::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}

/// Truncates `items` so that the list, as JSON, has at most `max_bytes`. Keeps the first item in any case.
pub(crate) fn truncate_to_answer_size_limit<T: Serialize>(items: &mut Vec<T>, max_bytes: usize) {
    let mut bytes = 0;
    let fits = |item: &&T| {
        bytes += to_json(item).len() + 1;
        bytes <= max_bytes
    };
    let count = items.iter().take_while(fits).count();
    items.truncate(count.max(1));
}

/// Runs a tool for a caller that has connected with an account's key, but without naming an agent.
pub(crate) async fn call_tool_without_agent(caller: &Caller, tool: &str, arguments: &Arguments) -> Result<Answer> {
    match tool {
        "whoami" => Ok(fields(json!({"live": false, "account": caller.kind(), "rules": instructions::FOR_ACCOUNT}))),
        "create_meshwork" | "add_agent" | "edit_agent" | "remove_agent" => {
            manage::call(caller, None, tool, arguments).await
        }
        _ => {
            let remedy = "this tool needs an agent; connect with ?mesh=M&agent=A, or run `conclave mesh go AGENT`";
            Err(Error::new(Code::NoSlot, remedy))
        }
    }
}

/// Runs a tool on behalf of an agent or a person. Handles every tool except `wait`.
pub(crate) async fn call_as_agent(
    actor: &Actor,
    tool: &str,
    arguments: &Arguments,
    call_id: Option<&str>,
) -> Result<Answer> {
    let mut answer = match tool {
        "whoami" => status::whoami(actor).await?,
        "take_over" | "send" | "done" | "add_task" | "claim_task" | "remember" | "forget" | "scratchpad_set"
        | "scratchpad_delete" | "edit_task" | "edit_memory" => Box::pin(write(actor, tool, arguments, call_id)).await?,
        _ => Box::pin(run_tool_after_lease_check(actor, tool, arguments, call_id)).await?,
    };
    parts::split_long_texts(actor.size, tool, arguments, &mut answer);
    let unread = actor.meshwork.read(|board| board.unread(&actor.agent));
    if unread > 0 {
        answer.insert("unread".into(), json!(unread));
    }
    Ok(answer)
}

/// Runs a tool that only reads, or that writes outside the meshwork's records. First checks, in a separate
/// transaction, that the calling window may act as the agent.
async fn run_tool_after_lease_check(
    actor: &Actor,
    tool: &str,
    arguments: &Arguments,
    call_id: Option<&str>,
) -> Result<Answer> {
    let turn = actor.calls.turn.lock().await;
    actor
        .meshwork
        .change_board(|board, transaction| actor.require_lease_and_record_activity(board, transaction))
        .await?;
    drop(turn);
    match tool {
        "read" => messages::read(actor, arguments).await,
        "more" => parts::more(actor, arguments).await,
        "status" => status::status(actor, arguments).await,
        "tasks" => tasks::list(actor, arguments).await,
        "files" | "documents" => Box::pin(content::read(actor, tool, arguments)).await,
        "write_file" | "edit_document" | "delete_file" => {
            Box::pin(content::write(actor, tool, arguments, call_id)).await
        }
        "recall" => memory::recall(actor, arguments).await,
        "scratchpad_get" => scratchpad::get(actor, arguments).await,
        _ => manage::call(&actor.caller, Some(actor), tool, arguments).await,
    }
}

/// Runs an MCP tool whose only effect is one commit in the room of the agent's meshwork.
async fn write(actor: &Actor, tool: &str, arguments: &Arguments, call_id: Option<&str>) -> Result<Answer> {
    let meshwork = &actor.meshwork;
    let receipts = Receipts::new(&actor.agent, tool, arguments, call_id);
    let turn = actor.calls.turn.lock().await;
    let team_turn = match tool {
        "add_task" | "claim_task" => Some(meshwork.mirror.turn().await?),
        _ => None,
    };
    let attempt = || async {
        let mut transaction = Transaction::default();
        if tool != "take_over" {
            meshwork.read(|board| actor.require_lease_and_record_activity(board, &mut transaction))?;
        }
        if let Some(answer) = receipts.find(actor, &mut transaction).await? {
            return Ok((Transaction::default(), answer));
        }
        let mut answer = Box::pin(plan(actor, tool, arguments, &mut transaction)).await?;
        meshwork.read(|board| count_towards_hold(actor, board, &mut answer, &mut transaction));
        receipts.store(actor, &answer, tool == "send", &mut transaction);
        Ok((transaction, answer))
    };
    let (mut answer, committed) = meshwork.change(attempt).await?;
    drop((turn, team_turn));
    if tool == "send" {
        answer.extend(committed.posted.map(|id| ("id".to_owned(), json!(id))));
        Box::pin(messages::forward(actor, arguments)).await;
    }
    if matches!(tool, "done" | "edit_task") && arguments.text("task").is_some() {
        Box::pin(tasks::free_waiting_tasks(actor, &mut answer)).await;
    }
    Ok(answer)
}

/// Counts an agent's message as a reply, or restarts the count if a person speaks or a task advances.
fn count_towards_hold(actor: &Actor, board: &Board, answer: &mut Answer, transaction: &mut Transaction) {
    if transaction.advances_task || (actor.is_person() && transaction.writes_to_agents) {
        board.restart_reply_count(transaction);
    } else if transaction.writes_to_agents && board.is_holding() {
        let hint = "messages are held until a person allows them or a task advances; do not send it again, but wait";
        answer.extend(fields(json!({"held": true, "hint": hint})));
    } else if transaction.writes_to_agents {
        board.count_reply(&actor.agent, actor.meshwork.name(), transaction);
    }
}

async fn plan(actor: &Actor, tool: &str, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    match tool {
        "take_over" => status::take_over(actor, transaction),
        "send" => messages::send(actor, arguments, transaction).await,
        "done" => tasks::report(actor, arguments, transaction).await,
        "add_task" => tasks::add(actor, arguments, transaction).await,
        "edit_task" => tasks::edit(actor, arguments, transaction).await,
        "claim_task" => tasks::claim(actor, arguments, transaction).await,
        "remember" => memory::remember(actor, arguments, transaction).await,
        "forget" => memory::forget(actor, arguments, transaction).await,
        "scratchpad_set" => scratchpad::set(actor, arguments, transaction).await,
        "scratchpad_delete" => scratchpad::delete(actor, arguments, transaction).await,
        "edit_memory" => {
            actor.caller.require_account()?;
            memory::remember(actor, arguments, transaction).await
        }
        _ => Err(Error::new(Code::NotFound, format!("there is no tool {tool}"))),
    }
}
