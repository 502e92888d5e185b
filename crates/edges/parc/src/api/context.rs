//! Builds the context, the one reply with everything that a caller may see, and evaluates single expressions.

use serde_json::{Value, json};

use super::request::Query;
use crate::actions::{BUILT_IN, HELP};
use crate::error::{Error, Result};
use crate::json::add_present;
use crate::logs::{Log, Page};
use crate::reader::Reader;
use crate::records::{ACTIONS, Definition, SHARED, key};
use crate::snapshot::Snapshot;
use crate::visit::{ActingAgent, Lane, Visit, job};

pub const SECTIONS: [&str; 5] = ["state", "views", "agents", "actions", "messages"];
const DEFAULT_MESSAGES: usize = 50;
const MAX_MESSAGES: usize = 200;

/// The parts of the context that a request asks for.
pub struct Selection {
    /// Sections, and scopes as `state.SCOPE`.
    parts: Vec<String>,
    messages_after: Option<u64>,
    messages_limit: usize,
}

impl Selection {
    pub fn of(query: &Query) -> Result<Selection> {
        let mut parts = query.words("only").unwrap_or_else(|| SECTIONS.map(str::to_owned).into());
        let logs = query.words("include").into_iter().flatten().filter(|scope| Log::of_scope(scope).is_some());
        parts.extend(logs.map(|scope| format!("state.{scope}")));
        // `state` comes before the scopes that are added to it.
        parts.sort();
        let messages_limit = query.limit("messages_limit", DEFAULT_MESSAGES, MAX_MESSAGES)?;
        Ok(Selection { parts, messages_after: query.number("messages_after")?, messages_limit })
    }
}

pub async fn get(visit: &Visit, query: &Query) -> Result {
    let agent = visit.touch_agent(None).await?;
    build(visit, visit.mirror.snapshot(), agent.as_ref(), Selection::of(query)?).await
}

/// Builds the context from a snapshot, and marks the messages in it as read.
pub async fn build(visit: &Visit, snapshot: Snapshot, agent: Option<&ActingAgent>, selection: Selection) -> Result {
    let Selection { parts, messages_after: after, messages_limit: limit } = selection;
    let id = agent.map(|agent| agent.id.clone());
    let read = job(move |draft, identity| Ok(read_parts(&Reader::of(draft, identity).acting_as(id.clone()), &parts)));
    let mut context = visit.run(snapshot, &read, Lane::Read).await?.result?;
    let Some(last) = context["messages"]["count"].as_u64() else { return Ok(context) };

    let rows = Log::Messages.read(&visit.room, Page { after, limit, last }).await?;
    let seen = match rows.last() {
        Some(row) => Some(row.seq),
        // The room's retention has removed the unread messages.
        None => (limit > 0 && after.unwrap_or(0) < last).then_some(last),
    };
    if let (Some(agent), Some(seen)) = (agent, seen) {
        visit.mark(agent, |presence| presence.seen = presence.seen.max(seen));
    }
    let recent = rows.into_iter().map(|mut row| {
        row.value["seq"] = row.seq.into();
        row.value
    });
    context["messages"]["recent"] = recent.collect();
    if let Some(after) = after {
        context["messages"]["next"] = seen.unwrap_or(after).into();
    }
    Ok(context)
}

fn read_parts(reader: &Reader, parts: &[String]) -> Value {
    let mut context = json!({"self": reader.agent});
    for part in parts {
        match (part.as_str(), part.strip_prefix("state.")) {
            (_, Some(scope)) => context["state"][scope] = reader.json(&["state", scope]).unwrap_or_else(|| json!({})),
            ("actions", _) => context["actions"] = actions(reader),
            (section, _) if SECTIONS.contains(&section) => context[section] = reader.json(&[section]).into(),
            _ => {}
        }
    }
    context
}

fn actions(reader: &Reader) -> Value {
    let mut actions = BUILT_IN.clone();
    for id in reader.draft.names(ACTIONS).into_iter().filter(|id| id == HELP || BUILT_IN.get(id).is_none()) {
        let Some((gates, action)) = reader.action(&id).zip(reader.draft.get::<Definition>(&key(ACTIONS, &id))) else {
            continue;
        };
        let mut shown = Value::clone(&gates);
        shown["description"] = action.description;
        let details = json!({
            "params": action.body["params"],
            "writes": action.body["writes"].as_array().filter(|writes| !writes.is_empty()),
            "scope": (action.scope != SHARED).then_some(&action.scope),
        });
        add_present(&mut shown, details);
        actions[id] = shown;
    }
    actions
}

pub async fn eval(visit: &Visit, request: &Value) -> Result {
    visit.touch_agent(None).await?;
    let text = request["expr"].as_str().filter(|text| !text.is_empty());
    let text = text.ok_or_else(|| Error::new(400, "expr string is required"))?.to_owned();
    let evaluate = job(move |draft, identity| match Reader::of(draft, identity).evaluate(&text) {
        Ok(value) => Ok(json!({"expression": text, "value": value})),
        Err(detail) => Err(Error::cel(detail).with("expression", text.as_str())),
    });
    visit.read(&evaluate).await
}
