//! Makes the checkout of a release resolve third-party crates as this workspace does.
//!
//! A newer dependency can turn on a feature of a basic crate, as DataFusion does for `libc`. The release would then
//! compile nearly all crates again. So it gets this workspace's lock file, and an empty package that is never built and
//! has all of this workspace's dependencies.

use std::fs;
use std::path::Path;

use anyhow::Result;

use crate::cargo::Cargo;
use crate::features;

const HEAD: &str = "[package]\nname = \"shared-crates\"\nedition = \"2024\"\n";

/// Changes the checkout at `source`. Fails if the release needs other versions of some crates.
pub fn align(cargo: &Cargo, source: &Path) -> Result<()> {
    let package = source.join("shared-crates");
    fs::create_dir_all(package.join("src"))?;
    fs::write(package.join("src/lib.rs"), "")?;
    fs::write(package.join("Cargo.toml"), HEAD.to_owned() + &features::dependency_tables(&cargo.manifests()?))?;
    let root = source.join("Cargo.toml");
    fs::write(&root, fs::read_to_string(&root)?.replacen("members = [", "members = [\"shared-crates\", ", 1))?;
    fs::copy(cargo.root().join("Cargo.lock"), source.join("Cargo.lock"))?;
    let mut update = cargo.command("update");
    update.args(["--quiet", "--workspace", "--manifest-path"]).arg(root);
    super::done(update, "cargo update")
}
