//! Tests of bad input: each mistake gets an error status with a reason, and other clients are not affected.
//!
//! All cases run in sequence, over one connection to one cluster of real processes. Three well-behaved clients work at
//! the same time. The "bystander" uses another room, and the two "companions" use the same room as the cases. At the
//! end, every process must be alive, no log may contain an unexpected warning, and the well-behaved clients must have
//! lost nothing.
//!
//! [`calls`] is a table of invalid calls and [`frames`] a table of invalid session frames. Cases with several steps are
//! in the module [`scenarios`].

mod bystander;
mod calls;
mod companion;
mod expected;
mod frames;
mod place;
mod scenarios;
mod updates;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_tests::cluster::{Cluster, STABLE_LEADERS};
use conclave_tests::scale::small_or_full;

use bystander::Bystander;
use companion::Companions;
use place::{AUDIENCE, Fixture};

/// Timeout of one case. The slowest case sends thousands of updates, and the server checks each against the document
/// before refusing it.
const CASE_WITHIN: Duration = Duration::from_secs(60);
const ALL_WITHIN: Duration = Duration::from_secs(300);

/// Warnings that the logs may contain, because they have harmless causes:
/// - During bootstrap, Raft groups request votes from replicas that do not exist yet.
/// - During bootstrap, one of two simultaneous candidates steps down.
/// - A machine busy with other tests may delay a heartbeat past its 300 ms timeout.
const EXPECTED_ALARMS: [&str; 4] = [
    "is not here",
    "no longer Leader: msg sent by vote: <T1-",
    "Leader vote changed: msg sent by vote: <T0-",
    "failures log at debug level: timeout after",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_gets_an_error_and_other_clients_are_unaffected() -> Result<()> {
    tokio::time::timeout(ALL_WITHIN, run()).await.context("the cases took too long")?
}

async fn run() -> Result<()> {
    let mut cluster =
        Cluster::start_with(3, 4, &[("CONCLAVE_GATEWAY_TOKEN_AUDIENCE", AUDIENCE), STABLE_LEADERS]).await?;
    cluster.wait_for_latest_feature_level().await?;
    let place = Fixture::prepare(&cluster).await?;
    let bystander = Bystander::start(&cluster).await?;
    let companions = Companions::start(&cluster).await?;

    let mut failures = Vec::new();
    let mut ran = 0;
    for call in calls::table(&place) {
        ran += 1;
        note(&mut failures, call.name, tokio::time::timeout(CASE_WITHIN, call.run(&place)).await);
    }
    for case in frames::table(&place) {
        ran += 1;
        note(&mut failures, case.name, tokio::time::timeout(CASE_WITHIN, case.run(&place)).await);
    }
    for (name, scenario) in scenarios::all(&place) {
        ran += 1;
        note(&mut failures, name, tokio::time::timeout(CASE_WITHIN, scenario).await);
    }

    let after = tokio::time::timeout(CASE_WITHIN, bystander.finish()).await;
    note(&mut failures, "the bystander", after);
    let after = tokio::time::timeout(CASE_WITHIN, companions.finish()).await;
    note(&mut failures, "the companions", after);
    note(&mut failures, "the cluster afterwards", Ok(unharmed(&mut cluster)));
    if !failures.is_empty() {
        let (count, list) = (failures.len(), failures.join("\n"));
        bail!("{count} of {ran} cases failed:\n{list}\n{}", cluster.last_lines(20));
    }
    Ok(())
}

/// Limits the rate of a well-behaved client in the small form, which leaves the CPU to the cases.
async fn pace() {
    if let Some(pause) = small_or_full(Some(Duration::from_millis(20)), None) {
        tokio::time::sleep(pause).await;
    }
}

fn note(failures: &mut Vec<String>, name: &str, result: Result<Result<()>, tokio::time::error::Elapsed>) {
    match result {
        Ok(Ok(())) => {}
        Ok(Err(error)) => failures.push(format!("- {name}: {error:#}")),
        Err(_late) => failures.push(format!("- {name}: not over within {CASE_WITHIN:?}")),
    }
}

fn unharmed(cluster: &mut Cluster) -> Result<()> {
    let (ended, panics) = (cluster.ended()?, cluster.panics());
    ensure!(ended.is_empty(), "processes ended: {ended:?}");
    ensure!(panics.is_empty(), "{panics:?}");
    let alarming = cluster.unexpected_warnings_and_errors(&EXPECTED_ALARMS)?;
    ensure!(alarming.is_empty(), "unexpected lines:\n{}", alarming.join("\n"));
    Ok(())
}
