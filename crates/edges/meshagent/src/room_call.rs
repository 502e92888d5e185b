//! Serves `room.call`: signs a token for a web service, and asks that service to join the room.
//!
//! The token has no grant that the caller's lacks, expires no later, and is revoked with the caller's.

use std::time::Duration;

use conclave_edge::last_path_segment;
use conclave_proto::v1::SendRoomCallRequest;
use conclave_types::ParticipantName;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};
use crate::sync::built_in;

/// Longest lifetime of the token of a service, which cannot renew it.
const MAX_LIFETIME: Duration = Duration::from_secs(30 * 86_400);
/// By these URLs, agents ask for programs that are part of MeshAgent's own server.
const BUILT_IN_URLS: [&str; 2] = ["http://localhost:8080/toolkits/", SCHEMAS_URL];
const STORAGE_URL: &str = "http://localhost:8080/toolkits/storage";
const SCHEMAS_URL: &str = "http://localhost:8080/schemas/";
/// Pairs of sections of which the second counts only if the first is absent.
const FALLBACKS: [(&str, &str); 5] = [
    ("files", "storage"),
    ("calls", "agents"),
    ("dataset", "datasets"),
    ("dataset", "database"),
    ("datasets", "database"),
];
/// Fields that grant more if they are present. All other fields restrict their sections.
const WIDENING_FIELDS: [(&str, &str); 3] = [("queues", "read"), ("secrets", "paths"), ("storage", "files")];

/// The sections of an `api` grant.
type Sections = Map<String, Value>;

#[derive(Deserialize)]
pub struct Arguments {
    name: String,
    url: String,
    #[serde(default)]
    arguments: Map<String, Value>,
    api: Option<Sections>,
}

pub async fn send(connection: &Connection, Arguments { name, url, arguments, api }: Arguments) -> Result<Content> {
    connection.grants.require("agents", "call")?;
    if url == STORAGE_URL
        || url
            .strip_prefix(SCHEMAS_URL)
            .is_some_and(|name| built_in::schema(&format!(".schemas/{name}.json")).is_some())
    {
        return Ok(Content::empty());
    }
    if BUILT_IN_URLS.iter().any(|start| url.starts_with(start)) {
        let text = format!("this server has no built-in {}: start a program that provides it", quoted(&url));
        return Err(Error::new(Code::DependencyMissing, text));
    }
    let edge = &connection.shared.edge;
    let caller = &connection.caller;
    let claims = claims_for(connection, &name, api)?;
    let request = SendRoomCallRequest {
        parent: connection.room.clone(),
        url,
        token: sign(connection, &claims).await?,
        room_url: connection.room_url.clone(),
        arguments: Value::Object(arguments).to_string(),
        secret: String::new(),
        meshagent: true,
        ..Default::default()
    };
    let error = edge.actor(&caller.project, &caller.name).call(request).await?.attempt.unwrap_or_default().error;
    if error.is_empty() { Ok(Content::empty()) } else { Err(Error::new(Code::OperationFailed, error)) }
}

/// Signs claims with the key of the caller's own token.
pub async fn sign(Connection { shared, caller, room, .. }: &Connection, claims: &Value) -> Result<String> {
    let kid = claims["kid"].as_str().map_or_else(|| last_path_segment(&caller.source), str::to_owned);
    // The key that signs for operators and services has no resource name.
    let kid = if kid.is_empty() { "operator" } else { &kid };
    let token = shared.edge.sign_token(&caller.project, kid, claims).await?;
    let detail = format!("for {}, with the caller's rights", claims["name"].as_str().unwrap_or_default());
    shared.edge.account_of(caller, "").changed_with_detail("CreateToken", room, &detail);
    Ok(token)
}

/// Returns the claims of an agent that acts for the caller.
pub fn claims_for(connection: &Connection, name: &str, wanted: Option<Sections>) -> Result<Value> {
    let Connection { caller, grants, .. } = connection;
    let no_token = || Error::new(Code::PermissionDenied, "room.call needs a participant token: join with one");
    let mut claims = caller.delegated_claims().ok_or_else(no_token)?;
    let own = scope_of(&claims, "api").and_then(Value::as_object).cloned().unwrap_or_default();
    let mut api = match wanted {
        None => own,
        Some(wanted) if grants.is_meshagent_token => narrow(&own, &wanted)?,
        Some(_) => return Err(Error::invalid("api needs a token in MeshAgent's form: leave it out")),
    };
    // The section `mesh` opens the account that has the token's name, outside of the room.
    api.remove("mesh");
    let name = if name == caller.name || may_act_as_others(connection) {
        name.to_owned()
    } else if name.contains('#') {
        return Err(Error::invalid("name must not contain '#'"));
    } else {
        format!("{name} (called by {})", caller.name)
    };
    name.parse::<ParticipantName>()
        .map_err(|error| Error::invalid(format!("name {} {}", quoted(&name), error.rule)))?;
    let room = scope_of(&claims, "room").cloned().unwrap_or_else(|| json!(last_path_segment(&connection.room)));
    let latest = (connection.shared.edge.now_seconds() + MAX_LIFETIME.as_secs()) as i64;
    claims["name"] = json!(name);
    claims["jti"] = json!(Uuid::new_v4().to_string());
    claims["exp"] = json!(caller.expires.map_or(latest, |time| time.seconds.min(latest)));
    claims["grants"] =
        json!([{"name": "room", "scope": room}, {"name": "role", "scope": "agent"}, {"name": "api", "scope": api}]);
    Ok(claims)
}

