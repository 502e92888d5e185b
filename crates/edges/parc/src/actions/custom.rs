//! Invokes an action that a client has registered.

use std::sync::Arc;

use conclave_edge::to_json;
use serde_json::{Value, json};

use super::template::Filler;
use super::{Invocation, state};
use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::json::{self, add_present, is_truthy, member, shorten};
use crate::logs::Log;
use crate::reader::Reader;
use crate::records::{ACTIONS, Definition, SHARED, is_public, key};
use crate::timer::{self, Phase, Timer};

/// Size above which the message about an invocation is shortened, because it repeats each parameter three times.
const MAX_REPORT_BYTES: usize = 64 << 10;
const SHORT_REPORT_BYTES: usize = 1 << 10;

pub fn invoke(draft: &Arc<Draft>, invocation: &Invocation) -> Result {
    let Invocation { action: id, params, agent } = invocation;
    let mut action: Definition = draft.get(&key(ACTIONS, id)).ok_or_else(|| Error::new(404, "action not found"))?;
    // An administrator's wider sight is not lent to the action, whose author could copy private state with it.
    let scope = action.scope.clone();
    let reader = || Reader::of_agent(draft, agent.as_deref()).with_scope(&scope).with_params(params.clone());
    let before = reader();

    check_timer(draft, id, action.timer.as_ref())?;
    if !holds(&before, "enabled", action.enabled.as_deref())? {
        return Err(Error::new(409, "action_disabled").with("id", id.as_str()));
    }
    check_params(&action.body["params"], params)?;
    let condition = action.body["if"].as_str();
    if !holds(&before, "if", condition)? {
        return Err(Error::new(409, "precondition_failed").with("action", id.as_str()).with("expression", condition));
    }

    let writes = apply_writes(&before, invocation, &action)?;
    if let Some(cooldown) = Timer::of(draft, &action.body["on_invoke"])? {
        action.timer = Some(cooldown);
        draft.put(&key(ACTIONS, id), &action)?;
    }
    Log::Messages.append(draft, report(invocation, &writes), draft.now)?;
    let mut reply = json!({"invoked": true, "action": id, "agent": agent, "params": **params, "writes": writes});
    if let Some(result) = action.body["result"].as_str() {
        reply["result"] = reader().value_or_error(result);
    }
    Ok(reply)
}

fn check_timer(draft: &Draft, id: &str, timer: Option<&Timer>) -> Result<()> {
    let refusal = match timer::phase(draft, timer) {
        Phase::Live => return Ok(()),
        Phase::Expired => Error::new(404, "action_expired"),
        Phase::Dormant => {
            let mut refusal = Error::new(409, "action_cooldown").message("the action's timer has not run out yet");
            let end = json!({
                "available_at": timer.and_then(Timer::expires_at).map(|moment| moment.iso()),
                "ticks_remaining": timer.and_then(|timer| timer.ticks_left(draft)),
            });
            add_present(&mut refusal.body, end);
            refusal
        }
    };
    Err(refusal.with("action", id))
}

fn holds(reader: &Reader, field: &str, condition: Option<&str>) -> Result<bool> {
    let Some(condition) = condition else { return Ok(true) };
    Ok(is_truthy(&reader.evaluate(condition).map_err(|detail| Error::cel(detail).with("field", field))?))
}

/// Missing and undeclared parameters are allowed.
fn check_params(declared: &Value, params: &Value) -> Result<()> {
    for (name, rule) in declared.as_object().into_iter().flatten() {
        let Some(value) = params.get(name) else { continue };
        let is_same = |choice: &Value| {
            choice == value || (choice.is_f64() || value.is_f64()) && choice.as_f64() == value.as_f64()
        };
        let refusal = match (rule["enum"].as_array(), rule["type"].as_str()) {
            (Some(choices), _) if !choices.iter().any(is_same) => {
                Error::new(400, "invalid_param").with("value", value.clone()).with("allowed", choices.clone())
            }
            (_, Some(expected)) if !has_type(value, expected) => {
                Error::new(400, "invalid_param_type").with("expected", expected).with("actual", type_of(value))
            }
            _ => continue,
        };
        return Err(refusal.with("param", name.as_str()));
    }
    Ok(())
}

