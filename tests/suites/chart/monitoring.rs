//! Checks the chart's alerts and dashboards.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_tests::checkout::root;
use conclave_tests::claims::says;
use conclave_tests::node::report_skipped;
use serde_json::Value;

use crate::chart::kit::{Kit, chart, kit, output};
use crate::chart::manifest::manifests_of_kind;

/// A promtool test case in which no pod of this Helm release exists, while another Conclave cluster is healthy.
const NO_PODS: &str = r#"
rule_files: [rules.json]
tests:
  - interval: 1m
    input_series: [{series: 'conclave_replicas{job="other/conclave", instance="a"}', values: 4x10}]
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ConclaveClusterDown", job="rooms/conclave"}', value: 1}
          - {labels: '{alertname="ConclaveHostMissing", job="rooms/conclave"}', value: 1}
      - expr: sum(job:conclave_hosts:expected)
        exp_samples: [{labels: '{}', value: 5}]
"#;

/// Returns the Prometheus rules that the Helm chart installs for a cluster of five hosts.
fn installed_rules(kit: &Kit) -> Result<Value> {
    let manifests = kit.manifests(&["--set", "monitoring.prometheusRule.enabled=true,hosts.count=5"])?;
    Ok(manifests_of_kind(&manifests, "PrometheusRule").first().context("no rules")?["spec"].clone())
}

#[test]
fn chart_alerts_equal_those_in_deploy_and_query_only_metrics_of_their_own_helm_release() -> Result<()> {
    let Some(kit) = kit("chart_alerts_equal_those_in_deploy_and_query_only_metrics_of_their_own_helm_release") else {
        return Ok(());
    };
    let source = fs::read_to_string(root().join("deploy/alerts/rules.yaml"))?;
    let copy = fs::read_to_string(chart().join("alerts/rules.yaml"))?;
    ensure!(copy == source, "copy deploy/alerts/rules.yaml to helm/conclave/alerts");
    let expected = kit.parse(&source.replace(r#"job=~"conclave.*""#, r#"job="rooms/conclave""#))?;
    let mut expected = expected.into_iter().next().context("no rules")?;
    expected["groups"][0]["rules"][0]["expr"] = r#"label_replace(vector(5), "job", "rooms/conclave", "", "")"#.into();
    let mut installed = installed_rules(kit)?;
    // The chart adds the alert for a cluster that has never tried a backup.
    let added = installed["groups"][0]["rules"].as_array_mut().and_then(Vec::pop).context("no rules")?;
    ensure!(added["alert"] == "ConclaveBackupOld" && added["for"] == "26h", "{added}");
    ensure!(added["expr"] == r#"absent(conclave_backup_last_success_seconds{job="rooms/conclave"})"#, "{added}");
    ensure!(installed == expected, "the chart installs {installed:#}");
    Ok(())
}

#[test]
fn chart_alerts_fire_when_no_pod_exists() -> Result<()> {
    let test = "chart_alerts_fire_when_no_pod_exists";
    let Some(kit) = kit(test) else { return Ok(()) };
    if Command::new("promtool").arg("--version").output().is_err() {
        report_skipped(test, &anyhow!("there is no promtool (Debian: prometheus)"));
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("rules.json"), installed_rules(kit)?.to_string())?;
    fs::write(folder.path().join("cases.yaml"), NO_PODS)?;
    says(&output(Command::new("promtool").args(["test", "rules", "cases.yaml"]).current_dir(&folder))?, &["SUCCESS"])
}

#[test]
fn chart_dashboards_equal_those_in_the_deploy_folder() -> Result<()> {
    let Some(kit) = kit("chart_dashboards_equal_those_in_the_deploy_folder") else { return Ok(()) };
    let manifests = kit.manifests(&["--set", "monitoring.dashboards.enabled=true"])?;
    let mut dashboards = manifests_of_kind(&manifests, "ConfigMap");
    dashboards.retain(|map| map["metadata"]["labels"]["grafana_dashboard"] == "1");
    let data = dashboards.into_iter().filter_map(|map| map["data"].as_object()).flatten();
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
