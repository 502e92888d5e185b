//! Makes the checkout of a release resolve third-party crates as this workspace does.
//!
//! A newer dependency can turn on a feature of a basic crate, as DataFusion does for `libc`. The release would then
//! compile nearly all crates again. So it gets this workspace's lock file, and an empty package that is never built and
//! has all of this workspace's dependencies.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use crate::cargo::Cargo;

/// Changes the checkout at `source`. Fails if the release needs other versions of some crates.
pub fn align(cargo: &Cargo, source: &Path) -> Result<()> {
    let package = source.join("shared-crates");
    fs::create_dir_all(package.join("src"))?;
    fs::write(package.join("src/lib.rs"), "")?;
    fs::write(package.join("Cargo.toml"), manifest(&cargo.metadata()?))?;
    let root = source.join("Cargo.toml");
    fs::write(&root, fs::read_to_string(&root)?.replacen("members = [", "members = [\"shared-crates\", ", 1))?;
    fs::copy(cargo.root().join("Cargo.lock"), source.join("Cargo.lock"))?;
    let mut update = cargo.command("update");
    update.args(["--quiet", "--workspace", "--manifest-path"]).arg(root);
    super::done(update, "cargo update")
}

fn manifest(metadata: &Value) -> String {
    let own = list(&metadata["packages"]).filter(|package| package["source"].is_null());
    let mut uses: BTreeMap<String, Vec<&Value>> = BTreeMap::new();
    for dependency in own.flat_map(|package| list(&package["dependencies"])).filter(|used| used["source"].is_string()) {
        let platform = dependency.get("target").filter(|target| target.is_string());
        let platform = platform.map(|target| format!("target.{target}.")).unwrap_or_default();
        let kind = if dependency["kind"] == "build" { "build-" } else { "" };
        uses.entry(format!("{platform}{kind}dependencies.{}", dependency["name"])).or_default().push(dependency);
    }
    let mut text = "[package]\nname = \"shared-crates\"\nedition = \"2024\"\n".to_owned();
    for (table, uses) in uses {
        let defaults = uses.iter().any(|used| used["uses_default_features"] == true);
        let features: Value = uses.iter().flat_map(|used| list(&used["features"])).cloned().collect();
        text +=
            &format!("[{table}]\nversion = {}\ndefault-features = {defaults}\nfeatures = {features}\n", uses[0]["req"]);
    }
    text
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn manifest_joins_the_features_that_own_packages_ask_for() {
        let uses = |feature: &str| json!([{"name": "a", "source": "registry", "req": "^1", "features": [feature]}]);
        let other = json!({"source": "registry", "dependencies": uses("z")});
        let text = manifest(&json!({"packages": [{"dependencies": uses("x")}, {"dependencies": uses("y")}, other]}));
        let expected = "[dependencies.\"a\"]\nversion = \"^1\"\ndefault-features = false\nfeatures = [\"x\",\"y\"]\n";
        assert!(text.ends_with(expected), "{text}");
    }
}
