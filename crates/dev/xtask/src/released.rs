//! Builds released versions from the git history, and caches their binaries next to the target directory.
//!
//! The suite `upgrade` starts its clusters with a quick build of a release. Benchmarks and `cargo xtask kube` use an
//! optimised build. Both share their third-party crates with the same build of the current version.

mod shared_crates;

use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::cargo::Cargo;
use crate::quick_build::QuickBuild;

#[derive(Debug, PartialEq, Eq)]
pub struct Release {
    pub version: &'static str,
    commit: &'static str,
    pub feature_level: u32,
}

/// All releases, oldest first.
const RELEASES: [Release; 3] = [
    Release { version: "0.1.0", commit: "9601a63", feature_level: 1 },
    Release { version: "0.2.0", commit: "4fc9a886", feature_level: 2 },
    Release { version: "0.3.0", commit: "1641e12e", feature_level: 3 },
];
pub const FIRST: &Release = &RELEASES[0];
/// The release from which `cargo xtask test` upgrades a running cluster. It compiles much faster than later ones, and
/// lacks more methods, which a cluster in the middle of an upgrade must refuse.
pub const UPGRADED_IN_CI: &Release = &RELEASES[1];

/// `cargo xtask released [VERSION]`: prints the path of an optimised binary of that release.
pub fn run(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    println!("{}", Release::named(arguments)?.optimised_binary(cargo)?.display());
    Ok(ExitCode::SUCCESS)
}

impl Release {
    /// Returns the release whose version is the only argument, or the first release if there is no argument.
    pub fn named(arguments: &[String]) -> Result<&'static Release> {
        match RELEASES.iter().find(|release| arguments.is_empty() || arguments == [release.version]) {
            Some(release) => Ok(release),
            None => {
                let known = RELEASES.map(|release| release.version).join(", ");
                bail!("there is no release `{}`; the releases are {known}", arguments.join(" "))
            }
        }
    }

    pub fn quick_binary(&self, build: &QuickBuild) -> Result<PathBuf> {
        let mut command = build.command_without_packages("build");
        command.args(["--workspace", "--locked", "--bin=conclave"]);
        self.build_if_missing(&build.cargo, "quick", command)
            .with_context(|| format!("version {} cannot be built", self.version))
    }

    pub fn optimised_binary(&self, cargo: &Cargo) -> Result<PathBuf> {
        self.build_if_missing(cargo, "release", cargo.binary_command("conclave"))
    }

    /// Checks out the release's sources, and returns their folder.
    pub fn checkout(&self, cargo: &Cargo) -> Result<PathBuf> {
        let source = cargo.tools().join(format!("released-{}", self.commit));
        // An earlier clone may share its objects with a checkout that no longer exists.
        if source.exists() {
            std::fs::remove_dir_all(&source).context("cannot remove the earlier sources of the released version")?;
        }
        let mut clone = Command::new("git");
        clone.args(["clone", "--quiet", "--shared", "--no-checkout"]).arg(cargo.root()).arg(&source);
        done(clone, "git clone")?;
        let mut checkout = Command::new("git");
        checkout.arg("-C").arg(&source).args(["checkout", "--quiet", self.commit]);
        done(checkout, "git checkout").context("a shallow clone needs `git fetch --unshallow`")?;
        Ok(source)
    }

    /// Applies the command `build` to the release's sources. Cargo still runs in this workspace's folder, and so uses
    /// this workspace's `.cargo/config.toml`.
    fn build_if_missing(&self, cargo: &Cargo, profile: &str, mut build: Command) -> Result<PathBuf> {
        let binary = cargo.tools().join(format!("conclave-{}-{profile}", self.commit));
        if binary.is_file() {
            return Ok(binary);
        }
        let source = self.checkout(cargo)?;
        if profile == "quick"
            && let Err(error) = shared_crates::align(cargo, &source)
        {
            eprintln!("version {} compiles its own third-party crates: {error:#}", self.version);
            self.checkout(cargo)?;
        }
        build.arg("--manifest-path").arg(source.join("Cargo.toml"));
        cargo.separate_output(&mut build, "released");
        // The crates of both checkouts could overwrite each other's files. Another compiler wrapper, even the no-op
        // `env`, makes cargo choose other file names for the release's crates.
        build.env("RUSTC_WORKSPACE_WRAPPER", "env");
        let (built, next) = (cargo.build_and_locate_binary(build, "conclave")?, binary.with_extension("next"));
        std::fs::copy(built, &next).and_then(|_| std::fs::rename(&next, &binary)).context("cannot keep the binary")?;
        Ok(binary)
    }
}

fn done(mut command: Command, what: &str) -> Result<()> {
    let status = command.stdin(Stdio::null()).status().with_context(|| format!("cannot run {what}"))?;
    ensure!(status.success(), "{what} failed: {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_is_chosen_by_its_version_and_an_unknown_version_lists_the_known() {
        assert_eq!(Release::named(&[]).unwrap(), FIRST);
        assert_eq!(Release::named(&["0.2.0".to_owned()]).unwrap().commit, "4fc9a886");
        let error = Release::named(&["0.2".to_owned()]).unwrap_err().to_string();
        assert!(error.contains("`0.2`") && error.contains("0.1.0, 0.2.0"), "{error}");
    }
}
