//! Lists a room as rows with versions and timers, for dashboards and for copying.

use std::sync::Arc;

use serde_json::{Value, json};

use super::agents;
use super::request::Query;
use crate::actions::BUILT_IN;
use crate::actions::definitions::{Kind, describe};
use crate::actions::state::Row;
use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::identity::{Identity, Role};
use crate::limits::MAX_NAME_BYTES;
use crate::logs::{Log, Page};
use crate::reader::Reader;
use crate::records::{AGENTS, Agent, Definition, STATE, is_public, key, unescape};
use crate::timer::add_columns;
use crate::visit::{Visit, job};

const DEFAULT_ROWS: usize = 500;
const MAX_LOG_ROWS: usize = 2_000;
/// Steps after which a page of state ends early.
const MAX_STATE_PAGE_STEPS: usize = 500_000;

pub async fn poll(visit: &Visit, query: Query) -> Result {
    let asked = query.clone();
    let mut reply = visit.read(&job(move |draft, identity| read_records(draft, identity, &asked))).await?;
    for log in Log::ALL.into_iter().filter(|log| wants(&query, log.section())) {
        let section = log.section();
        let after = query.number(&format!("{section}_after"))?.or((!query.is_set("latest")).then_some(0));
        let limit = query.limit(&format!("{section}_limit"), DEFAULT_ROWS, MAX_LOG_ROWS)?;
        let last = reply["last"][section].as_u64().unwrap_or(0);
        let rows = log.read(&visit.room, Page { after, limit, last }).await?;
        reply["next"][section] = rows.last().map(|row| row.seq).filter(|seq| *seq < last).into();
        let rows = rows.into_iter().map(|row| {
            json!({
                "room_id": reply["room_id"],
                "scope": log.scope(),
                "key": row.seq.to_string(),
                "sort_key": row.seq,
                "value": row.value,
                "version": 1,
                "updated_at": row.time.plain(),
            })
        });
        reply[section] = rows.collect();
    }
    Ok(reply)
}

fn wants(query: &Query, section: &str) -> bool {
    query.words("only").is_none_or(|words| words.iter().any(|word| word == section))
}

/// Returns the identity whose view the caller asks for. Looking is not a heartbeat of that agent.
fn viewer(draft: &Draft, caller: &Identity, query: &Query) -> Result<Identity> {
    let Some(id) = query.text("view_as") else { return Ok(caller.clone()) };
    caller.acting_as(Some(id))?;
    let agent = if id.len() <= MAX_NAME_BYTES { draft.get::<Agent>(&key(AGENTS, id)) } else { None };
    let grants = agent.ok_or_else(|| Error::new(404, "agent not found"))?.grants;
    Ok(Identity { room_id: caller.room_id.clone(), role: Role::Agent { id: id.to_owned(), grants } })
}

fn describe_caller(caller: &Identity) -> Value {
    let role = match caller.role {
        Role::Anonymous => "anonymous",
        Role::Viewer => "viewer",
        Role::Owner => "owner",
        Role::Agent { .. } => "agent",
    };
    json!({"role": role, "agent": caller.agent(), "built_in": *BUILT_IN})
}

fn read_records(draft: &Arc<Draft>, caller: &Identity, query: &Query) -> Result {
    let identity = &viewer(draft, caller, query)?;
    let lister = Lister { reader: Reader::of(draft, identity), identity, with_hidden: query.is_set("hidden") };
    if lister.with_hidden && !identity.sees_all() {
        identity.require_admin()?;
    }
    let last = Value::from_iter(Log::ALL.map(|log| (log.section(), draft.count(log.counter()))));
    let mut reply = json!({"room_id": identity.room_id, "last": last, "next": {}});
    if query.is_set("caller") {
        reply["caller"] = describe_caller(caller);
    }
    if wants(query, "state") {
        let (rows, next) = lister.state(query.text("state_after").unwrap_or_default());
        reply["state"] = rows.into();
        reply["next"]["state"] = next.into();
    }
    if wants(query, "agents") {
        reply["agents"] = lister.agents();
    }
    for (section, kind) in [("actions", Kind::Action), ("views", Kind::View)] {
        if wants(query, section) {
            reply[section] = lister.definitions(kind);
        }
    }
    Ok(reply)
}

struct Lister<'a> {
    reader: Reader,
    identity: &'a Identity,
    /// True to list also what a timer or `enabled` hides.
    with_hidden: bool,
}

impl Lister<'_> {
    /// Returns one page, and the cursor of the next. A cursor names a row that the caller has seen.
    fn state(&self, after: &str) -> (Vec<Value>, Option<String>) {
        let draft = &self.reader.draft;
        let mut rows = Vec::new();
        let mut last_listed = None;
        let mut next = None;
        let mut key = format!("{STATE}{after}");
        while let Some(found) = draft.first_key(STATE, key + "\0") {
            key = found;
            if rows.len() == DEFAULT_ROWS || !rows.is_empty() && draft.meter.spent() > MAX_STATE_PAGE_STEPS {
                next = last_listed;
                break;
            }
            if let Some(row) = self.state_row(&key) {
                rows.push(row);
                last_listed = Some(key[STATE.len()..].to_owned());
            }
        }
        rows.sort_by_key(|row| row.entry.sort_key);
        (rows.into_iter().map(|row| row.into_json(draft, &self.identity.room_id)).collect(), next)
    }

    fn state_row(&self, key: &str) -> Option<Row> {
        let (scope, name) = key[STATE.len()..].split_once('/')?;
        let [scope, name] = [scope, name].map(unescape);
        let may_read =
            is_public(&scope) || self.identity.sees_all() || self.identity.grants().contains(&scope.as_str());
        if !may_read || !self.with_hidden && self.reader.entry(&scope, &name).is_none() {
            return None;
        }
        Some(Row { scope, name, entry: self.reader.draft.get(key)? })
    }

    fn agents(&self) -> Value {
        let draft = &self.reader.draft;
        let read = |id: String| draft.get::<Agent>(&key(AGENTS, &id)).map(|agent| (id, agent));
        let mut all: Vec<_> = draft.names(AGENTS).into_iter().filter_map(read).collect();
        all.sort_by_key(|(_, agent)| agent.key);
        all.iter().map(|(id, agent)| agents::row(draft, &self.identity.room_id, id, agent)).collect()
    }

    fn definitions(&self, kind: Kind) -> Value {
        let draft = &self.reader.draft;
        let mut rows = Vec::new();
        for id in draft.names(kind.folder()) {
            let (field, value) = match kind {
                Kind::Action => ("available", self.reader.action(&id).map(|gates| gates["available"].clone())),
                Kind::View => ("value", self.reader.view(&id).map(Arc::unwrap_or_clone)),
            };
            if (value.is_some() || self.with_hidden)
                && let Some(definition) = draft.get::<Definition>(&key(kind.folder(), &id))
            {
                let created_at = definition.created_at;
                let timer = definition.timer.clone();
                let mut row = describe(&id, definition, &self.identity.room_id);
                row[field] = value.into();
                if timer.is_some() {
                    add_columns(&mut row, draft, timer.as_ref());
                }
                rows.push((created_at, row));
            }
        }
        rows.sort_by_key(|(created_at, _)| *created_at);
        rows.into_iter().map(|(_, row)| row).collect()
    }
}
