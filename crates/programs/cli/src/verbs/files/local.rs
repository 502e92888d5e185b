//! Reads and writes files below a local folder, and never outside it.
//!
//! Paths come from other participants, and other programs may change the folder at any time. Each path is therefore
//! opened name by name from the folder's descriptor, without following a symbolic link.

mod database;
mod draft;
mod exclusion;
mod stamp;
mod tree;
mod writers;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use conclave_client::Checksums;
use rustix::fs::{
    AtFlags, FileType, Mode, OFlags, Stat, fchmod, fstat, fsync, mkdirat, openat, readlinkat, renameat, statat,
    unlinkat,
};
use rustix::io::Errno;

use super::last_name;
pub use database::{Restless, owner_of_side, side_files};
pub use draft::Draft;
pub use exclusion::Exclusion;
pub use stamp::{Kind, PRIVATE, Stamp, is_labelled_private};
pub use tree::{MISNAMED, Skipped, Tree};

/// The name of the empty file by which a room keeps an empty folder. Locally, it exists while its folder is empty.
const FOLDER_MARK: &str = ".conclave-folder";
/// The start of the names of unfinished downloads and of the state of `sync`. Such files are never transferred.
const RESERVED: &str = ".conclave-";
/// `NONBLOCK` keeps a named pipe from blocking the command.
const OPEN: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC).union(OFlags::NONBLOCK);
const SHARED: Mode = Mode::from_raw_mode(0o777);

pub struct Folder {
    path: PathBuf,
    root: File,
    is_shared: bool,
    exclusions: Vec<Exclusion>,
}

