//! Lets agents join, and changes and removes them.

use std::sync::Arc;

use conclave_types::ParticipantName;
use serde_json::{Value, json};
use uuid::Uuid;

use super::rooms::meta_of;
use crate::actions::definitions::{checked_expression, publish, register_view};
use crate::actions::state;
use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::identity::{ALL_SCOPES, Holder, Identity, Role, issue};
use crate::json::{self, member, short_text};
use crate::limits::{MAX_NAME_BYTES, MAX_WRITES};
use crate::presence::Presence;
use crate::reader::SELF;
use crate::records::{ACTIONS, AGENTS, Agent, Definition, PRESENCE, VIEWS, is_public, key, scope_folder};
use crate::visit::{Job, REPLACED_KEY, Visit, job};

/// Maximum length of an agent's name and role.
const MAX_LABEL_BYTES: usize = 1 << 10;
const MAX_GRANTS: usize = 256;

pub async fn join(visit: Visit, request: Value) -> Result {
    let id = id_of(&request)?.unwrap_or_else(|| Uuid::new_v4().to_string());
    let request = Arc::new(request);
    let with_key = |number: u64| -> Job {
        let (id, request) = (id.clone(), request.clone());
        job(move |draft, identity| admit(draft, identity, &id, number, &request))
    };
    // A trial run, so that a refused request creates no key.
    visit.read(&with_key(u64::MAX)).await?;
    let token = issue(&visit.room, Holder::Agent(&id)).await?;
    let mut reply = visit.change_keys(&with_key(token.number), &[token.number]).await?;
    reply["token"] = token.text.into();
    Ok(reply)
}

fn admit(draft: &Arc<Draft>, identity: &Identity, id: &str, number: u64, request: &Value) -> Result {
    let agent = Agent { enabled: checked_expression(draft, request, "enabled")?, ..new_agent(draft, number, request)? };
    let old: Option<Agent> = draft.get(&key(AGENTS, id));
    match (&old, &identity.role) {
        (None, Role::Viewer) => identity.require_writer()?,
        (Some(_), Role::Anonymous) => return Err(exists(id)),
        (Some(_), role) if *role != Role::Owner && identity.agent() != Some(id) => {
            return Err(Error::invalid_token()
                .message("joining again needs the agent's own token, or the room token")
                .with("agent", id));
        }
        // A later join has overtaken this one.
        (Some(old), _) if old.key > number => return Err(exists(id)),
        _ => {}
    }
    draft.put(&key(AGENTS, id), &agent)?;
    write_state(draft, id, request)?;

    let joined = Identity { role: Role::Agent { id: id.into(), grants: Vec::new() }, ..identity.clone() };
    let views = json::list(request, "views")?;
    if views.len() > MAX_WRITES {
        return Err(Error::too_large("views", MAX_WRITES, "items"));
    }
    let mut skipped = Vec::new();
    for view in views {
        let view = json!({"id": view["id"], "expr": view["expr"], "description": view["description"]});
        if let Err(refusal) = register_view(draft, &joined, &view) {
            skipped.push(refusal.with("id", view["id"].clone()).body);
        }
    }
    let mut reply = row(draft, &identity.room_id, id, &agent);
    let skipped = (!skipped.is_empty()).then_some(skipped);
    json::add_present(&mut reply, json!({"skipped_views": skipped, REPLACED_KEY: old.map(|old| old.key)}));
    Ok(reply)
}

fn write_state(draft: &Draft, id: &str, request: &Value) -> Result<()> {
    let Some(entries) = member(request, "state") else { return Ok(()) };
    let public_keys = json::list(request, "public_keys")?;
    for (name, value) in entries.as_object().ok_or_else(|| Error::invalid("state", "must be an object"))? {
        let write = json!({"key": name, "value": value});
        state::require_key(&write, "key is required")?;
        state::write(draft, id.into(), &write)?;
        if public_keys.iter().any(|public| public == name) {
            publish(draft, id, name)?;
        }
    }
    Ok(())
}

