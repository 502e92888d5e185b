//! Writes, renews and deletes entries.

use std::sync::Arc;

use conclave_edge::to_json;
use serde_json::{Number, Value, json};

use super::Invocation;
use super::definitions::{checked_expression, publish, unpublish};
use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::identity::Identity;
use crate::json::{self, check_depth, is_truthy, member, short_text};
use crate::limits::{MAX_BATCH_WRITES, MAX_KEY_BYTES};
use crate::reader::{Reader, SELF};
use crate::records::{APPENDS, Entry, SHARED, entry_key, is_public, key};
use crate::timer::{self, Phase, Timer};

/// The scopes that no request writes, because their names stand for something else.
const RESERVED_SCOPES: [&str; 6] = ["_messages", "_audit", "_actions", "_views", "_agents", SELF];

/// An entry with its place.
pub struct Row {
    pub scope: String,
    pub name: String,
    pub entry: Entry,
}

impl Row {
    pub fn store(&self, draft: &Draft) -> Result<()> {
        check_depth("value", &self.entry.value)?;
        let ttl = self.entry.timer.as_ref().and_then(|timer| timer.ttl(draft.now));
        draft.put_encoded(&entry_key(&self.scope, &self.name), to_json(&self.entry), ttl)
    }

    pub fn into_json(self, draft: &Draft, room_id: &str) -> Value {
        let mut row = json!({
            "room_id": room_id,
            "scope": self.scope,
            "key": self.name,
            "sort_key": self.entry.sort_key,
            "version": self.entry.version,
            "updated_at": self.entry.updated_at.plain(),
            "enabled_expr": self.entry.enabled,
        });
        row["value"] = self.entry.value;
        timer::add_columns(&mut row, draft, self.entry.timer.as_ref());
        row
    }
}

pub fn set(draft: &Arc<Draft>, identity: &Identity, invocation: &Invocation) -> Result {
    require_key(&invocation.params, "key is required (or use append: true)")?;
    Ok(set_all(draft, identity, invocation, std::slice::from_ref(&*invocation.params))?.swap_remove(0))
}

pub fn set_batch(draft: &Arc<Draft>, identity: &Identity, invocation: &Invocation) -> Result {
    let requests = invocation.params["writes"].as_array().filter(|writes| !writes.is_empty());
    let requests = requests.ok_or_else(|| Error::new(400, "writes array is required"))?;
    if requests.len() > MAX_BATCH_WRITES {
        return Err(Error::new(400, &format!("max {MAX_BATCH_WRITES} writes per batch")));
    }
    for request in requests {
        require_key(request, "each write needs a key (or use append: true)")?;
        if member(request, "if").is_some() {
            return Err(Error::invalid("writes[].if", "is not evaluated; put one condition beside writes"));
        }
    }
    Ok(json!({"ok": true, "count": requests.len(), "state": set_all(draft, identity, invocation, requests)?}))
}

fn set_all(draft: &Arc<Draft>, identity: &Identity, invocation: &Invocation, requests: &[Value]) -> Result<Vec<Value>> {
    let mut scopes = Vec::new();
    for request in requests {
        let scope = json::name(request, "scope")?.unwrap_or_else(|| identity.default_scope().into());
        identity.require_grant(&scope)?;
        scopes.push(scope);
    }
    check_condition(&Reader::of(draft, identity).acting_as(invocation.agent.clone()), &invocation.params)?;
    let mut rows = Vec::new();
    for (scope, request) in scopes.into_iter().zip(requests) {
        check_version(draft, identity, &scope, request)?;
        let row = write(draft, scope, request)?;
        match request["public"].as_bool().filter(|_| !is_public(&row.scope)) {
            Some(true) => publish(draft, &row.scope, &row.name)?,
            Some(false) => unpublish(draft, &row.scope, &row.name),
            None => {}
        }
        rows.push(row);
    }
    rows.iter().try_for_each(|row| timer::tick(draft, &row.scope, &row.name))?;
    Ok(rows.into_iter().map(|row| row.into_json(draft, &identity.room_id)).collect())
}

