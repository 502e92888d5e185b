//! Switches foreign keys off for a part of one call.
//!
//! While they are on, SQLite deletes a table's rows before it drops the table, and with them the rows that refer to
//! them. Migrations drop a table to put a changed copy in its place. A drop therefore runs without foreign keys, and
//! the call fails if it ends with new orphans.

use std::collections::BTreeMap;

use conclave_proto::v1::ErrorReason;
use rusqlite::Connection;
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY;

use crate::{Error, Result};

/// Dropping this switches foreign keys on again.
pub struct ForeignKeys<'a> {
    connection: &'a Connection,
    /// The number of orphans that each replaced table had before.
    replaced: BTreeMap<String, i64>,
}

impl<'a> ForeignKeys<'a> {
    pub fn of(connection: &'a Connection) -> ForeignKeys<'a> {
        ForeignKeys { connection, replaced: BTreeMap::new() }
    }

    /// Unlike the pragma, this also works inside a transaction.
    pub fn set_enforced(&self, is_enforced: bool) -> Result<()> {
        Ok(self.connection.set_db_config(SQLITE_DBCONFIG_ENABLE_FKEY, is_enforced).map(drop)?)
    }

    /// Runs `removal`, which drops or empties `table`, without effects on other tables.
    pub fn replacing<T>(&mut self, table: &str, removal: impl FnOnce() -> Result<T>) -> Result<T> {
        if !self.connection.db_config(SQLITE_DBCONFIG_ENABLE_FKEY)? {
            return removal();
        }
        if let Some(orphans) = self.orphans(table)? {
            self.replaced.entry(table.to_ascii_lowercase()).or_insert(orphans);
        }
        self.set_enforced(false)?;
        let removed = removal()?;
        self.set_enforced(true).map(|()| removed)
    }

    pub fn finish(self) -> Result<()> {
        for (table, before) in &self.replaced {
            if self.orphans(table)?.is_none_or(|orphans| orphans > *before) {
                let remedy =
                    "put them back in the same call, DELETE them first, or begin with PRAGMA foreign_keys = OFF";
                return Err(Error::new(
                    ErrorReason::SqlConstraint,
                    format!("other tables refer to keys that {table:?} has lost; {remedy}"),
                ));
            }
        }
        Ok(())
    }

    /// Counts the rows that refer to a missing row of `table`. Returns `None` if a foreign key names no key.
    fn orphans(&self, table: &str) -> Result<Option<i64>> {
        let sql = "WITH children AS MATERIALIZED (
                SELECT DISTINCT name FROM sqlite_schema, pragma_foreign_key_list(name)
                WHERE type = 'table' AND \"table\" = ?1 COLLATE NOCASE)
            SELECT count(*) FROM children, pragma_foreign_key_check(name) WHERE parent = ?1 COLLATE NOCASE";
        match self.connection.query_row(sql, [table], |row| row.get(0)) {
            Err(error) if error.to_string().contains("foreign key mismatch") => Ok(None),
            counted => Ok(Some(counted?)),
        }
    }
}

impl Drop for ForeignKeys<'_> {
    fn drop(&mut self) {
        // This fails only for an unknown option.
        let _ = self.set_enforced(true);
    }
}
