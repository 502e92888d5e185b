//! Checks the alert rules in `deploy/alerts` without a cluster: their promtool test cases, and their runbooks.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_tests::claims::says;

use crate::telemetry::{prometheus, root};

/// Returns the text of the rule file.
pub fn read() -> Result<String> {
    Ok(fs::read_to_string(root().join("deploy/alerts/rules.yaml"))?)
}

/// Returns the name of each alert in a rule file, with the text of its rule.
pub fn alerts(rules: &str) -> Vec<(&str, &str)> {
    rules.split("- alert: ").skip(1).filter_map(|rule| rule.split_once('\n')).collect()
}

#[test]
fn alerts_pass_their_cases_in_promtool() -> Result<()> {
    if !prometheus::is_installed("alerts_pass_their_cases_in_promtool") {
        return Ok(());
    }
    for arguments in [["check", "rules", "rules.yaml"], ["test", "rules", "cases.yaml"]] {
        let output = Command::new("promtool").args(arguments).current_dir(root().join("deploy/alerts")).output()?;
        let printed = [output.stdout, output.stderr].concat();
        ensure!(output.status.success(), "promtool {arguments:?}: {}", String::from_utf8_lossy(&printed));
    }
    Ok(())
}

#[test]
fn every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_does_not() -> Result<()> {
    let (rules, cases) = (read()?, fs::read_to_string(root().join("deploy/alerts/cases.yaml"))?);
    ensure!(!alerts(&rules).is_empty(), "no alert was found");
    for (name, _) in alerts(&rules) {
        let key = format!("alertname: {name},");
        let expectations = || cases.split(&key).skip(1).filter_map(|case| case.split_once("exp_alerts: ["));
        ensure!(expectations().any(|(_, list)| !list.starts_with(']')), "{name} fires in no case of cases.yaml");
        ensure!(expectations().any(|(_, list)| list.starts_with(']')), "{name} is silent in no case of cases.yaml");
    }
    Ok(())
}

#[test]
fn every_alert_has_a_test_that_triggers_it_by_a_real_fault() -> Result<()> {
    let tests =
        [include_str!("faults.rs"), include_str!("machine_faults.rs"), include_str!("store_faults.rs")].concat();
    for (name, _) in alerts(&read()?) {
        ensure!(tests.contains(&format!(r#"wait_until_firing("{name}")"#)), "no test waits until {name} fires");
    }
    Ok(())
}

#[test]
fn runbook_link_of_every_alert_points_to_a_section_with_meaning_check_and_remedy() -> Result<()> {
    let rules = read()?;
    for (name, rule) in alerts(&rules) {
        let link = rule.lines().find_map(|line| line.trim().strip_prefix("runbook: "));
        let (file, anchor) = link.and_then(|link| link.split_once('#')).with_context(|| format!("{name}: runbook"))?;
        ensure!(anchor == name.to_lowercase(), "{name} links to the section {anchor}");
        let page = fs::read_to_string(root().join(file)).with_context(|| format!("{name} links to {file}"))?;
        let section = page.split("\n## ").find(|section| section.lines().next() == Some(name));
        says(section.with_context(|| format!("{file} lacks {name}"))?, &["**Meaning.**", "**Check.**", "**Remedy.**"])?;
    }
    Ok(())
}
