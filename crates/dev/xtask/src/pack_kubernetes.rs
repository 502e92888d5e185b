//! `cargo xtask package-kubernetes`: packages the chart with Helm, and builds the container image as an archive with
//! Docker or Buildah.

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::cargo::Cargo;
use crate::setup::{Purpose, is_program_installed};

const CHART: &str = "helm/conclave";
const DOCKERFILE: &str = "deploy/Dockerfile";

/// The program that builds the image.
enum Builder {
    Docker,
    Buildah,
}

/// Packages the Helm chart and, unless `arguments` has `--chart-only`, builds the container image. Prints the paths of
/// the resulting files.
pub fn run(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let (builder, programs) = match arguments {
        [] => (Some(Builder::Docker), vec!["docker"]),
        [flag] if flag == "--without-docker" => (Some(Builder::Buildah), vec!["buildah", "mmdebstrap", "objcopy"]),
        [flag] if flag == "--chart-only" => (None, Vec::new()),
        _ => bail!("package-kubernetes takes at most one argument: --chart-only or --without-docker"),
    };
    ensure!(is_program_installed("helm"), "there is no helm on the PATH: install Helm 3.17 or later");
    for program in programs {
        ensure!(is_program_installed(program), "there is no {program} on the PATH: install it, or pass --chart-only");
    }
    let (root, folder) = (cargo.root(), cargo.packages());
    fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    // `Chart.yaml` has no `home`, `sources`, `maintainers` or `icon`, because the project has no public address.
    run_in(root, Command::new("helm").args(["package", CHART, "--destination"]).arg(&folder))?;
    let Some(builder) = builder else { return Ok(ExitCode::SUCCESS) };

    // Tag the image with the chart's `appVersion`, because the chart uses that tag by default.
    let chart = fs::read_to_string(root.join(CHART).join("Chart.yaml"))?;
    let version = chart.lines().find_map(|line| line.strip_prefix("appVersion: "));
    let version = version.context("Chart.yaml has no appVersion")?.trim_matches('"');
    let archive = folder.join(format!("conclave-image-{version}.tar"));
    match builder {
        Builder::Docker => build_with_docker(root, version, &archive)
            .context("Docker made no image; on a machine without a Docker engine, pass --without-docker")?,
        Builder::Buildah => build_with_buildah(root, version, &archive)?,
    }
    println!("{}", archive.display());
    Ok(ExitCode::SUCCESS)
}

fn build_with_docker(root: &Path, version: &str, archive: &Path) -> Result<()> {
    let tag = format!("conclave:{version}");
    let build = ["build", "--file", DOCKERFILE, "--tag", &tag, "--build-arg", &format!("VERSION={version}"), "."];
    run_in(root, Command::new("docker").args(build))?;
    run_in(root, Command::new("docker").args(["save", &tag, "--output"]).arg(archive))
}

/// Builds the Dockerfile's last stage without pulling from an image registry. The binary is built on this machine, so
/// it needs the libraries of this machine's Debian release. The base image is therefore a minimal system of that
/// release.
fn build_with_buildah(root: &Path, version: &str, archive: &Path) -> Result<()> {
    let system = fs::read_to_string("/etc/os-release").context("--without-docker needs Debian")?;
    let release = system.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let release = release.context("--without-docker needs Debian, but /etc/os-release names no release")?;
    let cargo = crate::prepared(Purpose::Build)?;
    let binary = cargo.build_shipped_binary()?;
    let engine = cargo.build_shipped_engine()?;

    let work = archive.with_extension("work");
    if work.exists() {
        fs::remove_dir_all(&work).with_context(|| format!("cannot delete {}", work.display()))?;
    }
    let context = work.join("context");
    fs::create_dir_all(&context).with_context(|| format!("cannot make {}", context.display()))?;
    fs::write(context.join("Dockerfile"), last_stage_with_base_tar(&fs::read_to_string(root.join(DOCKERFILE))?)?)?;
    run_in(&context, Command::new("objcopy").arg("--strip-debug").arg(binary).arg("conclave"))?;
    run_in(&context, Command::new("objcopy").arg("--strip-debug").arg(engine).arg(crate::engine::BINARY))?;
    run_in(&context, Command::new("mmdebstrap").args(["--variant=minbase", release, "base.tar"]))?;

    // Use the storage driver `vfs`. It creates no mounts, so buildah's image store can be deleted like any folder.
    let buildah = |arguments: &[&str]| {
        let mut command = Command::new("buildah");
        command.args(["--storage-driver", "vfs", "--root"]).arg(work.join("store"));
        run_in(&context, command.arg("--runroot").arg(work.join("run")).args(arguments))
    };
    let (tag, version) = (format!("conclave:{version}"), format!("VERSION={version}"));
    let binary_stage = format!("--build-context=build={}", context.display());
    buildah(&["build", "--isolation", "chroot", &binary_stage, "--build-arg", &version, "--tag", &tag, "."])?;
    buildah(&["push", &tag, &format!("docker-archive:image.tar:{tag}")])?;
    fs::rename(context.join("image.tar"), archive)?;
    fs::remove_dir_all(&work).with_context(|| format!("cannot delete {}", work.display()))
}

/// Returns the last stage of a Dockerfile, with the files of `base.tar` in place of its base image.
fn last_stage_with_base_tar(dockerfile: &str) -> Result<String> {
    let stage = dockerfile.rsplit_once("\nFROM ").and_then(|(_, stage)| stage.split_once('\n'));
    let (_, instructions) = stage.with_context(|| format!("{DOCKERFILE} has no stage"))?;
    Ok(format!("FROM scratch\nADD base.tar /\n{instructions}"))
}

fn run_in(folder: &Path, command: &mut Command) -> Result<()> {
    let status = command.current_dir(folder).stdin(Stdio::null()).status();
    let status = status.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?} failed: {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cargo::SHIPPED_BUILD;

    #[test]
    fn dockerfile_builds_the_binary_that_benchmarks_measure() {
        let recipe = include_str!("../../../../deploy/Dockerfile");
        assert!(recipe.contains(&format!("cargo build {} ", SHIPPED_BUILD.join(" "))), "{recipe}");
        let compiler = recipe.lines().find_map(|line| line.strip_prefix("ENV CXX=/source/")).unwrap();
        let compiler = crate::checkout::root().unwrap().join(compiler);
        assert!(Command::new(compiler).arg("--version").output().unwrap().status.success());
    }

    #[test]
    fn dockerfile_for_buildah_copies_the_binary_and_needs_no_base_image() {
        let recipe = last_stage_with_base_tar(include_str!("../../../../deploy/Dockerfile")).unwrap();
        assert_eq!(recipe.lines().filter(|line| line.starts_with("FROM ")).collect::<Vec<_>>(), ["FROM scratch"]);
        assert!(recipe.contains("COPY --from=build /conclave ") && !recipe.contains("cargo build"), "{recipe}");
    }
}
