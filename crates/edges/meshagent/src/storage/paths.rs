//! Normalizes and relates paths. The room's root is the empty path.

use conclave_types::FilePath;

use crate::error::{Code, Error, Result, quoted};

/// The name of the hidden, empty file that keeps a folder without other files. MeshAgent's SDKs reserve it.
pub const MARKER: &str = ".meshagent-directory";

/// Removes the leading `./` and the outer slashes that the SDKs allow, and checks the rest.
pub fn normalize(path: &str) -> Result<&str> {
    let invalid = |rule: &str| Error::new(Code::InvalidPath, format!("path {} {rule}", quoted(path)));
    match path.trim_start_matches("./").trim_matches('/') {
        "" | "." => Ok(""),
        inner if inner.split('/').any(|name| name == MARKER) => Err(invalid("has a reserved name: choose another")),
        inner => inner.parse::<FilePath>().map(|_| inner).map_err(|error| invalid(error.rule)),
    }
}

/// Refuses the room's root.
pub fn require_name(path: &str) -> Result<()> {
    if path.is_empty() { Err(Error::new(Code::InvalidPath, "path is empty: name a file or a folder")) } else { Ok(()) }
}

/// Returns the last segment.
pub fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

/// Returns the start that the paths in a folder share.
pub fn prefix_of(folder: &str) -> String {
    if folder.is_empty() { String::new() } else { format!("{folder}/") }
}

/// True if `path` is `folder` or lies below it.
pub fn is_within(path: &str, folder: &str) -> bool {
    folder.is_empty() || path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_outer_slashes_and_a_leading_dot_are_forgiven() {
        assert_eq!(["/", "./", ".", "./a/B/", "/.a"].map(|path| normalize(path).unwrap()), ["", "", "", "a/B", ".a"]);
        for path in ["..", "a/../b", "a//b", "a/./b", "a\nb", "a/.meshagent-directory", &"x".repeat(513)] {
            assert_eq!(normalize(path).unwrap_err().code, Code::InvalidPath, "{path}");
        }
    }
}