fn has_type(value: &Value, expected: &str) -> bool {
    match expected {
        "any" => true,
        "array" => value.is_array(),
        "integer" => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        _ => type_of(value) == expected,
    }
}

/// Names a type as JavaScript's `typeof` does.
fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Null | Value::Array(_) | Value::Object(_) => "object",
    }
}

/// Returns the writes as the reply lists them. All expressions see the state before the first write.
fn apply_writes(reader: &Reader, invocation: &Invocation, action: &Definition) -> Result<Vec<Value>> {
    let draft = &reader.draft;
    let agent = invocation.agent.as_deref();
    let mut filler = Filler::new(agent.unwrap_or_default(), &invocation.params, draft.now, &draft.meter);
    let mut requests = Vec::new();
    for template in json::list(&action.body, "writes")? {
        let request = resolve(reader, &mut filler, template)?;
        let scope = match member(template, "scope") {
            Some(_) => json::name(&request, "scope")?.unwrap_or_default(),
            None => SHARED.into(),
        };
        if !is_public(&scope) && scope != action.scope && agent != Some(&scope) {
            let message = format!("{scope:?} is not a public scope, the action's own or the invoker's");
            return Err(Error::new(403, "scope_denied").message(message));
        }
        state::require_key(&request, "write needs a key (or use append: true)")?;
        requests.push((scope, request));
    }

    let mut writes = Vec::new();
    let mut places = Vec::new();
    for (scope, mut request) in requests {
        let row = state::write(draft, scope, &request)?;
        let mut listed = json!({"scope": row.scope, "key": row.name});
        let field = if member(&request, "merge").is_some() { "merge" } else { "value" };
        if let Some(value) = request.get_mut(field) {
            listed[field] = value.take();
        }
        writes.push(listed);
        places.push((row.scope, row.name));
    }
    places.iter().try_for_each(|(scope, name)| timer::tick(draft, scope, name))?;
    Ok(writes)
}

/// Turns a template into the parameters of a write.
fn resolve(reader: &Reader, filler: &mut Filler, template: &Value) -> Result {
    let mut request = json!({"append": template["append"], "enabled": template["enabled"]});
    for field in ["scope", "key"] {
        request[field] = filler.fill_name(template, field)?;
    }
    for field in ["merge", "increment", "timer"] {
        request[field] = filler.fill(&template[field])?;
    }
    // The protocol ignores a template's invalid timer.
    if !request["timer"].is_null() && timer::end_of(&reader.draft, &request["timer"]).is_err() {
        request["timer"] = Value::Null;
    }
    let failure = |detail| Error::cel(detail).with("field", "writes[].value").with("key", request["key"].clone());
    request["value"] = match template.get("value") {
        Some(Value::String(expression)) if template["expr"] == true => reader.evaluate(expression).map_err(failure)?,
        Some(value) => filler.fill(value)?,
        None => return Ok(request),
    };
    Ok(request)
}

/// Returns the message that tells the room of an invocation.
fn report(Invocation { action, params, agent }: &Invocation, writes: &[Value]) -> Value {
    let arguments: Vec<_> =
        params.as_object().into_iter().flatten().map(|(name, value)| format!("{name}={value}")).collect();
    let body = format!("{action}({})", arguments.join(", "));
    let mut report = json!({"body": body, "params": **params, "writes": writes});
    if to_json(&report).len() > MAX_REPORT_BYTES {
        let places: Vec<_> = writes.iter().map(|write| json!({"scope": write["scope"], "key": write["key"]})).collect();
        report = json!({"body": shorten(body, SHORT_REPORT_BYTES), "params": {}, "writes": places, "shortened": true});
    }
    json::merge(&mut report, json!({"from": agent, "kind": "action_invocation", "action": action}));
    report
}
