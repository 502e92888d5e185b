//! The toolkit `dataset` and its predecessor `database`, on top of `TableService`.
//!
//! Both show the same tables. Arrow passes through undecoded, and JSON rows become the format `records`.

mod branches;
mod columns;
mod files;
mod filter;
pub mod grant;
mod indexes;
mod input;
mod queries;
mod rows;
mod streams;
mod tables;
pub mod values;
mod versions;

use std::collections::HashMap;
use std::sync::Arc;

use conclave_client::Client;
use conclave_proto::v1::{GetTableRequest, Table, TableData};
use futures::FutureExt;
use grant::{Grant, Use};
use input::Input;
use parking_lot::Mutex;

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};

const PAGE_SIZE: u32 = 1_000;

/// The toolkits' memory of one connection.
#[derive(Default)]
pub struct State {
    /// The results of open queries, by id.
    queries: Mutex<HashMap<String, TableData>>,
    /// The versions that `checkout` has chosen, by resource name.
    checkouts: Mutex<HashMap<String, u64>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Toolkit {
    Dataset,
    Database,
}

/// One call of a tool.
struct Request {
    toolkit: Toolkit,
    input: Input,
    /// The segments of the namespace, joined by `/`.
    namespace: String,
    grant: Grant,
    client: Client,
    connection: Arc<Connection>,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    if call.arguments.is_open() {
        call.arguments = call.input.next().await?.ok_or_else(|| Error::invalid("the stream has no start"))?;
    }
    let request = &Request::of(call)?;
    let tool = call.tool.clone();
    let answer = match tool.as_str() {
        "list_tables" => tables::list(request).boxed(),
        "create_table" => tables::create(request, call).boxed(),
        "inspect" => tables::inspect(request).boxed(),
        "stats" => tables::stats(request).boxed(),
        "drop_table" => tables::delete(request).boxed(),
        "rename_table" => tables::rename(request).boxed(),
        "add_columns" | "alter_columns" | "drop_columns" => tables::alter(request, call).boxed(),
        "insert" | "merge" => rows::insert(request, call).boxed(),
        "update" => rows::update(request).boxed(),
        "delete" => rows::delete(request).boxed(),
        "search" => rows::search(request, call).boxed(),
        "count" => rows::count(request).boxed(),
        "sql" | "execute_sql" | "open_sql_query" | "execute_sql_statement" => queries::execute(request, call).boxed(),
        "read_sql_query" => queries::read(request, call).boxed(),
        "close_sql_query" | "cancel_sql_query" => queries::close(request, &tool).boxed(),
        "list_versions" => versions::list(request).boxed(),
        "checkout" => versions::check_out(request).boxed(),
        "restore" => versions::restore(request).boxed(),
        "optimize" => versions::optimize(request).boxed(),
        "watch_table" => versions::watch(request, call).boxed(),
        "create_index" => indexes::create_configured(request).boxed(),
        "create_scalar_index" => indexes::create_plain(request, "BTREE").boxed(),
        "create_full_text_search_index" => indexes::create_plain(request, "FTS").boxed(),
        "create_vector_index" => indexes::create_plain(request, "HNSW").boxed(),
        "list_indexes" => indexes::list(request).boxed(),
        "drop_index" => indexes::delete(request).boxed(),
        "list_branches" => branches::list(request).boxed(),
        "create_branch" => branches::create(request).boxed(),
        "delete_branch" => branches::delete(request).boxed(),
        "import_storage" => files::import(request).boxed(),
        "export_storage" => files::export(request).boxed(),
        _ => return Err(call.unknown_tool()),
    };
    answer.await
}

impl Request {
    fn of(call: &Call) -> Result<Request> {
        let input: Input = call.parse()?;
        let connection = call.connection.clone();
        let (grant, actor) = match connection.grants.is_meshagent_token {
            true => (Grant::of(&connection.grants)?, connection.caller.actor_with_scopes(&["tables"])),
            false => (Grant::default(), connection.caller.actor()),
        };
        let toolkit = if call.toolkit == "database" { Toolkit::Database } else { Toolkit::Dataset };
        Ok(Request { toolkit, namespace: join(&input.namespace)?, input, grant, client: actor.client()?, connection })
    }

    /// Checks the grant, and returns the resource name and the branch of the call's table. A write ends a checkout.
    fn table(&self, purpose: Use) -> Result<(String, String)> {
        let table = self.input.table.as_ref().unwrap_or(&self.input.name);
        self.grant.require(purpose, &self.namespace, table)?;
        let name = format!("{}/tables/{}", self.room(), qualified(&self.input.namespace, table)?);
        if matches!(purpose, Use::Write | Use::Alter) {
            self.connection.dataset.checkouts.lock().remove(&name);
        }
        Ok((name, self.input.branch.clone()))
    }

    /// Returns the version of a table that the call reads.
    fn version(&self, name: &str) -> u64 {
        self.input.version.or_else(|| self.connection.dataset.checkouts.lock().get(name).copied()).unwrap_or(0)
    }

    async fn describe(&self, purpose: Use) -> Result<Table> {
        let (name, branch) = self.table(purpose)?;
        Ok(self
            .client
            .call(GetTableRequest { version: self.version(&name), name, branch })
            .await?
            .table
            .unwrap_or_default())
    }

    fn room(&self) -> String {
        self.connection.room.clone()
    }

    /// Returns the format in which the toolkit needs results.
    fn format(&self) -> String {
        if self.toolkit == Toolkit::Dataset { streams::ARROW.into() } else { streams::RECORDS.into() }
    }
}

/// Returns a table's native name.
fn qualified(namespace: &[String], table: &str) -> Result<String> {
    let mut segments = namespace.to_vec();
    segments.push(table.into());
    join(&segments)
}

fn join(segments: &[String]) -> Result<String> {
    // Otherwise, one table would have several names, and a grant would cover only one of them.
    if segments.iter().any(|segment| segment.is_empty() || segment.contains('/')) {
        return Err(Error::invalid("the names of a table and its namespace must not be empty or contain `/`"));
    }
    Ok(segments.join("/"))
}
