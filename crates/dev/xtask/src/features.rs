//! Generates the package `conclave-features`, which keeps the features of third-party crates the same in every build.
//!
//! Cargo enables only the features that the selected packages ask for, so each selection would compile its own variant
//! of most crates. This package asks for all features that the workspace uses, and the quick build always selects it.
//! Unlike a package of cargo-hakari, it is never compiled and nothing depends on it, so it adds nothing to any build.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::cargo::Cargo;

pub const PACKAGE: &str = "conclave-features";
const MANIFEST: &str = "crates/dev/features/Cargo.toml";
/// Last line of the manifest's handwritten part.
const MARKER: &str = "# `cargo xtask features` writes the rest of this file.\n";

/// Returns a finding if the manifest does not match the workspace's dependencies.
pub fn check(cargo: &Cargo) -> Result<Vec<String>> {
    let is_current = fs::read_to_string(cargo.root().join(MANIFEST))? == manifest(cargo)?;
    Ok(if is_current { Vec::new() } else { vec![format!("{MANIFEST} is out of date: run `cargo xtask features`")] })
}

/// Rewrites the manifest and its entry in the lock file.
pub fn rewrite(cargo: &Cargo) -> Result<()> {
    fs::write(cargo.root().join(MANIFEST), manifest(cargo)?)?;
    ensure!(cargo.command("update").args(["--quiet", "--workspace"]).status()?.success(), "cargo update failed");
    Ok(())
}

fn manifest(cargo: &Cargo) -> Result<String> {
    let present = fs::read_to_string(cargo.root().join(MANIFEST))?;
    let (head, _) = present.split_once(MARKER).with_context(|| format!("{MANIFEST} lacks the line {MARKER}"))?;
    Ok(format!("{head}{MARKER}{}", dependency_tables(&cargo.manifests()?)))
}

/// Returns the tables of a manifest that has every third-party dependency of the workspace, with all features used.
fn dependency_tables(metadata: &Value) -> String {
    let own = list(&metadata["packages"]).filter(|package| package["name"] != PACKAGE);
    let mut tables: BTreeMap<String, BTreeMap<&str, Vec<&Value>>> = BTreeMap::new();
    for dependency in own.flat_map(|package| list(&package["dependencies"])).filter(|used| used["source"].is_string()) {
        let platform = dependency.get("target").filter(|target| target.is_string());
        let platform = platform.map(|target| format!("target.{target}.")).unwrap_or_default();
        let kind = if dependency["kind"] == "build" { "build-" } else { "" };
        let table = tables.entry(format!("{platform}{kind}dependencies")).or_default();
        table.entry(dependency["name"].as_str().unwrap_or_default()).or_default().push(dependency);
    }
    let mut text = String::new();
    for (table, crates) in tables {
        text += &format!("\n[{table}]\n");
        text.extend(crates.iter().map(|(name, uses)| dependency_line(name, uses)));
    }
    text
}

fn dependency_line(name: &str, uses: &[&Value]) -> String {
    let mut fields = vec![format!("version = {}", uses[0]["req"])];
    if uses.iter().all(|used| used["uses_default_features"] != true) {
        fields.push("default-features = false".to_owned());
    }
    let features: BTreeSet<_> = uses.iter().flat_map(|used| list(&used["features"])).map(Value::to_string).collect();
    if !features.is_empty() {
        fields.push(format!("features = [{}]", Vec::from_iter(features).join(", ")));
    }
    format!("{name} = {{ {} }}\n", fields.join(", "))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tables_join_the_features_of_all_other_packages_and_keep_build_dependencies_apart() {
        let packages = [("one", "dev", "y"), ("two", "", "x"), ("three", "build", "b"), (PACKAGE, "", "stale")];
        let packages = packages.map(|(name, kind, feature)| {
            let used = json!({"name": "a", "source": "registry", "req": "^1", "kind": kind, "features": [feature]});
            json!({"name": name, "dependencies": [used, {"name": "own"}]})
        });
        let expected = r#"
[build-dependencies]
a = { version = "^1", default-features = false, features = ["b"] }

[dependencies]
a = { version = "^1", default-features = false, features = ["x", "y"] }
"#;
        assert_eq!(dependency_tables(&json!({"packages": packages})), expected);
    }
}
