//! Lists the entries below a local folder, and keeps that list current path by path.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;

use anyhow::Result;
use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat, fstat, openat, statat};
use rustix::io::Errno;

use super::stamp::Identity;
use super::{FOLDER_MARK, Folder, MissingFolder, OPEN, Stamp, below, explain, folders_above, is_reserved};
use crate::verbs::files::last_name;

pub const MISNAMED: &str = "has a name that is not UTF-8; rename it, or use --exclude";

#[derive(Default)]
pub struct Tree {
    /// Files, links and the marks of empty folders.
    pub entries: BTreeMap<String, Stamp>,
    /// The paths about which nothing is known. Nothing at or below them counts as deleted.
    pub skipped: BTreeMap<String, Skipped>,
    /// The folders that lie on another disk than their parents.
    pub mounts: BTreeSet<String>,
    /// The paths with reserved names.
    pub reserved: Vec<String>,
}

#[derive(Clone, PartialEq, Eq)]
pub enum Skipped {
    Unsupported,
    Unreadable(String),
    /// The name is not UTF-8. Has the files at or below it.
    Misnamed(BTreeSet<Identity>),
}

/// Gets each folder with its prefix, before the folder is read.
pub type Visitor<'a> = &'a mut dyn FnMut(&OwnedFd, &str);

impl Tree {
    pub fn read(folder: &Folder, visit: Visitor<'_>) -> Result<Tree> {
        let mut tree = Tree::default();
        let subfolders = tree.read_folder(folder, "", visit)?;
        tree.read_folders(folder, subfolders, visit);
        Ok(tree)
    }

    /// Reads a path again with all that is below it, and returns the entries that may have changed.
    pub fn refresh(&mut self, folder: &Folder, path: &str, visit: Visitor<'_>) -> Vec<String> {
        let mark = format!("{}{FOLDER_MARK}", path.strip_suffix(last_name(path)).unwrap_or_default());
        let mut touched: Vec<_> = below(&self.entries, path).cloned().chain([path.to_owned(), mark.clone()]).collect();
        touched.iter().for_each(|path| {
            self.entries.remove(path);
        });
        self.skipped.retain(|other, _| other != path && !folders_above(other).any(|above| above == path));
        if let Ok(Some(stamp)) = folder.stamp(&mark)
            && !folder.excludes(&mark)
        {
            self.entries.insert(mark, stamp);
        }
        let subfolder = self.add(folder, path.to_owned(), folder.stat(path));
        self.read_folders(folder, Vec::from_iter(subfolder), visit);
        touched.extend(below(&self.entries, path).cloned());
        touched
    }

    pub fn is_unknown(&self, path: &str) -> bool {
        folders_above(path).chain([path]).any(|path| self.skipped.contains_key(path))
    }

    pub fn misnamed(&self) -> impl Iterator<Item = &BTreeSet<Identity>> {
        self.skipped.values().filter_map(|why| if let Skipped::Misnamed(files) = why { Some(files) } else { None })
    }

    fn add_misnamed(&mut self, folder: &Folder, parent: &OwnedFd, prefix: &str, name: &[u8]) {
        let path = format!("{prefix}{}", String::from_utf8_lossy(name));
        // Several names can look the same.
        if !folder.excludes(&path)
            && let Skipped::Misnamed(files) = self.skipped.entry(path).or_insert(Skipped::Misnamed(BTreeSet::new()))
        {
            collect_files(parent, name, files);
        }
    }

    fn read_folders(&mut self, folder: &Folder, mut paths: Vec<String>, visit: Visitor<'_>) {
        while let Some(path) = paths.pop() {
            match self.read_folder(folder, &format!("{path}/"), visit) {
                Ok(subfolders) => paths.extend(subfolders),
                Err(_) if matches!(folder.stat(&path), Ok(None)) => {}
                Err(_) if last_name(&path) == "lost+found" => drop(self.skipped.insert(path, Skipped::Unsupported)),
                Err(error) => drop(self.skipped.insert(path, Skipped::Unreadable(error.to_string()))),
            }
        }
    }

    /// Returns the subfolders.
    fn read_folder(&mut self, folder: &Folder, prefix: &str, visit: Visitor<'_>) -> Result<Vec<String>> {
        let mark = format!("{prefix}{FOLDER_MARK}");
        let opened = folder.parent(&mark, MissingFolder::Fail).map_err(explain)?;
        visit(&opened, prefix);
        if let Some(path) = prefix.strip_suffix('/')
            && folder.is_mount(path)
        {
            self.mounts.insert(path.to_owned());
        }
        let mut subfolders = Vec::new();
        let mut is_empty = true;
        for name in names(&opened)? {
            is_empty = false;
            match String::from_utf8(name?) {
                Ok(name) if is_reserved(&name) => self.reserved.push(format!("{prefix}{name}")),
                Ok(name) => {
                    let stat = match statat(&opened, &name, AtFlags::SYMLINK_NOFOLLOW) {
                        Err(Errno::NOENT) => Ok(None),
                        found => found.map(Some).map_err(explain),
                    };
                    subfolders.extend(self.add(folder, format!("{prefix}{name}"), stat));
                }
                Err(other) => self.add_misnamed(folder, &opened, prefix, other.as_bytes()),
            }
        }
        // A deleted folder also reads as empty.
        if is_empty && !folder.excludes(&mark) && fstat(&opened)?.st_nlink > 0 {
            self.entries.insert(mark, Stamp::default());
        }
        Ok(subfolders)
    }

    /// Returns the path if it is a folder to read.
    fn add(&mut self, folder: &Folder, path: String, stat: Result<Option<Stat>>) -> Option<String> {
        if last_name(&path) == FOLDER_MARK || folder.excludes(&path) {
            return None;
        }
        let stat = stat
            .inspect_err(|error| drop(self.skipped.insert(path.clone(), Skipped::Unreadable(error.to_string()))))
            .ok()??;
        if FileType::from_raw_mode(stat.st_mode).is_dir() {
            return (!folder.excludes(&format!("{path}/"))).then_some(path);
        }
        if let Some(stamp) = Stamp::of(&stat) {
            self.entries.insert(path, stamp);
        } else {
            self.skipped.insert(path, Skipped::Unsupported);
        }
        None
    }
}

impl Skipped {
    pub fn describe(&self, path: &str) -> String {
        match self {
            Skipped::Unsupported => format!("notice: {path:?} is left out: it is a special file"),
            Skipped::Misnamed(_) => format!("error: {path:?} {MISNAMED}"),
            Skipped::Unreadable(cause) => {
                format!("error: {path:?} cannot be read: {cause}; allow that, or use --exclude")
            }
        }
    }
}

fn collect_files(parent: &OwnedFd, name: &[u8], files: &mut BTreeSet<Identity>) {
    match openat(parent, name, OPEN | OFlags::DIRECTORY, Mode::empty()) {
        Ok(folder) => {
            names(&folder).into_iter().flatten().flatten().for_each(|name| collect_files(&folder, &name, files))
        }
        Err(_) => {
            let stamp = statat(parent, name, AtFlags::SYMLINK_NOFOLLOW).ok().and_then(|stat| Stamp::of(&stat));
            files.extend(stamp.map(|stamp| stamp.identity()));
        }
    }
}

pub(super) fn names(folder: &OwnedFd) -> Result<impl Iterator<Item = Result<Vec<u8>, Errno>>, Errno> {
    let names = Dir::read_from(folder)?.map(|entry| Ok(entry?.file_name().to_bytes().to_vec()));
    Ok(names.filter(|name| !matches!(name.as_deref(), Ok(b"." | b".."))))
}
