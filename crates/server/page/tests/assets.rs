//! Checks that the console's types are right, and that its committed assets equal a fresh build.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Environment variable in which `cargo xtask test` passes the folder of the npm packages. If it is unset, the folder
/// `web` is used.
const FOLDER: &str = "CONCLAVE_PAGE";

/// Returns the folder with the page's npm packages, or the reason why they are unavailable.
fn packages(own: &Path) -> Result<PathBuf, &'static str> {
    if !Command::new("node").arg("--version").output().is_ok_and(|output| output.status.success()) {
        return Err("node is not here");
    }
    let folder = std::env::var_os(FOLDER).map_or_else(|| own.to_owned(), PathBuf::from);
    match folder.join("node_modules/esbuild").is_dir() {
        true => Ok(folder),
        false => {
            Err("the page's packages are not installed (cargo xtask test does, or npm ci in crates/server/page/web)")
        }
    }
}

#[test]
fn committed_assets_match_a_build_of_their_source() {
    // Read the variable at run time instead of with `env!`. Checkouts may share a target folder, so a path compiled
    // into this test could point to another checkout.
    let home = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("the folder of the package"));
    let packages = match packages(&home.join("web")) {
        Ok(packages) => packages,
        Err(lack) => return report_skipped("committed_assets_match_a_build_of_their_source", lack),
    };
    let made = tempfile::tempdir().unwrap();
    let mut node = Command::new("node");
    let output = node.arg(home.join("web/build.mjs")).arg(made.path()).env(FOLDER, packages).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let names = |folder: &Path| {
        let mut names: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };
    let assets = home.join("assets");
    assert_eq!(names(made.path()), names(&assets), "run `cargo xtask page`");
    for name in names(&assets) {
        let is_same = fs::read(made.path().join(&name)).unwrap() == fs::read(assets.join(&name)).unwrap();
        assert!(is_same, "{} is not what its source makes: run `cargo xtask page`", name.display());
    }
}

/// Reports a skipped test, bypassing the test harness's output capture. Writes one line to stderr for the developer,
/// and one line to stdout for `cargo xtask` to count.
fn report_skipped(test: &str, reason: &str) {
    // Ignore write errors: a closed terminal should not fail the test.
    let _ = writeln!(std::io::stderr(), "\nSKIPPED: {test}: {reason}");
    let _ = writeln!(std::io::stdout(), "\nskipped: {test}: {reason}");
}
