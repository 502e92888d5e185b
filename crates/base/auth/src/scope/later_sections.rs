//! Converts between `Rights` and the newer sections of a token's `api` claim: files, calls, secrets, keys and mesh.
//!
//! A value of the wrong type does not make the token invalid; its section only grants nothing. Unknown fields are
//! refused earlier, by `check_fields`.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{KeyValueRightsJson, StrictPathGrant, granted, path_rights_from_grants, path_rights_to_grant_section};
use crate::claims::{GrantedPath, PathPattern, PathRights, Rights, ToolCallRights};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ScopeSectionsAddedLater {
    #[serde(skip_serializing_if = "Option::is_none", default)]
    files: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    streams: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    manage: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    sql: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    tables: Option<Value>,
    /// The scope `memory`. MeshAgent's section of that name has another form, and only its edge reads it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    memories: Option<Value>,
    /// The scope `models`, under MeshAgent's name.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    llm: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    calls: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    secrets: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    keys: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    purge: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    mesh: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    mesh_watch: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    usage: Option<Value>,
    /// The `files` section under the name that another product, MeshAgent, uses in its tokens. A path in this section
    /// names a file or a folder.
    #[serde(skip_serializing, default)]
    storage: Option<Value>,
    /// Another name for the `calls` section. The tokens of MeshAgent, a different product, use this name.
    #[serde(skip_serializing, default)]
    agents: Option<Value>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ToolkitCallsGrantSection {
    /// Names of the toolkits whose tools the participant may call. If the field is absent, all toolkits are allowed.
    #[serde(default)]
    call: Option<Vec<String>>,
    #[serde(default = "granted")]
    serve: bool,
}

#[derive(Deserialize)]
struct AgentsSection {
    #[serde(default = "granted")]
    use_tools: bool,
    #[serde(default)]
    allowed_toolkits: Option<Vec<String>>,
    #[serde(default = "granted")]
    register_public_toolkit: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ModelsSection {
    /// Patterns of the allowed models. If the field is absent, all models are allowed.
    #[serde(default)]
    models: Option<Vec<String>>,
}

impl ScopeSectionsAddedLater {
    /// Converts these sections of a token's grant to `Rights`. Permissions that belong to other sections are left
    /// unset.
    pub(super) fn rights(&self) -> Rights {
        let files = match &self.files {
            Some(_) => paths(&self.files),
            None => read(&self.storage).map_or(PathRights::None, StorageSection::rights),
        };
        let calls = match &self.calls {
            Some(_) => read(&self.calls),
            None => read(&self.agents).map(|agents: AgentsSection| ToolkitCallsGrantSection {
                call: if agents.use_tools { agents.allowed_toolkits } else { Some(Vec::new()) },
                serve: agents.register_public_toolkit,
            }),
        };
        let calls = calls.map_or_else(ToolCallRights::default, |section| ToolCallRights {
            call: match section.call.as_deref() {
                Some([]) => PathRights::None,
                _ => path_rights_from_grants(&section.call, |name| (name, false)),
            },
            serve: section.serve,
        });
        // In a token's other permission sections, a missing list of paths grants all paths. In `secrets` it grants
        // none. The standard tokens of the product MeshAgent contain `"secrets": {}` with another meaning, and must not
        // give access to a room's secrets.
        let secrets = match paths(&self.secrets) {
            PathRights::All => PathRights::None,
            listed if listed == rights_with_wildcard_path() => PathRights::All,
            listed => listed,
        };
        let is_granted = |section: &Option<Value>| *section == Some(json!({}));
        Rights {
            files,
            streams: paths(&self.streams),
            manage: paths(&self.manage),
            sql: paths(&self.sql),
            tables: paths(&self.tables),
            memory: paths(&self.memories),
            models: read(&self.llm).map_or(PathRights::None, |section: ModelsSection| {
                path_rights_from_grants(&section.models, |name| (name, false))
            }),
            calls,
            secrets,
            keys: is_granted(&self.keys),
            purge: is_granted(&self.purge),
            usage: is_granted(&self.usage),
            mesh: is_granted(&self.mesh),
            mesh_watch: is_granted(&self.mesh_watch),
            ..Rights::default()
        }
    }

    pub(super) fn of(rights: &Rights) -> ScopeSectionsAddedLater {
        let paths = |rights: &PathRights| {
            let grant = |path, read_only| StrictPathGrant { path, read_only };
            path_rights_to_grant_section(rights, grant, |paths| json!(KeyValueRightsJson { paths }))
        };
        let call = path_rights_to_grant_section(&rights.calls.call, |name, _| name, |names| names);
        let calls = ToolkitCallsGrantSection { call: call.unwrap_or(Some(Vec::new())), serve: rights.calls.serve };
        ScopeSectionsAddedLater {
            files: paths(&rights.files),
            streams: paths(&rights.streams),
            manage: paths(&rights.manage),
            sql: paths(&rights.sql),
            tables: paths(&rights.tables),
            memories: paths(&rights.memory),
            llm: path_rights_to_grant_section(&rights.models, |name, _| name, |models| json!(ModelsSection { models })),
            calls: (rights.calls != ToolCallRights::default()).then(|| json!(calls)),
            secrets: paths(&if rights.secrets == PathRights::All {
                rights_with_wildcard_path()
            } else {
                rights.secrets.clone()
            }),
            keys: rights.keys.then(|| json!({})),
            mesh: rights.mesh.then(|| json!({})),
            mesh_watch: rights.mesh_watch.then(|| json!({})),
            purge: rights.purge.then(|| json!({})),
            usage: rights.usage.then(|| json!({})),
            storage: None,
            agents: None,
        }
    }
}

/// Deserializes one section of a token's permissions. Returns `None` if the section is invalid or is not a JSON object.
/// The check for an object is needed because serde also accepts an array for a struct.
fn read<T: DeserializeOwned>(section: &Option<Value>) -> Option<T> {
    T::deserialize(section.as_ref().filter(|section| section.is_object())?).ok()
}

fn paths(section: &Option<Value>) -> PathRights {
    read(section).map_or(PathRights::None, |section: KeyValueRightsJson| {
        path_rights_from_grants(&section.paths, |grant| (&grant.path, grant.read_only))
    })
}

/// Returns rights to every path, expressed as a list with the single pattern `*`.
fn rights_with_wildcard_path() -> PathRights {
    PathRights::Paths(vec![GrantedPath { pattern: "*".into(), read_only: false }])
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StorageSection {
    paths: Option<Vec<StrictPathGrant>>,
    /// Rules that are finer than scopes. They replace `paths`, and only MeshAgent's edge applies them.
    files: Option<Value>,
}

impl StorageSection {
    fn rights(self) -> PathRights {
        match (self.files, self.paths) {
            (Some(_), _) => PathRights::None,
            (None, None) => PathRights::All,
            (None, Some(grants)) => PathRights::Paths(grants.iter().flat_map(file_or_folder).collect()),
        }
    }
}

fn file_or_folder(grant: &StrictPathGrant) -> impl Iterator<Item = GrantedPath> {
    let path = grant.path.trim_matches('/');
    let folder = PathPattern::Prefix(if path.is_empty() { String::new() } else { format!("{path}/") });
    // Hosts would take a final `*` for a pattern.
    let file = (!path.is_empty() && !path.ends_with('*')).then(|| PathPattern::Exact(path.into()));
    file.into_iter().chain([folder]).map(|pattern| GrantedPath { pattern, read_only: grant.read_only })
}

#[cfg(test)]
mod tests {
    use super::super::ApiGrantJson;
    use super::*;

    fn scopes(grant: Value) -> Vec<String> {
        ApiGrantJson::deserialize(grant).unwrap().rights().unwrap().to_scopes()
    }

    #[test]
    fn each_scope_round_trips_through_the_json_grant_of_a_token() {
        for scope in crate::scope_names::SCOPES.split(", ").filter(|scope| *scope != "read").map(str::to_lowercase) {
            assert_eq!(scopes(json!(ApiGrantJson::of(&Rights::from_scopes(&[&scope]).unwrap()))), [scope]);
        }
    }

    #[test]
    fn meshagent_storage_and_agents_sections_grant_the_files_and_calls_scopes() {
        assert_eq!(scopes(json!({"storage": {}, "agents": {}})), ["calls.serve", "files", "calls.call"]);
        let storage = json!({"paths": [{"path": "in/", "read_only": true}]});
        let agents = json!({"allowed_toolkits": ["math"], "register_public_toolkit": false, "call": true});
        assert_eq!(
            scopes(json!({"storage": storage, "agents": agents})),
            ["files.read=in", "files.read=in/*", "calls.call=math"]
        );
        assert_eq!(scopes(json!({"agents": {"use_tools": false}})), ["calls.serve"]);
    }

    #[test]
    fn access_to_secrets_is_granted_only_if_the_token_lists_secret_paths() {
        assert_eq!(scopes(json!({"secrets": {}, "sync": {}})), ["sync"]);
        assert_eq!(scopes(json!({"secrets": {"paths": [{"path": "*"}]}})), ["secrets"]);
    }

    #[test]
    fn malformed_permission_sections_grant_nothing() {
        for section in ["files", "calls", "secrets", "keys", "mesh", "storage"] {
            for content in
                [json!([]), json!(true), json!(null), json!({"path": []}), json!({"request_oauth_token": []})]
            {
                assert_eq!(scopes(json!({section: content, "sync": {}})), ["sync"], "{section}: {content}");
            }
        }
    }
}