pub fn delete(draft: &Draft, identity: &Identity, params: &Value) -> Result {
    let (scope, name) = place(params)?;
    identity.require_grant(&scope)?;
    refuse_reserved(&scope)?;
    draft.delete(&entry_key(&scope, &name));
    Ok(json!({"deleted": true}))
}

pub fn renew(draft: &Draft, identity: &Identity, params: &Value) -> Result {
    let (scope, name) = place(params)?;
    if !is_public(&scope) {
        // The reply shows the value.
        identity.require_grant(&scope)?;
    }
    let entry: Entry = draft.get(&entry_key(&scope, &name)).ok_or_else(|| Error::new(404, "not found"))?;
    let timer = entry.timer.as_ref().filter(|timer| member(&timer.settings, "ms").is_some());
    let timer = Timer::start(draft, &timer.ok_or_else(|| Error::new(400, "no wall-clock timer to renew"))?.settings)?;
    let row = Row { scope, name, entry: Entry { timer: Some(timer), ..entry } };
    row.store(draft)?;
    Ok(row.into_json(draft, &identity.room_id))
}

/// Applies one write, to a new numbered entry if it has no key. Checks no authority, and counts no tick.
pub fn write(draft: &Draft, scope: String, request: &Value) -> Result<Row> {
    refuse_reserved(&scope)?;
    let mut enabled = checked_expression(draft, request, "enabled")?;
    let mut timer = Timer::of(draft, request)?;
    let (name, number) = match key_of(request)? {
        Some(name) => (name, None),
        None => next_number(draft, &scope).map(|number| (number.to_string(), Some(number)))?,
    };
    let stored: Option<Entry> = draft.get(&entry_key(&scope, &name));
    let version = stored.as_ref().map_or(0, |stored| stored.version).saturating_add(1);
    let old = stored.filter(|stored| !has_expired(draft, stored)).unwrap_or_default();

    let value = if let Some(change) = member(request, "merge") {
        merged(old.value, change)?
    } else if let Some(amount) = amount(request)? {
        // A counter keeps its window.
        timer = timer.or(old.timer);
        enabled = enabled.or(old.enabled);
        sum(&old.value, &amount)?
    } else if request["append"] == true && number.is_none() {
        pushed(old.value, request.get("value").ok_or_else(|| Error::new(400, "value is required for array append"))?)
    } else {
        request.get("value").cloned().ok_or_else(|| Error::new(400, "value is required (or use merge or increment)"))?
    };
    let entry = Entry { value, version, updated_at: draft.now, sort_key: number.or(old.sort_key), enabled, timer };
    let row = Row { scope, name, entry };
    row.store(draft).map(|()| row)
}

pub fn require_key(request: &Value, error: &str) -> Result<()> {
    if key_of(request)?.is_some() || request["append"] == true { Ok(()) } else { Err(Error::new(400, error)) }
}

/// Reads `scope` and `key`.
pub fn place(request: &Value) -> Result<(String, String)> {
    let name = key_of(request)?.ok_or_else(|| Error::new(400, "key is required"))?;
    Ok((json::name(request, "scope")?.unwrap_or_else(|| SHARED.into()), name))
}

pub fn refuse_reserved(scope: &str) -> Result<()> {
    if RESERVED_SCOPES.contains(&scope) {
        return Err(Error::new(403, "scope_denied").message(format!("the scope {scope:?} is reserved; choose another")));
    }
    Ok(())
}

fn key_of(request: &Value) -> Result<Option<String>> {
    short_text(request, "key", MAX_KEY_BYTES)
}

fn has_expired(draft: &Draft, entry: &Entry) -> bool {
    timer::phase(draft, entry.timer.as_ref()) == Phase::Expired
}

