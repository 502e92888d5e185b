//! The toolkit `storage`. Documents are the only files of a room, and `exists` is the only tool.

use conclave_proto::v1::{DescribeDocumentRequest, ErrorReason};
use serde::Deserialize;
use serde_json::json;

use crate::call::Call;
use crate::content::Content;
use crate::dispatch;
use crate::error::Result;

/// The smallest page of a document's content that can be requested.
const MIN_PAGE_BYTES: u32 = 1_024;

#[derive(Deserialize)]
struct Exists {
    path: String,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    call.connection.grants.section("storage")?;
    if call.tool != "exists" {
        return dispatch::unsupported(call).await;
    }
    let Exists { path } = call.parse()?;
    let path = path.trim_start_matches("./").trim_matches('/');
    let connection = &call.connection;
    connection.grants.file_access(path)?;
    let name = format!("{}/documents/{path}", connection.room);
    let request = DescribeDocumentRequest { name, page_bytes: MIN_PAGE_BYTES, ..Default::default() };
    match connection.caller.actor_with_scopes(&["sync"]).call(request).await {
        Err(error) if error.reason != Some(ErrorReason::DocumentNotFound) => Err(error.into()),
        described => Ok(Content::json(json!({"exists": described.is_ok()}))),
    }
}
