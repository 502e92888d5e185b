//! Checks the grant `memory` of a MeshAgent token. The service checks the scopes of other credentials.

use serde_json::{Value, json};

use crate::error::{Code, Error, Result, quoted};
use crate::grants::Grants;

/// The permissions of which one is enough to see a memory in a list.
const USES: [&str; 7] = ["drop", "inspect", "query", "upsert", "ingest", "recall", "optimize"];

pub fn require(grants: &Grants, permission: &str, namespace: &[String], name: &str) -> Result<()> {
    if !grants.is_meshagent_token {
        return Ok(());
    }
    let namespace = json!(namespace);
    let allows = |entry: &Value| {
        entry["name"] == name
            && (entry["namespace"].is_null() || entry["namespace"] == namespace)
            && matches!(entry["permissions"][permission], Value::Null | Value::Bool(true))
    };
    match &grants.section("memory")?["memories"] {
        Value::Null => Ok(()),
        Value::Array(entries) if entries.iter().any(allows) => Ok(()),
        _ => {
            let text =
                format!("the token does not grant {permission} for {}: add it to the grant memory", quoted(name));
            Err(Error::new(Code::PermissionDenied, text))
        }
    }
}

pub fn is_visible(grants: &Grants, namespace: &[String], name: &str) -> bool {
    USES.iter().any(|permission| require(grants, permission, namespace, name).is_ok())
}
