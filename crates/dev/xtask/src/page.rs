//! Builds the console's assets from their source. The built assets are committed to git, so that Conclave builds
//! without Node. A test in `conclave-page` rebuilds the assets and compares them with the committed files.

use std::fs;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};

use crate::cargo::Cargo;
use crate::packages::{self, PAGE};

const SOURCE: &str = "crates/server/page/web";
const ASSETS: &str = "crates/server/page/assets";

pub fn run(cargo: &Cargo) -> Result<ExitCode> {
    ensure!(packages::has_node(), "making the page needs node and npm; building the product does not");
    let packages = PAGE.installed(cargo.root(), &cargo.tools())?;
    let (source, assets) = (cargo.root().join(SOURCE), cargo.root().join(ASSETS));
    let mut node = Command::new("node");
    node.arg(source.join("build.mjs")).arg(&assets).env(PAGE.variable, packages);
    let status = node.status().context("cannot run node")?;
    ensure!(status.success(), "the page cannot be made: {status}");
    for entry in fs::read_dir(&assets)? {
        let entry = entry?;
        println!("{:>8} {}", entry.metadata()?.len(), entry.file_name().display());
    }
    Ok(ExitCode::SUCCESS)
}
