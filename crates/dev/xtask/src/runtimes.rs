//! Puts the Python and the Node that the libraries need on `PATH`. Debian's own are older.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::programs::{NODE, PYTHON, Package};

const RUNTIMES: [(&str, &str, &Package); 2] = [("python3", "3.15", &PYTHON), ("node", "26", &NODE)];

/// Installs the runtimes that are missing or too old. Returns a `PATH` that finds them, or `None` if there were none.
pub fn path(tools: &Path) -> Result<Option<OsString>> {
    let mut folders = Vec::new();
    for (program, least, package) in RUNTIMES {
        let printed = Command::new(program).arg("--version").output().map(|output| output.stdout).unwrap_or_default();
        if numbers(&String::from_utf8_lossy(&printed)) < numbers(least) {
            let remedy = || format!("the tests need {program} {least} or later: put it or micromamba on PATH");
            folders.push(package.installed(tools).with_context(remedy)?.join("bin"));
        }
    }
    if folders.is_empty() {
        return Ok(None);
    }
    folders.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    Ok(Some(std::env::join_paths(folders)?))
}

fn numbers(version: &str) -> Vec<u32> {
    version.split(|letter: char| !letter.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_by_their_numbers() {
        let printed = ["", "Python 3.9.18\n", "Python 3.15.0\n", "Python 4.0.1\n"];
        assert_eq!(printed.map(|version| numbers(version) < numbers("3.15")), [true, true, false, false]);
        assert!(numbers("v18.20.4") < numbers("26") && numbers("v26.0.0") >= numbers("26"));
    }
}
