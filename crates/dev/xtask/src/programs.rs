//! Installs pinned versions of what Debian does not package: cargo-nextest, cargo-deny, uv, Python, RocksDB and more.
//!
//! micromamba installs each prebuilt package in its own folder next to the target directory. On a machine without
//! micromamba, a program on `PATH` is used, whatever its version. If there is none, cargo builds the programs that are
//! crates.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cargo::Cargo;
use crate::{bounded, setup};

const INSTALLER: &str = "micromamba";
const CHANNEL: &str = "conda-forge";
/// Time limit for installing one package, including the download of the package index.
const INSTALL_LIMIT: Duration = Duration::from_secs(3 * 60);
/// Marker file that is written after an installation succeeds, so that an interrupted installation is repeated.
const INSTALLED: &str = ".installed";

/// A prebuilt package.
#[derive(Debug)]
pub struct Package {
    name: &'static str,
    version: &'static str,
    /// Pattern that selects one of the version's builds.
    build: &'static str,
}

/// A package that contains an executable of the same name.
#[derive(Debug)]
pub struct Program(Package);

/// RocksDB as a shared library, in the version whose source the crate `librocksdb-sys` contains. It lacks the fast
/// CRC-32C, so nothing that ships or is measured uses it.
pub const ROCKSDB: Package = Package { name: "rocksdb", version: "11.8.1", build: "*default" };
/// The interpreter that MeshAgent's SDKs need.
pub const MESHAGENT_PYTHON: Package = Package { name: "python", version: "3.13.16", build: "*cp313" };
/// The runtimes for a machine whose own are too old.
pub const PYTHON: Package = Package { name: "python", version: "3.15.1", build: "*cp315" };
pub const NODE: Package = Package { name: "nodejs", version: "26.10.0", build: "*" };
/// Runs the tests.
pub const NEXTEST: Program = Program(Package { name: "cargo-nextest", version: "0.9.132", build: "*" });
/// Checks third-party crates against `deny.toml`.
pub const CARGO_DENY: Program = Program(Package { name: "cargo-deny", version: "0.19.0", build: "*" });
/// Finds dependencies that a crate declares and does not use.
pub const CARGO_MACHETE: Program = Program(Package { name: "cargo-machete", version: "0.9.1", build: "*" });
/// Installs Python packages in a fraction of pip's time.
pub const UV: Program = Program(Package { name: "uv", version: "0.12.21", build: "*" });
/// An independent gRPC client, used by the `tls` suite.
pub const GRPCURL: Program = Program(Package { name: "grpcurl", version: "1.9.3", build: "*" });
/// Environment variable that gives tests the path of the grpcurl executable.
pub const GRPCURL_VARIABLE: &str = "CONCLAVE_GRPCURL";

/// An S3-compatible server, used by the `files` suite.
const SEAWEEDFS: Package = Package { name: "seaweedfs", version: "4.18", build: "*" };
/// Environment variable that gives tests the path of that server's executable.
pub const SEAWEEDFS_VARIABLE: &str = "CONCLAVE_SEAWEEDFS";

/// The programs of `tests/counterparts/README.md`, each with the environment variable that gives tests its folder.
pub const COUNTERPARTS: [(&str, &str); 5] = [
    ("keycloak", "CONCLAVE_KEYCLOAK"),
    ("minio", "CONCLAVE_MINIO"),
    ("podman-5", "CONCLAVE_PODMAN"),
    ("postfix", "CONCLAVE_POSTFIX"),
    ("traefik", "CONCLAVE_TRAEFIK"),
];
/// Script that pins and installs them.
const COUNTERPARTS_SCRIPT: &str = "tests/counterparts/install.sh";

/// Watches the cluster of `cargo xtask kube`. Debian's build cannot discover pods.
pub const PROMETHEUS: Package = Package { name: "prometheus", version: "2.34.0", build: "*" };
/// Packages the chart of a release.
const HELM: Package = Package { name: "kubernetes-helm", version: "4.2.0", build: "*" };
/// Docker's plugin for `deploy/compose.yaml`.
pub const COMPOSE: Program = Program(Package { name: "docker-compose", version: "5.5.1", build: "*" });

/// The programs that `cargo xtask setup` installs.
pub const ALL: [&Program; 4] = [&NEXTEST, &CARGO_DENY, &CARGO_MACHETE, &GRPCURL];

/// Installs SeaweedFS if needed and returns the path of its executable.
pub fn seaweedfs(tools: &Path) -> Result<PathBuf> {
    let installed = SEAWEEDFS.installed(tools).map(|folder| folder.join("bin/weed"));
    installed.or_else(|error| setup::find("weed", &[]).ok_or(error)).context("SeaweedFS cannot be installed")
}

