//! Decides what a caller may do with a path. The edge enforces this, because MeshAgent's rules are finer than scopes.
//!
//! | credential | rule |
//! | --- | --- |
//! | token with `storage.files` | any rule that covers the path allows its actions |
//! | token with `storage.paths` | the first folder or file that covers the path decides |
//! | Conclave's own | the scopes `files` |

use serde_json::Value;

use super::paths::{is_within, prefix_of};
use crate::error::{Code, Error, Result, quoted};
use crate::grants::{Access, Grants};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    List,
    Read,
    Write,
    Delete,
    /// Allows making URLs with the files API.
    Presign,
}

#[derive(Clone, Copy)]
pub enum Permissions<'a> {
    Rules(&'a [Value]),
    /// `None` covers all paths.
    Paths(Option<&'a [Value]>),
    Scopes(&'a Grants),
}

impl Action {
    pub const ALL: [Action; 5] = [Action::List, Action::Read, Action::Write, Action::Delete, Action::Presign];

    pub fn name(self) -> &'static str {
        ["list", "read", "write", "delete", "presign"][self as usize]
    }

    fn changes(self) -> bool {
        matches!(self, Action::Write | Action::Delete)
    }
}

impl<'a> Permissions<'a> {
    /// Fails if the caller has no access to storage at all.
    pub fn of(grants: &'a Grants) -> Result<Permissions<'a>> {
        let section = grants.section("storage")?;
        if !grants.is_meshagent_token {
            if !grants.has_scope("files") && scope_patterns(grants).is_empty() {
                return Err(Error::new(Code::PermissionDenied, "storage needs a credential with the scope files"));
            }
            return Ok(Permissions::Scopes(grants));
        }
        Ok(match (&section["files"], &section["paths"]) {
            (Value::Null, Value::Null) => Permissions::Paths(None),
            (Value::Null, paths) => Permissions::Paths(Some(items(paths))),
            (files, _) => Permissions::Rules(items(&files["paths"])),
        })
    }

    pub fn allows(self, action: Action, path: &str) -> bool {
        match self {
            Permissions::Rules(rules) => rules.iter().any(|rule| rule_allows(rule, action, path)),
            Permissions::Paths(_) if action == Action::Presign => false,
            Permissions::Paths(None) => true,
            Permissions::Paths(Some(grants)) => {
                let first = grants.iter().find(|grant| path_in(&grant["path"]).is_some_and(|own| is_within(path, own)));
                first.is_some_and(|grant| {
                    !action.changes() || grant["read_only"].is_null() || grant["read_only"] == false
                })
            }
            Permissions::Scopes(grants) => {
                grants.file_access(path).is_ok_and(|access| access == Access::Edit || !action.changes())
            }
        }
    }

    pub fn require(self, action: Action, path: &str) -> Result<()> {
        if self.allows(action, path) {
            return Ok(());
        }
        let text = format!("the token may not {} {}: add the path to its grant storage", action.name(), quoted(path));
        Err(Error::new(Code::PermissionDenied, text))
    }

    /// True if the caller may list the folder, or something below it.
    pub fn sees_folder(self, folder: &str) -> bool {
        self.allows(Action::List, folder)
            || self.samples_below(folder).iter().any(|path| self.allows(Action::List, path))
    }

    /// True if the action is allowed for every path below the folder.
    pub fn allows_below(self, action: Action, folder: &str) -> bool {
        self.samples_below(folder).iter().all(|path| self.allows(action, path))
    }

    /// Returns one path below the folder for each part of it that the grant may treat differently.
    fn samples_below(self, folder: &str) -> Vec<String> {
        let named: Vec<&str> = match self {
            Permissions::Paths(None) => Vec::new(),
            Permissions::Scopes(grants) => scope_patterns(grants),
            Permissions::Rules(rules) | Permissions::Paths(Some(rules)) => {
                let excluded = rules.iter().flat_map(|rule| items(&rule["excluded_paths"]));
                rules.iter().map(|rule| &rule["path"]).chain(excluded).filter_map(path_in).collect()
            }
        };
        // No real name has a control character, so this one stands for all names that the grant does not mention.
        let any_child = |parent: &str| prefix_of(parent) + "\0";
        let below = named.into_iter().filter(|path| is_within(path, folder));
        below.flat_map(|path| [path.to_owned(), any_child(path)]).chain([any_child(folder)]).collect()
    }
}

fn rule_allows(rule: &Value, action: Action, path: &str) -> bool {
    let covers = |own: &str| path == own || (rule["recursive"] == true && is_within(path, own));
    let excluded = &rule["excluded_paths"];
    items(&rule["actions"]).iter().any(|name| name == action.name())
        && path_in(&rule["path"]).is_some_and(covers)
        && (excluded.is_null() || excluded.is_array())
        && items(excluded).iter().all(|excluded| path_in(excluded).is_some_and(|folder| !is_within(path, folder)))
}

fn scope_patterns(grants: &Grants) -> Vec<&str> {
    let scopes = grants.session_scopes().into_iter();
    scopes.filter_map(|scope| scope.strip_prefix("files=").or_else(|| scope.strip_prefix("files.read="))).collect()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn path_in(value: &Value) -> Option<&str> {
    value.as_str().map(|path| path.trim_matches('/'))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of_section(storage: Value) -> Grants {
        let grants = json!([{"name": "api", "scope": {"storage": storage}}]);
        Grants::new(Vec::new(), &json!({"sub": uuid::Uuid::nil().to_string(), "grants": grants}))
    }

    #[test]
    fn all_three_forms_keep_a_subfolder_read_only_and_hide_the_neighbours() {
        let rules = json!([
            {"path": "a/data", "recursive": true, "actions": ["list", "read"]},
            {"path": "a/data", "recursive": true, "actions": ["write"], "excluded_paths": ["a/data/fixed"]},
        ]);
        for grants in [
            of_section(json!({"files": {"paths": rules}, "paths": [{"path": "/"}]})),
            of_section(json!({"paths": [{"path": "/a/data/fixed/", "read_only": true}, {"path": "a/data"}]})),
            Grants::new(vec!["files.read=a/data/fixed/*".into(), "files=a/data/*".into()], &Value::Null),
        ] {
            let permissions = Permissions::of(&grants).unwrap();
            let paths = ["a/data/x", "a/data/fixed/x", "a/database", "a"];
            assert_eq!(paths.map(|path| permissions.allows(Action::Read, path)), [true, true, false, false]);
            assert_eq!(paths.map(|path| permissions.allows(Action::Write, path)), [true, false, false, false]);
            assert_eq!(["", "a", "a/data", "b"].map(|path| permissions.sees_folder(path)), [true, true, true, false]);
            let below = [Action::Read, Action::Write].map(|action| permissions.allows_below(action, "a/data"));
            assert_eq!(below, [true, false]);
        }
    }

    #[test]
    fn empty_or_malformed_rules_allow_nothing() {
        let rule = json!({"path": "", "recursive": true, "actions": ["read"], "excluded_paths": "a"});
        for section in
            [json!({"files": {}}), json!({"paths": 1}), json!({"paths": [{}]}), json!({"files": {"paths": [rule]}})]
        {
            assert!(!Permissions::of(&of_section(section)).unwrap().allows(Action::Read, "a"));
        }
    }
}
