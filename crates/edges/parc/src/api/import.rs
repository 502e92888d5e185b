//! Stores rows in the form of a poll, in one commit, without ticks, messages or audit rows of its own.
//!
//! Expressions are not checked: one that is broken on the other server must not keep the room from moving.

use std::sync::Arc;

use serde_json::{Value, json};

use super::agents;
use crate::actions::MAX_STATUS_BYTES;
use crate::actions::definitions::Kind;
use crate::actions::state::{self, Row};
use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::identity::{Holder, discard, issue};
use crate::json::{self, list, member, short_text, text};
use crate::limits::MAX_WRITES;
use crate::logs::Log;
use crate::presence::Presence;
use crate::records::{AGENTS, APPENDS, Agent, Definition, Entry, PRESENCE, SHARED, key};
use crate::time::Time;
use crate::timer::{End, Timer};
use crate::visit::{Job, Visit, job};

pub async fn import(visit: Visit, request: Value) -> Result {
    let request = Arc::new(request);
    let with_keys = |keys: Vec<u64>| -> Job {
        let request = request.clone();
        job(move |draft, identity| {
            identity.require_admin().and_then(|()| store(draft, &request, &keys)).map(Into::into)
        })
    };
    // A trial run, so that a refused request creates no keys.
    visit.read(&with_keys(vec![0; MAX_WRITES])).await?;
    let mut keys = Vec::new();
    let mut tokens = json!({});
    for row in list(&request, "agents")? {
        let id = required_id(agents::id_of(row)?)?;
        match issue(&visit.room, Holder::Agent(&id)).await {
            Ok(token) => {
                keys.push(token.number);
                tokens[id] = token.text.into();
            }
            Err(error) => {
                for number in keys {
                    discard(&visit.room, number).await;
                }
                return Err(error);
            }
        }
    }
    visit.change_keys(&with_keys(keys.clone()), &keys).await?;
    Ok(json!({"ok": true, "tokens": tokens}))
}

fn store(draft: &Draft, request: &Value, keys: &[u64]) -> Result<()> {
    for (row, number) in list(request, "agents")?.iter().zip(keys) {
        store_agent(draft, row, *number)?;
    }
    list(request, "state")?.iter().try_for_each(|row| store_entry(draft, row))?;
    list(request, "actions")?.iter().try_for_each(|row| store_definition(draft, Kind::Action, row))?;
    list(request, "views")?.iter().try_for_each(|row| store_definition(draft, Kind::View, row))?;
    for log in Log::ALL {
        for row in list(request, log.section())? {
            let value = if row["value"].is_object() { row["value"].clone() } else { json!({"body": row["value"]}) };
            log.append(draft, value, time(row, "updated_at").unwrap_or(draft.now))?;
        }
    }
    Ok(())
}

fn store_agent(draft: &Draft, row: &Value, number: u64) -> Result<()> {
    let id = required_id(agents::id_of(row)?)?;
    if draft.get::<Agent>(&key(AGENTS, &id)).is_some() {
        return Err(agents::exists(&id));
    }
    let [meta, grants] = ["meta", "grants"].map(|field| embedded(row, field));
    let request = json!({"name": row["name"], "role": row["role"], "meta": meta?, "grants": grants?});
    let agent = Agent {
        joined_at: time(row, "joined_at").unwrap_or(draft.now),
        grants: agents::grants_of(&request)?,
        enabled: text(row, "enabled_expr")?,
        ..agents::new_agent(draft, number, &request)?
    };
    let heartbeat = time(row, "last_heartbeat").unwrap_or(agent.joined_at).min(draft.now);
    let mut presence =
        Presence { key: number, heartbeat, seen: row["last_seen_seq"].as_u64().unwrap_or(0), status: None };
    if let Some(status) = short_text(row, "status", MAX_STATUS_BYTES)?.filter(|_| row["waiting_on"].is_null()) {
        presence.set_status(heartbeat, &status, None);
    }
    draft.put(&key(AGENTS, &id), &agent)?;
    draft.put(&key(PRESENCE, &id), &presence)
}

fn store_entry(draft: &Draft, row: &Value) -> Result<()> {
    let (scope, name) = state::place(row)?;
    state::refuse_reserved(&scope)?;
    let entry = Entry {
        value: row["value"].clone(),
        version: version(row),
        updated_at: time(row, "updated_at").unwrap_or(draft.now),
        sort_key: row["sort_key"].as_u64(),
        enabled: text(row, "enabled_expr")?,
        timer: timer(draft, row, &embedded(row, "timer_json")?)?,
    };
    let appends = key(APPENDS, &scope);
    if let Some(number) = entry.sort_key.filter(|number| *number > draft.count(&appends)) {
        draft.put(&appends, &number)?;
    }
    Row { scope, name, entry }.store(draft)
}

fn store_definition(draft: &Draft, kind: Kind, row: &Value) -> Result<()> {
    let id = required_id(kind.id(row)?)?;
    let scope = json::name(row, "scope")?.unwrap_or_else(|| SHARED.into());
    // The original server lists only live rows, without their timers' state. A timer that enables has then run out.
    let has_run_out = member(row, "timer_effect").is_none() && row["timer"]["effect"] == "enable";
    let definition = Definition {
        version: version(row),
        created_at: time(row, "created_at").unwrap_or(draft.now),
        registered_by: text(row, "registered_by")?,
        enabled: text(row, "enabled")?,
        timer: if has_run_out { None } else { timer(draft, row, &row["timer"])? },
        ..kind.define(draft, row, scope, None)
    };
    draft.put(&key(kind.folder(), &id), &definition)
}

/// Continues a timer where the row says that it is.
fn timer(draft: &Draft, row: &Value, settings: &Value) -> Result<Option<Timer>> {
    if settings.is_null() {
        return Ok(None);
    }
    let mut timer = Timer::start(draft, settings)?;
    timer.started_at = time(row, "timer_started_at").unwrap_or(timer.started_at);
    match &mut timer.end {
        End::At(end) => *end = time(row, "timer_expires_at").unwrap_or(*end),
        End::Count(counter, end) => {
            *end = row["timer_ticks_left"].as_u64().map_or(*end, |left| draft.count(counter).saturating_add(left));
        }
    }
    Ok(Some(timer))
}

/// Reads a member that holds JSON as text.
fn embedded(row: &Value, field: &str) -> Result {
    let value = match &row[field] {
        Value::String(text) => serde_json::from_str(text).map_err(|_| Error::invalid(field, "must be JSON as text"))?,
        value => value.clone(),
    };
    json::check_depth(field, &value).map(|()| value)
}

fn time(row: &Value, field: &str) -> Option<Time> {
    row[field].as_str().and_then(Time::parse)
}

fn version(row: &Value) -> u64 {
    row["version"].as_u64().unwrap_or(1).max(1)
}

fn required_id(id: Option<String>) -> Result<String> {
    id.ok_or_else(|| Error::new(400, "id is required"))
}
