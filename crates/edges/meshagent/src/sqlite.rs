//! The toolkit `sqlite`, on top of `DatabaseService`. A namespace becomes the first segments of a database's name.

mod databases;
mod grant;
mod queries;
mod streams;
mod tables;
mod values;

use conclave_client::Client;
use conclave_proto::v1::{ExecuteSqlRequest, SqlResult, SqlStatement};
use futures::FutureExt;
use grant::Grant;
pub use queries::State;
use serde::Deserialize;
use serde_json::Value;

use crate::call::Call;
use crate::content::Content;
use crate::error::{Error, Result};

/// The inputs of all tools.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Input {
    namespace: Vec<String>,
    database: Option<String>,
    /// A table if `database` is set, and otherwise a database.
    name: String,
    new_name: String,
    table: String,
    mode: Mode,
    ignore_missing: bool,
    columns: Vec<String>,
    select: Vec<String>,
    r#where: Value,
    values: Vec<Value>,
    offset: u64,
    limit: Option<u64>,
    query: String,
    params: Value,
    commands: Vec<Value>,
    query_id: String,
}

#[derive(Default, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Mode {
    #[default]
    Create,
    Overwrite,
    CreateIfNotExists,
}

/// One call of a tool, with the database that it names.
struct Request {
    input: Input,
    grant: Grant,
    client: Client,
    /// Resource name of the room.
    room: String,
    /// Resource name of the database.
    name: String,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    if call.arguments.is_open() {
        call.arguments = call.input.next().await?.ok_or_else(|| Error::invalid("the stream has no start"))?;
    }
    let request = &Request::of(call)?;
    let tool = call.tool.clone();
    let answer = match tool.as_str() {
        "list_databases" => databases::list(request).boxed(),
        "create_database" => databases::create(request).boxed(),
        "drop_database" => databases::delete(request).boxed(),
        "inspect_database" => databases::inspect(request).boxed(),
        "get_database_settings" => databases::settings(request, "inspect").boxed(),
        "update_database_settings" | "flush_database" => databases::settings(request, "execute").boxed(),
        "backup" => streams::backup(request, call).boxed(),
        "restore" => streams::restore(request, call).boxed(),
        "list_tables" => tables::list(request).boxed(),
        "create_table" | "insert" | "add_columns" => tables::import(request, call).boxed(),
        "drop_table" | "rename_table" | "drop_columns" => tables::alter(request, &tool).boxed(),
        "inspect" => tables::inspect(request).boxed(),
        "update" | "delete" => tables::change(request, &tool).boxed(),
        "search" => tables::search(request, call).boxed(),
        "count" => tables::count(request).boxed(),
        "execute_sql" | "open_sql_query" | "execute_sql_statement" => queries::execute(request, call).boxed(),
        "execute_sql_batch" => queries::execute_batch(request, call).boxed(),
        "read_sql_query" => queries::read(request, call).boxed(),
        "close_sql_query" | "cancel_sql_query" => queries::close(request, call).boxed(),
        _ => return Err(call.unknown_tool()),
    };
    answer.await
}

impl Request {
    fn of(call: &Call) -> Result<Request> {
        let input: Input = call.parse()?;
        let connection = &call.connection;
        let database = input.database.as_ref().unwrap_or(&input.name);
        let segments: Vec<&str> = input.namespace.iter().chain([database]).map(String::as_str).collect();
        // Otherwise, one database would have several names, and a grant would cover only one of them.
        if segments.iter().any(|segment| segment.contains('/')) {
            return Err(Error::invalid("the names of a database and its namespace must not contain `/`"));
        }
        let name = format!("{}/databases/{}", connection.room, segments.join("/"));
        let (section, actor) = match connection.grants.is_meshagent_token {
            true => (connection.grants.section("sqlite")?, connection.caller.actor_with_scopes(&["sql"])),
            false => (&Value::Null, connection.caller.actor()),
        };
        let grant = Grant::new(section, &input.namespace, database)?;
        Ok(Request { input, grant, client: actor.client()?, room: connection.room.clone(), name })
    }

    /// Returns the request that runs statements within the caller's grant, with results in Arrow.
    fn transaction(&self, statements: Vec<SqlStatement>) -> Result<ExecuteSqlRequest> {
        let access = self.grant.table_access()?;
        Ok(ExecuteSqlRequest {
            name: self.name.clone(),
            statements,
            format: "arrow".into(),
            access,
            ..Default::default()
        })
    }

    /// Runs one statement; see `ExecuteSqlRequest.format`.
    async fn run(&self, statement: SqlStatement, format: &str) -> Result<SqlResult> {
        let request = ExecuteSqlRequest { format: format.into(), ..self.transaction(vec![statement])? };
        Ok(self.client.call(request).await?.results.pop().unwrap_or_default())
    }
}
