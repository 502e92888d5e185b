//! Finds the installed copies of the packages that `tests/mesh` pins.

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use anyhow::{Result, ensure};
use conclave_tests::checkout;
use tokio::process::Command;

/// Environment variable, set by `cargo xtask test`, that names the folder with `node_modules` and the Python `venv`.
/// Default: `tests/mesh`.
const FOLDER: &str = "CONCLAVE_MCP";

/// Returns the folder `tests/mesh`, which holds the Python sources.
pub fn sources() -> PathBuf {
    checkout::root().join("tests/mesh")
}

/// Returns the Python interpreter that has the MCP SDK.
pub fn find_python() -> Result<PathBuf> {
    find("venv/bin/python3", "the MCP SDK is not installed (cargo xtask test does, where there are python3 and npm)")
}

/// Returns the paths of a Node executable and of the main script of the MCP Inspector.
pub fn find_inspector() -> Result<[PathBuf; 2]> {
    // npm writes `.package-lock.json` last, so the file proves that the installation is complete.
    find("node_modules/.package-lock.json", "the inspector is not installed (cargo xtask test does, where npm is)")?;
    Ok(["node".into(), folder().join("node_modules/@modelcontextprotocol/inspector/clients/launcher/build/index.js")])
}

/// Returns a command that runs `program` without input and without the user's environment, such as proxies and keys.
pub fn isolated_command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    // The programs use plain HTTP. Without this variable, each new client in Python parses all root certificates.
    command.env("SSL_CERT_DIR", sources());
    command.env("PYTHONDONTWRITEBYTECODE", "1").stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Formats a program's exit status and all its output, for the message of a failed test.
pub fn describe(output: &Output) -> String {
    let Output { status, stdout, stderr } = output;
    format!("{status}\n{}{}", String::from_utf8_lossy(stdout), String::from_utf8_lossy(stderr))
}

fn find(file: &str, if_missing: &str) -> Result<PathBuf> {
    let path = folder().join(file);
    ensure!(path.is_file(), "{if_missing}");
    Ok(path)
}

fn folder() -> PathBuf {
    std::env::var_os(FOLDER).map_or_else(sources, PathBuf::from)
}
