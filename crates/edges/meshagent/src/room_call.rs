//! Serves `room.call`: signs a token for a web service, and asks that service to join the room.
//!
//! The token has no grant that the caller's lacks, expires no later, and is signed by the same key.

use std::time::{Duration, UNIX_EPOCH};

use conclave_edge::last_path_segment;
use conclave_proto::v1::SendRoomCallRequest;
use conclave_types::ParticipantName;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};

/// Longest lifetime of the token of a service, which cannot renew it.
const MAX_LIFETIME: Duration = Duration::from_secs(30 * 86_400);
/// By these URLs, agents ask for programs that are part of MeshAgent's own server.
const BUILT_IN_URLS: [&str; 2] = ["http://localhost:8080/toolkits/", "http://localhost:8080/schemas/"];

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
    if BUILT_IN_URLS.iter().any(|start| url.starts_with(start)) {
        let text = format!("this server has no built-in {}: start a program that provides it", quoted(&url));
        return Err(Error::new(Code::DependencyMissing, text));
    }
    let edge = &connection.shared.edge;
    let caller = &connection.caller;
    let claims = claims_for(connection, &name, api)?;
    let kid = claims["kid"].as_str().map_or_else(|| last_path_segment(&caller.source), str::to_owned);
    let request = SendRoomCallRequest {
        parent: connection.room.clone(),
        url,
        token: edge.sign_token(&caller.project, &kid, &claims).await?,
        room_url: connection.room_url.clone(),
        arguments: Value::Object(arguments).to_string(),
        secret: String::new(),
        meshagent: true,
    };
    let error = edge.actor(&caller.project, &caller.name).call(request).await?.attempt.unwrap_or_default().error;
    if error.is_empty() { Ok(Content::empty()) } else { Err(Error::new(Code::OperationFailed, error)) }
}

fn claims_for(connection: &Connection, name: &str, wanted: Option<Sections>) -> Result<Value> {
    name.parse::<ParticipantName>().map_err(|error| Error::invalid(format!("name {}", error.rule)))?;
    let Connection { caller, grants, .. } = connection;
    let no_token = || Error::new(Code::PermissionDenied, "room.call needs a participant token: join with one");
    let mut claims = caller.token_claims().filter(Value::is_object).ok_or_else(no_token)?;
    let own = claims["grants"].as_array().into_iter().flatten().find(|grant| grant["name"] == "api");
    let own = own.and_then(|grant| grant["scope"].as_object()).cloned().unwrap_or_default();
    let mut api = match wanted {
        None => own,
        Some(wanted) if grants.is_meshagent_token => narrow(own, &wanted)?,
        Some(_) => return Err(Error::invalid("api needs a token in MeshAgent's form: leave it out")),
    };
    // Secrets belong to a name, so a token for another name would reveal that participant's secrets.
    if name != caller.name && grants.require("admin", "config").is_err() {
        api.remove("secrets");
    }
    let room =
        if grants.is_meshagent_token { connection.room_name.clone() } else { last_path_segment(&connection.room) };
    let latest = (UNIX_EPOCH.elapsed().unwrap_or_default() + MAX_LIFETIME).as_secs() as i64;
    claims["name"] = json!(name);
    claims["jti"] = json!(Uuid::new_v4().to_string());
    claims["exp"] = json!(caller.expires.map_or(latest, |time| time.seconds.min(latest)));
    claims["grants"] =
        json!([{"name": "room", "scope": room}, {"name": "role", "scope": "agent"}, {"name": "api", "scope": api}]);
    Ok(claims)
}

/// Keeps the caller's sections that are wanted, and adds the wanted restrictions to its own.
fn narrow(own: Sections, wanted: &Sections) -> Result<Sections> {
    let mut sections = Sections::new();
    for (section, fields) in own {
        let (Value::Object(mut fields), Some(Value::Object(limits))) = (fields, wanted.get(&section)) else { continue };
        for (field, limit) in limits {
            let is_within = match (fields.get(field).unwrap_or(&Value::Null), limit) {
                (_, Value::Null | Value::Bool(true)) => continue,
                (Value::Null, _) | (Value::Bool(_), Value::Bool(false)) => true,
                // Rules for paths depend on their order, so only lists of names can be shortened.
                (Value::Array(own), Value::Array(names)) if names.iter().all(Value::is_string) => {
                    names.iter().all(|name| own.contains(name))
                }
                (own, limit) => own == limit,
            };
            if !is_within {
                let text = format!("api.{section}.{field} may grant more than the caller has: leave it out");
                return Err(Error::new(Code::PermissionDenied, text));
            }
            fields.insert(field.clone(), limit.clone());
        }
        sections.insert(section, fields.into());
    }
    Ok(sections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wanted_api_only_takes_grants_away() {
        let own = json!({"queues": {"send": ["a", "b"], "list": false}, "sync": {}, "admin": null});
        let narrowed = |wanted: Value| {
            narrow(own.as_object().unwrap().clone(), wanted.as_object().unwrap()).ok().map(Value::Object)
        };
        let everything = json!({"queues": {"send": null, "list": true}, "admin": {}, "rooms": {}});
        assert_eq!(narrowed(everything), Some(json!({"queues": own["queues"]})));
        let less = json!({"queues": {"send": ["a"], "receive": [], "list": false}});
        assert_eq!(narrowed(less.clone()), Some(less));
        assert_eq!(narrowed(json!({"queues": {"send": ["c"]}})), None);
    }
}
