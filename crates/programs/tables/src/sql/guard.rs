//! Decides what a tenant's statements may do. They must not reach local files, end the call's transaction, or leave
//! anything in the connection that another server would lack.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_proto::status::ApiError;
use conclave_proto::v1::SqlTableAccess;
use parking_lot::Mutex;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization, TransactionOperation};
use rusqlite::{Connection, Statement};

use crate::{Database, Error, Result};

/// Pragmas that may have an argument. They read, or change only the file or the transaction.
const PRAGMAS: &str = "application_id defer_foreign_keys foreign_key_check foreign_key_list index_info index_list \
                       index_xinfo integrity_check quick_check table_info table_list table_xinfo user_version";
/// Pragmas that may only be read.
const READABLE_PRAGMAS: &str = "collation_list data_version encoding foreign_keys freelist_count function_list \
                                journal_mode module_list page_count page_size schema_version";
const IGNORED_PRAGMAS: &str = "writable_schema";
/// Functions that load code, or that write although their statement is a query.
const REFUSED_FUNCTIONS: [&str; 3] = ["load_extension", "fts3_tokenizer", "optimize"];

type Authorizer = fn(AuthContext<'_>) -> Authorization;

/// The permissions of one call.
pub struct Guard {
    /// The tables on which the call may not do everything, by their names in lower case.
    limited: HashMap<String, Permissions>,
    may_create: bool,
    /// The reason for the first denial. SQLite only says "not authorized".
    denial: Mutex<Option<Error>>,
    special: Mutex<Option<Special>>,
}

/// A statement that SQLite must not simply run.
pub enum Special {
    Begin,
    Commit,
    ForeignKeys(bool),
    Drop(String),
}

#[derive(Clone, Copy)]
struct Permissions {
    read: bool,
    write: bool,
    alter: bool,
}

/// Runs `work` while a guard checks each statement that SQLite compiles.
pub fn guarded<T>(
    database: &Database,
    access: Option<&SqlTableAccess>,
    work: impl FnOnce(&Connection, &Guard) -> Result<T>,
) -> Result<T> {
    let mut connection = database.lock();
    let limited = access.map(|access| limited_tables(&connection, access)).transpose()?.unwrap_or_default();
    let may_create = access.is_none_or(|access| access.create);
    let guard = Arc::new(Guard { limited, may_create, denial: Mutex::new(None), special: Mutex::new(None) });
    let asked = guard.clone();
    connection.authorizer(Some(move |context: AuthContext<'_>| match asked.check(context) {
        Ok(()) if has_no_effect(&context.action) => Authorization::Ignore,
        Ok(()) => Authorization::Allow,
        Err(error) => {
            asked.denial.lock().get_or_insert(error);
            Authorization::Deny
        }
    }))?;
    let result = work(&connection, &guard).map_err(|error| guard.explain(error));
    connection.authorizer(None::<Authorizer>)?;
    result
}

impl Guard {
    /// Replaces SQLite's error by the reason for a denial, if there was one.
    pub fn explain(&self, error: Error) -> Error {
        let mut error = self.denial.lock().take().unwrap_or(error);
        if error.0.message.ends_with("sqlite_master may not be modified") {
            error.0.message.push_str("; for a dump with virtual tables, use the SQLite file itself");
        }
        error
    }

    /// Describes the statement that was compiled since the last call.
    pub fn take_special(&self) -> Option<Special> {
        self.special.lock().take()
    }

    /// Checks the tables that a compiled statement opens. The authorizer misses some, such as in a `NATURAL JOIN`.
    pub fn check_reads(&self, connection: &Connection, statement: &Statement<'_>) -> Result<()> {
        if self.limited.values().all(|table| table.read) || statement.is_explain() != 0 {
            return Ok(());
        }
        let mut owners = connection.prepare("SELECT tbl_name FROM sqlite_schema WHERE rootpage = ?")?;
        let mut program = connection.prepare(&format!("EXPLAIN {}", statement.expanded_sql().unwrap_or_default()))?;
        let mut instructions = program.raw_query();
        while let Some(instruction) = instructions.next()? {
            if matches!(instruction.get::<_, String>("opcode")?.as_str(), "OpenRead" | "ReopenIdx") {
                for table in owners.query_map([instruction.get::<_, i64>("p2")?], |row| row.get::<_, String>(0))? {
                    self.need(&table?, "read", |table| table.read)?;
                }
            }
        }
        Ok(())
    }

