//! `cargo xtask package-mesh`: builds the small binary `conclave-mesh`, then makes an archive and its checksum.
//!
//! The binary contains no RocksDB, so Linux can also build it for Windows and for another processor. A build for macOS
//! needs a Mac.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::cargo::Cargo;
use crate::long_run::printed;
use crate::setup::is_program_installed;

const BINARY: &str = "conclave-mesh";
const PACKAGE: &str = "conclave-mesh-cli";

/// A C compiler for another platform. It links the binary, and compiles the C code of the TLS library.
#[derive(Debug, PartialEq, Eq)]
struct CrossCompiler {
    target: &'static str,
    /// Prefix of the toolchain's program names, such as `x86_64-w64-mingw32-` for `x86_64-w64-mingw32-gcc`.
    prefix: &'static str,
    debian_packages: &'static str,
}

const CROSS_COMPILERS: [CrossCompiler; 3] = [
    CrossCompiler {
        target: "x86_64-pc-windows-gnu",
        prefix: "x86_64-w64-mingw32-",
        debian_packages: "gcc-mingw-w64-x86-64-win32",
    },
    CrossCompiler {
        target: "aarch64-unknown-linux-gnu",
        prefix: "aarch64-linux-gnu-",
        debian_packages: "gcc-aarch64-linux-gnu libc6-dev-arm64-cross",
    },
    CrossCompiler {
        target: "x86_64-unknown-linux-gnu",
        prefix: "x86_64-linux-gnu-",
        debian_packages: "gcc-x86-64-linux-gnu libc6-dev-amd64-cross",
    },
];

/// Builds the `conclave-mesh` binary and packs it into an archive. Prints the paths of the archive and of its checksum.
pub fn run(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let host = host_target()?;
    let target = parse_target_argument(arguments)?.unwrap_or(&host);
    let compiler = find_cross_compiler(&host, target)?;
    ensure_tools(target, compiler)?;

    let mut build = cargo.command("build");
    build.args(["--release", "--locked", "--package", PACKAGE, "--bin", BINARY]);
    if target != host {
        build.args(["--target", target]);
    }
    if let Some(CrossCompiler { prefix, .. }) = compiler {
        let name = target.replace('-', "_");
        // The `CC` variable may name the compiler for this machine. Set `CC_{target}`, which takes precedence, to the
        // cross compiler.
        build.env(format!("CC_{name}"), format!("{prefix}gcc"));
        build.env(format!("CARGO_TARGET_{}_LINKER", name.to_uppercase()), format!("{prefix}gcc"));
    }
    pack(cargo, &cargo.build_and_locate_binary(build, BINARY)?, target)?;
    Ok(ExitCode::SUCCESS)
}

/// Packs a built binary with the licences, and prints the paths of the archive and the checksum.
fn pack(cargo: &Cargo, binary: &Path, target: &str) -> Result<()> {
    let name = format!("{BINARY}-{}-{target}", env!("CARGO_PKG_VERSION"));
    // Create the files in a temporary folder, so that the output folder never holds incomplete files.
    let work = cargo.packages().join(format!("{name}.next"));
    if work.exists() {
        fs::remove_dir_all(&work).with_context(|| format!("cannot remove {}", work.display()))?;
    }
    let content = work.join(&name);
    fs::create_dir_all(&content).with_context(|| format!("cannot make {}", content.display()))?;
    fs::copy(cargo.root().join("LICENSE"), content.join("LICENSE")).context("cannot copy the licence")?;
    // The script needs the tools of GNU.
    if cfg!(target_os = "linux") {
        cargo.write_licences(&["--package", PACKAGE, "--target", target], &content)?;
    }
    let prefix = find_cross_compiler(&host_target()?, target)?.map_or("", |compiler| compiler.prefix);
    let stripped = content.join(binary.file_name().context("the binary has no name")?);
    execute(Command::new(format!("{prefix}strip")).arg("-o").arg(stripped).arg(binary))?;

    let archive = make_archive(&work, &name, target)?;
    let checksum = write_checksum(&work, &archive)?;
    for file in [archive, checksum] {
        let path = cargo.packages().join(&file);
        fs::rename(work.join(&file), &path).with_context(|| format!("cannot write {}", path.display()))?;
        println!("{}", path.display());
    }
    fs::remove_dir_all(&work).with_context(|| format!("cannot remove {}", work.display()))
}

/// Returns this machine's target triple, such as `x86_64-unknown-linux-gnu`.
fn host_target() -> Result<String> {
    let version = printed(Command::new("rustc").arg("-vV"))?;
    let target = version.lines().find_map(|line| line.strip_prefix("host: "));
    Ok(target.context("rustc does not name this machine")?.to_owned())
}

