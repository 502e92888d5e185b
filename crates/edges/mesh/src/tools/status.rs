//! Implements `whoami`, `take_over` and `status`.

use std::time::Duration;

use futures::future::try_join_all;
use serde_json::{Value, json};

use super::{Answer, Arguments, fields, tasks, truncate_to_answer_size_limit};
use crate::actor::{Actor, add_agent_lease_writes, describe};
use crate::board::Board;
use crate::error::{Code, Error, Result};
use crate::instructions;
use crate::meshwork::Meshwork;
use crate::names::shorten;
use crate::records::key;
use crate::room::format_time;
use crate::transaction::Transaction;

/// An agent counts as working for this long after its last call.
const WORKING_FOR: Duration = Duration::from_secs(10 * 60);
/// Estimated size of one agent's row in the answer of the `status` tool. The estimate assumes short names, and excludes
/// the agent's role and report.
const ROW_BYTES: usize = 160;
/// Size below which roles and reports are not shortened. The list gets further pages instead.
const MIN_TEXT_BYTES: usize = 40;

pub(super) async fn whoami(actor: &Actor) -> Result<Answer> {
    let Actor { meshwork, agent, caller, .. } = actor;
    let prompt = meshwork.room.get::<String>(&key::prompt(agent)).await?;
    meshwork.read(|board| {
        let elsewhere = actor.live_record_of_other_window(board).map(describe);
        let held = tasks::held_by(board, agent);
        Ok(fields(json!({
            "live": actor.check(board).is_ok(),
            "account": caller.kind(),
            "meshwork": meshwork.name(),
            "agent": agent,
            "role": board.agent(agent)?.value.role,
            "launch_prompt": prompt.map(|prompt| prompt.value),
            "elsewhere": elsewhere,
            "rules": instructions::FOR_AGENT,
            "your_tasks": held,
            "hint": held.is_some().then_some(tasks::HOLDING_HINT),
        })))
    })
}

pub(super) fn take_over(actor: &Actor, transaction: &mut Transaction) -> Result<Answer> {
    let window = actor.window.as_ref().ok_or_else(|| Error::new(Code::NoSlot, "only a window can take over"))?;
    actor.meshwork.read(|board| {
        actor.require_membership(board, transaction)?;
        add_agent_lease_writes(&actor.caller.shared, board, &actor.agent, window, transaction);
        transaction.delete(&key::dismissed(&actor.agent));
        Ok(fields(json!({"taken_from": actor.live_record_of_other_window(board).map(describe)})))
    })
}

/// Returns the answer of the `status` tool: a page of the meshwork's agents, its people, and the state of each link.
pub(crate) async fn status(actor: &Actor, arguments: &Arguments) -> Result<Answer> {
    let (meshwork, hides_links) = (&actor.meshwork, actor.caller.is_guest() || actor.caller.is_spectator);
    let you = actor.window.is_some().then_some(actor.agent.as_str());
    let (mut answer, links) = meshwork.read(|board| {
        // In a large meshwork, shorten each agent's role and report, so that more rows fit into the answer.
        let share = actor.size.bytes / (board.agents.len() + board.people.len()).max(1);
        let text_bytes = (share.saturating_sub(ROW_BYTES) / 2).max(MIN_TEXT_BYTES);
        let first = arguments.text("page").unwrap_or_default();
        let names: Vec<_> = board.agents.keys().filter(|name| name.as_str() >= first).collect();
        let mut agents: Vec<_> = names.iter().map(|name| row(board, name, you, text_bytes)).collect();
        truncate_to_answer_size_limit(&mut agents, actor.size.bytes);
        let people =
            board.people_and_roles().map(|(name, role)| json!({"name": name, "role": shorten(role, text_bytes)}));
        let answer = json!({
            "meshwork": meshwork.name(),
            "agents": agents,
            "people": Vec::from_iter(people),
            "more": Some(names.len() - agents.len()).filter(|more| *more > 0),
            "next_page": names.get(agents.len()),
            "held": board.describe_hold(),
        });
        (fields(answer), Vec::from_iter(board.links.keys().filter(|_| !hides_links).cloned()))
    });
    let states = try_join_all(links.iter().map(|target| link_state(meshwork, target))).await?;
    let link = |(target, state)| json!({"meshwork": target, "state": state});
    let links = (!hides_links).then(|| links.iter().zip(states).map(link).collect::<Vec<Value>>());
    answer.extend(fields(json!({"links": links})));
    Ok(answer)
}

/// Returns `linked` if the meshwork `target` has also requested a link to this meshwork, and otherwise `pending`.
pub(super) async fn link_state(meshwork: &Meshwork, target: &str) -> Result<&'static str> {
    let id = meshwork.identity()?.id;
    match meshwork.room.sibling(target).get::<String>(&key::link(meshwork.name())).await.map_err(Error::from) {
        Ok(Some(link)) if link.value == id => Ok("linked"),
        Err(error) if error.code != Code::MeshworkUnknown => Err(error),
        _ => Ok("pending"),
    }
}

fn row(board: &Board, name: &str, you: Option<&str>, text_bytes: usize) -> Answer {
    fields(json!({
        "name": name,
        "role": board.agents.get(name).map(|agent| shorten(&agent.value.role, text_bytes)),
        "status": status_of(board, name),
        "doing": board.reports.get(name).map(|report| shorten(&report.value, text_bytes)),
        "seen": last_seen(board, name),
        "client": board.live.get(name).map(|live| &live.value.client),
        "you": (you == Some(name)).then_some(true),
    }))
}

/// Returns the time of the agent's last recorded sign of life.
pub(crate) fn last_seen(board: &Board, agent: &str) -> Option<String> {
    let times = [
        board.live.get(agent).map(|record| record.time),
        board.activity.get(agent).map(|record| record.time),
        board.inboxes.get(agent).map(|record| record.time),
    ];
    times.into_iter().flatten().max_by_key(|time| time.seconds).map(format_time)
}

pub(crate) fn status_of(board: &Board, agent: &str) -> &'static str {
    let Some(live) = board.live.get(agent) else { return "offline" };
    let window = &live.value.window;
    if board.waits.get(agent).is_some_and(|wait| wait.value.window == *window) {
        return "waiting";
    }
    let has_waited = board.inboxes.get(agent).is_some_and(|inbox| inbox.value.window == *window);
    match board.activity.get(agent).filter(|activity| activity.value == *window) {
        Some(activity) if activity.age() < WORKING_FOR => "working",
        None if !has_waited => "online",
        _ => "idle",
    }
}
