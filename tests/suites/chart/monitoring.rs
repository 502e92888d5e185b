//! Checks the chart's alerts and dashboards.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::kit::{golden, kit, root};
use crate::manifest::manifests_of_kind;

#[test]
fn alerts_query_only_documented_metrics() -> Result<()> {
    let Some(kit) = kit("alerts_query_only_documented_metrics") else { return Ok(()) };
    let reference = fs::read_to_string(root().join("docs/telemetry.md"))?;
    let manifests = kit.read(&golden("everything"))?;
    let rules = manifests_of_kind(&manifests, "PrometheusRule");
    let rules = rules.first().context("no rules")?["spec"]["groups"][0]["rules"].as_array().context("a list")?;
    for rule in rules {
        let query = rule["expr"].as_str().context("a query")?;
        let words = query.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let metrics: Vec<_> = words.filter(|word| word.starts_with("conclave_")).collect();
        ensure!(!metrics.is_empty(), "{query} asks for nothing");
        for metric in metrics {
            ensure!(reference.contains(&format!("| `{metric}` |")), "{} asks for {metric}", rule["alert"]);
        }
    }
    Ok(())
}

#[test]
fn chart_dashboards_equal_those_in_the_deploy_folder() -> Result<()> {
    let Some(kit) = kit("chart_dashboards_equal_those_in_the_deploy_folder") else { return Ok(()) };
    let manifests = kit.manifests(&["--set", "monitoring.dashboards.enabled=true"])?;
    let data =
        manifests_of_kind(&manifests, "ConfigMap").into_iter().filter_map(|map| map["data"].as_object()).flatten();
    let mut rendered = BTreeMap::new();
    for (name, text) in data {
        rendered.insert(name.clone(), serde_json::from_str::<Value>(text.as_str().context("text")?)?);
    }
    let mut committed = BTreeMap::new();
    for entry in fs::read_dir(root().join("deploy/dashboards"))? {
        let entry = entry?;
        let name = format!("conclave-{}", entry.file_name().to_string_lossy());
        committed.insert(name, serde_json::from_str::<Value>(&fs::read_to_string(entry.path())?)?);
    }
    ensure!(rendered == committed, "copy deploy/dashboards to helm/conclave/dashboards");
    Ok(())
}
