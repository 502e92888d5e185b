//! Lists the synced folders of a container. The list must survive upgrades, because containers do.

use std::path::{Path, PathBuf};

use conclave_auth::Claims;
use serde::{Deserialize, Serialize};

use super::SyncedFolder;
use crate::Result;
use crate::error::need;
use crate::tokens::FileAccess;

const FILES: &str = "files";

#[derive(Serialize, Deserialize)]
pub struct Plan {
    #[serde(flatten)]
    pub room: Origin,
    folders: Vec<PlannedFolder>,
    /// The folders of the project's storage.
    #[serde(default)]
    project_folders: Vec<(Origin, PlannedFolder)>,
}

/// One life of a room, and the permissions for its files.
#[derive(Clone, Serialize, Deserialize)]
pub struct Origin {
    pub access: FileAccess,
    pub room_uid: String,
}

#[derive(Serialize, Deserialize)]
pub struct PlannedFolder {
    pub prefix: String,
    pub read_only: bool,
    #[serde(default)]
    pub covered: Vec<String>,
}

impl Plan {
    pub fn new(room: Origin) -> Plan {
        Plan { room, folders: Vec::new(), project_folders: Vec::new() }
    }

    /// Adds a folder of the project's storage, or else of the room. Returns the path to mount.
    pub fn add(&mut self, home: &Path, storage: Option<Origin>, folder: PlannedFolder) -> PathBuf {
        let Some(storage) = storage else {
            self.folders.push(folder);
            return home.join((self.folders.len() - 1).to_string()).join(FILES);
        };
        self.project_folders.push((storage, folder));
        home.join(project_name(self.project_folders.len() - 1)).join(FILES)
    }

    pub(super) fn folders(&self, home: &Path) -> Vec<(&Origin, SyncedFolder)> {
        let own = self.folders.iter().enumerate().map(|(index, folder)| (index.to_string(), &self.room, folder));
        let shared = self
            .project_folders
            .iter()
            .enumerate()
            .map(|(index, (origin, folder))| (project_name(index), origin, folder));
        own.chain(shared).map(|(name, origin, folder)| (origin, folder.at(origin, home.join(name)))).collect()
    }
}

impl PlannedFolder {
    pub fn authorize(&self, claims: &Claims) -> Result<()> {
        let prefix = &self.prefix;
        need(claims.may_read_file(prefix), &format!("files.read={prefix}*"))?;
        need(self.read_only || claims.may_write_file(prefix), &format!("files={prefix}*"))
    }

    fn at(&self, origin: &Origin, state: PathBuf) -> SyncedFolder {
        let room = origin.access.room.clone();
        SyncedFolder {
            room,
            prefix: self.prefix.clone(),
            read_only: self.read_only,
            covered: self.covered.clone(),
            files: state.join(FILES),
            state,
        }
    }
}

fn project_name(index: usize) -> String {
    format!("project-{index}")
}