/// Installs one of the [`COUNTERPARTS`] if needed and returns its folder.
pub fn counterpart(name: &str, root: &Path, tools: &Path) -> Result<PathBuf> {
    let script = root.join(COUNTERPARTS_SCRIPT);
    let mut hasher = DefaultHasher::new();
    fs::read(&script).with_context(|| format!("cannot read {COUNTERPARTS_SCRIPT}"))?.hash(&mut hasher);
    let folder = tools.join(format!("{name}-{:016x}", hasher.finish()));
    if folder.join(INSTALLED).is_file() {
        return Ok(folder);
    }
    if folder.exists() {
        fs::remove_dir_all(&folder).with_context(|| format!("cannot remove {}", folder.display()))?;
    }
    let mut command = Command::new("bash");
    command.arg(script).arg(name).arg(&folder);
    let end = bounded::run(command, INSTALL_LIMIT, |line| eprintln!("{line}"))?;
    ensure!(end.is_success(), "{name} cannot be installed: {end:?}");
    mark_installed(&folder)?;
    Ok(folder)
}

/// Installs Helm if needed and returns the path of its executable.
pub fn helm(tools: &Path) -> Result<PathBuf> {
    let installed = HELM.installed(tools).map(|folder| folder.join("bin/helm"));
    installed.or_else(|error| setup::find("helm", &[]).ok_or(error)).context("install Helm 3.17 or later")
}

impl Program {
    /// Installs the program if needed and returns the path of its executable.
    pub fn installed(&self, tools: &Path) -> Result<PathBuf> {
        let Package { name, version, .. } = self.0;
        match self.0.installed(tools) {
            Ok(folder) => Ok(folder.join("bin").join(name)),
            Err(error) => setup::find(name, &[])
                .with_context(|| format!("{name} {version} is not on PATH, and cannot be installed: {error:#}")),
        }
    }

    /// Like [`Program::installed`], but builds the crate of the same name if the program cannot be had otherwise.
    pub fn installed_or_built(&self, cargo: &Cargo) -> Result<PathBuf> {
        self.installed(&cargo.tools()).or_else(|error| {
            eprintln!("{error:#}; building it from source");
            let (Package { name, version, .. }, folder) = (&self.0, self.0.folder(&cargo.tools()));
            let mut command = cargo.command("install");
            command.args(["--locked", "--debug", name, "--version", version, "--root"]).arg(&folder);
            command.env("CARGO_PROFILE_DEV_DEBUG", "false");
            ensure!(command.status().context("cannot run cargo")?.success(), "{name} {version} does not build");
            mark_installed(&folder)?;
            Ok(folder.join("bin").join(name))
        })
    }
}

impl Package {
    /// Installs the package if needed and returns its folder.
    pub fn installed(&self, tools: &Path) -> Result<PathBuf> {
        let folder = self.folder(tools);
        if !folder.join(INSTALLED).is_file() {
            self.install(&folder)?;
        }
        Ok(folder)
    }

    fn folder(&self, tools: &Path) -> PathBuf {
        tools.join(format!("{}-{}", self.name, self.version))
    }

    fn install(&self, folder: &Path) -> Result<()> {
        ensure!(setup::is_program_installed(INSTALLER), "{INSTALLER} is not on PATH");
        if folder.exists() {
            fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        let package = format!("{}={}={}", self.name, self.version, self.build);
        eprintln!("+ {INSTALLER} create {package} in {}", folder.display());
        let mut command = Command::new(INSTALLER);
        command.args(["create", "--yes", "--quiet", "--override-channels", "--channel", CHANNEL]);
        command.arg("--prefix").arg(folder).arg(package);
        let end = bounded::run(command, INSTALL_LIMIT, |line| eprintln!("{line}"))?;
        ensure!(end.is_success(), "`{INSTALLER}` failed: {end:?}");
        mark_installed(folder)
    }
}

fn mark_installed(folder: &Path) -> Result<()> {
    fs::write(folder.join(INSTALLED), "").context("cannot note that the installation is done")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prebuilt_rocksdb_has_the_version_of_the_bindings() {
        let lock = fs::read_to_string(crate::checkout::root().unwrap().join("Cargo.lock")).unwrap();
        let version = lock.lines().skip_while(|line| *line != r#"name = "librocksdb-sys""#).nth(1).unwrap();
        assert!(version.ends_with(&format!("+{}\"", ROCKSDB.version)), "librocksdb-sys has {version}");
    }

    #[test]
    fn completed_installation_is_reused() {
        let tools = std::env::temp_dir().join(format!("conclave-programs-{}", std::process::id()));
        let folder = tools.join(format!("grpcurl-{}", GRPCURL.0.version));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(INSTALLED), "").unwrap();
        assert_eq!(GRPCURL.installed(&tools).unwrap(), folder.join("bin/grpcurl"));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1, "the program was installed again");
        fs::remove_dir_all(tools).unwrap();
    }
}
