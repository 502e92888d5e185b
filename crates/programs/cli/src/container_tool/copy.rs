//! Copies the files of a mounted image from inside a container of that image.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Leaves out the container's mounts, and the files that the pod's user could not read anyway.
pub fn tree(from: &Path, to: PathBuf) -> Result<()> {
    let table = fs::read_to_string("/proc/self/mounts")?;
    let mounts: Vec<_> = table.lines().filter_map(|line| line.split(' ').nth(1)).filter(|path| *path != "/").collect();
    let from = fs::canonicalize(from).with_context(|| format!("the image has no {from:?}"))?;
    let mut waiting = vec![(from, to)];
    while let Some((from, to)) = waiting.pop() {
        if mounts.iter().any(|mount| from.starts_with(mount)) {
            continue;
        }
        match entry(&from, &to) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => eprintln!("left out {from:?}: {error}"),
            children => waiting.extend(children.with_context(|| format!("cannot copy {from:?}"))?),
        }
    }
    Ok(())
}

/// Returns the children of a folder, each with its target.
fn entry(from: &Path, to: &Path) -> io::Result<Vec<(PathBuf, PathBuf)>> {
    let found = fs::symlink_metadata(from)?;
    if found.is_dir() {
        fs::create_dir(to)?;
        return fs::read_dir(from)?
            .map(|child| child.map(|child| (child.path(), to.join(child.file_name()))))
            .collect();
    } else if found.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else if found.is_file() {
        fs::copy(from, to)?;
        fs::set_permissions(to, Permissions::from_mode(found.permissions().mode() & 0o777 | 0o600))?;
    }
    Ok(Vec::new())
}
