//! The folders and environment variables that `setup`, `run` and `doctor` depend on.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::editors::cline;
use crate::proxy::ProxySettings;
use crate::setup::files;
use crate::slot::Slot;

/// The list of MCP servers, within Cline's data folder.
const CLINE_SETTINGS: &str = "settings/cline_mcp_settings.json";

/// The user's folders and settings paths. Tests replace them with paths in a temporary folder.
pub(crate) struct Machine {
    pub home: PathBuf,
    pub current_folder: PathBuf,
    /// The folder in which applications keep their settings on this operating system.
    pub application_settings: PathBuf,
    /// The file in which `setup` records its changes.
    pub journal: PathBuf,
    pub cline_settings: PathBuf,
    /// The value of `PATH`.
    pub search_path: Option<OsString>,
    /// Name and value of the environment variable with which the user chose an editor, such as `CONCLAVE_EDITOR`.
    pub editor_variable: Option<(&'static str, String)>,
    /// The file that `CONCLAVE_TLS_CA` names.
    pub tls_ca: Option<PathBuf>,
    pub proxy: ProxySettings,
}

impl Machine {
    /// Describes a machine on which the user has this home folder and has set no environment variables.
    pub(crate) fn with_home(home: &Path) -> Machine {
        let application_settings = home.join(match env::consts::OS {
            "macos" => "Library/Application Support",
            "windows" => "AppData/Roaming",
            _ => ".config",
        });
        Machine {
            home: home.to_owned(),
            current_folder: home.to_owned(),
            journal: setup_journal_path(&application_settings),
            application_settings,
            cline_settings: home.join(".cline/data").join(CLINE_SETTINGS),
            search_path: None,
            editor_variable: None,
            tls_ca: None,
            proxy: ProxySettings::default(),
        }
    }

    pub(crate) fn from_environment() -> Result<Machine> {
        let home = env::home_dir().filter(|home| home.is_absolute());
        let mut machine = Machine::with_home(&home.context("the home folder is unknown; set HOME to its full path")?);
        let current_folder = env::current_dir().context("the current folder cannot be read; change to another one")?;
        let path = |name| variable(name).map(|value| current_folder.join(value));
        if let Some(folder) = path("APPDATA").filter(|_| cfg!(windows)) {
            machine.application_settings = folder;
        }
        machine.journal =
            setup_journal_path(path("XDG_CONFIG_HOME").as_deref().unwrap_or(&machine.application_settings));
        let cline_data = path("CLINE_DATA_DIR").or_else(|| Some(path("CLINE_DIR")?.join("data")));
        let named = path(cline::ORIGINAL_SETTINGS_VARIABLE).or_else(|| path(cline::SETTINGS_VARIABLE));
        if let Some(file) = named.or_else(|| Some(cline_data?.join(CLINE_SETTINGS))) {
            machine.cline_settings = file;
        }
        machine.tls_ca = path("CONCLAVE_TLS_CA");
        machine.proxy = ProxySettings::from_environment();
        machine.search_path = variable("PATH");
        machine.editor_variable = ["CONCLAVE_EDITOR", "MESHCODE_EDITOR"]
            .into_iter()
            .find_map(|name| Some((name, variable(name)?.to_string_lossy().into_owned())));
        machine.current_folder = current_folder;
        Ok(machine)
    }

    /// Returns the absolute path of `dir`, with symbolic links resolved. If `dir` is `None`, uses the agent's default
    /// workspace folder.
    pub(crate) fn workspace_folder(&self, slot: &Slot, dir: Option<&Path>) -> Result<PathBuf> {
        files::resolve(&match dir {
            Some(dir) => self.current_folder.join(dir),
            None => self.home.join("conclave").join(format!("{}-{}", slot.mesh, slot.agent)),
        })
    }

    /// Finds an executable file by its path, or by its name in `PATH`. A relative path starts at `folder`.
    pub(crate) fn find_program(&self, name: impl AsRef<OsStr>, folder: &Path) -> Option<PathBuf> {
        which::which_in(name, self.search_path.as_ref(), folder).ok()
    }

    /// Returns true if the environment variable has a value that is not empty.
    pub(crate) fn has_variable(name: &str) -> bool {
        variable(name).is_some()
    }
}

fn setup_journal_path(settings: &Path) -> PathBuf {
    settings.join("conclave").join("mesh-setup.json")
}

fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}
