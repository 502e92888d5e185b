//! Reads and writes files below a local folder, and never outside it.
//!
//! Paths come from other participants, and other programs may change the folder at any time. Each path is therefore
//! opened name by name from the folder's descriptor, without following a symbolic link.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use rustix::fs::{AtFlags, Mode, OFlags, fchmod, mkdirat, openat, renameat, unlinkat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::last_name;

/// The start of the names of unfinished downloads and of the state of `sync`. Such files are never transferred.
const RESERVED: &str = ".conclave-";
/// `NONBLOCK` keeps a named pipe from blocking the command.
const OPEN: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC).union(OFlags::NONBLOCK);
const SHARED: Mode = Mode::from_raw_mode(0o777);

pub struct Folder {
    path: PathBuf,
    root: File,
    is_shared: bool,
}

/// Identifies one state of a local file without reading it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    pub size_bytes: u64,
    pub inode: u64,
    /// Seconds and nanoseconds.
    pub modified: (i64, i64),
}

/// A new file under a temporary name. It is removed unless it is kept.
pub struct Draft {
    pub file: File,
    parent: OwnedFd,
    temporary_name: String,
    name: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum MissingFolder {
    Create,
    Fail,
}

impl Folder {
    /// Opens the folder, and creates it if needed.
    pub fn create(path: &Path) -> Result<Folder> {
        let root = fs::create_dir_all(path).and_then(|()| File::open(path));
        Ok(Folder {
            root: root.with_context(|| format!("cannot use the folder {path:?}"))?,
            path: path.to_owned(),
            is_shared: false,
        })
    }

    /// Lets every user change the folder and all that is created in it, as the unknown user of a container must.
    pub fn shared(self) -> Folder {
        // Only the owner may do this. Kubernetes owns its volumes, and opens them itself.
        let _ = fchmod(&self.root, SHARED);
        Folder { is_shared: true, ..self }
    }

    /// Keeps other processes from locking the folder until this one drops it.
    pub fn lock(&self) -> Result<()> {
        // Some network file systems have no locks, which is no reason to fail.
        let is_held = matches!(self.root.try_lock(), Err(fs::TryLockError::WouldBlock));
        ensure!(!is_held, "another command already syncs {:?}; stop it first", self.path);
        Ok(())
    }

    /// Returns all regular files by their relative paths, and the entries that cannot be transferred.
    pub fn scan(&self) -> Result<(BTreeMap<String, Stamp>, Vec<PathBuf>)> {
        let mut files = BTreeMap::new();
        let mut skipped = Vec::new();
        let mut prefixes = vec![String::new()];
        while let Some(prefix) = prefixes.pop() {
            let folder = self.path.join(&prefix);
            for entry in fs::read_dir(&folder).with_context(|| format!("cannot read {folder:?}"))? {
                let entry = entry?;
                match (entry.file_name().to_str(), entry.metadata()) {
                    (Some(name), _) if is_reserved(name) => {}
                    (Some(name), Ok(found)) if found.is_dir() => prefixes.push(format!("{prefix}{name}/")),
                    (Some(name), Ok(found)) if found.is_file() => {
                        files.insert(format!("{prefix}{name}"), Stamp::of(&found));
                    }
                    _ => skipped.push(entry.path()),
                }
            }
        }
        Ok((files, skipped))
    }

    /// Opens a regular file for reading. Returns `None` if nothing, or a folder, is at the path.
    pub fn open(&self, path: &str) -> Result<Option<File>> {
        let open = |parent| openat(parent, last_name(path), OPEN, Mode::empty());
        let file = match self.parent(path, MissingFolder::Fail).and_then(open) {
            Err(Errno::NOENT | Errno::NOTDIR) => return Ok(None),
            opened => File::from(opened.map_err(explain)?),
        };
        let kind = file.metadata()?.file_type();
        ensure!(kind.is_file() || kind.is_dir(), "the local path is not a regular file");
        Ok(kind.is_file().then_some(file))
    }

    pub fn stamp(&self, path: &str) -> Result<Option<Stamp>> {
        let Some(file) = self.open(path)? else { return Ok(None) };
        Ok(Some(Stamp::of(&file.metadata()?)))
    }

    /// Starts a file that will replace the one at `path`, with the same permissions.
    pub fn draft(&self, path: &str) -> Result<Draft> {
        let parent = self.parent(path, MissingFolder::Create).map_err(explain)?;
        let temporary_name = format!("{RESERVED}{:016x}", getrandom::u64()?);
        let flags = OPEN | OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
        let file = openat(&parent, temporary_name.as_str(), flags, Mode::from_raw_mode(0o666)).map_err(explain)?;
        let draft = Draft { file: file.into(), parent, temporary_name, name: last_name(path).to_owned() };
        if self.is_shared {
            fchmod(&draft.file, SHARED)?;
        } else if let Some(replaced) = self.open(path)? {
            draft.file.set_permissions(fs::Permissions::from_mode(replaced.metadata()?.mode() & 0o777))?;
        }
        Ok(draft)
    }

