//! Finds or installs the etcd server that `cargo xtask bench etcd` compares Conclave with.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::bounded;
use crate::setup::{self, Purpose};

/// Environment variable with the path of the etcd binary. Users may set it to compare with any release.
pub const VARIABLE: &str = "CONCLAVE_ETCD";
/// The release that is installed from conda-forge.
const CONDA_VERSION: &str = "3.4.16";
const INSTALL_LIMIT: Duration = Duration::from_secs(5 * 60);

/// The origin of the etcd binary, in order of preference.
pub enum Source {
    /// The path in [`VARIABLE`].
    Variable(PathBuf),
    CondaForge {
        micromamba: PathBuf,
    },
    /// The package `etcd-server`, which [`setup`] installs.
    Debian,
}

impl Source {
    pub fn find() -> Source {
        match (std::env::var_os(VARIABLE), setup::find("micromamba", &[])) {
            (Some(path), _) => Source::Variable(path.into()),
            (None, Some(micromamba)) => Source::CondaForge { micromamba },
            (None, None) => Source::Debian,
        }
    }

    /// Returns the purpose that selects the system packages for this source.
    pub fn purpose(&self) -> Purpose {
        match self {
            Source::Variable(_) | Source::CondaForge { .. } => Purpose::Build,
            Source::Debian => Purpose::Etcd,
        }
    }

    /// Returns the path of the binary. Installs conda-forge's package into the folder `tools` if needed.
    pub fn binary(&self, tools: &Path) -> Result<PathBuf> {
        match self {
            Source::Variable(path) => {
                ensure!(path.is_file(), "{VARIABLE} is `{}`, which is no file; name a binary `etcd`", path.display());
                Ok(std::path::absolute(path)?)
            }
            Source::CondaForge { micromamba } => install_from_conda_forge(micromamba, tools),
            Source::Debian => setup::find("etcd", &[]).context("there is no `etcd` on the path"),
        }
    }
}

fn install_from_conda_forge(micromamba: &Path, tools: &Path) -> Result<PathBuf> {
    let folder = tools.join(format!("etcd-{CONDA_VERSION}"));
    let binary = folder.join("bin/etcd");
    if !binary.is_file() {
        println!("== installing {}", binary.display());
        std::fs::create_dir_all(tools).context("cannot make the folder of tools")?;
        let mut command = Command::new(micromamba);
        command.args(["create", "-y", "-p"]).arg(&folder).args(["-c", "conda-forge", &format!("etcd={CONDA_VERSION}")]);
        let end = bounded::run(command, INSTALL_LIMIT, |line| eprintln!("{line}"))?;
        ensure!(end.is_success(), "micromamba cannot install etcd ({end:?}); set {VARIABLE} to use another binary");
    }
    Ok(binary)
}
