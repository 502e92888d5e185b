//! Runs the same programs of steps, waits, children and streams with both libraries, and interrupts them.
//!
//! The folder `waits` has the generator, the model, the judge, and an interpreter in each language.

use anyhow::Result;
use conclave_tests::checkout;
use conclave_tests::scale::small_or_full;
use conclave_workload::dice::choose_and_print_seed;

use super::Stage;
use super::both::Libraries;
use super::program::Program;

#[tokio::test]
async fn random_programs_have_one_outcome_wherever_they_are_interrupted() -> Result<()> {
    let stage = Box::pin(Stage::start(1, 1)).await?;
    let Some(libraries) = Libraries::install(&stage).await? else { return Ok(()) };
    let mut judge = start_judge(&stage, &libraries, "replays", &[small_or_full(9, 42)]).await?;
    while let Some(line) = judge.next_line().await? {
        eprintln!("{line}");
    }
    judge.finish().await.map(drop)
}

#[tokio::test]
async fn each_parent_and_child_commits_once_while_workers_gateways_and_hosts_are_killed() -> Result<()> {
    let stage = Box::pin(Stage::start(3, 4)).await?;
    let Some(libraries) = Libraries::install(&stage).await? else { return Ok(()) };
    let (parents, kills) = small_or_full((40, 3), (1_000, 12));
    let mut judge = start_judge(&stage, &libraries, "families", &[parents, kills]).await?;
    let mut cluster = stage.cluster.lock().await;
    let mut killed = 0;
    while let Some(line) = judge.next_line().await? {
        let Some(room) = line.strip_prefix("kill ") else {
            eprintln!("{line}");
            continue;
        };
        // The room's leader, the gateway, and then both.
        if killed % 3 != 1 {
            let leader = cluster.leader_of(room).await?;
            cluster.kill_host(leader)?;
            cluster.start_host(leader)?;
        }
        if killed % 3 != 0 {
            cluster.restart_gateway()?;
        }
        killed += 1;
    }
    judge.finish().await?;
    assert_eq!(killed, kills);
    assert_eq!(cluster.panics(), Vec::<String>::new());
    Ok(())
}

async fn start_judge(stage: &Stage, libraries: &Libraries, name: &str, sizes: &[u64]) -> Result<Program> {
    let app = libraries.app();
    // Node looks for packages beside a program.
    stage.run(&checkout::root(), &["cp", "-R", "tests/suites/libraries/waits", &app.display().to_string()]).await?;
    let numbers: Vec<String> = [choose_and_print_seed(name)].iter().chain(sizes).map(u64::to_string).collect();
    let script = format!("waits/{name}.py");
    let words = ["env", "PYTHONPATH=site", &libraries.python, &script];
    stage.start_program(&app, &words.into_iter().chain(numbers.iter().map(String::as_str)).collect::<Vec<_>>())
}
