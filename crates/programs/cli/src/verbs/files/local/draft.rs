//! Replaces a local file or link in one step.

use std::fs::File;
use std::io::{Read, Seek};
use std::os::fd::OwnedFd;

use anyhow::{Context, Result};
use rustix::fs::{AtFlags, Mode, OFlags, fchmod, fstat, openat, renameat, statat, symlinkat, unlinkat};

use super::{FOLDER_MARK, Folder, Kind, MissingFolder, OPEN, RESERVED, Stamp, explain};
use crate::verbs::files::last_name;

/// More than any system allows for the target of a link.
const MAX_TARGET_BYTES: u64 = 1 << 16;

/// A new file under a temporary name. It is removed unless it is kept.
pub struct Draft {
    pub file: File,
    parent: OwnedFd,
    temporary_name: String,
    name: String,
    kind: Option<Kind>,
}

impl Folder {
    /// Starts a file that will replace the one at `path`. It has the same permissions, except as `kind` says.
    pub fn draft(&self, path: &str, kind: Option<Kind>) -> Result<Draft> {
        self.draft_for(path, kind, false)
    }

    /// With `is_private`, a file that replaces none is only for its owner.
    pub fn draft_for(&self, path: &str, kind: Option<Kind>, is_private: bool) -> Result<Draft> {
        let parent = self.parent(path, MissingFolder::Create).map_err(explain)?;
        let temporary_name = format!("{RESERVED}{:016x}", getrandom::u64()?);
        let flags = OPEN | OFlags::RDWR | OFlags::CREATE | OFlags::EXCL;
        // Whoever opened a readable draft could go on reading it.
        let mode = Mode::from_raw_mode(if is_private || self.is_private(path) { 0o600 } else { 0o666 });
        let file = openat(&parent, temporary_name.as_str(), flags, mode).map_err(explain)?;
        let draft = Draft { file: file.into(), parent, temporary_name, name: last_name(path).to_owned(), kind };
        // The lock tells this file from the remains of a killed command.
        let _ = draft.file.try_lock();
        let replaced = self.stat(path)?.filter(|stat| Stamp::of(stat).is_some_and(|stamp| !stamp.is_link()));
        let created = fstat(&draft.file)?.st_mode & 0o777;
        let mode = if self.is_shared { 0o777 } else { replaced.map_or(created, |stat| stat.st_mode & 0o777) };
        let mode = match kind {
            Some(Kind::Plain) => mode & 0o666,
            Some(Kind::Executable) if mode & 0o100 == 0 => mode | (mode & 0o444) >> 2,
            _ => mode,
        };
        // Some file systems have no permissions. A private file must not become readable, though.
        let changed = fchmod(&draft.file, Mode::from_raw_mode(mode));
        if created & !mode & 0o666 != 0 {
            changed?;
        }
        Ok(draft)
    }

    /// Removes the file at `path` if it is the draft of a command that was killed.
    pub fn remove_abandoned_draft(&self, path: &str) -> bool {
        let is_draft = last_name(path)
            .strip_prefix(RESERVED)
            .is_some_and(|id| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let is_link = || self.stamp(path).is_ok_and(|stamp| stamp.is_some_and(|stamp| stamp.is_link()));
        let is_unlocked = || self.open(path).is_ok_and(|file| file.is_some_and(|file| file.try_lock().is_ok()));
        is_draft && (is_link() || is_unlocked()) && self.remove(path).is_ok()
    }
}

impl Draft {
    /// Puts the file in its place. Of a folder's mark, only the folder stays.
    pub fn keep(mut self) -> Result<Stamp> {
        if self.name == FOLDER_MARK {
            return Ok(Stamp::default());
        }
        if self.kind == Some(Kind::Link) {
            let mut target = Vec::new();
            self.file.rewind()?;
            (&self.file).take(MAX_TARGET_BYTES).read_to_end(&mut target)?;
            unlinkat(&self.parent, &self.temporary_name, AtFlags::empty())?;
            symlinkat(target, &self.parent, &self.temporary_name)
                .map_err(|error| super::Unfit(format!("the link cannot be created: {error}")))?;
        }
        let stamp = |name: &str| Stamp::of(&statat(&self.parent, name, AtFlags::SYMLINK_NOFOLLOW).ok()?);
        let written = stamp(&self.temporary_name).context("the unfinished file is gone")?;
        renameat(&self.parent, &self.temporary_name, &self.parent, &self.name).map_err(explain)?;
        // Renaming sets the change time. The other fields must not hide an edit that follows at once.
        Ok(Stamp { changed: stamp(&self.name).unwrap_or(written).changed, ..written })
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // This fails for a file that was kept.
        let _ = unlinkat(&self.parent, self.temporary_name.as_str(), AtFlags::empty());
    }
}
