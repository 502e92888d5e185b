//! A journal of everything that `setup` has changed on this machine. The journal holds no secrets.
//!
//! The journal groups edits by file and not by workspace, because the setups of several agents can edit the same
//! configuration file. The journal is deleted when the last workspace is removed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::{Edit, Format, Options, files};
use crate::slot::Slot;
use crate::workspace::Machine;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Journal {
    /// The workspaces; the one that was used last is at the end.
    pub workspaces: Vec<WorkspaceRecord>,
    pub(super) files: BTreeMap<PathBuf, FileRecord>,
    pub(super) created_folders: BTreeSet<PathBuf>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct WorkspaceRecord {
    pub folder: PathBuf,
    pub meshwork: String,
    pub agent: String,
    /// The editors that are set up; the one that was used last is at the end.
    pub editors: Vec<EditorSetupRecord>,
    /// The further agents that work in this folder, as `MESH/AGENT`, each with the name of its editor.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub companions: BTreeMap<String, String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct EditorSetupRecord {
    pub name: String,
    pub address: String,
    pub options: Options,
    /// Path of the Conclave executable, as written in the editor's configuration files.
    pub program: PathBuf,
}

#[derive(Serialize, Deserialize)]
pub(super) struct FileRecord {
    pub format: Format,
    /// The copy of the file from before the first edit, or `None` if `setup` created the file.
    pub copy: Option<PathBuf>,
    /// The edits that `setup` has made to the file since `copy` was taken.
    pub edits: Vec<(Owner, Edit)>,
}

/// Identifies a group of edits to configuration files, which are applied together and undone together.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Owner {
    pub workspace: PathBuf,
    pub part: Part,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Part {
    WorkspaceFile,
    Instructions,
    Editor(String),
    /// An edit that deletes an MCP server entry from an editor's configuration. The entry was left there by `meshcode`,
    /// an earlier package for teams of agents.
    OldEntry {
        editor: String,
        name: String,
    },
}

impl Journal {
    pub(crate) fn load(machine: &Machine) -> Result<Journal> {
        let load = || -> Result<Journal> {
            Ok(files::read(&machine.journal)?.map(|text| serde_json::from_str(&text)).transpose()?.unwrap_or_default())
        };
        load().map_err(|error| files::unusable(&machine.journal, &error))
    }

    pub(crate) fn workspace(&self, folder: &Path) -> Option<&WorkspaceRecord> {
        self.workspaces.iter().find(|record| record.folder == folder)
    }
}

impl WorkspaceRecord {
    pub(crate) fn slot(&self) -> Result<Slot> {
        Slot::new(&self.meshwork, &self.agent)
    }

    pub(crate) fn is_for_agent(&self, slot: &Slot) -> bool {
        self.meshwork == slot.mesh && self.agent == slot.agent
    }

    /// Returns the folder's first agent and its companions.
    pub(crate) fn agents(&self) -> Vec<Slot> {
        self.slot().into_iter().chain(self.companions.keys().filter_map(|slot| slot.parse().ok())).collect()
    }

    pub(crate) fn editor(&self, name: &str) -> Option<&EditorSetupRecord> {
        self.editors.iter().find(|editor| editor.name == name)
    }
}

impl FileRecord {
    pub fn edits_without_owners(&self) -> Vec<Edit> {
        self.edits.iter().map(|(_, edit)| edit.clone()).collect()
    }

    /// Replaces the edits of `owner` with `edits`, at the same position in the list of edits. Keeping that position
    /// keeps the entries of the edited configuration file in their order.
    pub fn replace(&mut self, owner: &Owner, edits: &[Edit]) {
        let index = self.edits.iter().position(|(other, _)| other == owner).unwrap_or(self.edits.len());
        self.edits.retain(|(other, _)| other != owner);
        self.edits.splice(index..index, edits.iter().map(|edit| (owner.clone(), edit.clone())));
    }
}
