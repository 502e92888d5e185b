//! Maps tables and branches to the keys of their databases. No name contains `*`.
//!
//! | key | database |
//! |---|---|
//! | `tables/NAME` | a table of the branch `main` |
//! | `branched/BRANCH*NAME` | a table of another branch |
//! | `branches/NAMESPACE*BRANCH` | empty; its label is the parent branch, or marks it as unfinished |

use std::fmt;

use conclave_proto::internal::v1::Discard;
use conclave_proto::v1::TrashKind;

use super::branches;
use crate::{Error, Family, Head, Result, Store, name_of};

pub const MAIN: &str = "main";
const MAX_BRANCH_BYTES: usize = 128;
const DEFAULT_PAGE_SIZE: usize = 100;
const MAX_PAGE_SIZE: u32 = 1_000;

/// A table's checked name and branch.
#[derive(Clone)]
pub struct Address {
    pub table: String,
    pub branch: String,
}

impl Address {
    /// Takes a name of the form `rooms/{room}/tables/{table}`.
    pub fn of_resource(resource: &str, branch: &str) -> Result<Address> {
        Ok(Address { table: name_of(Family::Tables, resource)?.into(), branch: branch_name(branch)?.into() })
    }

    pub fn new(table: &str, branch: &str) -> Result<Address> {
        Address::of_resource(&format!("rooms/-/tables/{table}"), branch)
    }

    pub fn key(&self) -> String {
        format!("{}{}", tables_of(&self.branch), self.table)
    }

    /// Returns the namespace, and the last segment of the name.
    pub fn split(&self) -> (&str, &str) {
        self.table.rsplit_once('/').unwrap_or(("", &self.table))
    }

    /// Returns the table of the same name on another branch.
    pub fn on(&self, branch: &str) -> Address {
        Address { table: self.table.clone(), branch: branch.into() }
    }

    /// Describes the table's deletion to the trash.
    pub fn discard(&self) -> Discard {
        let branch = if self.branch == MAIN { String::new() } else { self.branch.clone() };
        Discard { kind: TrashKind::Table.into(), path: self.table.clone(), branch, purge: false }
    }

    pub fn require_branch(&self, store: &Store) -> Result<()> {
        branches::require(store, self.split().0, &self.branch)
    }

    pub fn head<'a>(&self, store: &'a Store) -> Result<&'a Head> {
        self.require_branch(store)?;
        store.head(&self.key()).ok_or_else(|| Error::not_found(self))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the table {:?}", self.table)?;
        if self.branch == MAIN { Ok(()) } else { write!(f, " of the branch {:?}", self.branch) }
    }
}

/// Checks a request's branch, and applies the default.
pub fn branch_name(branch: &str) -> Result<&str> {
    if branch.len() > MAX_BRANCH_BYTES || branch.contains(|letter: char| letter == '*' || letter.is_control()) {
        return Err(Error::invalid(
            "branch",
            format!("must have at most {MAX_BRANCH_BYTES} bytes, and no control character or `*`"),
        ));
    }
    Ok(if branch.is_empty() { MAIN } else { branch })
}

/// Returns the start of the keys of a branch's tables.
pub fn tables_of(branch: &str) -> String {
    if branch == MAIN { "tables/".into() } else { format!("branched/{branch}*") }
}

pub fn branch_key(namespace: &str, branch: &str) -> String {
    format!("branches/{namespace}*{branch}")
}

pub fn qualified(namespace: &str, table: &str) -> String {
    if namespace.is_empty() { table.into() } else { format!("{namespace}/{table}") }
}

/// Returns the tables that lie directly in a namespace.
pub fn members(store: &Store, namespace: &str, branch: &str) -> Vec<Address> {
    let start = tables_of(branch);
    store
        .list(&format!("{start}{}", qualified(namespace, "")))
        .map(|head| Address { table: head.key[start.len()..].into(), branch: branch.into() })
        .filter(|address| address.split().0 == namespace)
        .collect()
}

pub fn page_size(wanted: u32) -> Result<usize> {
    match wanted {
        0 => Ok(DEFAULT_PAGE_SIZE),
        1..=MAX_PAGE_SIZE => Ok(wanted as usize),
        _ => Err(Error::invalid("page_size", format!("must be at most {MAX_PAGE_SIZE}"))),
    }
}

/// Returns one page of `heads`, and the token of the next.
pub fn page<'a>(heads: impl Iterator<Item = &'a Head>, size: u32, token: &str) -> Result<(Vec<&'a Head>, String)> {
    let first = hex::decode(token).map_err(|_| bad_token())?;
    let mut heads = heads.skip_while(|head| head.key.as_bytes() < first.as_slice());
    let page = heads.by_ref().take(page_size(size)?).collect();
    Ok((page, heads.next().map(|head| hex::encode(&head.key)).unwrap_or_default()))
}

pub fn bad_token() -> Error {
    Error::invalid("page_token", "must come from the previous page")
}
