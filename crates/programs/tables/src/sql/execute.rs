//! Runs the statements of `ExecuteSql`.

use conclave_proto::v1::sql_value::Kind;
use conclave_proto::v1::{ErrorReason, ExecuteSqlRequest, ExecuteSqlResponse, SqlResult, SqlStatement, SqlValue};
use prost::Message;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::types::ValueRef;
use rusqlite::{Batch, Connection, Statement};

use super::foreign_keys::ForeignKeys;
use super::guard::{Guard, Special, guarded};
use super::key_of;
use super::rows::Rows;
use crate::{Error, Family, Need, Result, Store, name_of};

const MAX_STATEMENTS: usize = 1_000;
/// Number of statements for each of which a script gets the time limit again, as a long dump needs.
const STATEMENTS_PER_TIME_LIMIT: usize = 50_000;
const UNPAIRED: &str = "each call is one transaction, so BEGIN and COMMIT must come in pairs within it";
/// A line of a dump, which SQLite refuses while its schema table is closed. Inside a text, it is a syntax error.
const DUMPED_COUNTERS: &str = "\nCREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq);";
/// Has the effect of that line.
const CREATE_COUNTERS: &str =
    "CREATE TABLE conclave_counted (id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE conclave_counted;";
/// Size of the rows in one response. Further rows go into spools.
const INLINE_BYTES: usize = 1 << 20;

struct Execution<'a> {
    store: &'a mut Store,
    connection: &'a Connection,
    guard: &'a Guard,
    request: &'a ExecuteSqlRequest,
    /// The part of [`INLINE_BYTES`] that is left.
    inline_bytes: usize,
    foreign_keys: ForeignKeys<'a>,
    /// True between BEGIN and COMMIT, which have no other effect.
    has_begun: bool,
}

pub fn execute(store: &mut Store, request: ExecuteSqlRequest) -> Result<ExecuteSqlResponse> {
    if !(1..=MAX_STATEMENTS).contains(&request.statements.len()) {
        return Err(Error::invalid("statements", format!("must have 1 to {MAX_STATEMENTS} statements")));
    }
    let database = store.open(&key_of(&request.name)?)?;
    guarded(&database, request.access.as_ref(), |connection, guard| {
        let mut execution = Execution {
            store,
            connection,
            guard,
            request: &request,
            inline_bytes: INLINE_BYTES,
            foreign_keys: ForeignKeys::of(connection),
            has_begun: false,
        };
        let mut results = Vec::new();
        for (index, statement) in request.statements.iter().enumerate() {
            results.push(execution.run(statement).map_err(|error| guard.explain(error).0.with("index", index))?);
        }
        if execution.has_begun {
            return Err(Error::sql(UNPAIRED));
        }
        execution.foreign_keys.finish()?;
        Ok(ExecuteSqlResponse { results })
    })
}

