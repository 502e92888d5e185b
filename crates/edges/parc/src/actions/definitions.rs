//! Registers, describes and deletes actions and views.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::expression::Expression;
use crate::identity::Identity;
use crate::json::{self, add_present, member, short_text};
use crate::limits::{MAX_NAME_BYTES, MAX_VIEW_ID_BYTES, MAX_WRITES};
use crate::meter::expression_limit;
use crate::reader::Reader;
use crate::records::{ACTIONS, Definition, SHARED, VIEWS, key};
use crate::timer::{Timer, end_of};

/// Begins the description of a public entry's view.
const AUTOMATIC: &str = "auto: ";

#[derive(Debug, Clone, Copy)]
pub enum Kind {
    Action,
    View,
}

pub fn register_action(draft: &Draft, identity: &Identity, request: &Value) -> Result {
    let (id, action) = Kind::Action.prepare(draft, identity, request, SHARED)?;
    checked_expression(draft, request, "if")?;
    checked_expression(draft, request, "result")?;
    if let Some(cooldown) = member(&request["on_invoke"], "timer") {
        end_of(draft, cooldown).map_err(|error| error.with("field", "on_invoke.timer"))?;
    }
    let writes = json::list(request, "writes")?;
    if writes.len() > MAX_WRITES {
        return Err(Error::too_large("writes", MAX_WRITES, "items"));
    }
    if !writes.iter().all(Value::is_object) {
        return Err(Error::invalid("writes", "must hold objects, such as {\"key\": \"turn\", \"increment\": 1}"));
    }
    draft.put(&key(ACTIONS, &id), &action)?;
    Ok(describe(&id, action, &identity.room_id))
}

pub fn register_view(draft: &Arc<Draft>, identity: &Identity, request: &Value) -> Result {
    let (id, view) = Kind::View.prepare(draft, identity, request, identity.default_scope())?;
    let expression = checked_expression(draft, request, "expr")?.ok_or_else(|| Error::new(400, "expr is required"))?;
    let value = Reader::of(draft, identity).with_scope(&view.scope).value_or_error(&expression);
    // Every reader of the room would pay for this view.
    if value["_error"] == expression_limit() {
        return Err(invalid_cel("expr", expression_limit()));
    }
    draft.put(&key(VIEWS, &id), &view)?;
    let mut reply = describe(&id, view, &identity.room_id);
    reply["value"] = value;
    Ok(reply)
}

impl Kind {
    pub fn delete(self, draft: &Draft, identity: &Identity, request: &Value) -> Result {
        let id = self.id(request)?.ok_or_else(|| Error::new(400, "params.id is required"))?;
        self.existing(draft, identity, &id)?.ok_or_else(|| Error::new(404, &format!("{} not found", self.noun())))?;
        draft.delete(&key(self.folder(), &id));
        Ok(json!({"deleted": true, "id": id}))
    }

