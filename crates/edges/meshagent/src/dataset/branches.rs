//! The tools for the branches of a namespace.

use conclave_proto::v1::{CreateTableBranchRequest, DeleteTableBranchRequest, ListTableBranchesRequest};
use serde_json::json;

use super::{PAGE_SIZE, Request};
use crate::content::Content;
use crate::error::Result;

pub(super) async fn list(request: &Request) -> Result<Content> {
    request.grant.require_listing()?;
    let namespace = request.namespace.clone();
    let mut list =
        ListTableBranchesRequest { parent: request.room(), namespace, page_size: PAGE_SIZE, ..Default::default() };
    let mut branches = vec![json!({"name": "main"})];
    loop {
        let page = request.client.call(list.clone()).await?;
        for branch in page.branches {
            let created = branch.create_time.map(|time| time.to_string());
            branches.push(json!({"name": branch.branch, "parent_branch": branch.parent_branch, "created_at": created}));
        }
        list.page_token = page.next_page_token;
        if list.page_token.is_empty() {
            return Ok(Content::json(json!({"branches": branches})));
        }
    }
}

pub(super) async fn create(request: &Request) -> Result<Content> {
    request.grant.require_all_tables()?;
    let create = CreateTableBranchRequest {
        parent: request.room(),
        branch: request.input.branch.clone(),
        namespace: request.namespace.clone(),
        parent_branch: request.input.from_branch.clone(),
        ..Default::default()
    };
    request.client.call(create).await?;
    Ok(Content::empty())
}

pub(super) async fn delete(request: &Request) -> Result<Content> {
    request.grant.require_all_tables()?;
    let (branch, namespace) = (request.input.branch.clone(), request.namespace.clone());
    request
        .client
        .call(DeleteTableBranchRequest { parent: request.room(), branch, namespace, ..Default::default() })
        .await?;
    Ok(Content::empty())
}
