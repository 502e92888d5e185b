//! Installs the scripts that cargo calls in place of a compiler.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Writes `script` into the folder `tools` and returns its path. `tools` must be outside the checkout, so that the path
/// is the same for all checkouts. Cargo uses the script as a compiler, and rebuilds everything that it produced if its
/// path changes.
pub fn install(tools: &Path, name: &str, script: &str) -> Result<PathBuf> {
    let wrapper = tools.join(name);
    if !fs::read_to_string(&wrapper).is_ok_and(|present| present == script) {
        // Write and then rename, because another build may be running the old file.
        let next = wrapper.with_extension(std::process::id().to_string());
        fs::create_dir_all(tools)
            .and_then(|()| fs::write(&next, script))
            .and_then(|()| fs::set_permissions(&next, fs::Permissions::from_mode(0o755)))
            .and_then(|()| fs::rename(&next, &wrapper))
            .with_context(|| format!("cannot write {}", wrapper.display()))?;
    }
    Ok(wrapper)
}
