//! Finds or builds the two programs as they ship.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::cargo::Cargo;
use crate::long_run::printed;
use crate::{engine, release};

/// Cargo's arguments for the programs that ship. `deploy/Dockerfile` uses the same arguments.
const BUILD: [&str; 6] = ["--release", "--locked", "--package", "conclave-cli", "--package", engine::BINARY];
/// Prints how many crates fit into the memory at once.
const JOBS: &str = "crates/dev/xtask/scripts/build-jobs.sh";
/// Name of the file with the licences of third-party code.
pub const LICENCES: &str = "THIRD-PARTY-LICENSES";

#[derive(Debug)]
pub struct Programs {
    pub conclave: PathBuf,
    pub tables: PathBuf,
}

impl Cargo {
    /// Returns the programs of `cargo xtask release` if they are current, and otherwise compiles them.
    pub fn shipped_programs(&self) -> Result<Programs> {
        if let Some(folder) = release::current_programs()? {
            return Ok(Programs { conclave: folder.join("conclave"), tables: folder.join(engine::BINARY) });
        }
        let mut command = self.command("build");
        command.args(BUILD);
        if std::env::var_os("CARGO_BUILD_JOBS").is_none() && cfg!(target_os = "linux") {
            command.arg("--jobs").arg(printed(&mut self.with_environment(self.root().join(JOBS)))?);
        }
        let artifacts = self.artifacts(command, "conclave")?;
        Ok(Programs { conclave: artifacts.binary("conclave")?, tables: artifacts.binary(engine::BINARY)? })
    }

    /// Returns the binary that `CONCLAVE_BIN` names, or else the one that ships.
    pub fn named_or_shipped_binary(&self) -> Result<PathBuf> {
        named("CONCLAVE_BIN")?.map_or_else(|| Ok(self.shipped_programs()?.conclave), Ok)
    }

    /// Returns the program that [`engine::VARIABLE`] names, the one beside `CONCLAVE_BIN`, or the one that ships.
    pub fn named_or_shipped_engine(&self) -> Result<PathBuf> {
        let beside = named("CONCLAVE_BIN")?.map(|path| path.with_file_name(engine::BINARY));
        let chosen = named(engine::VARIABLE)?.or(beside.filter(|path| path.is_file()));
        chosen.map_or_else(|| Ok(self.shipped_programs()?.tables), Ok)
    }

    /// Writes [`LICENCES`] for the programs that ship into `folder`, and returns its path.
    pub fn write_shipped_licences(&self, folder: &Path) -> Result<PathBuf> {
        self.write_licences(&BUILD[2..], folder)
    }

    /// Writes [`LICENCES`] for the packages that these arguments of `cargo tree` select, and returns its path.
    pub fn write_licences(&self, selection: &[&str], folder: &Path) -> Result<PathBuf> {
        let path = folder.join(LICENCES);
        let file = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
        let mut script = self.with_environment("bash");
        script.arg("crates/dev/xtask/scripts/licences.sh").args(selection).stdout(file);
        ensure!(script.status().context("cannot run bash")?.success(), "cannot collect the licences");
        Ok(path)
    }
}

/// Returns the program that an environment variable names, if it is set.
pub fn named(variable: &str) -> Result<Option<PathBuf>> {
    let path = std::env::var_os(variable).map(|path| PathBuf::from(path).canonicalize());
    path.transpose().with_context(|| format!("{variable} names no file"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::checkout;

    #[test]
    fn dockerfile_builds_the_programs_that_benchmarks_measure() {
        let root = checkout::root().unwrap();
        let recipe = std::fs::read_to_string(root.join("deploy/Dockerfile")).unwrap();
        assert!(recipe.contains(&format!("cargo build {} ", BUILD.join(" "))), "{recipe}");
        assert!(recipe.contains(&format!("licences.sh {} ", BUILD[2..].join(" "))), "{recipe}");
        let compiler = recipe.lines().find_map(|line| line.strip_prefix("ENV CXX=/source/")).unwrap();
        assert!(Command::new(root.join(compiler)).arg("--version").output().unwrap().status.success());
    }

    #[test]
    fn second_checkout_in_the_image_has_new_times_only_where_it_differs() {
        let script = checkout::root().unwrap().join("crates/dev/xtask/scripts/source-times.sh");
        let root = std::env::temp_dir().join(format!("conclave-source-times-{}", std::process::id()));
        let commands = r#"mkdir -p "$1" && cd "$1" && mkdir -p crates/edited crates/shrunk proto/same
            touch crates/edited/a crates/shrunk/a crates/shrunk/b proto/same/a
            find crates proto -exec touch --date=2001-01-01 {} + && "$0"
            echo new >crates/edited/a && rm crates/shrunk/b
            find crates proto -exec touch --date=2003-01-01 {} + && "$0"
            find crates proto -newermt 2002-01-01 | sort"#;
        let printed = crate::long_run::printed(Command::new("sh").args(["-ec", commands]).arg(script).arg(&root));
        assert_eq!(Vec::from_iter(printed.unwrap().lines()), ["crates/edited", "crates/edited/a", "crates/shrunk"]);
        std::fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn build_in_the_image_runs_as_many_jobs_as_cores_and_memory_allow() {
        let script = checkout::root().unwrap().join(JOBS);
        let root = std::env::temp_dir().join(format!("conclave-build-jobs-{}", std::process::id()));
        ["proc", "sys/fs/cgroup"].iter().for_each(|folder| std::fs::create_dir_all(root.join(folder)).unwrap());
        for (gib, limit, jobs) in [(2, "max", "1"), (16, "max", "5"), (64, "max", "8"), (64, "4294967296", "1")] {
            std::fs::write(root.join("proc/meminfo"), format!("MemTotal:   {} kB\n", gib << 20)).unwrap();
            std::fs::write(root.join("sys/fs/cgroup/memory.max"), limit).unwrap();
            // `nproc` takes the number of cores from this variable.
            let printed = crate::long_run::printed(Command::new(&script).arg(&root).env("OMP_NUM_THREADS", "8"));
            assert_eq!(printed.unwrap().trim(), jobs, "{gib} GiB, limit {limit}");
        }
        std::fs::remove_dir_all(root).unwrap();
    }
}
