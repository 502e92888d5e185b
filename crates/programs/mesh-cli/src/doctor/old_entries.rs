//! Finds MCP server entries for the withdrawn `meshcode` package in the editors' configuration files, and replaces them
//! with entries for Conclave.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::Program;
use crate::api::Api;
use crate::editors::{EDITORS, Editor, entry};
use crate::login::Login;
use crate::setup::journal::Journal;
use crate::setup::lookup::{self, Meshworks};
use crate::setup::{self, Consent, Request, files, parts};
use crate::slot::Slot;
use crate::workspace::{Machine, Workspace};

const PACKAGE: &str = "meshcode";

pub(super) struct OldEntry {
    pub name: String,
    pub file: PathBuf,
    editor: &'static Editor,
    /// The project folder whose editor configuration contains this MCP server entry. `None` if the configuration file
    /// applies to the whole machine.
    folder: Option<PathBuf>,
    content: Value,
}

/// Finds the MCP server entries in editors' configuration files that belong to the withdrawn `meshcode` package.
/// Searches the machine-wide configuration files. Also searches the configuration files in each known workspace, in the
/// current folder and in each folder under `~/meshcode`.
pub(super) fn find(machine: &Machine, journal: &Journal) -> Vec<OldEntry> {
    let old_workspaces = fs::read_dir(machine.home.join(PACKAGE)).into_iter().flatten().flatten();
    let recorded = journal.workspaces.iter().map(|record| record.folder.clone());
    let folders = recorded.chain([machine.current_folder.clone()]).chain(old_workspaces.map(|folder| folder.path()));
    let mut found: Vec<OldEntry> = Vec::new();
    for folder in folders.filter_map(|folder| files::resolve(&folder).ok()) {
        for editor in &EDITORS {
            // Skip a file that does not parse. The doctor's workspace checks report such files.
            let Ok(Value::Object(entries)) = entry::read_server_entries(machine, editor, &folder) else { continue };
            let file = editor.file(machine, &folder);
            for (name, content) in entries {
                if belongs_to_withdrawn_package(&name, &content)
                    && !found.iter().any(|other| other.file == file && other.name == name)
                {
                    let folder = (!editor.has_machine_wide_config_file()).then(|| folder.clone());
                    found.push(OldEntry { name, file: file.clone(), editor, folder, content });
                }
            }
        }
    }
    found
}

fn belongs_to_withdrawn_package(name: &str, entry: &Value) -> bool {
    let words = entry::command_words(entry);
    // Only the command counts as a match if it is a path that ends in the old package's name. An argument with such a
    // path does not count, because an unrelated MCP server may be given a folder named `meshcode`.
    let program = words.first().copied().and_then(|command| Path::new(command).file_name()?.to_str());
    let is_bridge = words.contains(&"serve") && words.contains(&"--hold");
    !is_bridge && words.into_iter().chain(program).chain([name]).any(|word| word.starts_with(PACKAGE))
}

impl OldEntry {
    /// Offers to replace this entry of the withdrawn `meshcode` package in the editor's configuration with a Conclave
    /// entry for the same agent.
    pub(super) async fn replace(
        &self,
        machine: &Machine,
        login: Option<&Login>,
        consent: Consent<'_>,
        program: &Program,
    ) -> Result<String> {
        let login = login.context("replacing it needs a key that works; solve that problem first")?;
        let slot = self.slot(&lookup::meshworks(&Api::new(login)?).await?).with_context(|| {
            format!(
                "it names none of your agents; create the agent with `{} go AGENT --mesh MESH` and run `doctor` \
                 again, or delete the entry",
                program.command(),
            )
        })?;
        let folder = machine.workspace_folder(&slot, self.folder.as_deref())?;
        let journal = Journal::load(machine)?;
        let recorded = journal.workspace(&folder).and_then(|record| record.editor(self.editor.name));
        let options = recorded.map(|record| record.options).unwrap_or_default();
        let request = Request { slot, address: login.address.clone(), folder, editor: self.editor, options };
        setup::confirm_and_apply_plan(machine, consent, || {
            parts::install_and_delete_old_entry(machine, program, &request, &self.name)
        })?;
        Ok(format!("replaced with an entry for {}", request.slot))
    }

