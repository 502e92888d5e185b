//! Builds the example clients in other languages for the `clients` test suite, using each language's usual tools.
//!
//! The clients are built and cached next to the target directory, in a folder named after a hash of their sources. If a
//! language's tools or packages are unavailable, the task prints a notice and the suite skips that language's test. If
//! a client does not compile although its tools and packages are available, its test fails.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::bounded;

/// Environment variable that tells the `clients` test suite which folder holds the built example clients.
pub const VARIABLE: &str = "CONCLAVE_CLIENTS";

const FOLDER: &str = "tests/clients";
/// Folder of the proto files. Each example client's build script also refers to this folder, by a relative path.
const PROTOS: &str = "proto";
const LANGUAGES: [&str; 4] = ["python", "node", "go", "java"];
/// Script that checks for the language's tools and downloads packages. If it fails, that language's test is skipped.
const FETCH: &str = "fetch.sh";
/// Script that compiles the example client of one language. If this script fails after [`FETCH`] succeeded, that
/// language's test fails. The Node.js client needs no compilation.
const BUILD: &str = "build.sh";
/// Name of the marker file that is written when [`FETCH`] succeeds. Likewise, [`BUILT`] is written when [`BUILD`]
/// succeeds. The `clients` test suite uses the two files to distinguish missing tools from a failed build.
const FETCHED: &str = ".fetched";
const BUILT: &str = ".built";
/// Time limit for each fetch or build script. Without a cache and beside the Rust build, a script takes minutes.
const SCRIPT_LIMIT: Duration = Duration::from_secs(15 * 60);
/// Settings that shorten the builds. The clients do too little work to gain from optimisation.
const QUICK_SETTINGS: [(&str, &str); 4] = [
    ("GOFLAGS", "'-gcflags=all=-N -l -dwarf=false' -ldflags=-w -buildvcs=false"),
    ("GOGC", "400"),
    ("MAVEN_OPTS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:InitialRAMPercentage=10"),
    ("PIP_COMPILE", "false"),
];

/// Builds a client for each language whose tools are installed, and returns their folder.
pub fn built(root: &Path, tools: &Path) -> Result<PathBuf> {
    let sources = sources(root)?;
    let mut hasher = DefaultHasher::new();
    for file in &sources {
        file.hash(&mut hasher);
        fs::read(root.join(file)).with_context(|| format!("cannot read {file}"))?.hash(&mut hasher);
    }
    let copy = tools.join(format!("clients-{:016x}", hasher.finish()));
    for file in &sources {
        let to = copy.join(file);
        fs::create_dir_all(to.parent().unwrap_or(&copy))?;
        fs::copy(root.join(file), to).with_context(|| format!("cannot copy {file}"))?;
    }
    let folder = copy.join(FOLDER);
    for language in LANGUAGES {
        if let Err(error) = build(&folder.join(language)) {
            eprintln!("the client in {language} cannot be built: {error:#}");
        }
    }
    Ok(folder)
}

/// Lists the source files: all files that git tracks, and all untracked files that git does not ignore. This leaves out
/// build output.
fn sources(root: &Path) -> Result<Vec<String>> {
    let mut git = Command::new("git");
    git.args(["ls-files", "--cached", "--others", "--exclude-standard", FOLDER, PROTOS]).current_dir(root);
    let output = git.output().context("cannot run git")?;
    ensure!(output.status.success(), "git does not know the sources: {}", String::from_utf8_lossy(&output.stderr));
    let known = String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect::<Vec<_>>();
    // Git also lists tracked files that were deleted from the working tree.
    Ok(known.into_iter().filter(|file| root.join(file).is_file()).collect())
}

fn build(folder: &Path) -> Result<()> {
    for (script, done) in [(FETCH, FETCHED), (BUILD, BUILT)] {
        if folder.join(script).is_file() && !folder.join(done).is_file() {
            run(folder, script)?;
            fs::write(folder.join(done), "").with_context(|| format!("cannot note that {script} is done"))?;
        }
    }
    Ok(())
}

fn run(folder: &Path, script: &str) -> Result<()> {
    eprintln!("+ sh {script} in {}", folder.display());
    let mut command = Command::new("sh");
    command.arg(script).current_dir(folder);
    command.envs(QUICK_SETTINGS.into_iter().filter(|(name, _)| std::env::var_os(name).is_none()));
    let end = bounded::run(command, SCRIPT_LIMIT, |line| eprintln!("{line}"))?;
    ensure!(end.is_success(), "`{script}` failed: {end:?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_build_writes_a_marker_file_for_each_script_that_succeeds() {
        let folder = std::env::temp_dir().join(format!("conclave-clients-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        for (fetch, build, fetched, built) in
            [("exit 1", "", false, false), ("", "exit 1", true, false), ("exit 1", "", true, true)]
        {
            fs::write(folder.join(FETCH), fetch).unwrap();
            fs::write(folder.join(BUILD), build).unwrap();
            assert_eq!(super::build(&folder).is_ok(), built, "{fetch:?}, {build:?}");
            assert_eq!((folder.join(FETCHED).is_file(), folder.join(BUILT).is_file()), (fetched, built));
        }
        fs::remove_dir_all(folder).unwrap();
    }
}
