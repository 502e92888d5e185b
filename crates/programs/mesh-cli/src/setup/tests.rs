//! Tests `setup` in a temporary home folder. The tests of `run` and `doctor` use the same fixture.

mod entries;
mod file_kinds;
mod removal;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use serde_json::Value;
use tempfile::TempDir;

use super::{Options, Plan, Request, files, parts};
use crate::Program;
use crate::editors::{self, entry};
use crate::slot::Slot;
use crate::workspace::Machine;

pub(crate) struct Home {
    pub machine: Machine,
    /// The program that `setup` writes into the editor's configuration. Its path contains a space and a quote, to test
    /// quoting.
    pub program: Program,
    /// An empty folder that already exists when the test runs `setup`.
    pub project: PathBuf,
    _folder: TempDir,
}

impl Home {
    pub(crate) fn new() -> Home {
        let folder = tempfile::tempdir().unwrap();
        let machine = Machine::with_home(&files::resolve(folder.path()).unwrap());
        let project = machine.home.join("my project");
        fs::create_dir(&project).unwrap();
        let program = Program { path: PathBuf::new(), first_arguments: vec!["mesh".to_owned()] };
        let mut home = Home { machine, program, project, _folder: folder };
        home.program.path = home.create_empty_executable("Ann's tools/conclave");
        home
    }

    /// Creates an empty executable file below the home folder.
    pub(crate) fn create_empty_executable(&self, path: &str) -> PathBuf {
        let path = self.machine.home.join(path);
        write(&path, "");
        #[cfg(unix)]
        fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        path
    }

    /// Returns a request that sets up `editor`, in the project folder, to act as `shop/backend` (the agent `backend` of
    /// the meshwork `shop`).
    pub(crate) fn request(&self, editor: &str) -> Request {
        Request {
            slot: Slot::new("shop", "backend").unwrap(),
            address: "http://127.0.0.1:7400".to_owned(),
            folder: self.project.clone(),
            editor: editors::parse(editor).unwrap(),
            options: Options::default(),
        }
    }

    /// Returns a request that sets up `editor` for `agent` of the meshwork `shop`, in the agent's own workspace folder.
    pub(crate) fn request_for_agent_workspace(&self, editor: &str, agent: &str) -> Request {
        let slot = Slot::new("shop", agent).unwrap();
        Request { folder: self.machine.workspace_folder(&slot, None).unwrap(), slot, ..self.request(editor) }
    }

    pub(crate) fn file(&self, request: &Request) -> PathBuf {
        request.editor.file(&self.machine, &request.folder)
    }

    pub(crate) fn entry(&self, request: &Request) -> Option<Value> {
        entry::read(&self.machine, request.editor, &request.folder, &request.slot).unwrap()
    }

    pub(crate) fn install(&self, request: &Request) -> Result<String> {
        Home::commit(parts::install(&self.machine, &self.program, request))
    }

    pub(crate) fn remove(&self, request: &Request) -> Result<String> {
        Home::commit(parts::uninstall(&self.machine, &request.folder, Some(request.editor)))
    }

    /// Writes the plan's changes to the files, and returns the diff of those changes.
    pub(crate) fn commit(plan: Result<Plan>) -> Result<String> {
        let plan = plan?;
        let diff = plan.diff();
        plan.commit().map(|()| diff)
    }

    /// Returns all paths below the home folder, with the bytes of each file.
    pub(crate) fn snapshot(&self) -> BTreeMap<PathBuf, Option<String>> {
        let mut found = BTreeMap::new();
        let mut folders = vec![self.machine.home.clone()];
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                folders.extend(path.is_dir().then(|| path.clone()));
                let content = fs::read(&path).ok().map(|bytes| bytes.escape_ascii().to_string());
                found.insert(path, content);
            }
        }
        found
    }
}

pub(crate) fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

pub(crate) fn write(path: &Path, content: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}
