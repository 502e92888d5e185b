//! Installs what tests need besides their own build.
//!
//! `.config/nextest.toml` says which tests have which needs. Before the selected tests start, cargo-nextest runs
//! [`TASK`] for each of their needs, and passes the resulting variables to those tests alone. A test that uses pinned
//! packages without declaring them therefore finds none, also in the full run.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};

use crate::cargo::{self, Cargo};
use crate::packages::{self, CHART, MESHAGENT, OPENAPI, Pins};
use crate::programs::{COUNTERPARTS, GRPCURL, GRPCURL_VARIABLE, SEAWEEDFS_VARIABLE, counterpart, seaweedfs};
use crate::quick_build::QuickBuild;
use crate::scale::small_or_full;
use crate::{checkout, clients, released, setup};

/// Name of the internal task that calls [`provide`]. It is not meant to be typed by users.
pub const TASK: &str = "provide";

/// Environment variables that tell tests where their dependencies are.
type Variables = Vec<(&'static str, String)>;

#[derive(Debug, Clone, Copy)]
enum Need<'a> {
    Pinned(&'static Pins),
    Grpcurl,
    SeaweedFs,
    Counterpart {
        program: &'static str,
        variable: &'static str,
    },
    ExampleClients,
    Release,
    /// A Debian package that [`setup`] lists.
    System(&'a str),
}

/// Installs the named needs, and hands their variables to cargo-nextest.
pub fn provide(names: &[String]) -> Result<ExitCode> {
    let file = std::env::var_os("NEXTEST_ENV").context("only cargo-nextest runs this task")?;
    let needs = names.iter().map(|name| Need::named(name)).collect::<Result<Vec<_>>>()?;
    let system: Vec<&str> = needs.iter().flat_map(Need::system_packages).copied().collect();
    setup::only(&system)?;
    let variables = install(needs, &checkout::root()?, &cargo::tools_folder()?);
    fs::write(file, variables.iter().map(|(name, value)| format!("{name}={value}\n")).collect::<String>())?;
    Ok(ExitCode::SUCCESS)
}

/// Installs needs beside the build, except system packages and the release, and returns the variables for the kit
/// `released`. cargo-nextest installs any other need before the tests start.
pub fn install_in_advance(cargo: &Cargo) -> Variables {
    let only_full_form = [OPENAPI.name, MESHAGENT.name, CHART.name];
    let is_wanted = |pins: &&Pins| small_or_full(!only_full_form.contains(&pins.name), true);
    let needs = packages::FOR_TESTS.into_iter().filter(is_wanted).map(Need::Pinned);
    let needs = needs.chain([Need::SeaweedFs, Need::Grpcurl]).chain(small_or_full(None, Some(Need::ExampleClients)));
    install(needs, cargo.root(), &cargo.tools())
}

/// A need that stays missing has no variable, which makes its tests report a skip.
fn install<'a>(needs: impl IntoIterator<Item = Need<'a>>, root: &Path, tools: &Path) -> Variables {
    let installed = needs.into_iter().map(|need| need.install(root, tools).inspect_err(|error| eprintln!("{error:#}")));
    installed.flatten().flatten().collect()
}

impl Need<'_> {
    fn named(name: &str) -> Result<Need<'_>> {
        if let Some(pins) = packages::FOR_TESTS.into_iter().find(|pins| pins.name == name) {
            return Ok(Need::Pinned(pins));
        }
        if let Some((program, variable)) = COUNTERPARTS.into_iter().find(|(program, _)| *program == name) {
            return Ok(Need::Counterpart { program, variable });
        }
        Ok(match name {
            "grpcurl" => Need::Grpcurl,
            "seaweedfs" => Need::SeaweedFs,
            "clients" => Need::ExampleClients,
            "release" => Need::Release,
            _ if setup::lists(name) => Need::System(name),
            _ => bail!("`{name}` is in neither needs.rs, packages.rs nor setup.rs of crates/dev/xtask/src"),
        })
    }

    fn system_packages(&self) -> &[&str] {
        match self {
            Need::Pinned(_) => &["nodejs", "python3-venv"],
            Need::ExampleClients => &["nodejs", "python3-venv", "protobuf-compiler"],
            Need::System(package) => std::slice::from_ref(package),
            Need::Grpcurl | Need::SeaweedFs | Need::Counterpart { .. } | Need::Release => &[],
        }
    }

    fn install(self, root: &Path, tools: &Path) -> Result<Variables> {
        let at = |variable, path: PathBuf| (variable, path.display().to_string());
        Ok(match self {
            Need::Pinned(pins) => Vec::from_iter(pins.found(root, tools).map(|folder| at(pins.variable, folder))),
            Need::Grpcurl => vec![at(GRPCURL_VARIABLE, GRPCURL.installed(tools)?)],
            Need::SeaweedFs => vec![at(SEAWEEDFS_VARIABLE, seaweedfs(tools)?)],
            Need::Counterpart { program, variable } => vec![at(variable, counterpart(program, root, tools)?)],
            Need::ExampleClients => vec![at(clients::VARIABLE, clients::built(root, tools)?)],
            Need::Release => {
                let programs = released::quick_programs(&QuickBuild::set_up(Cargo::find()?)?)?;
                vec![at("CONCLAVE_RELEASED_BIN", programs.conclave)]
            }
            Need::System(_) => Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nextest_asks_only_for_known_needs_and_for_every_set_of_pinned_packages() {
        let settings = fs::read_to_string(checkout::root().unwrap().join(".config/nextest.toml")).unwrap();
        let commands = settings.split("\"conclave-xtask provide ").skip(1).filter_map(|rest| rest.split('"').next());
        let names: Vec<&str> = commands.flat_map(str::split_whitespace).collect();
        for name in &names {
            Need::named(name).unwrap();
        }
        for pins in packages::FOR_TESTS {
            assert!(names.contains(&pins.name), "no test needs {}", pins.name);
        }
        assert!(Need::named("chrome").is_err());
    }
}
