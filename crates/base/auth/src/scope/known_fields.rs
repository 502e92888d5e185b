//! Refuses unknown fields in the known sections of a token's `api` grant.
//!
//! Most fields restrict a section, so ignoring a misspelled field would widen the token. An unknown section grants
//! nothing and is not checked.

use serde_json::Value;

use crate::token::{TokenError, shortened};

/// The fields of each section, including those that only MeshAgent uses.
const SECTIONS: &[(&str, &[&str])] = &[
    ("rooms", &["read", "write", "list"]),
    ("queues", &["send", "receive", "read", "list"]),
    ("messaging", &["broadcast", "list", "send", "read"]),
    ("sync", &["paths"]),
    ("state", &["paths"]),
    ("admin", &["config"]),
    ("files", &["paths"]),
    ("manage", &["paths"]),
    ("sql", &["paths"]),
    ("tables", &["paths"]),
    ("memories", &["paths"]),
    ("calls", &["call", "serve"]),
    ("secrets", &["paths", "request_oauth_token"]),
    ("keys", &[]),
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
const PATH_FIELDS: &[&str] = &["path", "read_only"];

pub(crate) fn check_fields(api: &Value) -> Result<(), TokenError> {
    for &(name, allowed) in SECTIONS {
        let section = &api[name];
        check_object(section, allowed, || name.to_owned())?;
        for (index, path) in section["paths"].as_array().into_iter().flatten().enumerate() {
            check_object(path, PATH_FIELDS, || format!("{name}.paths[{index}]"))?;
        }
    }
    Ok(())
}

fn check_object(
    value: &Value,
    allowed: &'static [&'static str],
    location: impl FnOnce() -> String,
) -> Result<(), TokenError> {
    match value.as_object().and_then(|object| object.keys().find(|key| !allowed.contains(&key.as_str()))) {
        Some(key) => Err(TokenError::UnknownField { field: format!("api.{}.{}", location(), shortened(key)), allowed }),
        None => Ok(()),
    }
}