fn parse_target_argument(arguments: &[String]) -> Result<Option<&str>> {
    match arguments {
        [] => Ok(None),
        [flag, target] if flag == "--target" => Ok(Some(target)),
        [flag] if flag.starts_with("--target=") => Ok(flag.strip_prefix("--target=")),
        _ => bail!("usage: cargo xtask package-mesh [--target TRIPLE]"),
    }
}

/// Returns the cross compiler that `host` needs to build for `target`, or `None` if the host's native compiler is
/// enough.
fn find_cross_compiler(host: &str, target: &str) -> Result<Option<&'static CrossCompiler>> {
    let is_mac = |triple: &str| triple.ends_with("-apple-darwin");
    if host == target || (is_mac(host) && is_mac(target)) {
        return Ok(None);
    }
    ensure!(
        !is_mac(target),
        "a build for macOS needs Apple's SDK, whose framework Security has the keychain, and Apple licenses the SDK \
         only for Macs; on a Mac, run `xcode-select --install` and then this command"
    );
    ensure!(
        !target.ends_with("-windows-msvc"),
        "{target} needs Microsoft's linker and the Windows SDK; use --target x86_64-pc-windows-gnu"
    );
    let found = CROSS_COMPILERS.iter().find(|compiler| compiler.target == target);
    found.map(Some).with_context(|| {
        let known = CROSS_COMPILERS.map(|compiler| compiler.target).join(", ");
        format!("cannot build for {target}; the targets are {known}, and on a Mac {{aarch64,x86_64}}-apple-darwin")
    })
}

/// Fails before the build if a tool is missing, and names all missing tools with the commands that install them.
fn ensure_tools(target: &str, compiler: Option<&CrossCompiler>) -> Result<()> {
    let mut missing = Vec::new();
    let libraries = printed(Command::new("rustc").args(["--print", "target-libdir", "--target", target]))?;
    if !PathBuf::from(libraries.trim()).is_dir() {
        missing.push(format!("Rust's standard library: rustup target add {target}"));
    }
    if let Some(CrossCompiler { prefix, debian_packages, .. }) = compiler
        && !is_program_installed(&format!("{prefix}gcc"))
    {
        missing.push(format!("the C compiler {prefix}gcc: apt-get install {debian_packages}"));
    }
    if is_windows(target) && !is_program_installed("zip") {
        missing.push("zip: apt-get install zip".to_owned());
    }
    ensure!(missing.is_empty(), "for {target}, this machine lacks\n  {}", missing.join("\n  "));
    Ok(())
}

/// Packs the folder `name` in `work`, and returns the archive's file name.
fn make_archive(work: &Path, name: &str, target: &str) -> Result<String> {
    if is_windows(target) {
        let archive = format!("{name}.zip");
        execute(Command::new("zip").args(["-q", "-r", "-X", &archive, name]).current_dir(work))?;
        return Ok(archive);
    }
    let archive = format!("{name}.tar.gz");
    let owner = if cfg!(target_os = "macos") { ["--uid=0", "--gid=0"] } else { ["--owner=0", "--group=0"] };
    execute(Command::new("tar").args(["-czf", &archive]).args(owner).arg(name).current_dir(work))?;
    Ok(archive)
}

/// Writes the file that `sha256sum --check` reads, and returns its name.
fn write_checksum(work: &Path, archive: &str) -> Result<String> {
    let (program, options): (&str, &[&str]) =
        if is_program_installed("sha256sum") { ("sha256sum", &[]) } else { ("shasum", &["-a", "256"]) };
    let line = printed(Command::new(program).args(options).arg(archive).current_dir(work))?;
    let checksum = format!("{archive}.sha256");
    fs::write(work.join(&checksum), format!("{}\n", line.trim())).context("cannot write the checksum")?;
    Ok(checksum)
}

fn is_windows(target: &str) -> bool {
    target.contains("-windows-")
}

fn execute(command: &mut Command) -> Result<()> {
    let status = command.stdin(Stdio::null()).status().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?} failed: {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINUX: &str = "x86_64-unknown-linux-gnu";

    #[test]
    fn cross_compiler_is_needed_only_when_building_for_another_platform() {
        assert_eq!(find_cross_compiler(LINUX, LINUX).unwrap(), None);
        assert_eq!(find_cross_compiler("aarch64-apple-darwin", "x86_64-apple-darwin").unwrap(), None);
        assert_eq!(find_cross_compiler(LINUX, "x86_64-pc-windows-gnu").unwrap().unwrap().prefix, "x86_64-w64-mingw32-");
    }

    #[test]
    fn error_for_a_target_that_cannot_be_built_suggests_an_alternative() {
        for (target, alternative) in [
            ("aarch64-apple-darwin", "on a Mac, run"),
            ("x86_64-pc-windows-msvc", "use --target x86_64-pc-windows-gnu"),
            ("windows", "the targets are x86_64-pc-windows-gnu"),
        ] {
            let error = find_cross_compiler(LINUX, target).unwrap_err().to_string();
            assert!(error.contains(alternative), "{error}");
        }
    }
}
