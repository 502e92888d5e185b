//! The toolkit `memory`, on top of `MemoryService`. A namespace becomes the start of a memory's name.

mod grant;
mod ingest;
mod reads;
mod writes;

use std::sync::Arc;

use conclave_client::Client;
use conclave_proto::methods;
use conclave_proto::v1::ErrorReason;
use futures::FutureExt;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result};

/// One call of a tool.
struct Request {
    input: Value,
    connection: Arc<Connection>,
    client: Client,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    let connection = call.connection.clone();
    let files = Vec::from_iter(ingest::file_rules(&connection.grants).map(|_| "files.read=*"));
    let actor = match connection.grants.is_meshagent_token {
        // The service checks the token's own scopes for files, and this edge checks the other two grants.
        true => connection
            .caller
            .actor_with_scopes(&[connection.grants.session_scopes(), vec!["memory", "tables"], files].concat()),
        false => connection.caller.actor(),
    };
    let request = &Request { input: call.parse()?, client: actor.client()?, connection };
    let answer = match call.tool.as_str() {
        "list" => reads::list(request).boxed(),
        "inspect" => reads::inspect(request).boxed(),
        "query" => reads::query(request).boxed(),
        "recall" => reads::recall(request).boxed(),
        "create" => writes::create(request).boxed(),
        "drop" => writes::delete(request).boxed(),
        "upsert_nodes" => writes::upsert(request, "Entity".into(), request.required("records_json")?).boxed(),
        "upsert_relationships" => {
            writes::upsert(request, "RELATIONSHIP".into(), request.required("records_json")?).boxed()
        }
        "upsert_table" => writes::upsert(request, request.required("table")?, writes::table_records(request)?).boxed(),
        "delete_entities" | "delete_relationships" => writes::delete_records(request).boxed(),
        "optimize" => writes::optimize(request).boxed(),
        "ingest_text" => ingest::run(request, ingest::text).boxed(),
        "ingest_image" => ingest::run(request, ingest::image).boxed(),
        "ingest_file" => ingest::run(request, ingest::file).boxed(),
        "ingest_from_table" => ingest::run(request, ingest::table).boxed(),
        "ingest_from_storage" => ingest::run(request, ingest::storage).boxed(),
        _ => return Err(call.unknown_tool()),
    };
    answer.await
}

impl Request {
    /// Checks a permission of the grant, and returns the memory's resource name.
    fn memory(&self, permission: &str) -> Result<String> {
        let (namespace, name): (Vec<String>, String) = (self.optional("namespace")?, self.required("name")?);
        grant::require(&self.connection.grants, permission, &namespace, &name)?;
        Ok(format!("{}/memories/{}", self.connection.room, join(&[namespace, vec![name]].concat())?))
    }

    fn required<T: DeserializeOwned>(&self, field: &str) -> Result<T> {
        T::deserialize(&self.input[field])
            .map_err(|error| Error::invalid(format!("{field} is missing or invalid: {error}")))
    }

    fn optional<T: DeserializeOwned + Default>(&self, field: &str) -> Result<T> {
        if self.input[field].is_null() { Ok(T::default()) } else { self.required(field) }
    }

    /// Reads a switch that is on by default.
    fn is_off(&self, field: &str) -> Result<bool> {
        Ok(self.optional::<Option<bool>>(field)? == Some(false))
    }

    async fn call<R: methods::Call>(&self, request: R) -> Result<R::Response> {
        self.client.call(request).await.map_err(|error| match error.reason {
            Some(ErrorReason::RecordNotFound) if error.metadata.contains_key("memory") => {
                Error::new(Code::MemoryNotFound, error.message)
            }
            Some(ErrorReason::RecordExists) => Error::new(Code::MemoryExists, error.message),
            _ => error.into(),
        })
    }
}

fn join(segments: &[String]) -> Result<String> {
    // Otherwise, one memory would have several names, and a grant would cover only one of them.
    if segments.iter().any(|segment| segment.is_empty() || segment.contains('/')) {
        return Err(Error::invalid("a name and the parts of its namespace must not be empty or contain `/`"));
    }
    Ok(segments.join("/"))
}

fn parse<T: DeserializeOwned>(field: &str, json: &str) -> Result<T> {
    serde_json::from_str(json).map_err(|error| Error::invalid(format!("{field} is invalid: {error}")))
}
