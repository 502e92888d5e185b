//! Reads the section `sqlite` of a MeshAgent token. Entries that match add up.

use conclave_proto::v1::SqlTableAccess;
use serde_json::Value;

use crate::error::{Code, Error, Result};

const SECTION_FIELDS: [&str; 3] = ["databases", "create_database", "list_databases"];
const DATABASE_FIELDS: [&str; 8] =
    ["name", "namespace", "create_table", "drop", "inspect", "list_tables", "execute", "tables"];
const TABLE_FIELDS: [&str; 6] = ["database", "table", "namespace", "read", "write", "alter"];
/// The switches that are off unless an entry turns them on.
const OFF_BY_DEFAULT: [&str; 3] = ["drop", "write", "alter"];

/// The permissions for one database.
pub struct Grant {
    section: Value,
    namespace: Value,
    database: String,
}

impl Grant {
    /// A null `section` allows everything. Fails for an unknown field, because ignoring it could widen the grant.
    pub fn new(section: &Value, namespace: &[String], database: &str) -> Result<Grant> {
        check_fields(section, &SECTION_FIELDS)?;
        for entry in list(&section["databases"]) {
            check_fields(entry, &DATABASE_FIELDS)?;
            list(&entry["tables"]).iter().try_for_each(|table| check_fields(table, &TABLE_FIELDS))?;
        }
        Ok(Grant { section: section.clone(), namespace: namespace.into(), database: database.into() })
    }

    /// Checks a switch of the section or of the database.
    pub fn require(&self, switch: &str) -> Result<()> {
        let is_granted = match SECTION_FIELDS.contains(&switch) {
            true => is_on(&self.section, switch),
            false => self.is_unlimited() || self.entries(&self.database).any(|entry| is_on(entry, switch)),
        };
        if is_granted { Ok(()) } else { Err(denied(switch)) }
    }

    /// True if the grant has an entry for this database of the namespace.
    pub fn covers(&self, database: &str) -> bool {
        self.is_unlimited() || self.entries(database).next().is_some()
    }

    /// True if the caller may do something with this table.
    pub fn covers_table(&self, table: &str) -> bool {
        let mut own = self.tables().filter(|entry| entry["table"] == table).peekable();
        match own.peek() {
            Some(_) => own.any(|entry| ["read", "write", "alter"].into_iter().any(|switch| is_on(entry, switch))),
            None => self.covers_unlisted_tables(),
        }
    }

    pub fn require_all_tables(&self) -> Result<()> {
        if self.covers_unlisted_tables() && self.tables().next().is_none() { Ok(()) } else { Err(denied("tables")) }
    }

    /// Returns the limits that the engine applies to each statement.
    pub fn table_access(&self) -> Result<Option<SqlTableAccess>> {
        if !self.covers(&self.database) {
            return Err(denied("databases"));
        }
        let name = |entry: &Value| entry["table"].as_str().map(str::to_owned);
        let with = |switch: &str| self.tables().filter(|entry| is_on(entry, switch)).filter_map(name).collect();
        Ok((!self.is_unlimited()).then(|| SqlTableAccess {
            read: with("read"),
            write: with("write"),
            alter: with("alter"),
            create: self.require("create_table").is_ok(),
            unlisted: self.covers_unlisted_tables(),
            denied: self.tables().filter_map(name).collect(),
        }))
    }

    fn is_unlimited(&self) -> bool {
        self.section["databases"].is_null()
    }

    fn covers_unlisted_tables(&self) -> bool {
        self.is_unlimited() || self.entries(&self.database).any(|entry| entry["tables"].is_null())
    }

    fn entries<'a>(&'a self, database: &'a str) -> impl Iterator<Item = &'a Value> {
        list(&self.section["databases"])
            .iter()
            .filter(move |entry| entry["name"] == database && self.in_namespace(entry))
    }

    fn tables(&self) -> impl Iterator<Item = &Value> {
        let tables = self.entries(&self.database).flat_map(|entry| list(&entry["tables"]));
        tables.filter(move |table| table["database"] == self.database && self.in_namespace(table))
    }

    fn in_namespace(&self, entry: &Value) -> bool {
        entry["namespace"].is_null() || entry["namespace"] == self.namespace
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn is_on(entry: &Value, switch: &str) -> bool {
    entry[switch].as_bool().unwrap_or(entry[switch].is_null() && !OFF_BY_DEFAULT.contains(&switch))
}

fn check_fields(entry: &Value, known: &[&str]) -> Result<()> {
    match entry.as_object().and_then(|entry| entry.keys().find(|field| !known.contains(&field.as_str()))) {
        Some(field) => {
            Err(Error::new(Code::PermissionDenied, format!("the grant sqlite has the unknown field {field:?}")))
        }
        None => Ok(()),
    }
}

fn denied(field: &str) -> Error {
    Error::new(Code::PermissionDenied, format!("the token does not grant this: see {field} in its api grant sqlite"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn entry_applies_to_its_database_and_namespace_with_its_defaults() {
        let tables = json!([{"database": "shop", "table": "t"}, {"database": "other", "table": "u"}]);
        let section = json!({"databases": [{"name": "shop", "namespace": ["a"], "tables": tables}]});
        let grant = Grant::new(&section, &["a".into()], "shop").unwrap();
        assert_eq!(
            ["execute", "drop", "create_database"].map(|switch| grant.require(switch).is_ok()),
            [true, false, true]
        );
        let access = grant.table_access().unwrap().unwrap();
        assert!(access.read == ["t"] && access.write.is_empty() && !access.unlisted);
        assert!(grant.require_all_tables().is_err() && !grant.covers_table("u"));
        assert!(Grant::new(&section, &[], "shop").unwrap().table_access().is_err());
        assert!(Grant::new(&json!({"database": []}), &[], "shop").is_err());
    }
}
