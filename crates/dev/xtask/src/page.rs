//! Builds the web page's assets from the page's source. The built assets are committed to git, so that Conclave builds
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
    let program = fs::read_to_string(source.join("build.mjs"))?;
    let mut node = Command::new("node");
    // Run Node in the folder of the installed packages, because a module passed with `--eval` looks for its imports in
    // the working directory.
    node.args(["--input-type=module", "--eval", &program, "--"]).args([&source, &assets]).current_dir(packages);
    let status = node.status().context("cannot run node")?;
    ensure!(status.success(), "the page cannot be made: {status}");
    for entry in fs::read_dir(&assets)? {
        let entry = entry?;
        println!("{:>8} {}", entry.metadata()?.len(), entry.file_name().display());
    }
    Ok(ExitCode::SUCCESS)
}
