//! Creates, lists and deletes branches: copies of all tables of one namespace, with their versions and indexes.

use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp;
use conclave_proto::v1::{
    CreateTableBranchRequest, CreateTableBranchResponse, DeleteTableBranchRequest, DeleteTableBranchResponse,
    ErrorReason, ListTableBranchesRequest, ListTableBranchesResponse, TableBranch,
};
use conclave_types::Timestamp;

use super::keys::{self, Address, MAIN, branch_key, branch_name};
use crate::{Error, Family, Head, Need, Result, Store};

/// Maximum number of a branch's tables, which one commit must create or delete.
const MAX_TABLES: usize = 20;

pub fn create(store: &mut Store, request: CreateTableBranchRequest) -> Result<CreateTableBranchResponse> {
    let (namespace, branch) = (request.namespace.as_str(), branch_name(&request.branch)?);
    let parent = branch_name(&request.parent_branch)?;
    authorize(store, namespace, Need::Write)?;
    if exists(store, namespace, branch) {
        return Err(Error::exists(format!("the branch {branch:?}")));
    }
    for address in tables(store, namespace, parent)? {
        store.require(Family::Tables, Need::Write, &address.table)?;
        store.copy(&address.key(), &Address { branch: branch.into(), ..address }.key())?;
        store.restart_clock()?;
    }
    let key = branch_key(namespace, branch);
    store.create(&key)?;
    store.set_label(&key, parent.to_owned().into())?;
    Ok(CreateTableBranchResponse {})
}

pub fn list(store: &mut Store, request: ListTableBranchesRequest) -> Result<ListTableBranchesResponse> {
    authorize(store, &request.namespace, Need::Read)?;
    let start = branch_key(&request.namespace, "");
    let (page, next_page_token) = keys::page(store.list(&start), request.page_size, &request.page_token)?;
    let describe = |head: &Head| TableBranch {
        branch: head.key[start.len()..].into(),
        parent_branch: String::from_utf8_lossy(&head.label).into_owned(),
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
    for address in tables(store, namespace, branch)? {
        store.require(Family::Tables, Need::Write, &address.table)?;
        store.delete(&address.key())?;
    }
    store.delete(&branch_key(namespace, branch))?;
    Ok(DeleteTableBranchResponse {})
}

/// Checks that the branch of a table that was just added exists, and is not too large.
pub fn check_member(store: &Store, address: &Address) -> Result<()> {
    if address.branch == MAIN { Ok(()) } else { tables(store, address.split().0, &address.branch).map(drop) }
}

fn exists(store: &Store, namespace: &str, branch: &str) -> bool {
    branch == MAIN || store.head(&branch_key(namespace, branch)).is_some()
}

fn tables(store: &Store, namespace: &str, branch: &str) -> Result<Vec<Address>> {
    if !exists(store, namespace, branch) {
        return Err(Error::not_found(format!("the branch {branch:?} of the namespace {namespace:?}")));
    }
    let tables = keys::members(store, namespace, branch);
    if tables.len() > MAX_TABLES {
        let message = format!("a branch holds at most {MAX_TABLES} tables; spread them over several namespaces");
        return Err(ApiError::new(ErrorReason::RecordLimit, message).with("limit", MAX_TABLES).into());
    }
    Ok(tables)
}

/// Checks the namespace's name, and that a scope such as `tables=NAMESPACE/*` covers it.
fn authorize(store: &Store, namespace: &str, need: Need) -> Result<()> {
    if !namespace.is_empty() {
        Address::new(namespace, MAIN)?;
    }
    store.require(Family::Tables, need, &keys::qualified(namespace, ""))
}