    /// Gives a file another name in the same folder.
    pub fn rename(&self, path: &str, new_name: &str) -> Result<()> {
        let parent = self.parent(path, MissingFolder::Fail).map_err(explain)?;
        renameat(&parent, last_name(path), &parent, new_name).map_err(explain)
    }

    /// Removes a file, and the folders that become empty.
    pub fn remove(&self, mut path: &str) -> Result<()> {
        let unlink = |path: &str, flags| unlinkat(self.parent(path, MissingFolder::Fail)?, last_name(path), flags);
        unlink(path, AtFlags::empty()).map_err(explain)?;
        while let Some((folder, _)) = path.rsplit_once('/')
            && unlink(folder, AtFlags::REMOVEDIR).is_ok()
        {
            path = folder;
        }
        Ok(())
    }

    /// Opens the folder that holds `path`.
    fn parent(&self, path: &str, missing: MissingFolder) -> Result<OwnedFd, Errno> {
        if path.split('/').any(|name| matches!(name, "" | "." | "..")) {
            return Err(Errno::INVAL);
        }
        let mut names = path.split('/');
        names.next_back();
        let mut folder = openat(&self.root, ".", OPEN, Mode::empty())?;
        for name in names {
            if missing == MissingFolder::Create {
                match mkdirat(&folder, name, Mode::from_raw_mode(0o777)) {
                    Ok(()) if self.is_shared => fchmod(openat(&folder, name, OPEN, Mode::empty())?, SHARED)?,
                    Ok(()) | Err(Errno::EXIST) => {}
                    Err(error) => return Err(error),
                }
            }
            // Without the flag `DIRECTORY`, a link has an error of its own. A file fails at the next name.
            folder = openat(&folder, name, OPEN, Mode::empty())?;
        }
        Ok(folder)
    }
}

impl Stamp {
    pub fn of(metadata: &Metadata) -> Stamp {
        Stamp { size_bytes: metadata.len(), inode: metadata.ino(), modified: (metadata.mtime(), metadata.mtime_nsec()) }
    }
}

impl Draft {
    /// Puts the file in its place in one step.
    pub fn keep(self) -> Result<Stamp> {
        let stamp = Stamp::of(&self.file.metadata()?);
        renameat(&self.parent, self.temporary_name.as_str(), &self.parent, self.name.as_str()).map_err(explain)?;
        Ok(stamp)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // This fails for a file that was kept.
        let _ = unlinkat(&self.parent, self.temporary_name.as_str(), AtFlags::empty());
    }
}

/// True if a name in the path belongs to this command.
pub fn is_reserved(path: &str) -> bool {
    path.split('/').any(|name| name.get(..RESERVED.len()).is_some_and(|start| start.eq_ignore_ascii_case(RESERVED)))
}

pub fn report_skipped(skipped: &[PathBuf]) {
    for path in skipped {
        eprintln!("notice: {path:?} is left out: it is a link or a special file, or its name is not UTF-8");
    }
}

fn explain(error: Errno) -> anyhow::Error {
    match error {
        Errno::LOOP => anyhow::anyhow!("the local path leads through a symbolic link; remove the link"),
        error => io::Error::from(error).into(),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_path_reads_or_writes_outside_the_folder() {
        let outside = tempfile::tempdir().unwrap();
        let secret = outside.path().join("secret");
        let folder = Folder::create(&outside.path().join("target")).unwrap();
        fs::write(&secret, "kept").unwrap();
        symlink(outside.path(), folder.path.join("up")).unwrap();
        symlink(&secret, folder.path.join("link")).unwrap();
        for path in ["../secret", "a/../../secret", secret.to_str().unwrap(), "up/secret", "up/new/a", "link", ""] {
            assert!(folder.open(path).is_err(), "{path}");
            assert!(folder.draft(path).and_then(Draft::keep).is_err(), "{path}");
        }
        assert!(folder.remove("up/secret").is_err());
        assert_eq!(fs::read(secret).unwrap(), b"kept");
        assert_eq!([outside.path(), &*folder.path].map(|path| fs::read_dir(path).unwrap().count()), [2, 2]);
        assert!(folder.scan().unwrap().0.is_empty());
    }

    #[test]
    fn only_a_kept_draft_appears_and_removing_it_leaves_no_folder() {
        let root = tempfile::tempdir().unwrap();
        let folder = Folder::create(root.path()).unwrap();
        drop(folder.draft("a/b/dropped").unwrap());
        let stamp = folder.draft("a/b/kept").unwrap().keep().unwrap();
        assert_eq!(folder.scan().unwrap().0, BTreeMap::from([("a/b/kept".to_owned(), stamp)]));
        folder.remove("a/b/kept").unwrap();
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
    }
}
