//! Reads and replaces the user's files.

use std::fs::{self, Permissions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};

/// The longest chain of symbolic links that is followed, as on Linux.
const MAX_LINKS: usize = 40;

/// Reads a text file, or returns `None` if it does not exist. Error messages do not include the path.
pub(crate) fn read(path: &Path) -> Result<Option<String>> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        metadata => ensure!(metadata?.is_file(), "not a regular file"),
    }
    let bytes = fs::read(path)?;
    // A file is written back as UTF-8, so no other encoding is decoded. No text has a zero byte.
    let text = bytes.utf8_chunks().next().and_then(|chunk| chunk.valid().split('\0').next()).unwrap_or_default();
    let line = line_number_at_offset(&bytes, text.len());
    ensure!(text.len() == bytes.len(), "line {line}: the text is not UTF-8 and must be saved as UTF-8");
    Ok(Some(text.to_owned()))
}

/// Returns the number of the line that contains the byte at `offset`, counted from 1.
pub(super) fn line_number_at_offset(text: &[u8], offset: usize) -> usize {
    text.iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

/// Returns the error for a file that cannot be read or edited: the file's path, `reason`, and advice for the user.
pub(crate) fn unusable(path: &Path, reason: &anyhow::Error) -> anyhow::Error {
    anyhow!("{}: {reason:#}; the file was left alone, correct it and try again", path.display())
}

/// Follows all symbolic links in an absolute path, also if the file or some of its folders do not exist yet.
pub(crate) fn resolve(path: &Path) -> Result<PathBuf> {
    follow(path, MAX_LINKS).with_context(|| format!("cannot follow the path {}; check its folders", path.display()))
}

fn follow(path: &Path, links_left: usize) -> Option<PathBuf> {
    if let Ok(real) = fs::canonicalize(path) {
        // On Windows, `canonicalize` returns paths of the form `\\?\C:\…`. Remove the prefix, because many programs
        // refuse such a path as their current folder.
        let plain = real.to_str().and_then(|text| text.strip_prefix(r"\\?\")).filter(|text| !text.starts_with("UNC"));
        return Some(plain.map_or_else(|| real.clone(), PathBuf::from));
    }
    match fs::read_link(path) {
        Ok(target) => follow(&path.parent()?.join(target), links_left.checked_sub(1)?),
        Err(_) => Some(follow(path.parent()?, links_left)?.join(path.file_name()?)),
    }
}

/// Replaces a file with one that only this user can read.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<()> {
    #[cfg(unix)]
    let permissions = Some(std::os::unix::fs::PermissionsExt::from_mode(0o600));
    #[cfg(not(unix))]
    let permissions = None;
    write(path, Some(text), permissions.as_ref())
}

/// Replaces a file in one step, or deletes it if `text` is `None`. `path` must not be a symbolic link.
pub(super) fn write(path: &Path, text: Option<&str>, permissions: Option<&Permissions>) -> Result<()> {
    let Some(text) = text else { return Ok(fs::remove_file(path)?) };
    let folder = path.parent().context("the path has no folder")?;
    fs::create_dir_all(folder)?;
    let mut builder = tempfile::Builder::new();
    builder.prefix(".conclave-");
    #[cfg(unix)]
    if permissions.is_none() {
        // A new file gets the usual mode, which the user's umask narrows.
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));
    }
    let mut file = builder.tempfile_in(folder)?;
    if let Some(permissions) = permissions {
        file.as_file().set_permissions(permissions.clone())?;
    }
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}
