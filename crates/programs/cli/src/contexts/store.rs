//! Reads and writes the file of contexts. Only its owner can read it, and a reader never sees half a change.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow};
use conclave_types::text;
use serde::{Deserialize, Serialize};

use super::settings::{self, Context, Kind};

const FILE: &str = "contexts.toml";

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contexts {
    pub current: Option<String>,
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

impl Contexts {
    pub fn named(&self, name: &str) -> Result<&Context> {
        self.contexts.get(name).with_context(|| {
            format!("there is no context {name:?}: see `conclave context list`, and choose with `conclave context use`")
        })
    }
}

/// The folder that has the file.
#[derive(Debug, Clone)]
pub struct Store {
    pub(super) folder: PathBuf,
}

impl Store {
    pub fn new(folder: PathBuf) -> Store {
        Store { folder }
    }

    /// Returns the store in the user's configuration folder.
    pub fn of_user() -> Result<Store> {
        Store::in_configuration_folder(std::env::var_os("XDG_CONFIG_HOME"), std::env::var_os("HOME"))
            .context("contexts have no folder: set HOME or XDG_CONFIG_HOME")
    }

    /// Ignores relative paths, as the XDG specification demands. A file in the current folder could otherwise choose
    /// the address to which the token of a variable goes.
    pub(super) fn in_configuration_folder(xdg: Option<OsString>, home: Option<OsString>) -> Option<Store> {
        let folders = [xdg.map(PathBuf::from), home.map(|home| Path::new(&home).join(".config"))];
        folders.into_iter().flatten().find(|folder| folder.is_absolute()).map(|base| Store::new(base.join("conclave")))
    }

    pub fn path(&self) -> PathBuf {
        self.folder.join(FILE)
    }

    /// Returns no contexts if the file is absent, or lies in a folder that this user cannot enter.
    pub fn read(&self) -> Result<Contexts> {
        if !self.path().exists() {
            return Ok(Contexts::default());
        }
        let bytes = fs::read(self.path()).map_err(|error| self.damaged(error))?;
        let text = text::decode(&bytes).map_err(|error| self.damaged(format_args!("it {error}")))?;
        let mut contexts: Contexts = toml::from_str(&text).map_err(|error| {
            // The error's own text quotes the line, and its message may quote a value. Either may be a credential.
            let offset = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
            let reason = match error.message() {
                message if message.starts_with("invalid type") => "a value has the wrong type",
                message => message,
            };
            self.damaged(format_args!("line {line}: {reason}"))
        })?;
        for (key, value) in contexts.contexts.values_mut().flat_map(|context| &mut context.0) {
            // Invisible characters may be part of a cluster token; see `GivenToken`.
            if key != "cluster_token" {
                *value = text::trim_invisible(value).to_owned();
            }
        }
        Ok(contexts)
    }

    /// Returns a checked context, in which a relative path starts at the file's folder.
    pub fn usable(&self, contexts: &Contexts, name: &str) -> Result<Context> {
        let mut context = contexts.named(name)?.clone();
        context.check().map_err(|error| self.damaged(format_args!("context {name:?}: {error:#}")))?;
        for (key, value) in &mut context.0 {
            if settings::find(key).is_some_and(|setting| setting.kind == Kind::File) {
                *value = self.folder.join(&*value).display().to_string();
            }
        }
        Ok(context)
    }

    fn damaged(&self, reason: impl std::fmt::Display) -> anyhow::Error {
        let remedy = "correct the file, or remove it and use `conclave context create`";
        anyhow!("{} cannot be used: {reason}\nremedy: {remedy}", self.path().display())
    }

    /// Applies `change` to the file's content, while other writers wait. Writes nothing if `change` fails.
    pub fn update<T>(&self, change: impl FnOnce(&mut Contexts) -> Result<T>) -> Result<T> {
        let unwritable = || format!("cannot write {}", self.path().display());
        let _lock = self.lock("contexts.lock").with_context(unwritable)?;
        let mut contexts = self.read()?;
        let result = change(&mut contexts)?;
        self.write(&contexts).with_context(unwritable)?;
        Ok(result)
    }

    /// Waits for the lock of a file in the folder. The lock lasts as long as the returned file is open.
    pub(super) fn lock(&self, name: &str) -> Result<File> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(self.folder.join(name))?;
        file.lock()?;
        Ok(file)
    }

    fn write(&self, contexts: &Contexts) -> Result<()> {
        // If the file is a symbolic link, the link stays.
        let path = fs::canonicalize(self.path()).unwrap_or_else(|_| self.path());
        // A temporary file has the mode 0600.
        let mut file = tempfile::NamedTempFile::new_in(path.with_file_name(""))?;
        file.write_all(toml::to_string(contexts)?.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        Ok(())
    }
}
