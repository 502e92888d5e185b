//! Reads the grant `dataset` of a MeshAgent token.

use conclave_proto::v1::TableGrant;
use serde::Deserialize;

use crate::error::{Code, Error, Result, quoted};
use crate::grants::Grants;

#[derive(Debug, Clone, Copy)]
pub enum Use {
    /// Seeing the columns, which any of the other permissions allows.
    Inspect,
    Read,
    Write,
    Alter,
}

/// The default allows everything.
#[derive(Default, Deserialize)]
pub struct Grant {
    tables: Option<Vec<Entry>>,
    list_tables: Option<bool>,
}

#[derive(Deserialize)]
struct Entry {
    name: String,
    namespace: Option<Vec<String>>,
    read: Option<bool>,
    write: Option<bool>,
    alter: Option<bool>,
}

impl Grant {
    pub fn of(grants: &Grants) -> Result<Grant> {
        let older =
            |missing: Error| grants.section("datasets").or_else(|_| grants.section("database")).or(Err(missing));
        let section = grants.section("dataset").or_else(older)?;
        Grant::deserialize(section).map_err(|error| {
            Error::new(Code::PermissionDenied, format!("the token's grant dataset is invalid: {error}"))
        })
    }

    /// Returns the allowed tables, unless all are allowed.
    pub fn tables(&self) -> Option<Vec<TableGrant>> {
        self.tables.as_ref().map(|entries| entries.iter().map(Entry::native).collect())
    }

    pub fn require(&self, purpose: Use, namespace: &str, table: &str) -> Result<()> {
        let Some(entries) = &self.tables else { return Ok(()) };
        let named = entries.iter().filter(|entry| entry.name == table).map(Entry::native);
        let mut matching = named.filter(|grant| grant.namespace.as_deref().is_none_or(|own| own == namespace));
        let is_allowed = matching.any(|grant| match purpose {
            Use::Inspect => grant.read || grant.write || grant.alter,
            Use::Read => grant.read,
            Use::Write => grant.write,
            Use::Alter => grant.alter,
        });
        let word = format!("{purpose:?}").to_lowercase();
        if is_allowed { Ok(()) } else { Err(denied(&format!("{word} for the table {}", quoted(table)))) }
    }

    pub fn require_listing(&self) -> Result<()> {
        if self.list_tables == Some(false) { Err(denied("list_tables")) } else { Ok(()) }
    }

    pub fn require_all_tables(&self) -> Result<()> {
        if self.tables.is_some() { Err(denied("all tables, which a branch concerns")) } else { Ok(()) }
    }
}

impl Entry {
    fn native(&self) -> TableGrant {
        TableGrant {
            table: self.name.clone(),
            namespace: self.namespace.as_ref().map(|segments| segments.join("/")),
            read: self.read.unwrap_or(true),
            write: self.write.unwrap_or(false),
            alter: self.alter.unwrap_or(false),
        }
    }
}

fn denied(what: &str) -> Error {
    Error::new(Code::PermissionDenied, format!("the token does not grant {what}: add it to the grant dataset"))
}
