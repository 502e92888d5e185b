//! Checks that the crates in `crates/GROUP` depend only on the groups that [`GROUPS`] allows.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::graph::{Graph, Kind, list};
use super::rules::GROUPS;

pub fn violations(metadata: &Value, graph: &Graph) -> Vec<String> {
    let groups = group_of_each_crate(metadata);
    let mut found = Vec::new();
    for (member, group) in &groups {
        let Some((_, allowed)) = GROUPS.iter().find(|(name, _)| name == group) else {
            found.push(format!("{member} is in the unknown group {group}"));
            continue;
        };
        for (dependency, _) in graph.dependencies(member).filter(|(_, kind)| *kind != Kind::Development) {
            let forbidden = groups.get(dependency.as_str()).filter(|other| *other != group && !allowed.contains(other));
            found
                .extend(forbidden.map(|other| format!("{member} ({group}) must not depend on {dependency} ({other})")));
        }
    }
    found
}

fn group_of_each_crate(metadata: &Value) -> BTreeMap<&str, &str> {
    let crates = Path::new(metadata["workspace_root"].as_str().unwrap_or_default()).join("crates");
    let packages = list(&metadata["packages"]).filter_map(|package| {
        let below = Path::new(package["manifest_path"].as_str()?).strip_prefix(&crates).ok()?;
        Some((package["name"].as_str()?, below.iter().next()?.to_str()?))
    });
    packages.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unknown_group_and_dependency_of_an_edge_on_the_server_are_reported() {
        let packages = [("edges", "mesh"), ("base", "types"), ("server", "host"), ("dev", "kit"), ("misc", "util")]
            .map(
                |(group, name)| json!({"name": name, "manifest_path": format!("/w/crates/{group}/{name}/Cargo.toml")}),
            );
        let edges =
            [("mesh", "types", Kind::Normal), ("mesh", "host", Kind::Normal), ("mesh", "kit", Kind::Development)];
        assert_eq!(
            violations(&json!({"workspace_root": "/w", "packages": packages}), &Graph::of(&[], &edges)),
            ["mesh (edges) must not depend on host (server)", "util is in the unknown group misc"]
        );
    }
}
