//! Checks a spec before an engine sees it.

use std::collections::BTreeSet;
use std::path::Path;

use crate::reference::Reference;
use crate::{BackendError, ContainerSpec, Source, labels};

pub fn check(spec: &ContainerSpec) -> Result<(), BackendError> {
    if !labels::is_id(&spec.id) {
        return Err(BackendError::invalid("id", "must be 1 to 48 of a-z, 0-9 and inner hyphens"));
    }
    Reference::parse(&spec.image)?;
    for mount in &spec.mounts {
        if let Source::Image { image, .. } = &mount.source {
            Reference::parse(image)?;
        }
    }
    if spec.host_name.as_deref().is_some_and(|name| !labels::is_word(name)) {
        return Err(BackendError::invalid("host_name", "must be 1 to 63 of a-z, 0-9 and inner hyphens"));
    }
    if spec.working_dir.as_ref().is_some_and(|path| !path.starts_with('/')) {
        return Err(BackendError::invalid("working_dir", "must be an absolute path"));
    }
    for (name, value) in &spec.environment {
        let is_name =
            !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        if !is_name || value.contains('\0') {
            let problem = format!("`{name:.100}` needs a name of letters, digits and _-. and a value without NUL");
            return Err(BackendError::invalid("environment", problem));
        }
    }
    let mut seen = BTreeSet::new();
    for path in spec.mounts.iter().map(|mount| &mount.path) {
        if !is_mount_path(path) {
            let rule = "must be an absolute path outside /proc, /sys and /dev, without .. and the characters ,:\"";
            return Err(BackendError::invalid("mounts", format!("`{path:.200}` {rule}")));
        }
        if !seen.insert(Path::new(path)) {
            return Err(BackendError::invalid("mounts", format!("`{path:.200}` is mounted twice")));
        }
    }
    Ok(())
}

/// Podman joins the fields of a mount with commas and splits them again, so a comma could name another source.
pub(crate) fn is_mount_path(path: &str) -> bool {
    let mut parts = path.split('/').filter(|part| !matches!(*part, "" | "."));
    path.starts_with('/')
        && !path.contains(|letter: char| letter.is_control() || ",:\"".contains(letter))
        && parts.next().is_some_and(|first| !matches!(first, "proc" | "sys" | "dev" | ".."))
        && parts.all(|part| part != "..")
}
