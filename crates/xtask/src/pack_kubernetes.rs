//! `cargo xtask package-kubernetes`: makes the packaged chart with Helm, and the archive of the image with Docker.

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::cargo::Cargo;
use crate::setup::on_path;

const CHART: &str = "helm/conclave";

/// Makes the files that the arguments ask for, and prints their paths.
pub fn run(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let with_image = match arguments {
        [] => true,
        [flag] if flag == "--chart-only" => false,
        _ => bail!("the only argument of package-kubernetes is --chart-only"),
    };
    ensure!(on_path("helm"), "there is no helm on the PATH: install Helm 3.17 or later");
    ensure!(!with_image || on_path("docker"), "there is no docker on the PATH: install it, or pass --chart-only");
    let (root, folder) = (cargo.root(), cargo.packages());
    fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    run_in(root, Command::new("helm").args(["package", CHART, "--destination"]).arg(&folder))?;
    if with_image {
        // The chart's default tag for the image is its `appVersion`.
        let chart = fs::read_to_string(root.join(CHART).join("Chart.yaml"))?;
        let version = chart.lines().find_map(|line| line.strip_prefix("appVersion: "));
        let version = version.context("Chart.yaml has no appVersion")?.trim_matches('"');
        let (tag, archive) = (format!("conclave:{version}"), folder.join(format!("conclave-image-{version}.tar")));
        let build = ["build", "--file", "deploy/Dockerfile", "--tag", &tag, "--build-arg"];
        run_in(root, Command::new("docker").args(build).arg(format!("VERSION={version}")).arg("."))?;
        run_in(root, Command::new("docker").args(["save", &tag, "--output"]).arg(&archive))?;
        println!("{}", archive.display());
    }
    Ok(ExitCode::SUCCESS)
}

fn run_in(folder: &Path, command: &mut Command) -> Result<()> {
    let status = command.current_dir(folder).stdin(Stdio::null()).status();
    let status = status.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?} failed: {status}");
    Ok(())
}
