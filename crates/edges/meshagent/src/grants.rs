//! Reads a caller's permissions in the form of MeshAgent's `api` grant.
//!
//! A missing section denies its API. Inside a section, a missing switch or list allows everything. Hosts enforce the
//! sections `queues` and `sync`, and the edge enforces the others. A credential in Conclave's own format gets the
//! sections that correspond to its scopes.

use serde_json::{Value, json};
use uuid::Uuid;

use crate::error::{Code, Error, Result, quoted};

/// Scopes that every connection's session has, because logs, participant streams and requests for secrets travel as
/// messages and calls whatever the sections `messaging` and `agents` say.
const TRANSPORT_SCOPES: [&str; 6] =
    ["messaging.read", "messaging.send", "messaging.broadcast", "messaging.list", "calls.call", "calls.serve"];

/// The permission for one document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Edit,
}

#[derive(Debug)]
pub struct Grants {
    api: Value,
    scopes: Vec<String>,
    /// True if a MeshAgent library wrote the token.
    pub is_meshagent_token: bool,
}

impl Grants {
    /// Combines the scopes of a verified credential with its JWT claims, which are null for a key.
    pub fn new(scopes: Vec<String>, claims: &Value) -> Grants {
        let grants = claims["grants"].as_array();
        let api = grants.into_iter().flatten().find(|grant| grant["name"] == "api");
        let api = api.map_or(&Value::Null, |grant| &grant["scope"]);
        // MeshAgent names a project by a UUID, and lacks the section `rooms`, which Conclave writes into every token.
        let names_uuid = claims["sub"].as_str().is_some_and(|project| Uuid::try_parse(project).is_ok());
        let is_meshagent_token = names_uuid && api["rooms"].is_null();
        let mut grants = Grants { api: api.clone(), scopes, is_meshagent_token };
        if !is_meshagent_token {
            grants.api = grants.sections_of_scopes();
        }
        grants
    }

    /// Returns a section, or an error if the token lacks it.
    pub fn section(&self, section: &str) -> Result<&Value> {
        Some(&self.api[section]).filter(|fields| fields.is_object()).ok_or_else(|| denied(section))
    }

    /// Requires that a MeshAgent token has one of the sections. The API checks the scopes of other credentials.
    pub fn require_one_of(&self, sections: &[&str]) -> Result<()> {
        let is_granted = !self.is_meshagent_token || sections.iter().any(|section| self.section(section).is_ok());
        if is_granted { Ok(()) } else { Err(denied(sections.first().unwrap_or(&"this toolkit"))) }
    }

    /// Checks a switch of a section, such as `broadcast` of `messaging`.
    pub fn require(&self, section: &str, switch: &str) -> Result<()> {
        match self.section(section)?[switch] {
            Value::Null | Value::Bool(true) => Ok(()),
            _ => Err(denied(&format!("{section}.{switch}"))),
        }
    }

    /// Checks that a list of a section allows `name`. An entry that ends in `*` is a prefix.
    pub fn require_listed(&self, section: &str, list: &str, name: &str) -> Result<()> {
        match &self.section(section)?[list] {
            Value::Null => Ok(()),
            Value::Array(names) if names.iter().filter_map(Value::as_str).any(|entry| matches(entry, name)) => Ok(()),
            _ => Err(denied(&format!("{section}.{list} for {}", quoted(name)))),
        }
    }

    /// Returns the permission for a document. The first path that matches decides.
    pub fn document_access(&self, path: &str) -> Result<Access> {
        self.path_access("sync", path).ok_or_else(|| denied(&format!("sync for {}", quoted(path))))
    }

    /// Returns the permission for a file. The first path that matches decides.
    pub fn file_access(&self, path: &str) -> Result<Access> {
        self.path_access("files", path).ok_or_else(|| denied(&format!("storage for {}", quoted(path))))
    }

    /// True if the credential has this scope of Conclave, or `admin`.
    pub fn has_scope(&self, scope: &str) -> bool {
        self.scopes.iter().any(|granted| granted == scope || granted == "admin")
    }

