//! The toolkit `mounts`. A room has no volumes, so their list is empty, and all other tools are refused.

use serde_json::json;

use crate::call::Call;
use crate::content::Content;
use crate::dispatch;
use crate::error::Result;

pub async fn invoke(call: &mut Call) -> Result<Content> {
    if call.tool != "list" {
        return dispatch::unsupported(call).await;
    }
    if call.connection.grants.is_meshagent_token {
        call.connection.grants.require("storage", "list")?;
    }
    Ok(Content::json(json!({"volumes": []})))
}