    pub fn folder(self) -> &'static str {
        match self {
            Kind::Action => ACTIONS,
            Kind::View => VIEWS,
        }
    }

    pub fn id(self, request: &Value) -> Result<Option<String>> {
        match self {
            Kind::Action => short_text(request, "id", MAX_NAME_BYTES),
            Kind::View => short_text(request, "id", MAX_VIEW_ID_BYTES),
        }
    }

    /// Returns the definition that follows `old`, still without `enabled` and timer.
    pub fn define(self, draft: &Draft, request: &Value, scope: String, old: Option<Definition>) -> Definition {
        let (mut body, fields) = match self {
            Kind::Action => (json!({"writes": []}), &["if", "result", "params", "writes", "on_invoke"][..]),
            Kind::View => (json!({"enabled": null}), &["expr", "render"][..]),
        };
        for field in fields {
            if let Some(value) = member(request, field).filter(|value| **value != "") {
                body[field] = value.clone();
            }
        }
        Definition {
            registered_by: Some(scope.clone()).filter(|scope| scope != SHARED),
            scope,
            description: request["description"].clone(),
            version: old.as_ref().map_or(0, |old| old.version).saturating_add(1),
            created_at: old.map_or(draft.now, |old| old.created_at),
            enabled: None,
            timer: None,
            body,
        }
    }

    /// Checks the authority and the members that actions and views have in common.
    fn prepare(
        self,
        draft: &Draft,
        identity: &Identity,
        request: &Value,
        default_scope: &str,
    ) -> Result<(String, Definition)> {
        let id = self.id(request)?.ok_or_else(|| Error::new(400, "id is required"))?;
        let scope = json::name(request, "scope")?.unwrap_or_else(|| default_scope.into());
        if !identity.controls(&scope) {
            let message = format!("the scope {scope:?} needs the token of that agent, or the room token");
            return Err(Error::new(403, "identity_mismatch").message(message));
        }
        let mut definition = self.define(draft, request, scope, self.existing(draft, identity, &id)?);
        definition.registered_by = definition.registered_by.or(identity.agent().map(str::to_owned));
        definition.enabled = checked_expression(draft, request, "enabled")?;
        definition.timer = Timer::of(draft, request)?;
        Ok((id, definition))
    }

    /// Reads a definition that the caller wants to replace or delete.
    fn existing(self, draft: &Draft, identity: &Identity, id: &str) -> Result<Option<Definition>> {
        match draft.get::<Definition>(&key(self.folder(), id)) {
            Some(foreign) if !identity.controls(&foreign.scope) => Err(self.owned(id, &foreign.scope)),
            own => Ok(own),
        }
    }

    fn owned(self, id: &str, owner: &str) -> Error {
        let message = format!("only {owner:?} and the room token may change the {} {id:?}", self.noun());
        Error::new(403, &format!("{}_owned", self.noun())).message(message).with("owner", owner)
    }

    fn noun(self) -> &'static str {
        match self {
            Kind::Action => "action",
            Kind::View => "view",
        }
    }
}

/// Shows a private entry to everyone, as the view `SCOPE.KEY`.
pub fn publish(draft: &Draft, scope: &str, name: &str) -> Result<()> {
    let id = format!("{scope}.{name}");
    let old: Option<Definition> = draft.get(&key(VIEWS, &id));
    // With dots in the names, entries of two agents can have the same id.
    if let Some(old) = old.as_ref().filter(|old| old.scope != scope && id.starts_with(&format!("{}.", old.scope))) {
        return Err(Kind::View.owned(&id, &old.scope));
    }
    let expr = format!("state[{}][{}]", json!(scope), json!(name));
    let request = json!({"expr": expr, "description": format!("{AUTOMATIC}{id}")});
    draft.put(&key(VIEWS, &id), &Kind::View.define(draft, &request, scope.into(), old))
}

pub fn unpublish(draft: &Draft, scope: &str, name: &str) {
    let id = format!("{scope}.{name}");
    let view: Option<Definition> = draft.get(&key(VIEWS, &id));
    if view.is_some_and(|view| view.scope == scope && view.description == format!("{AUTOMATIC}{id}")) {
        draft.delete(&key(VIEWS, &id));
    }
}

pub fn describe(id: &str, definition: Definition, room_id: &str) -> Value {
    let mut reply = definition.body;
    let common = json!({
        "id": id,
        "room_id": room_id,
        "scope": definition.scope,
        "description": definition.description,
        "version": definition.version,
        "created_at": definition.created_at.plain(),
        "registered_by": definition.registered_by,
    });
    json::merge(&mut reply, common);
    add_present(
        &mut reply,
        json!({"enabled": definition.enabled, "timer": definition.timer.map(|timer| timer.settings)}),
    );
    reply
}

/// Reads an optional expression, and checks that it compiles.
pub fn checked_expression(draft: &Draft, request: &Value, field: &str) -> Result<Option<String>> {
    let Some(text) = member(request, field).filter(|text| **text != "") else { return Ok(None) };
    let text = text.as_str().ok_or_else(|| invalid_cel(field, "an expression must be a string".into()))?;
    Expression::compile(text, &draft.meter).map_err(|detail| invalid_cel(field, detail))?;
    Ok(Some(text.into()))
}

fn invalid_cel(field: &str, detail: String) -> Error {
    Error::new(400, "invalid_cel").with("field", field).with("detail", detail)
}
