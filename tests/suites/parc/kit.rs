//! Runs the acceptance kit `parc`.

use std::collections::BTreeSet;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::Cluster;
use conclave_tests::status::{transfer_leadership, whole};
use conclave_workload::patience::eventually;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Command;

use super::with_cluster;

const HOSTS: usize = 3;
const CHECKS: usize = 253;
/// The groups that need not pass during a failover.
const UNDISTURBED_GROUPS: [&str; 3] = ["wait", "timers", "poll"];

#[tokio::test]
async fn all_checks_pass_on_three_hosts() {
    with_cluster(HOSTS, async |cluster| {
        expect_passed(&String::from_utf8(kit(cluster).output().await?.stdout)?, CHECKS)
    })
    .await;
}

/// Each host in turn becomes the leader, and is killed during a third of the checks.
#[tokio::test]
async fn checks_pass_while_hosts_are_killed_in_turn() {
    with_cluster(HOSTS, async |cluster| {
        let listed = String::from_utf8(kit(cluster).arg("--list").output().await?.stdout)?;
        ensure!(listed.lines().collect::<BTreeSet<_>>().len() == CHECKS, "{listed}");
        let is_wanted =
            |check: &&str| check.split_once('/').is_some_and(|(group, _)| !UNDISTURBED_GROUPS.contains(&group));
        for host in 0..HOSTS {
            let checks: Vec<_> = listed.lines().filter(is_wanted).skip(host).step_by(HOSTS).collect();
            eventually("full replication", || whole(cluster)).await?;
            transfer_leadership(cluster, host).await?;
            let mut running = kit(cluster).args(checks.iter().map(|check| format!("--only={check}"))).spawn()?;
            let mut output = BufReader::new(running.stdout.take().context("no output")?);
            let mut report = String::new();
            for _ in 0..checks.len() / 5 {
                output.read_line(&mut report).await?;
            }
            cluster.kill_host(host)?;
            output.read_to_string(&mut report).await?;
            expect_passed(&report, checks.len()).with_context(|| format!("host {host} was killed"))?;
            cluster.start_host(host)?;
        }
        Ok(())
    })
    .await;
}

fn kit(cluster: &Cluster) -> Command {
    let mut command = Command::new("python3");
    command.arg("-B").arg(checkout::root().join("tests/acceptance/parc/parc_conformance.py"));
    command.arg(format!("--base-url={}/parc", cluster.address())).stdout(Stdio::piped()).kill_on_drop(true);
    command
}

fn expect_passed(report: &str, count: usize) -> Result<()> {
    let rest: Vec<_> = report.lines().filter(|line| !line.starts_with("ok ")).collect();
    ensure!(rest == [format!("{count} passed, 0 failed")], "expected {count} passed checks:\n{}", rest.join("\n"));
    Ok(())
}
