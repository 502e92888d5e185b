//! Creates, lists and deletes branches: copies of all tables of one namespace, with their versions and indexes.
//!
//! A large branch takes several commits. Until the last one, its label marks it as unfinished, which hides its tables.

use bytes::Bytes;
use conclave_proto::internal::v1::Discard;
use conclave_proto::time::timestamp;
use conclave_proto::v1::{
    CreateTableBranchRequest, CreateTableBranchResponse, DeleteTableBranchRequest, DeleteTableBranchResponse,
    ListTableBranchesRequest, ListTableBranchesResponse, TableBranch,
};
use conclave_types::Timestamp;

use super::keys::{self, Address, MAIN, branch_key, branch_name};
use crate::{Error, Family, Head, Need, Result, Store};

/// Number of tables that one commit copies or deletes.
pub const TABLES_AT_ONCE: usize = 16;
/// The labels of unfinished branches. No parent has such a name.
const COPYING: &[u8] = b"*copying";
const DELETING: &[u8] = b"*deleting";

pub fn create(store: &mut Store, request: CreateTableBranchRequest) -> Result<CreateTableBranchResponse> {
    let (namespace, branch) = (request.namespace.as_str(), branch_name(&request.branch)?);
    let parent = branch_name(&request.parent_branch)?;
    authorize(store, namespace, Need::Write)?;
    let key = branch_key(namespace, branch);
    if branch == MAIN || store.head(&key).is_some_and(|head| head.label != COPYING) {
        return Err(Error::exists(format!("the branch {branch:?}")));
    }
    require(store, namespace, parent)?;
    if store.head(&key).is_none() {
        store.create(&key)?;
    }
    // After an interruption, the parent may have changed.
    let mut outdated = writable_tables(store, namespace, branch)?;
    outdated.retain(|copy| copy_state(store, copy) != state(store, &copy.on(parent)));
    let mut missing = writable_tables(store, namespace, parent)?;
    missing.retain(|original| copy_state(store, &original.on(branch)) != state(store, original));
    for copy in outdated.iter().take(TABLES_AT_ONCE) {
        store.delete(&copy.key())?;
    }
    for original in missing.iter().take(TABLES_AT_ONCE.saturating_sub(outdated.len())) {
        let copy = original.on(branch).key();
        store.copy(&original.key(), &copy)?;
        store.set_label(&copy, state(store, original).unwrap_or_default())?;
        store.restart_clock()?;
    }
    if outdated.len() + missing.len() > TABLES_AT_ONCE {
        store.set_label(&key, COPYING.into())?;
        store.run_again();
    } else {
        store.set_label(&key, parent.to_owned().into())?;
    }
    Ok(CreateTableBranchResponse {})
}

pub fn list(store: &mut Store, request: ListTableBranchesRequest) -> Result<ListTableBranchesResponse> {
    authorize(store, &request.namespace, Need::Read)?;
    let start = branch_key(&request.namespace, "");
    let (page, next_page_token) = keys::page(store.list(&start), request.page_size, &request.page_token)?;
    let describe = |head: &Head| TableBranch {
        branch: head.key[start.len()..].into(),
        parent_branch: if is_finished(head) { String::from_utf8_lossy(&head.label).into() } else { String::new() },
        unfinished: !is_finished(head),
        create_time: Some(timestamp(Timestamp(head.create_time_ms))),
    };
    Ok(ListTableBranchesResponse { branches: page.into_iter().map(describe).collect(), next_page_token })
}

pub fn delete(store: &mut Store, request: DeleteTableBranchRequest) -> Result<DeleteTableBranchResponse> {
    let (namespace, branch) = (request.namespace.as_str(), branch_name(&request.branch)?);
    authorize(store, namespace, Need::Write)?;
    if branch == MAIN {
        return Err(Error::invalid("branch", "must not be main; delete its tables instead"));
    }
    let key = branch_key(namespace, branch);
    store.head(&key).ok_or_else(|| not_found(namespace, branch))?;
    let tables = writable_tables(store, namespace, branch)?;
    for address in tables.iter().take(TABLES_AT_ONCE) {
        store.discard(&address.key(), Discard { purge: request.purge, ..address.discard() })?;
    }
    if tables.len() > TABLES_AT_ONCE {
        store.set_label(&key, DELETING.into())?;
        store.run_again();
    } else {
        store.delete(&key)?;
    }
    Ok(DeleteTableBranchResponse {})
}

/// Fails unless the branch exists and is finished.
pub fn require(store: &Store, namespace: &str, branch: &str) -> Result<()> {
    let is_usable = branch == MAIN || store.head(&branch_key(namespace, branch)).is_some_and(is_finished);
    if is_usable { Ok(()) } else { Err(not_found(namespace, branch)) }
}

/// Like [`require`], but creates a missing branch as a child of `main` without tables.
pub fn ensure(store: &mut Store, namespace: &str, branch: &str) -> Result<()> {
    let key = branch_key(namespace, branch);
    if branch != MAIN && store.head(&key).is_none() {
        authorize(store, namespace, Need::Write)?;
        store.create(&key)?;
        store.set_label(&key, MAIN.into())?;
    }
    require(store, namespace, branch)
}

fn is_finished(branch: &Head) -> bool {
    branch.label != COPYING && branch.label != DELETING
}

/// Returns a text that differs for each table, and changes with each write.
fn state(store: &Store, table: &Address) -> Option<Bytes> {
    store.head(&table.key()).map(|head| format!("{:x}/{}/{}", head.id, head.generation, head.records).into())
}

/// Returns the [`state`] that the original had when it was copied.
fn copy_state(store: &Store, copy: &Address) -> Option<Bytes> {
    store.head(&copy.key()).map(|head| head.label.clone())
}

fn writable_tables(store: &Store, namespace: &str, branch: &str) -> Result<Vec<Address>> {
    let tables = keys::members(store, namespace, branch);
    tables.iter().try_for_each(|address| store.require(Family::Tables, Need::Write, &address.table))?;
    Ok(tables)
}

fn not_found(namespace: &str, branch: &str) -> Error {
    Error::not_found(format!("the branch {branch:?} of the namespace {namespace:?}"))
}

/// Checks the namespace's name, and that a scope such as `tables=NAMESPACE/*` covers it.
fn authorize(store: &Store, namespace: &str, need: Need) -> Result<()> {
    if !namespace.is_empty() {
        Address::new(namespace, MAIN)?;
    }
    store.require(Family::Tables, need, &keys::qualified(namespace, ""))
}