    fn check(&self, context: AuthContext<'_>) -> Result<()> {
        use AuthAction::*;
        let temporary = "temporary tables, views and triggers are not allowed; use WITH or an ordinary table";
        match context.action {
            Attach { .. } | Detach { .. } => Err(Error::sql("ATTACH is not allowed: SQL cannot open other files")),
            Transaction { operation: TransactionOperation::Rollback } => Err(Error::sql(
                "each call is one transaction, which ROLLBACK has undone; leave it out, or use a savepoint",
            )),
            Transaction { operation: TransactionOperation::Begin } => self.note(Special::Begin),
            Transaction { .. } => self.note(Special::Commit),
            CreateTempTable { .. } | CreateTempView { .. } | CreateTempTrigger { .. } => Err(Error::sql(temporary)),
            Insert { .. } if context.database_name == Some("temp") => Err(Error::sql(temporary)),
            Pragma { pragma_name, pragma_value: Some(value) } if has("foreign_keys", pragma_name) => {
                self.switch_foreign_keys(value)
            }
            DropTable { table_name } => self
                .need(table_name, "alter", |table| table.alter)
                .and_then(|()| self.note(Special::Drop(table_name.into()))),
            Pragma { pragma_name, pragma_value } => check_pragma(pragma_name, pragma_value),
            Function { function_name } if REFUSED_FUNCTIONS.contains(&function_name) => {
                Err(Error::sql(format!("the function {function_name} is not allowed")))
            }
            CreateTable { .. } | CreateView { .. } | CreateVtable { .. } if !self.may_create => {
                Err(denied("create tables"))
            }
            // A trigger runs with the permissions of later callers, and the other two can show any table's values.
            CreateTrigger { .. } | CreateVtable { .. } | Read { table_name: "sqlite_stat4", column_name: "sample" }
                if !self.limited.is_empty() =>
            {
                Err(denied("use all tables"))
            }
            Read { table_name, .. } => self.need(table_name, "read", |table| table.read),
            Insert { table_name } | Update { table_name, .. } => self.need(table_name, "write", |table| table.write),
            // Dropping a table counts as deleting its rows too.
            Delete { table_name } => self.need(table_name, "write", |table| table.write || table.alter),
            // Under a new name, the table would be readable.
            AlterTable { table_name, .. } => self.need(table_name, "alter", |table| table.alter && table.read),
            CreateIndex { table_name, .. }
            | DropIndex { table_name, .. }
            | DropTrigger { table_name, .. }
            | DropView { view_name: table_name }
            | DropVtable { table_name, .. } => self.need(table_name, "alter", |table| table.alter),
            CreateTable { .. } | CreateView { .. } | CreateVtable { .. } | CreateTrigger { .. } => Ok(()),
            Select | Recursive | Function { .. } | Savepoint { .. } | Analyze { .. } | Reindex { .. } => Ok(()),
            _ => Err(Error::sql("this kind of statement is not allowed")),
        }
    }

    fn note(&self, special: Special) -> Result<()> {
        *self.special.lock() = Some(special);
        Ok(())
    }

    fn switch_foreign_keys(&self, value: &str) -> Result<()> {
        match (has("on 1 true yes", value), has("off 0 false no", value)) {
            (false, false) => Err(Error::sql("PRAGMA foreign_keys must be ON or OFF")),
            (false, true) if !self.limited.is_empty() => Err(denied("use all tables")),
            (is_on, _) => self.note(Special::ForeignKeys(is_on)),
        }
    }

    fn need(&self, table: &str, verb: &str, is_granted: fn(&Permissions) -> bool) -> Result<()> {
        if self.limited.get(&table.to_ascii_lowercase()).is_none_or(is_granted) {
            return Ok(());
        }
        Err(denied(&format!("{verb} the table {table:.128}")))
    }
}

/// The call is the transaction, and the schema table stays closed although a dump opens it.
fn has_no_effect(action: &AuthAction<'_>) -> bool {
    match action {
        AuthAction::Pragma { pragma_name, .. } => has(IGNORED_PRAGMAS, pragma_name),
        other => matches!(other, AuthAction::Transaction { .. }),
    }
}

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed.eq_ignore_ascii_case(word))
}

fn check_pragma(name: &str, value: Option<&str>) -> Result<()> {
    if has(PRAGMAS, name) || has(IGNORED_PRAGMAS, name) || (has(READABLE_PRAGMAS, name) && value.is_none()) {
        return Ok(());
    }
    Err(Error::sql(format!("this use of PRAGMA {name} is not allowed; these are: {PRAGMAS}")))
}

fn limited_tables(connection: &Connection, access: &SqlTableAccess) -> Result<HashMap<String, Permissions>> {
    let mut limited = HashMap::new();
    let mut tables = connection.prepare("PRAGMA main.table_list")?;
    let mut rows = tables.raw_query();
    while let Some(row) = rows.next()? {
        let name = row.get::<_, String>("name")?.to_ascii_lowercase();
        // Only its virtual table can write a shadow table, such as `notes_data` of `notes`.
        let is_shadow = row.get::<_, String>("type")? == "shadow";
        let owner = name.rsplit_once('_').filter(|_| is_shadow).map_or(name.as_str(), |(owner, _)| owner);
        let lists = [&access.read, &access.write, &access.alter, &access.denied];
        let listed = lists.map(|list| list.iter().any(|table| table.eq_ignore_ascii_case(owner)));
        let [read, write, alter, _] = listed;
        let is_free = (access.unlisted && listed == [false; 4]) || (read && write && alter);
        if !is_free && !name.starts_with("sqlite_") {
            limited.insert(name, Permissions { read, write: write || is_shadow, alter });
        }
    }
    Ok(limited)
}

fn denied(action: &str) -> Error {
    ApiError::scope_missing(&format!("the permission to {action}")).into()
}
