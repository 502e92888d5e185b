//! Refuses unknown fields in the known sections of a token's `api` grant.
//!
//! Most fields restrict a section, so ignoring a misspelled field would widen the token. An unknown section grants
//! nothing and is not checked.

use serde_json::Value;

use crate::token::{TokenError, shortened};

/// The fields of each section, including those that only MeshAgent uses.
const SECTIONS: &[(&str, &[&str])] = &[
    ("rooms", &["read", "write", "list"]),
    ("queues", &["send", "submit", "signal", "receive", "read", "list", "list_only", "patterns"]),
    ("messaging", &["broadcast", "list", "send", "read"]),
    ("sync", &["paths"]),
    ("state", &["paths"]),
    ("admin", &["config"]),
    ("files", &["paths"]),
    ("streams", &["paths"]),
    ("manage", &["paths"]),
    ("sql", &["paths"]),
    ("tables", &["paths"]),
    ("memories", &["paths"]),
    ("calls", &["call", "serve"]),
    ("secrets", &["paths", "request_oauth_token"]),
    ("keys", &[]),
    ("purge", &[]),
    ("usage", &[]),
    ("llm", &["models"]),
    ("livekit", &["breakout_rooms"]),
    ("tunnels", &["ports"]),
    ("services", &["list"]),
    ("developer", &["logs"]),
    ("containers", &["use_containers", "logs", "pull", "run", "registry"]),
    ("memory", &["list", "memories"]),
    ("dataset", &["tables", "list_tables"]),
    ("datasets", &["tables", "list_tables"]),
    ("database", &["tables", "list_tables"]),
    ("sqlite", &["databases", "create_database", "list_databases"]),
    ("mesh", &[]),
    ("mesh_watch", &[]),
    ("storage", &["paths", "files"]),
    (
        "agents",
        &[
            "register_agent",
            "register_public_toolkit",
            "register_private_toolkit",
            "call",
            "use_agents",
            "use_tools",
            "allowed_toolkits",
        ],
    ),
];
/// The fields of the objects below a section, by the name of their parent and their own name. The first row that matches
/// counts, and an empty parent matches any.
const PARTS: &[(&str, &str, &[&str])] = &[
    ("storage.files", "paths", &["path", "recursive", "actions", "excluded_paths"]),
    ("", "paths", &["path", "read_only"]),
    ("", "files", &["paths"]),
    ("", "request_oauth_token", &["endpoint", "client_id"]),
    ("", "registry", &["list", "pull", "run", "write"]),
    ("", "memories", &["name", "namespace", "permissions"]),
    ("", "permissions", &["create", "drop", "inspect", "query", "upsert", "ingest", "recall", "optimize"]),
    ("", "databases", &["name", "namespace", "create_table", "drop", "inspect", "list_tables", "execute", "tables"]),
    ("sqlite.databases", "tables", &["database", "table", "namespace", "read", "write", "alter"]),
    ("", "tables", &["name", "namespace", "read", "write", "alter"]),
];

pub(crate) fn check_fields(api: &Value) -> Result<(), TokenError> {
    SECTIONS.iter().try_for_each(|&(name, allowed)| check(&api[name], name, allowed))
}

/// Checks an object, or each object of a list, and the parts below it.
fn check(value: &Value, location: &str, allowed: &'static [&'static str]) -> Result<(), TokenError> {
    for (index, element) in value.as_array().into_iter().flatten().enumerate() {
        check(element, &format!("{location}[{index}]"), allowed)?;
    }
    for (field, part) in value.as_object().into_iter().flatten() {
        if !allowed.contains(&field.as_str()) {
            return Err(TokenError::UnknownField { field: format!("api.{location}.{}", shortened(field)), allowed });
        }
        if let Some((.., fields)) = PARTS.iter().find(|(parent, name, _)| name == field && location.starts_with(parent))
        {
            check(part, &format!("{location}.{field}"), fields)?;
        }
    }
    Ok(())
}
