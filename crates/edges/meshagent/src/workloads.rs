//! The toolkits `services`, `containers` and `mounts`. A room runs none of these, so their lists are empty, and all
//! other tools are refused.

use serde_json::json;

use crate::call::Call;
use crate::content::Content;
use crate::dispatch;
use crate::error::Result;

pub async fn invoke(call: &mut Call) -> Result<Content> {
    let (section, switch, list) = match (call.toolkit.as_str(), call.tool.as_str()) {
        ("services", "list") => ("services", "list", json!({"services_json": [], "service_states": []})),
        ("containers", "list_containers") => ("containers", "use_containers", json!({"containers": []})),
        ("mounts", "list") => ("storage", "list", json!({"volumes": []})),
        _ => return dispatch::unsupported(call).await,
    };
    if call.connection.grants.is_meshagent_token {
        call.connection.grants.require(section, switch)?;
    }
    Ok(Content::json(list))
}