pub fn scope_of<'a>(claims: &'a Value, grant: &str) -> Option<&'a Value> {
    claims["grants"].as_array()?.iter().find(|entry| entry["name"] == grant)?.get("scope")
}

/// True if the caller may choose any name. Tools trust a name, and secrets and messages belong to one.
fn may_act_as_others(Connection { caller, grants, .. }: &Connection) -> bool {
    (grants.is_meshagent_token && grants.require("admin", "config").is_ok())
        || caller.scopes.iter().any(|scope| scope == "keys")
}

/// Keeps the caller's sections that are wanted, and adds the wanted restrictions to its own.
fn narrow(own: &Sections, wanted: &Sections) -> Result<Sections> {
    let mut sections = Sections::new();
    if own.get("llm").is_some_and(|fields| !fields.is_null()) {
        // An older token without this section may use all models.
        sections.insert("llm".into(), json!({"models": []}));
    }
    for (section, fields) in own.clone() {
        let (Value::Object(mut fields), Some(Value::Object(limits))) = (fields, wanted.get(&section)) else { continue };
        for (field, limit) in limits {
            let is_within = match (fields.get(field).unwrap_or(&Value::Null), limit) {
                (_, Value::Null | Value::Bool(true)) => continue,
                (Value::Null, _) => !WIDENING_FIELDS.contains(&(section.as_str(), field.as_str())),
                (Value::Bool(_), Value::Bool(false)) => true,
                // Rules for paths depend on their order, so only lists of names can be shortened.
                (Value::Array(own), Value::Array(names)) if names.iter().all(Value::is_string) => {
                    names.iter().all(|name| own.contains(name))
                }
                (own, limit) => own == limit,
            };
            if !is_within {
                return Err(too_wide(&format!("{section}.{field}")));
            }
            fields.insert(field.clone(), limit.clone());
        }
        sections.insert(section, fields.into());
    }
    for (first, second) in FALLBACKS {
        let is_dropped = own.get(first).is_some_and(|fields| !fields.is_null()) && !sections.contains_key(first);
        if is_dropped && sections.contains_key(second) {
            return Err(too_wide(second));
        }
    }
    Ok(sections)
}

fn too_wide(field: &str) -> Error {
    Error::new(Code::PermissionDenied, format!("api.{field:.100} may grant more than the caller has: leave it out"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wanted_api_only_takes_grants_away() {
        let own = json!({"queues": {"send": ["a", "b"], "list": false}, "sync": {}, "admin": null});
        let narrowed =
            |wanted: Value| narrow(own.as_object().unwrap(), wanted.as_object().unwrap()).ok().map(Value::Object);
        let everything = json!({"queues": {"send": null, "list": true}, "admin": {}, "rooms": {}});
        assert_eq!(narrowed(everything), Some(json!({"queues": own["queues"]})));
        let less = json!({"queues": {"send": ["a"], "receive": [], "list": false}});
        assert_eq!(narrowed(less.clone()), Some(less));
        assert_eq!(narrowed(json!({"queues": {"send": ["c"]}})), None);
    }

    #[test]
    fn added_fields_and_dropped_sections_never_widen_a_grant() {
        let narrowed = |own: Value, wanted: Value| {
            narrow(own.as_object().unwrap(), wanted.as_object().unwrap()).ok().map(Value::Object)
        };
        let all = json!({"paths": [{"path": "*"}]});
        assert_eq!(narrowed(json!({"queues": {"receive": []}}), json!({"queues": {"read": ["a"]}})), None);
        assert_eq!(narrowed(json!({"secrets": {}}), json!({"secrets": all})), None);
        assert_eq!(narrowed(json!({"storage": {"paths": []}}), json!({"storage": {"files": all}})), None);
        assert_eq!(narrowed(json!({"files": {"paths": []}, "storage": {}}), json!({"storage": {}})), None);
        assert_eq!(narrowed(json!({"llm": {"models": ["a"]}}), json!({})), Some(json!({"llm": {"models": []}})));
    }
}
