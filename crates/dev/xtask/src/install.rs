//! `cargo xtask install`: puts both programs where `cargo install` would.
//!
//! `cargo install` compiles each package apart, and ignores the [compiler for RocksDB](crate::compilers). It takes about
//! twice as long, and its RocksDB computes checksums without the processor's instructions.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};

use crate::setup::Purpose;
use crate::{engine, prepared};

pub fn run(arguments: &[String]) -> Result<ExitCode> {
    let folder = root(arguments, |name| std::env::var_os(name))?.join("bin");
    let no_access = || format!("cannot write to {}; --root names another folder", folder.display());
    // The build is long, so a wrong folder must fail first.
    let probe = folder.join(".conclave.new");
    fs::create_dir_all(&folder).and_then(|()| fs::write(&probe, "")).with_context(no_access)?;
    fs::remove_file(probe)?;

    let programs = prepared(Purpose::Build)?.shipped_programs()?;
    for (name, built) in [(engine::BINARY, programs.tables), ("conclave", programs.conclave)] {
        replace(&folder, name, &built).with_context(no_access)?;
        println!("{}", folder.join(name).display());
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the folder that holds `bin`.
fn root(arguments: &[String], variable: impl Fn(&str) -> Option<OsString>) -> Result<PathBuf> {
    let set = |name| variable(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    match arguments {
        [] => set("CARGO_INSTALL_ROOT")
            .or_else(|| set("CARGO_HOME"))
            .or_else(|| set("HOME").map(|home| home.join(".cargo")))
            .context("HOME is not set; name a folder with --root"),
        [flag, folder] if flag == "--root" => Ok(folder.into()),
        _ => bail!("the only option of install is --root DIR"),
    }
}

/// Renames a copy into place, because a running program cannot be overwritten.
fn replace(folder: &Path, name: &str, built: &Path) -> std::io::Result<()> {
    let copy = folder.join(format!(".{name}.new"));
    fs::copy(built, &copy)?;
    fs::rename(copy, folder.join(name))
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn root_is_the_option_or_the_first_of_cargos_variables() {
        let find = |line: &str, set: &[&str]| {
            let arguments: Vec<_> = line.split_whitespace().map(str::to_owned).collect();
            let found = root(&arguments, |name| set.contains(&name).then(|| name.into()));
            found.map_or_else(|error| error.to_string(), |root| root.display().to_string())
        };
        let all = ["CARGO_INSTALL_ROOT", "CARGO_HOME", "HOME"];
        assert_eq!(find("--root /opt", &all), "/opt");
        assert_eq!(find("", &all), "CARGO_INSTALL_ROOT");
        assert_eq!(find("", &all[1..]), "CARGO_HOME");
        assert_eq!(find("", &all[2..]), "HOME/.cargo");
        for (line, set) in [("", &[][..]), ("--root", &all), ("/opt", &all)] {
            assert!(find(line, set).contains("--root"), "{line}");
        }
    }

    #[test]
    fn program_in_use_keeps_its_bytes_when_it_is_replaced() {
        let folder = std::env::temp_dir().join(format!("conclave-install-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("conclave"), "old").unwrap();
        fs::write(folder.join("built"), "new").unwrap();
        let (mut in_use, mut old) = (fs::File::open(folder.join("conclave")).unwrap(), String::new());

        replace(&folder, "conclave", &folder.join("built")).unwrap();

        in_use.read_to_string(&mut old).unwrap();
        assert_eq!([old, fs::read_to_string(folder.join("conclave")).unwrap()], ["old", "new"]);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
        fs::remove_dir_all(folder).unwrap();
    }
}