impl Execution<'_> {
    fn run(&mut self, input: &SqlStatement) -> Result<SqlResult> {
        check_text(&input.sql)?;
        let may_be_script = !input.single && input.parameters.is_empty() && input.named_parameters.is_empty();
        // Without the terminator, SQLite would copy the rest of a script for each of its statements.
        let parts = input.sql.split(DUMPED_COUNTERS).flat_map(|part| [CREATE_COUNTERS, part]).skip(1);
        let parts = Vec::from_iter(parts.map(|part| format!("{part}\0")));
        let connection = self.connection;
        let mut script = parts.iter().flat_map(|part| Batch::new(connection, part).iterator());
        let mut last = None;
        let mut changes = 0;
        for number in 1.. {
            let Some(mut statement) = script.next().transpose()? else { break };
            if number % STATEMENTS_PER_TIME_LIMIT == 0 {
                self.store.restart_clock()?;
            }
            let special = self.guard.take_special();
            if last.is_some() && !may_be_script {
                return Err(Error::sql("the text has several statements; give each by itself, with its parameters"));
            }
            self.authorize(&statement)?;
            bind(&mut statement, input)?;
            let total_before = self.connection.total_changes();
            let rows = self.step(&mut statement, special.as_ref())?;
            if last.is_none() || !matches!(special, Some(Special::Commit)) {
                last = Some(rows);
            }
            // After any other kind of statement, SQLite still reports the count of an earlier one.
            if self.connection.total_changes() != total_before {
                changes += self.connection.changes();
            }
        }
        let rows = last.ok_or_else(|| Error::sql("the text has no statement"))?;
        if let Some(expected) = input.expected_changes.filter(|expected| *expected != changes) {
            let message = format!("the statement changed {changes} rows, and expected_changes is {expected}");
            return Err(Error::new(ErrorReason::SqlConstraint, message));
        }
        let last_insert_rowid = if changes > 0 { self.connection.last_insert_rowid() } else { 0 };
        let result = SqlResult { changes, last_insert_rowid, ..rows.into_result(self.store, &self.request.format)? };
        self.inline_bytes = self.inline_bytes.saturating_sub(result.encoded_len());
        Ok(result)
    }

    fn step(&mut self, statement: &mut Statement<'_>, special: Option<&Special>) -> Result<Rows> {
        let mut collect = || Rows::collect(self.store, statement, self.inline_bytes);
        let rows = match special {
            Some(Special::Drop(table)) => self.foreign_keys.replacing(table, collect)?,
            _ => collect()?,
        };
        // SQLite may have compiled the statement again.
        self.guard.take_special();
        match (special.filter(|_| statement.is_explain() == 0), self.has_begun) {
            (Some(Special::Begin), true) | (Some(Special::Commit), false) => return Err(Error::sql(UNPAIRED)),
            (Some(Special::Begin | Special::Commit), has_begun) => self.has_begun = !has_begun,
            (Some(Special::ForeignKeys(is_on)), _) => self.foreign_keys.set_enforced(*is_on)?,
            (Some(Special::Drop(_)) | None, _) => {}
        }
        Ok(rows)
    }

    fn authorize(&self, statement: &Statement<'_>) -> Result<()> {
        if !statement.readonly() {
            self.store.require(Family::Sql, Need::Write, name_of(Family::Sql, &self.request.name)?)?;
            if self.request.read_only {
                return Err(Error::sql("the statement writes, but the call is read-only"));
            }
        }
        self.guard.check_reads(self.connection, statement)
    }
}

fn check_text(sql: &str) -> Result<()> {
    // SQLite would silently ignore the rest, which may be a WHERE clause.
    if sql.contains('\0') {
        Err(Error::sql("the text has a NUL character; pass such values as parameters"))
    } else {
        Ok(())
    }
}

fn bind(statement: &mut Statement<'_>, input: &SqlStatement) -> Result<()> {
    let mut positional = Vec::new();
    for index in 1..=statement.parameter_count() {
        let name = statement.parameter_name(index).map_or_else(|| format!("?{index}"), str::to_owned);
        match input.named_parameters.get(&name).or_else(|| input.named_parameters.get(&name[1..])) {
            Some(value) => statement.raw_bind_parameter(index, value_ref(value)?)?,
            None => positional.push((index, name)),
        }
    }
    order_by_number(&mut positional)?;
    if let Some((_, name)) = positional.get(input.parameters.len()) {
        return Err(Error::sql(format!("the parameter {name} has no value")));
    }
    for ((index, _), value) in positional.iter().zip(&input.parameters) {
        statement.raw_bind_parameter(*index, value_ref(value)?)?;
    }
    match input.parameters.len() - positional.len() {
        0 => Ok(()),
        extra => Err(Error::sql(format!("there are {extra} more values than parameters"))),
    }
}

/// SQLite takes `$2` for a name, and would give it the first value if it comes first.
fn order_by_number(parameters: &mut [(usize, String)]) -> Result<()> {
    let number = |(_, name): &(usize, String)| name.strip_prefix(['$', ':', '@'])?.parse::<usize>().ok();
    if parameters.iter().all(|parameter| number(parameter).is_some()) {
        parameters.sort_by_key(number);
    } else if parameters
        .iter()
        .zip(1..)
        .any(|(parameter, place)| number(parameter).is_some_and(|number| number != place))
    {
        return Err(Error::sql("numbered parameters such as $1 are mixed with others; number all, or none"));
    }
    Ok(())
}

fn value_ref(value: &SqlValue) -> Result<ValueRef<'_>> {
    Ok(match &value.kind {
        None => ValueRef::Null,
        Some(Kind::Integer(integer)) => ValueRef::Integer(*integer),
        Some(Kind::Real(real)) if real.is_nan() => {
            return Err(Error::invalid("parameters", "must not be NaN, which SQLite reads as null; pass null"));
        }
        Some(Kind::Real(real)) => ValueRef::Real(*real),
        Some(Kind::Text(text)) => ValueRef::Text(text.as_bytes()),
        Some(Kind::Blob(blob)) => ValueRef::Blob(blob),
    })
}
