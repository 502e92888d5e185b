//! Checks that no crate depends on a crate in an outer layer. ARCHITECTURE.md defines the layers.
//!
//! The tables in [`rules`] list the allowed dependencies. This module compares those tables with the dependency graph
//! from `cargo metadata` ([`graph`]). A new dependency between crates needs an entry in the tables, and a reason in the
//! commit that adds it.

mod graph;
mod groups;
mod rules;

use anyhow::Result;
use serde_json::Value;

use crate::cargo::Cargo;
use graph::{Graph, Kind, list};
use rules::{EDGES, FORBIDDEN_IN_PURE, OWNED, PURE, SIMULATED, STATE_MACHINE, STORE, UNSHIPPED, WITHOUT_STATE_MACHINE};

/// Returns a description of each violated layering rule.
pub fn check(cargo: &Cargo) -> Result<Vec<String>> {
    let metadata = cargo.metadata()?;
    let graph = Graph::from_metadata(&metadata)?;
    Ok([violations(&graph), groups::violations(&metadata, &graph), fault_injection_by_default(&metadata)].concat())
}

/// Reports fault injection in a build with default features, as all builds that ship are.
fn fault_injection_by_default(metadata: &Value) -> Vec<String> {
    let is_faults = |node: &&Value| node["id"].as_str().is_some_and(|id| id.contains("#conclave-faults@"));
    match list(&metadata["resolve"]["nodes"]).find(is_faults) {
        Some(faults) if list(&faults["features"]).all(|feature| feature != "inject") => Vec::new(),
        Some(_) => vec!["conclave-faults/inject is on by default, so fault injection would ship".to_owned()],
        None => vec!["conclave-faults is not in the workspace".to_owned()],
    }
}

fn violations(graph: &Graph) -> Vec<String> {
    let mut found = Vec::new();
    for member in graph.members().filter(|member| *member != crate::features::PACKAGE) {
        found.extend(forbidden_crate_dependencies(graph, member));
        found.extend(forbidden_library_dependencies(graph, member));
    }
    for member in PURE {
        for library in FORBIDDEN_IN_PURE {
            if let Some(path) = graph.path(member, library, &[Kind::Normal]) {
                found.push(format!("{member} is pure and must not reach {library}: {}", path.join(" -> ")));
            }
        }
        // The crates in `PURE` must not need RocksDB even as a dev-dependency, so that their tests can run without
        // building it.
        if let Some(path) = graph.path(member, STORE, &[Kind::Normal, Kind::Development]) {
            found.push(format!("the tests of {member} must not reach {STORE}: {}", path.join(" -> ")));
        }
    }
    for member in SIMULATED {
        if let Some(path) = graph.path(member, STORE, &[Kind::Normal]) {
            found.push(format!("{member} runs in simulation and must not reach {STORE}: {}", path.join(" -> ")));
        }
    }
    for member in WITHOUT_STATE_MACHINE {
        if let Some(path) = graph.path(member, STATE_MACHINE, &[Kind::Normal]) {
            found.push(format!("{member} must not link the state machine: {}", path.join(" -> ")));
        }
    }
    found
}

/// Reports dependencies between workspace crates that the `EDGES` table does not allow.
fn forbidden_crate_dependencies(graph: &Graph, member: &str) -> Vec<String> {
    if UNSHIPPED.contains(&member) {
        return Vec::new();
    }
    let Some((_, allowed)) = EDGES.iter().find(|(name, _)| *name == member) else {
        return vec![format!("{member} has no place in the table of crates (crates/dev/xtask/src/layering/rules.rs)")];
    };
    let ours = graph.dependencies(member).filter(|(name, kind)| graph.is_member(name) && *kind != Kind::Development);
    ours.filter(|(name, _)| !allowed.contains(&name.as_str()))
        .map(|(name, _)| format!("{member} must not depend on {name}"))
        .collect()
}

