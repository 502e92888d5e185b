//! Stores the files of a repository in a local folder. All functions block.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

/// End of the name of a file that is being written.
pub const UNFINISHED: &str = ".unfinished";

/// Writes a file completely or not at all. Only its owner can read it. Its name is durable after [`sync`].
pub fn put(path: &Path, data: &[u8]) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path))?;
    let unfinished = path.with_extension(format!("{:016x}{UNFINISHED}", getrandom::u64().map_err(io::Error::other)?));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished)?;
    let written = file.write_all(data).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&unfinished, path));
    if written.is_err() {
        let _ = fs::remove_file(&unfinished);
    }
    written
}

pub fn get(path: &Path, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
    let Some(file) = if_present(File::open(path))? else { return Ok(None) };
    let mut data = Vec::with_capacity(file.metadata()?.len().min(max_bytes) as usize);
    file.take(max_bytes).read_to_end(&mut data)?;
    Ok(Some(data))
}

pub fn size(path: &Path) -> io::Result<Option<u64>> {
    Ok(if_present(fs::metadata(path))?.map(|found| found.len()))
}

/// Returns the relative paths and the sizes of all files below a folder.
pub fn list(folder: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut names = Vec::new();
    for entry in if_present(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        match entry.file_type()?.is_dir() {
            true => {
                names.extend(list(&entry.path())?.into_iter().map(|(inner, size)| (format!("{name}/{inner}"), size)))
            }
            false => names.extend(size(&entry.path())?.map(|size| (name, size))),
        }
    }
    Ok(names)
}

/// Makes the names in a folder, in its subfolders and in its parent durable.
pub fn sync(folder: &Path) -> io::Result<()> {
    let Some(entries) = if_present(fs::read_dir(folder))? else { return Ok(()) };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            File::open(entry.path())?.sync_all()?;
        }
    }
    folder.ancestors().take(2).try_for_each(|folder| File::open(folder)?.sync_all())
}

pub fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