/// This file system can never hold the file.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unfit(String);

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
            exclusions: Vec::new(),
        })
    }

    /// Lets every user change the folder and all that is created in it, as the unknown user of a container must.
    pub fn shared(self) -> Folder {
        // Only the owner may do this. Kubernetes owns its volumes, and opens them itself.
        let _ = fchmod(&self.root, SHARED);
        Folder { is_shared: true, ..self }
    }

    pub fn excluding(self, exclusions: &[Exclusion]) -> Folder {
        Folder { exclusions: exclusions.to_vec(), ..self }
    }

    /// True for the paths that are never transferred.
    pub fn excludes(&self, path: &str) -> bool {
        let named = path.strip_suffix(FOLDER_MARK).filter(|_| is_mark(path)).unwrap_or(path);
        named.is_empty() || is_reserved(path) || self.exclusions.iter().any(|exclusion| exclusion.covers(named))
    }

    /// True unless the folder was removed, moved or covered by a mount since it was opened.
    pub fn is_in_place(&self) -> bool {
        let [opened, named] =
            [fstat(&self.root), rustix::fs::stat(&self.path)].map(|stat| stat.map(|stat| (stat.st_dev, stat.st_ino)));
        opened.is_ok() && opened == named
    }

    /// Keeps other processes from locking the folder until this one drops it.
    pub fn lock(&self) -> Result<()> {
        // Some network file systems have no locks, which is no reason to fail.
        let is_held = matches!(self.root.try_lock(), Err(fs::TryLockError::WouldBlock));
        ensure!(!is_held, "another command already syncs {:?}; stop it first", self.path);
        Ok(())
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

    /// Opens a file in the folder itself for appending, and creates it if needed.
    pub fn append(&self, name: &str) -> Result<File> {
        let flags = OPEN | OFlags::WRONLY | OFlags::CREATE | OFlags::APPEND;
        Ok(openat(&self.root, name, flags, Mode::from_raw_mode(0o666)).map_err(explain)?.into())
    }

    /// Returns the content of a file, the target of a link, or nothing for the mark of a folder.
    pub fn read(&self, path: &str) -> Result<Box<dyn Read>> {
        const GONE: &str = "the local file is gone";
        Ok(match self.stamp(path)?.context(GONE)?.kind {
            None => Box::new(io::empty()),
            Some(Kind::Link) => Box::new(io::Cursor::new(
                readlinkat(self.parent(path, MissingFolder::Fail)?, last_name(path), [])?.into_bytes(),
            )),
            Some(_) => Box::new(self.open(path)?.context(GONE)?),
        })
    }

    pub fn checksums(&self, path: &str) -> Result<Checksums> {
        let mut content = BufReader::new(self.read(path)?);
        let mut checksums = Checksums::default();
        while !content.fill_buf()?.is_empty() {
            checksums.update(content.buffer());
            content.consume(content.buffer().len());
        }
        Ok(checksums)
    }

    /// Returns `None` if nothing, or a folder, is at the path.
    pub fn stamp(&self, path: &str) -> Result<Option<Stamp>> {
        if is_mark(path) {
            let first =
                self.parent(path, MissingFolder::Fail).and_then(|folder| tree::names(&folder)?.next().transpose());
            return Ok(matches!(if_present(first)?, Some(None)).then(Stamp::default));
        }
        let stat = self.stat(path)?.filter(|stat| !FileType::from_raw_mode(stat.st_mode).is_dir());
        stat.map(|stat| Stamp::of(&stat).context("the local path is a special file")).transpose()
    }

    /// True for a file that only its owner may use.
    pub fn is_private(&self, path: &str) -> bool {
        let is_private = |stat: Stat| FileType::from_raw_mode(stat.st_mode).is_file() && stat.st_mode & 0o077 == 0;
        !self.is_shared && self.stat(path).ok().flatten().is_some_and(is_private)
    }

    /// True if `path` is a folder on another disk than its parent.
    pub fn is_mount(&self, path: &str) -> bool {
        let parent = self.parent(path, MissingFolder::Fail).and_then(fstat);
        matches!((parent, self.stat(path)), (Ok(parent), Ok(Some(own))) if parent.st_dev != own.st_dev)
    }

    /// Makes the names in the folder that holds `path` durable, as far as the file system can.
    pub fn sync_parent(&self, path: &str) {
        let _ = self.parent(path, MissingFolder::Fail).and_then(fsync);
    }

    /// Gives a file another name in the same folder.
    pub fn rename(&self, path: &str, new_name: &str) -> Result<()> {
        let parent = self.parent(path, MissingFolder::Fail).map_err(explain)?;
        renameat(&parent, last_name(path), &parent, new_name).map_err(explain)
    }

    pub fn remove(&self, path: &str) -> Result<()> {
        if_present(self.unlink(path, AtFlags::empty())).map(drop)
    }

    /// Returns false unless an empty folder was at `path`.
    pub fn remove_empty_folder(&self, path: &str) -> bool {
        self.unlink(path, AtFlags::REMOVEDIR).is_ok()
    }

    fn unlink(&self, path: &str, flags: AtFlags) -> Result<(), Errno> {
        unlinkat(self.parent(path, MissingFolder::Fail)?, last_name(path), flags)
    }

    fn stat(&self, path: &str) -> Result<Option<Stat>> {
        if_present(
            self.parent(path, MissingFolder::Fail)
                .and_then(|parent| statat(parent, last_name(path), AtFlags::SYMLINK_NOFOLLOW)),
        )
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

/// True if a name in the path belongs to this command, other than the mark of a folder.
pub fn is_reserved(path: &str) -> bool {
    let mut names = path.rsplit('/').skip(is_mark(path).into());
    names.any(|name| name.get(..RESERVED.len()).is_some_and(|start| start.eq_ignore_ascii_case(RESERVED)))
}

pub fn is_mark(path: &str) -> bool {
    last_name(path) == FOLDER_MARK
}

/// Returns the folders above a path, the outermost first.
pub fn folders_above(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.match_indices('/').map(|(slash, _)| &path[..slash])
}

/// Returns the paths below a folder.
pub fn below<'a, T>(paths: &'a BTreeMap<String, T>, folder: &str) -> impl Iterator<Item = &'a String> + use<'a, T> {
    // In ASCII, 0 follows the slash.
    paths.range(format!("{folder}/")..format!("{folder}0")).map(|(path, _)| path)
}

/// Nothing exists below a file or a link.
fn if_present<T>(result: Result<T, Errno>) -> Result<Option<T>> {
    match result {
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
        result => result.map(Some).map_err(explain),
    }
}

fn explain(error: Errno) -> anyhow::Error {
    match error {
        Errno::LOOP => anyhow::anyhow!("the local path leads through a symbolic link; remove the link"),
        Errno::ISDIR => anyhow::anyhow!("a local folder, perhaps with excluded files, has this name; move it away"),
        Errno::NAMETOOLONG => {
            Unfit("a name in the path is too long for this file system; rename it in the room".into()).into()
        }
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
        for path in ["../secret", "a/../../secret", secret.to_str().unwrap(), "up/secret", "up/new/a", ""] {
            assert!(folder.open(path).is_err(), "{path}");
            assert!(folder.draft(path, None).and_then(Draft::keep).is_err(), "{path}");
        }
        folder.remove("up/secret").unwrap();
        assert!(folder.open("link").is_err());
        assert_eq!(io::read_to_string(folder.read("link").unwrap()).unwrap(), secret.to_str().unwrap());
        folder.draft("link", Some(Kind::Executable)).unwrap().keep().unwrap();
        assert_eq!(fs::read(secret).unwrap(), b"kept");
        assert_eq!([outside.path(), &*folder.path].map(|path| fs::read_dir(path).unwrap().count()), [2, 2]);
        assert!(Tree::read(&folder, &mut |_, _| {}).unwrap().entries.keys().eq(["link", "up"]));
    }

    #[test]
    fn only_a_kept_draft_appears_and_removing_it_leaves_the_mark_of_its_folder() {
        let root = tempfile::tempdir().unwrap();
        let folder = Folder::create(root.path()).unwrap();
        drop(folder.draft("a/b/dropped", None).unwrap());
        let stamp = folder.draft("a/b/kept", None).unwrap().keep().unwrap();
        let mut tree = Tree::read(&folder, &mut |_, _| {}).unwrap();
        assert_eq!(tree.entries, BTreeMap::from([("a/b/kept".to_owned(), stamp)]));
        folder.remove("a/b/kept").unwrap();
        tree.refresh(&folder, "a/b/kept", &mut |_, _| {});
        assert!(tree.entries.keys().eq(["a/b/.conclave-folder"]));
    }
}
