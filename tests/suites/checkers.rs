//! Tests the checker that verifies a history (the recorded requests and responses of a test load). The checker must
//! accept the history of a run without faults, and must reject each deliberately falsified copy of that history.
//!
//! Also checks that `docs/design/guarantees.md` names existing tests for every guarantee in `docs/guarantees.md`.

mod falsify;
mod falsify_commits;
mod falsify_state;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_tests::checkout;
use conclave_tests::fixture::with_cluster;
use conclave_workload::checks::{Demand, INVARIANTS, Tally, Verdict, verify_history, violations};
use conclave_workload::history::{Answer, Call, History, Operation, Outcome};
use conclave_workload::load::{Load, Workload};
use conclave_workload::patience::{POLL, eventually};

const ROOMS: usize = 2;
/// Minimum number of operations of each kind that the history must contain. The test load performs this many within a
/// few seconds.
const OPERATIONS: u64 = 40;
/// Minimum number of times that each kind of rare event must occur in the workloads for key-value state and commits.
/// Examples are an expired entry and a lost lease.
const RARE_EVENTS: u64 = 2;
/// Minimum length of the history, counted in posts, so that every mutation finds an operation to falsify.
const POSTS: u64 = 500;

/// Runs the load on a cluster without faults and returns the history.
async fn record_history_without_faults(clients: Vec<Client>) -> Result<History> {
    let load = Load { pace: Duration::from_millis(25), ..Load::new(ROOMS, 7) };
    let mut workload = Workload::start(clients, load).await?;
    workload.watch_with_gaps(1);
    let (recorder, demand) = (workload.recorder(), Demand::new(OPERATIONS));
    while recorder.tally().operations.get("post").is_none_or(|posts| posts.ok < POSTS) {
        tokio::time::sleep(POLL).await;
    }
    eventually("a load that has done something", || async {
        let tally = recorder.tally();
        let lacking = demand.describe_operation_count_shortfalls(&tally);
        ensure!(lacking.is_empty(), "{lacking:?}");
        for event in Tally::state_and_commit_event_names().chain(Tally::FILE_EVENTS) {
            ensure!(tally.sights.get(event).is_some_and(|count| *count >= RARE_EVENTS), "too rare: {event}");
        }
        Ok(())
    })
    .await?;
    workload.finish().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checker_accepts_a_valid_history_and_rejects_each_mutation() {
    with_cluster(|cluster| async move {
        let mut clients = Vec::new();
        for participant in ["ann", "bob"] {
            clients.push(cluster.lock().await.client_with_room(participant, "checked").await?);
        }
        let history = record_history_without_faults(clients).await?;
        let demand = Demand::new(OPERATIONS);
        let tally = verify_history(&history, &demand).settle("checkers", &history, &std::env::temp_dir())?;
        eprintln!("{tally}");
        for (what, falsify) in falsify::ALL {
            let mut falsified = history.clone();
            falsify(&mut falsified).with_context(|| format!("the run has nothing to falsify: {what}"))?;
            let verdict = verify_history(&falsified, &demand);
            ensure!(matches!(verdict, Verdict::Violations(..)), "not caught: {what}");
        }
        for (what, invariant, falsify) in falsify_state::ALL.into_iter().chain(falsify_commits::ALL) {
            let mut falsified = history.clone();
            falsify(&mut falsified).with_context(|| format!("the run has nothing to falsify: {what}"))?;
            let (_, check) = INVARIANTS.into_iter().find(|(name, _)| *name == invariant).context(invariant)?;
            let is_caught = (0..ROOMS).any(|room| !check(&falsified, room).is_empty());
            ensure!(is_caught, "not caught: {what}: {:?}", violations(&falsified));
        }
        let mut falsified = history.clone();
        let (_, revision) = history.files.acknowledged().next().context("no file was changed")?;
        falsified.files.changes.as_mut().context("the files were not read back")?.remove(&revision);
        ensure!(!violations(&falsified).is_empty(), "not caught: a lost change of a file");
        let alarming = cluster.lock().await.panics();
        ensure!(alarming.is_empty(), "{alarming:?}");
        Ok(())
    })
    .await;
}

#[test]
fn a_history_is_the_same_after_writing_and_reading_it() -> Result<()> {
    let mut history = History::new(1, vec!["room".to_owned()]);
    let call = Call::Post { value: "w1-2".parse()?, again: false };
    let outcome = Outcome::Ok { revision: 3, answer: Answer::Done };
    let operation = Operation { actor: 0, session: Some(1), room: 0, invoked: 5, answered: Some(9), call, outcome };
    history.operations.push(operation);
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("history.json");
    history.save(&path)?;
    let text = std::fs::read_to_string(path)?;
    ensure!(text.contains(r#""call":{"post":{"value":"w1-2","again":false}}"#), "{text}");
    ensure!(serde_json::from_str::<History>(&text)? == history);
    Ok(())
}

/// Every promise in `docs/guarantees.md` must have a table row in `docs/design/guarantees.md`, and every row must name
/// existing tests, in the form `file`: `test`.
#[test]
fn every_documented_guarantee_names_existing_tests() -> Result<()> {
    let root = checkout::root();
    let promises = std::fs::read_to_string(root.join("docs/design/guarantees.md"))?;
    let page = std::fs::read_to_string(root.join("docs/guarantees.md"))?;
    for (name, _) in page.lines().filter_map(|line| line.strip_prefix("- **")?.split_once(".**")) {
        ensure!(promises.contains(&format!("\n| {name} | ")), "the promise `{name}` has no row of tests");
    }
    let names_file = |row: &str| row.contains(".rs`") || row.contains(".py`");
    let rows: Vec<&str> = promises.lines().filter(|line| line.starts_with("| ") && names_file(line)).collect();
    ensure!(rows.len() >= 20, "the promises are gone: {} rows", rows.len());
    let tables = promises.split("\n\n").filter(|paragraph| paragraph.contains("| held by |"));
    for row in tables.flat_map(|table| table.lines().skip(2)) {
        ensure!(names_file(row), "a promise names no test: {row}");
    }
    for row in rows {
        let quoted: Vec<&str> = row.split('`').skip(1).step_by(2).collect();
        let mut file: Option<(&str, String)> = None;
        for name in quoted {
            if name.ends_with(".rs") || name.ends_with(".py") {
                let text = std::fs::read_to_string(root.join(name)).with_context(|| name.to_owned())?;
                file = Some((name, text));
            } else if let Some((path, text)) = file.as_ref().filter(|_| is_test_name(name)) {
                let keyword = if path.ends_with(".py") { "def" } else { "fn" };
                ensure!(text.contains(&format!("{keyword} {name}(")), "{path} has no test `{name}`: {row}");
            }
        }
        let names = row.split('`').skip(1).step_by(2).filter(|name| is_test_name(name)).count();
        ensure!(names > 0, "a file without a test: {row}");
    }
    Ok(())
}

/// Returns true for a snake_case name of several words.
fn is_test_name(name: &str) -> bool {
    let is_word = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    name.contains('_') && name.chars().all(is_word)
}
