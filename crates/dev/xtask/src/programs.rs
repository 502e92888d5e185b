//! Installs pinned versions of the programs that Debian does not package: cargo-deny and grpcurl.
//!
//! micromamba installs a prebuilt copy of each program in its own folder next to the target directory. On a machine
//! without micromamba, the program on `PATH` is used, whatever its version. If there is none, the error gives the
//! command that builds the pinned version from source.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::{bounded, setup};

const INSTALLER: &str = "micromamba";
const CHANNEL: &str = "conda-forge";
/// Time limit for installing one program. The installer downloads about 7 MB for the program, and more than that for
/// the package index of conda-forge.
const INSTALL_LIMIT: Duration = Duration::from_secs(3 * 60);
/// Marker file that is written after an installation succeeds, so that an interrupted installation is repeated.
const INSTALLED: &str = ".installed";

/// An external program that is installed from a prebuilt package. The package has the same name as the executable.
#[derive(Debug)]
pub struct Program {
    name: &'static str,
    version: &'static str,
    /// Start of the command that builds the program from source. Appending `version` completes the command.
    build_command: &'static str,
}

/// Checks third-party crates against `deny.toml`.
pub const CARGO_DENY: Program =
    Program { name: "cargo-deny", version: "0.19.0", build_command: "cargo install --locked cargo-deny@" };
/// An independent gRPC client, used by the `tls` suite.
pub const GRPCURL: Program = Program {
    name: "grpcurl",
    version: "1.9.3",
    build_command: "go install github.com/fullstorydev/grpcurl/cmd/grpcurl@v",
};
/// Environment variable that gives tests the path of the grpcurl executable.
pub const GRPCURL_VARIABLE: &str = "CONCLAVE_GRPCURL";

/// The programs that `cargo xtask setup` installs.
pub const ALL: [&Program; 2] = [&CARGO_DENY, &GRPCURL];

impl Program {
    /// Installs the program if needed and returns the path of its executable.
    pub fn installed(&self, tools: &Path) -> Result<PathBuf> {
        let Program { name, version, build_command } = self;
        let folder = tools.join(format!("{name}-{version}"));
        if !folder.join(INSTALLED).is_file()
            && let Err(error) = self.install(&folder)
        {
            eprintln!("the prebuilt {name} {version} cannot be installed: {error:#}");
            return setup::find(name, &[]).with_context(|| {
                format!("{name} is not on PATH; install {INSTALLER}, or run `{build_command}{version}`")
            });
        }
        Ok(folder.join("bin").join(name))
    }

    fn install(&self, folder: &Path) -> Result<()> {
        ensure!(setup::is_program_installed(INSTALLER), "{INSTALLER} is not on PATH");
        if folder.exists() {
            fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        let package = format!("{}=={}", self.name, self.version);
        eprintln!("+ {INSTALLER} create {package} in {}", folder.display());
        let mut command = Command::new(INSTALLER);
        command.args(["create", "--yes", "--quiet", "--override-channels", "--channel", CHANNEL]);
        command.arg("--prefix").arg(folder).arg(package);
        let end = bounded::run(command, INSTALL_LIMIT, |line| eprintln!("{line}"))?;
        ensure!(end.is_success(), "`{INSTALLER}` failed: {end:?}");
        fs::write(folder.join(INSTALLED), "").context("cannot note that the installation is done")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completed_installation_is_reused() {
        let tools = std::env::temp_dir().join(format!("conclave-programs-{}", std::process::id()));
        let folder = tools.join(format!("grpcurl-{}", GRPCURL.version));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(INSTALLED), "").unwrap();
        assert_eq!(GRPCURL.installed(&tools).unwrap(), folder.join("bin/grpcurl"));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1, "the program was installed again");
        fs::remove_dir_all(tools).unwrap();
    }
}
