//! `cargo xtask package-kubernetes`: runs the steps of [`release`] for the chart and the image, or builds the image
//! with Buildah.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::release;
use crate::setup::{Purpose, is_program_installed};

const DOCKERFILE: &str = "deploy/Dockerfile";

pub fn run(arguments: &[String]) -> Result<ExitCode> {
    match arguments {
        [] => release::make(&["chart", "image"])?,
        [flag] if flag == "--chart-only" => release::make(&["chart"])?,
        [flag] if flag == "--without-docker" => {
            for program in ["buildah", "mmdebstrap"] {
                ensure!(is_program_installed(program), "there is no {program} on the PATH: install it");
            }
            release::make(&["chart"])?;
            println!("{}", build_with_buildah()?.display());
        }
        _ => bail!("package-kubernetes takes at most one argument: --chart-only or --without-docker"),
    }
    Ok(ExitCode::SUCCESS)
}

/// Builds the Dockerfile's last stage without pulling from an image registry. The binary is built on this machine, so
/// it needs the libraries of this machine's Debian release. The base image is therefore a minimal system of that
/// release.
fn build_with_buildah() -> Result<PathBuf> {
    let system = fs::read_to_string("/etc/os-release").context("--without-docker needs Debian")?;
    let release = system.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let release = release.context("--without-docker needs Debian, but /etc/os-release names no release")?;
    let cargo = crate::prepared(Purpose::Build)?;
    let programs = cargo.shipped_programs()?;
    let (root, version) = (cargo.root(), env!("CARGO_PKG_VERSION"));
    let archive = cargo.packages().join(format!("conclave-image-{version}.tar"));

    let work = archive.with_extension("work");
    if work.exists() {
        fs::remove_dir_all(&work).with_context(|| format!("cannot delete {}", work.display()))?;
    }
    let context = work.join("context");
    fs::create_dir_all(&context).with_context(|| format!("cannot make {}", context.display()))?;
    fs::write(context.join("Dockerfile"), last_stage_with_base_tar(&fs::read_to_string(root.join(DOCKERFILE))?)?)?;
    fs::copy(programs.conclave, context.join("conclave"))?;
    fs::copy(programs.tables, context.join(crate::engine::BINARY))?;
    fs::copy(root.join("LICENSE"), context.join("LICENSE"))?;
    cargo.write_shipped_licences(&context)?;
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
    fs::rename(context.join("image.tar"), &archive)?;
    fs::remove_dir_all(&work).with_context(|| format!("cannot delete {}", work.display()))?;
    Ok(archive)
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

    #[test]
    fn dockerfile_for_buildah_copies_the_binary_and_needs_no_base_image() {
        let recipe = last_stage_with_base_tar(include_str!("../../../../deploy/Dockerfile")).unwrap();
        assert_eq!(recipe.lines().filter(|line| line.starts_with("FROM ")).collect::<Vec<_>>(), ["FROM scratch"]);
        assert!(recipe.contains("COPY --from=build /conclave ") && !recipe.contains("cargo build"), "{recipe}");
    }
}