    /// Returns the agent that this entry of an editor's MCP configuration refers to. If the entry names no agent or
    /// several, returns the agent that is set up for the entry's workspace folder.
    fn slot(&self, meshworks: &Meshworks) -> Option<Slot> {
        let slots =
            meshworks.iter().flat_map(|(mesh, agents)| agents.iter().flat_map(move |agent| Slot::new(mesh, agent)));
        let mut named = slots.filter(|slot| self.names(slot));
        match (named.next(), named.next()) {
            (Some(slot), None) => Some(slot),
            _ => Some(Workspace::read(self.folder.as_ref()?).ok()??.slot),
        }
    }

    /// Returns true if this configuration entry mentions both the meshwork and the agent of `slot`. Looks in the
    /// entry's name, folder, arguments and environment variables. Checks all variables, because the `meshcode` package
    /// does not document which ones it sets.
    fn names(&self, slot: &Slot) -> bool {
        let joined = format!("{}-{}", slot.mesh, slot.agent);
        let variables = self.content["env"].as_object().into_iter().flat_map(|variables| variables.values());
        let values: Vec<&Value> = variables.chain(self.content["args"].as_array().into_iter().flatten()).collect();
        self.name == format!("{PACKAGE}-{joined}")
            || self.folder.as_ref().is_some_and(|folder| folder.ends_with(&joined))
            || [&slot.mesh, &slot.agent].iter().all(|name| values.iter().any(|value| value.as_str() == Some(name)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::setup::tests::{Home, write};

    #[test]
    fn server_entry_is_old_only_if_its_name_or_command_refers_to_meshcode() {
        assert!(belongs_to_withdrawn_package("meshcode-shop-backend", &json!({})));
        assert!(belongs_to_withdrawn_package(
            "team",
            &json!({"command": "python3", "args": ["-m", "meshcode.server"]})
        ));
        assert!(belongs_to_withdrawn_package("team", &json!({"command": "/usr/bin/meshcode"})));
        assert!(!belongs_to_withdrawn_package(
            "files",
            &json!({"command": "npx", "args": ["files", "/home/ann/meshcode"]})
        ));
        assert!(!belongs_to_withdrawn_package(
            "mesh",
            &json!({"command": "conclave-mesh", "args": ["serve", "meshcode/a", "--hold", "50"]})
        ));
    }

    #[test]
    fn setup_replaces_an_agents_old_meshcode_entry_and_undoing_the_setup_restores_it() {
        let mut home = Home::new();
        home.machine.current_folder = home.project.clone();
        let request = home.request("claude-code");
        let old = json!({"command": "meshcode", "env": {"MESHCODE_PROJECT": "shop", "MESHCODE_AGENT": "backend"}});
        write(&home.file(&request), json!({"mcpServers": {"team": old}}).to_string());
        let before = home.snapshot();

        let found = find(&home.machine, &Journal::default());
        assert_eq!(found.len(), 1);
        let meshworks = Meshworks::from([("shop".to_owned(), vec!["backend".to_owned(), "tester".to_owned()])]);
        assert_eq!(found[0].slot(&meshworks).unwrap().to_string(), "shop/backend");
        assert!(found[0].slot(&Meshworks::new()).is_none());

        Home::commit(parts::install_and_delete_old_entry(&home.machine, &home.program, &request, "team")).unwrap();
        assert_eq!(home.install(&request).unwrap(), "");
        assert!(find(&home.machine, &Journal::default()).is_empty());
        assert!(home.entry(&request).is_some());
        home.remove(&request).unwrap();
        assert_eq!(home.snapshot(), before);
    }
}