    /// Returns the scopes with which the edge acts for the caller: its own, and [`TRANSPORT_SCOPES`].
    pub fn session_scopes(&self) -> Vec<&str> {
        self.scopes.iter().map(String::as_str).chain(TRANSPORT_SCOPES).collect()
    }

    fn path_access(&self, family: &str, path: &str) -> Option<Access> {
        if self.has_scope(family) {
            return Some(Access::Edit);
        }
        let mut patterns = self.scopes.iter().filter_map(|scope| scope.strip_prefix(family)?.split_once('='));
        let (suffix, _) = patterns.find(|(_, pattern)| matches(pattern, path))?;
        Some(if suffix.is_empty() { Access::Edit } else { Access::Read })
    }

    fn sections_of_scopes(&self) -> Value {
        let has = |scope| self.has_scope(scope);
        let toolkits: Vec<&str> = self.scopes.iter().filter_map(|scope| scope.strip_prefix("calls.call=")).collect();
        let mut api = json!({
            "queues": {},
            "sync": {},
            "storage": {},
            "messaging": {
                "broadcast": has("messaging.broadcast"),
                "list": has("messaging.list"),
                "send": has("messaging.send"),
                "read": has("messaging.read"),
            },
            "developer": {"logs": has("messaging.read") && has("messaging.broadcast")},
            "agents": {
                "call": has("admin"),
                "use_tools": has("calls.call") || !toolkits.is_empty(),
                "allowed_toolkits": (!has("calls.call")).then_some(&toolkits),
                "register_public_toolkit": has("calls.serve"),
                "register_private_toolkit": has("calls.serve"),
            },
        });
        // The scope `admin` does not include secrets.
        for section in self.scopes.iter().filter(|scope| matches!(scope.as_str(), "admin" | "secrets")) {
            api[section] = json!({});
        }
        api
    }
}

/// True if `name` is `pattern`, or starts with the text before a final `*`.
pub fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}

fn denied(grant: &str) -> Error {
    Error::new(Code::PermissionDenied, format!("the token does not grant {grant}: add it to the token's api grant"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_scopes(scopes: &[&str]) -> Grants {
        Grants::new(scopes.iter().map(ToString::to_string).collect(), &Value::Null)
    }

    #[test]
    fn missing_section_denies_and_missing_field_allows() {
        let api = json!({"messaging": {"send": false}, "developer": [], "agents": {"allowed_toolkits": ["a"]}});
        let grants = Grants::new(
            Vec::new(),
            &json!({"sub": Uuid::nil().to_string(), "grants": [{"name": "api", "scope": api}]}),
        );
        assert!(grants.require("messaging", "broadcast").is_ok());
        for (section, switch) in [("messaging", "send"), ("developer", "logs"), ("queues", "list")] {
            assert_eq!(grants.require(section, switch).unwrap_err().code, Code::PermissionDenied);
        }
        assert!(grants.require_listed("agents", "allowed_toolkits", "a").is_ok());
        assert!(grants.require_listed("agents", "allowed_toolkits", "ab").is_err());
    }

    #[test]
    fn native_credential_gets_only_what_its_scopes_allow() {
        let grants = of_scopes(&["messaging.send", "calls.call=tea*"]);
        assert!(grants.require("messaging", "send").is_ok());
        assert!(grants.require_listed("agents", "allowed_toolkits", "teapot").is_ok());
        assert!(grants.require_listed("agents", "allowed_toolkits", "coffee").is_err());
        for (section, switch) in [("messaging", "read"), ("developer", "logs"), ("agents", "register_private_toolkit")]
        {
            assert!(grants.require(section, switch).is_err());
            assert!(of_scopes(&["admin"]).require(section, switch).is_ok());
        }
        assert!(of_scopes(&["admin"]).section("secrets").is_err());
    }

    #[test]
    fn first_matching_path_decides() {
        let grants = of_scopes(&["sync.read=notes/rules", "sync=notes/*"]);
        let access = ["notes/rules", "notes/a", "other"].map(|path| grants.document_access(path).ok());
        assert_eq!(access, [Some(Access::Read), Some(Access::Edit), None]);
    }
}