pub async fn update(visit: &Visit, id: String, request: Value) -> Result {
    let update = job(move |draft, identity| {
        identity.require_admin()?;
        if ["grants", "role", "name", "meta"].iter().all(|field| request.get(field).is_none()) {
            return Err(Error::new(400, "no fields to update"));
        }
        let mut agent = find(draft, &id)?;
        agent.name = short_text(&request, "name", MAX_LABEL_BYTES)?.unwrap_or(agent.name);
        agent.role = short_text(&request, "role", MAX_LABEL_BYTES)?.unwrap_or(agent.role);
        if request.get("meta").is_some() {
            agent.meta = meta_of(&request)?;
        }
        if request.get("grants").is_some() {
            agent.grants = grants_of(&request)?;
        }
        draft.put(&key(AGENTS, &id), &agent)?;
        Ok(row(draft, &identity.room_id, &id, &agent))
    });
    Ok(visit.change(&update).await?.0)
}

/// Removes an agent with its entries, actions and views. The agent goes last, so the next owner of its id inherits
/// nothing.
pub async fn delete(visit: Visit, id: String) -> Result {
    let delete_some = job(move |draft, identity| {
        if identity.agent() != Some(&id) {
            identity.require_admin()?;
        }
        let agent = find(draft, &id)?;
        let keys_in = |folder: &str| draft.names(folder).iter().map(|name| key(folder, name)).collect::<Vec<_>>();
        let is_owned = |key: &String| draft.get::<Definition>(key).is_some_and(|definition| definition.scope == id);
        let mut keys = keys_in(&scope_folder(&id));
        keys.extend([ACTIONS, VIEWS].into_iter().flat_map(keys_in).filter(is_owned));
        keys.extend([key(PRESENCE, &id), key(AGENTS, &id)]);
        keys.iter().take(MAX_WRITES).for_each(|key| draft.delete(key));
        Ok(if keys.len() > MAX_WRITES {
            Value::Null
        } else {
            json!({"deleted": true, "id": id, REPLACED_KEY: agent.key})
        })
    });
    loop {
        let reply = visit.change_keys(&delete_some, &[]).await?;
        if !reply.is_null() {
            return Ok(reply);
        }
    }
}

/// Reads an agent's id. The id names a scope and a grant, so it must not name a public scope or all scopes.
pub fn id_of(request: &Value) -> Result<Option<String>> {
    match json::name(request, "id")? {
        Some(id) if is_public(&id) || id == ALL_SCOPES || id == SELF || id.parse::<ParticipantName>().is_err() => {
            Err(Error::invalid("id", "must not begin with _, be * or self, or contain / or control characters")
                .with("id", id))
        }
        id => Ok(id),
    }
}

pub fn new_agent(draft: &Draft, key: u64, request: &Value) -> Result<Agent> {
    Ok(Agent {
        key,
        name: short_text(request, "name", MAX_LABEL_BYTES)?.unwrap_or_else(|| "anonymous".into()),
        role: short_text(request, "role", MAX_LABEL_BYTES)?.unwrap_or_else(|| "agent".into()),
        meta: meta_of(request)?,
        joined_at: draft.now,
        grants: Vec::new(),
        enabled: None,
    })
}

pub fn grants_of(request: &Value) -> Result<Vec<String>> {
    let scope = |grant: &Value| grant.as_str().filter(|scope| scope.len() <= MAX_NAME_BYTES).map(str::to_owned);
    let grants: Option<Vec<_>> = json::list(request, "grants")?.iter().map(scope).collect();
    let rule = format!("must list at most {MAX_GRANTS} scopes of at most {MAX_NAME_BYTES} bytes");
    grants.filter(|grants| grants.len() <= MAX_GRANTS).ok_or_else(|| Error::invalid("grants", &rule))
}

pub fn row(draft: &Draft, room_id: &str, id: &str, agent: &Agent) -> Value {
    let presence = Presence::of(draft, id, agent);
    let (status, waiting_on) = presence.shown(draft);
    json!({
        "id": id,
        "room_id": room_id,
        "name": agent.name,
        "role": agent.role,
        "joined_at": agent.joined_at.plain(),
        "meta": agent.meta,
        "last_heartbeat": presence.heartbeat.plain(),
        "status": status,
        "waiting_on": waiting_on,
        "grants": json!(agent.grants).to_string(),
        "last_seen_seq": presence.seen,
        "enabled_expr": agent.enabled,
    })
}

pub fn exists(id: &str) -> Error {
    Error::new(409, "agent_exists").message("the id is taken; send its token to join again").with("agent", id)
}

fn find(draft: &Draft, id: &str) -> Result<Agent> {
    draft.get(&key(AGENTS, id)).ok_or_else(|| Error::new(404, "agent not found"))
}