/// Reports each direct dependency of `member` on a library that, according to [`OWNED`], only other crates may use.
fn forbidden_library_dependencies(graph: &Graph, member: &str) -> Vec<String> {
    let owners = |library: &str| OWNED.iter().find(|(owned, _)| *owned == library).map(|(_, owners)| *owners);
    graph
        .dependencies(member)
        .filter_map(|(library, _)| Some((library, owners(library)?)))
        .filter(|(_, owners)| !owners.contains(&member))
        .map(|(library, owners)| format!("{member} names {library}, which only {} may", owners.join(", ")))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(edges: &[(&str, &str, Kind)]) -> Graph {
        Graph::of(&["conclave-types", "conclave-room", "conclave-raft", "conclave-host", "conclave-cli"], edges)
    }

    #[test]
    fn fault_injection_that_is_on_by_default_is_reported() {
        let findings = |features: &[&str]| {
            let node = serde_json::json!({"id": "path+file:///faults#conclave-faults@0.3.0", "features": features});
            fault_injection_by_default(&serde_json::json!({"resolve": {"nodes": [node]}})).len()
        };
        assert_eq!([findings(&[]), findings(&["inject"])], [0, 1]);
    }

    #[test]
    fn dependencies_listed_in_the_rules_are_allowed() {
        let graph = graph(&[
            ("conclave-room", "conclave-types", Kind::Normal),
            ("conclave-room", "conclave-testkit", Kind::Development),
            ("conclave-host", "conclave-room", Kind::Normal),
            ("conclave-raft", "openraft", Kind::Normal),
            ("conclave-cli", "clap", Kind::Normal),
        ]);
        assert_eq!(violations(&graph), Vec::<String>::new());
    }

    #[test]
    fn dependency_on_a_crate_in_an_outer_layer_is_reported() {
        let graph = graph(&[("conclave-room", "conclave-raft", Kind::Normal)]);
        assert_eq!(violations(&graph), ["conclave-room must not depend on conclave-raft"]);
    }

    #[test]
    fn crate_missing_from_the_rules_is_reported() {
        let graph = Graph::of(&["conclave-common"], &[]);
        assert!(violations(&graph)[0].starts_with("conclave-common has no place"));
    }

    #[test]
    fn dev_dependency_on_a_library_reserved_for_other_crates_is_reported() {
        let graph = graph(&[("conclave-host", "openraft", Kind::Development)]);
        assert_eq!(violations(&graph), ["conclave-host names openraft, which only conclave-raft may"]);
    }

    #[test]
    fn transitive_tokio_dependency_of_a_pure_crate_is_reported() {
        let graph = graph(&[("conclave-room", "innocent", Kind::Normal), ("innocent", "tokio", Kind::Normal)]);
        assert_eq!(
            violations(&graph),
            ["conclave-room is pure and must not reach tokio: conclave-room -> innocent -> tokio"]
        );
    }

    #[test]
    fn dependencies_of_build_dependencies_are_ignored() {
        let graph = graph(&[("conclave-room", "generator", Kind::Build), ("generator", "tokio", Kind::Normal)]);
        assert_eq!(violations(&graph), Vec::<String>::new());
    }

    #[test]
    fn rocksdb_dependency_of_a_crate_that_runs_in_the_simulation_is_reported() {
        let edges = [("conclave-host", "wrapper", Kind::Normal), ("wrapper", "librocksdb-sys", Kind::Normal)];
        let found = violations(&graph(&edges));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("conclave-host -> wrapper -> librocksdb-sys"));
    }

    #[test]
    fn transitive_client_dependency_on_the_state_machine_is_reported() {
        let edges = [("conclave-client", "wrapper", Kind::Normal), ("wrapper", "conclave-room", Kind::Normal)];
        let path = "conclave-client -> wrapper -> conclave-room";
        assert_eq!(violations(&graph(&edges)), [format!("conclave-client must not link the state machine: {path}")]);
    }

    #[test]
    fn rocksdb_dev_dependency_of_a_pure_crate_is_reported() {
        let edges = [
            ("conclave-room", "conclave-testkit", Kind::Development),
            ("conclave-testkit", "librocksdb-sys", Kind::Normal),
        ];
        assert!(violations(&graph(&edges)).iter().any(|found| found.starts_with("the tests of conclave-room")));
    }
}
