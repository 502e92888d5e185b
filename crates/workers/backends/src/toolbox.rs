//! The *toolbox* is a copy of this program with its libraries, which runs `conclave container-tool` in any image.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// The toolbox's path in a container.
pub const FOLDER: &str = "/.conclave-toolbox";
/// Names this program even after an upgrade has replaced its file.
pub(crate) const PROGRAM: &str = "/proc/self/exe";

pub fn install(folder: &Path) -> io::Result<()> {
    let copy = |from: &str, name: &str| {
        fs::copy(from, folder.join(name))?;
        fs::set_permissions(folder.join(name), Permissions::from_mode(0o755))
    };
    // With this variable, the loader lists the libraries and itself instead of starting the program.
    let listed = Command::new(PROGRAM).arg("--help").env("LD_TRACE_LOADED_OBJECTS", "1").output()?.stdout;
    for (entry, _) in String::from_utf8_lossy(&listed).lines().filter_map(|line| line.trim().rsplit_once(" (0x")) {
        match entry.split_once(" => ").unwrap_or((entry, entry)) {
            (name, path) if name.contains("/ld-") => copy(path, "loader")?,
            (name, path) if path.starts_with('/') && !name.contains('/') => copy(path, name)?,
            _ => {}
        }
    }
    copy(PROGRAM, "conclave")
}

/// Returns the command line of a tool.
pub(crate) fn command(arguments: &[&str]) -> Vec<String> {
    let [loader, program] = ["loader", "conclave"].map(|name| format!("{FOLDER}/{name}"));
    let start = [&loader, "--library-path", FOLDER, &program, "container-tool"];
    start.iter().chain(arguments).map(|word| word.to_string()).collect()
}
