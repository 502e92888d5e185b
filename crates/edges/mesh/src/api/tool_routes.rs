//! Serves the routes that run a tool under the caller's own name, so that people and agents follow the same rules.
//!
//! The tool's arguments are the fields of the body, the query parameters, and the name in the path.

use std::sync::Arc;

use http::request::Parts;
use http::{Method, Response};
use serde_json::{Map, Value, json};

use super::{body, created, number_in_query, ok};
use crate::actor::Actor;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::tools::{self, Arguments, manage};
use crate::web::{self, Body};
use crate::{catalog, etags, mcp};

const TEXT_PARAMETERS: [&str; 6] = ["key", "page", "path", "prefix", "state", "if_etag"];

pub(super) struct Route<'a> {
    /// The operation's name in metrics.
    pub name: &'static str,
    tool: &'static str,
    meshwork: &'a str,
    subject: Subject<'a>,
}

/// The meaning of the name that follows the meshwork in a path.
#[derive(Clone, Copy)]
enum Subject<'a> {
    Team,
    /// The name is the value of this argument.
    Argument(&'static str, &'a str),
    NotesOf(&'a str),
}

pub(super) fn find<'a>(method: &str, path: &[&'a str]) -> Option<Route<'a>> {
    use Subject::*;
    let (meshwork, rest) = match path {
        ["meshworks"] if method == "POST" => {
            return Some(Route { name: "api.create_meshwork", tool: "create_meshwork", meshwork: "", subject: Team });
        }
        ["meshworks", meshwork, rest @ ..] => (*meshwork, rest),
        _ => return None,
    };
    let (name, tool, subject) = match (method, rest) {
        ("GET", ["agents"]) => ("api.list_agents", "status", Team),
        ("POST", ["agents"]) => ("api.add_agent", "add_agent", Team),
        ("PATCH", &["agents", agent]) => ("api.edit_agent", "edit_agent", Argument("name", agent)),
        ("DELETE", &["agents", agent]) => ("api.remove_agent", "remove_agent", Argument("name", agent)),
        ("GET", &["agents", agent, "memory"]) => ("api.recall", "recall", NotesOf(agent)),
        ("PUT", &["agents", agent, "memory"]) => ("api.remember", "remember", NotesOf(agent)),
        ("DELETE", &["agents", agent, "memory"]) => ("api.forget", "forget", NotesOf(agent)),
        ("GET", ["tasks"]) => ("api.list_tasks", "tasks", Team),
        ("POST", ["tasks"]) => ("api.add_task", "add_task", Team),
        ("GET", &["tasks", id]) => ("api.get_task", "tasks", Argument("task", id)),
        ("PATCH", &["tasks", id]) => ("api.edit_task", "edit_task", Argument("task", id)),
        ("GET", ["scratchpad"]) => ("api.scratchpad_get", "scratchpad_get", Team),
        ("PUT", ["scratchpad"]) => ("api.scratchpad_set", "scratchpad_set", Team),
        ("DELETE", ["scratchpad"]) => ("api.scratchpad_delete", "scratchpad_delete", Team),
        ("PUT", &["links", target]) => ("api.link", "link", Argument("target_meshwork", target)),
        ("DELETE", &["links", target]) => ("api.unlink", "link", Argument("target_meshwork", target)),
        ("GET", ["files"]) => ("api.files", "files", Team),
        ("PUT", ["files"]) => ("api.write_file", "write_file", Team),
        ("DELETE", ["files" | "documents"]) => ("api.delete_file", "delete_file", Team),
        ("GET", ["documents"]) => ("api.documents", "documents", Team),
        ("PATCH", ["documents"]) => ("api.edit_document", "edit_document", Team),
        _ => return None,
    };
    Some(Route { name, tool, meshwork, subject })
}

impl Route<'_> {
    pub async fn call(&self, caller: Arc<Caller>, request: &Parts, body: &[u8]) -> Result<Response<Body>> {
        let mut arguments = self.checked(self.arguments(request, body)?)?;
        let answer = if matches!(self.tool, "create_meshwork" | "add_agent" | "edit_agent" | "remove_agent" | "link") {
            arguments.insert("meshwork".into(), json!(self.meshwork));
            manage::call(&caller, None, self.tool, &Arguments::new(arguments)).await?
        } else {
            let actor = Actor::in_person(caller, self.meshwork).await?;
            if let Subject::NotesOf(agent) = self.subject {
                actor.check_may_inspect(agent)?;
                arguments.insert("agent_name".into(), json!(agent));
            }
            let call_id = mcp::call_id(request)?;
            tools::call_as_agent(&actor, self.tool, &Arguments::new(arguments), call_id.as_deref()).await?
        };
        Ok(if request.method == Method::POST { created(answer) } else { ok(answer) })
    }

    fn checked(&self, mut arguments: Value) -> Result<Map<String, Value>> {
        let given = arguments.as_object_mut().filter(|_| etags::TOOLS.contains(&self.tool));
        let etag = given.and_then(|given| given.remove_entry("if_etag"));
        if etag.as_ref().is_some_and(|(_, etag)| !etag.is_string()) {
            return Err(Error::invalid("if_etag", "must be a string"));
        }
        Ok(catalog::check_arguments(self.tool, arguments)?.into_iter().chain(etag).collect())
    }

    fn arguments(&self, request: &Parts, body: &[u8]) -> Result<Value> {
        let mut arguments = if body.is_empty() { json!({}) } else { body::parse(body)?.rest() };
        for name in TEXT_PARAMETERS {
            if let Some(value) = web::query(&request.uri, name).filter(|value| !value.is_empty()) {
                arguments[name] = value.into();
            }
        }
        if let Some(offset) = number_in_query(&request.uri, "offset")? {
            arguments["offset"] = offset.into();
        }
        if let Some(mine) = web::query(&request.uri, "mine") {
            arguments["mine"] =
                mine.parse::<bool>().map_err(|_| Error::invalid("mine", "must be true or false"))?.into();
        }
        if let Subject::Argument(name, value) = self.subject {
            arguments[name] = value.into();
        }
        if self.tool == "link" {
            arguments["remove"] = (request.method == Method::DELETE).into();
        }
        Ok(arguments)
    }
}