fn check_condition(reader: &Reader, params: &Value) -> Result<()> {
    let Some(condition) = member(params, "if").filter(|condition| **condition != "") else { return Ok(()) };
    let condition = condition.as_str().ok_or_else(|| Error::new(400, "if must be a CEL expression string"))?;
    let refusal = match reader.evaluate(condition) {
        Ok(value) if is_truthy(&value) => return Ok(()),
        Ok(value) => Error::new(409, "precondition_failed").with("evaluated", value),
        Err(detail) => Error::cel(detail),
    };
    Err(refusal.with("expression", condition))
}

fn check_version(draft: &Draft, identity: &Identity, scope: &str, request: &Value) -> Result<()> {
    let Some(expected) = member(request, "if_version") else { return Ok(()) };
    let expected = numeric(expected).and_then(|number| number.as_u64());
    let expected = expected.ok_or_else(|| Error::invalid("if_version", "must be a whole number, 0 or more"))?;
    let name = key_of(request)?.unwrap_or_default();
    match draft.get::<Entry>(&entry_key(scope, &name)) {
        None if expected == 0 => Ok(()),
        None => Err(Error::new(404, "not_found").message("there is no such entry; if_version 0 creates it")),
        Some(entry) if entry.version == expected || expected == 0 && has_expired(draft, &entry) => Ok(()),
        Some(mut entry) => {
            // In this one reply, the protocol has the value as text.
            if !entry.value.is_string() {
                entry.value = entry.value.to_string().into();
            }
            let current = Row { scope: scope.into(), name, entry }.into_json(draft, &identity.room_id);
            Err(Error::new(409, "version_conflict").with("expected_version", expected).with("current", current))
        }
    }
}

/// Takes the scope's next number that no entry has as its key.
fn next_number(draft: &Draft, scope: &str) -> Result<u64> {
    loop {
        let number = draft.count_up(&key(APPENDS, scope))?;
        if draft.get::<Entry>(&entry_key(scope, &number.to_string())).is_none() {
            return Ok(number);
        }
    }
}

fn merged(mut value: Value, change: &Value) -> Result {
    if !change.is_object() {
        return Err(Error::invalid("merge", "must be an object with the members to change"));
    }
    json::merge(&mut value, change.clone());
    Ok(value)
}

fn pushed(value: Value, item: &Value) -> Value {
    let mut items = match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items,
        single => vec![single],
    };
    items.push(item.clone());
    items.into()
}

/// Returns the amount of an increment, or `None` for another kind of write.
fn amount(request: &Value) -> Result<Option<Number>> {
    let amount = match &request["increment"] {
        Value::Null | Value::Bool(false) => return Ok(None),
        Value::Bool(true) => member(request, "value").map_or(Some(1.into()), numeric),
        amount => numeric(amount),
    };
    amount.map(Some).ok_or_else(|| Error::invalid("increment", "must be a number, or true to add 1 or value"))
}

/// Adds integers exactly, and other numbers as doubles.
fn sum(value: &Value, amount: &Number) -> Result {
    let value = numeric(value).ok_or_else(|| Error::invalid("increment", "needs an entry that is a number"))?;
    let sum = match value.as_i128().zip(amount.as_i128()) {
        Some((value, amount)) => Number::from_i128(value + amount).map(Value::Number),
        None => value.as_f64().zip(amount.as_f64()).map(|(value, amount)| json::number(value + amount)),
    };
    sum.filter(Value::is_number)
        .ok_or_else(|| Error::invalid("increment", "gives a sum that exceeds the limit of 64 bits"))
}

/// Reads a number, also from the text that a template gives. Null and the empty text are 0.
fn numeric(value: &Value) -> Option<Number> {
    let number: Number = match value {
        Value::Number(number) => number.clone(),
        Value::String(text) if !text.is_empty() => text.trim().parse().ok()?,
        Value::String(_) | Value::Null => 0.into(),
        _ => return None,
    };
    if number.is_f64() { json::number(number.as_f64()?).as_number().cloned() } else { Some(number) }
}
