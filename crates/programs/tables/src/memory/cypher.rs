//! Translates the reading part of Cypher into one SQL query, in a single pass.
//!
//! Invariant: the client's texts and names reach SQLite only as bound parameters.

mod expression;
mod functions;
mod pattern;
#[cfg(test)]
mod tests;
mod tokens;

use std::collections::HashMap;

use conclave_proto::v1;
use expression::Expression;
use rusqlite::params_from_iter;
use serde_json::{Map, Value};
use tokens::Tokens;

use super::graph::Graph;
use super::records::Table;
use super::{MAX_QUERY_BYTES, at_most, open};
use crate::{Error, Result, Store};

const MAX_RESULT_BYTES: usize = 3 << 20;

/// The parts of the SQL query so far.
struct Translation<'a> {
    graph: &'a Graph,
    tokens: Tokens<'a>,
    parameters: Map<String, Value>,
    /// The variables of the patterns, and after `RETURN` also its columns.
    variables: HashMap<String, Expression>,
    tables: Vec<String>,
    conditions: Vec<String>,
    /// The values of `?1`, `?2` and so on.
    bound: Vec<String>,
    aggregate_count: usize,
    depth: usize,
}

/// A node or relationship of a pattern: a table under its alias.
#[derive(Clone)]
struct Element {
    table: Table,
    alias: String,
}

struct Column {
    name: String,
    value: Expression,
    is_aggregate: bool,
}

pub fn query(store: &mut Store, request: v1::QueryMemoryRequest) -> Result<v1::QueryMemoryResponse> {
    at_most("statement", MAX_QUERY_BYTES, request.statement.len())?;
    let parameters = if request.parameters_json.is_empty() { "{}" } else { request.parameters_json.as_str() };
    let parameters = serde_json::from_str(parameters)
        .map_err(|error| Error::invalid("parameters_json", format!("must be a JSON object: {error}")))?;
    let graph = open(store, &request.name)?;
    let mut translation = Translation {
        graph: &graph,
        tokens: Tokens::new(&request.statement)?,
        parameters,
        variables: HashMap::new(),
        tables: Vec::new(),
        conditions: vec!["1".to_owned()],
        bound: Vec::new(),
        aggregate_count: 0,
        depth: 0,
    };
    let (columns, sql) = translation.statement()?;
    Ok(v1::QueryMemoryResponse { columns, rows_json: run(&graph, &sql, &translation.bound)? })
}

fn run(graph: &Graph, sql: &str, bound: &[String]) -> Result<Vec<String>> {
    let connection = graph.database.lock();
    functions::register(&connection)?;
    let mut statement = connection.prepare(sql).map_err(|error| match error {
        // The position would be one in the SQL, which the client never sees.
        rusqlite::Error::SqlInputError { msg, .. } => Error::sql(msg),
        error => Error::from(error),
    })?;
    let used = statement.parameter_count();
    let mut rows = statement.query(params_from_iter(bound.iter().take(used)))?;
    let (mut result, mut bytes) = (Vec::new(), 0);
    while let Some(row) = rows.next()? {
        let json: String = row.get(0)?;
        bytes += json.len();
        if bytes > MAX_RESULT_BYTES {
            return Err(Error::limit("response", "the result exceeds 3 MiB; read it in parts with SKIP and LIMIT"));
        }
        result.push(json);
    }
    Ok(result)
}

impl Translation<'_> {
    /// Returns the names of the columns, and a query that yields each row as a JSON array.
    fn statement(&mut self) -> Result<(Vec<String>, String)> {
        while self.tokens.take("MATCH") {
            self.patterns()?;
            if self.tokens.take("WHERE") {
                let condition = self.expression()?;
                self.conditions.push(condition.sql);
            }
        }
        if !self.tokens.take("RETURN") {
            return Err(self.tokens.expected("MATCH or RETURN (a query can only read, and has no other clauses)"));
        }
        let distinct = if self.tokens.take("DISTINCT") { "DISTINCT" } else { "" };
        let columns = self.columns()?;
        let row = Expression::list(columns.iter().map(|column| &column.value));
        let keys = columns.iter().filter(|column| self.aggregate_count > 0 && !column.is_aggregate);
        let groups = clause("GROUP BY", &Vec::from_iter(keys.map(|column| column.value.json.clone())));
        self.variables.extend(columns.iter().map(|column| (column.name.clone(), column.value.clone())));
        let order = clause("ORDER BY", &self.order()?);
        let (skip, limit) = (self.count("SKIP")?.unwrap_or(0), self.count("LIMIT")?.unwrap_or(-1));
        self.tokens.end()?;
        let (tables, conditions) = (clause("FROM", &self.tables), self.conditions.join(" AND "));
        let sql = format!("SELECT {distinct} {} {tables} WHERE {conditions} {groups} {order}", row.json);
        Ok((columns.into_iter().map(|column| column.name).collect(), format!("{sql} LIMIT {limit} OFFSET {skip}")))
    }

    fn columns(&mut self) -> Result<Vec<Column>> {
        let mut columns: Vec<Column> = Vec::new();
        if self.tokens.take("*") {
            let variables = self.variables.clone().into_iter();
            columns.extend(variables.map(|(name, value)| Column { name, value, is_aggregate: false }));
            columns.sort_by(|one, other| one.name.cmp(&other.name));
            return Ok(columns);
        }
        while columns.is_empty() || self.tokens.take(",") {
            let (start, aggregates_before) = (self.tokens.position(), self.aggregate_count);
            let value = self.expression()?;
            let name = if self.tokens.take("AS") { self.tokens.name()? } else { self.tokens.text_since(start) };
            if columns.iter().any(|column| column.name == name) {
                return Err(Error::sql(format!("two columns are named {name:?}; rename one with AS")));
            }
            columns.push(Column { name, value, is_aggregate: self.aggregate_count > aggregates_before });
        }
        Ok(columns)
    }

    fn order(&mut self) -> Result<Vec<String>> {
        let mut keys = Vec::new();
        while self.tokens.take(if keys.is_empty() { "ORDER BY" } else { "," }) {
            let key = self.expression()?.sql;
            let direction = match self.tokens.take_any(&["ASC", "ASCENDING", "DESC", "DESCENDING"]) {
                Some("DESC" | "DESCENDING") => "DESC NULLS FIRST",
                _ => "NULLS LAST",
            };
            keys.push(format!("{key} {direction}"));
        }
        Ok(keys)
    }

    /// Reads `SKIP` or `LIMIT` with its number.
    fn count(&mut self, keyword: &str) -> Result<Option<i64>> {
        if !self.tokens.take(keyword) {
            return Ok(None);
        }
        let count = self.constant()?.and_then(|value| value.as_i64()).filter(|count| *count >= 0);
        count.map(Some).ok_or_else(|| Error::sql(format!("{keyword} needs a whole number that is not negative")))
    }

    /// Reads a literal or a parameter, if one is next.
    fn constant(&mut self) -> Result<Option<Value>> {
        if !self.tokens.take("$") {
            return Ok(self.tokens.literal());
        }
        let name = self.tokens.name()?;
        let value = self.parameters.get(&name).cloned();
        value.map(Some).ok_or_else(|| Error::sql(format!("the parameter ${name} has no value")))
    }

    /// Returns the placeholder for a text.
    fn bind(&mut self, text: String) -> String {
        self.bound.push(text);
        format!("?{}", self.bound.len())
    }
}

fn clause(keyword: &str, items: &[String]) -> String {
    if items.is_empty() { String::new() } else { format!("{keyword} {}", items.join(", ")) }
}
