//! Runs clusters whose token file has a byte order mark.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use conclave_cluster::{DataFolder, Origin};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{CLUSTER_TOKEN, binary, free_address};
use conclave_tests::process::{Launch, Process};
use conclave_workload::patience::eventually;

const TOKEN_VARIABLE: &str = "CONCLAVE_CLUSTER_TOKEN_FILE";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_file_with_a_byte_order_mark_works_for_a_cluster_founded_without_the_mark() -> Result<()> {
    within(check_every_role_works(CLUSTER_TOKEN, None)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_founded_with_a_byte_order_mark_in_its_token_works_after_a_change_of_the_token() -> Result<()> {
    within(check_every_role_works(&format!("\u{feff}{CLUSTER_TOKEN}"), Some("the next token of the tests"))).await
}

/// Creates a data folder with `founding_token`. Then gives the marked file to a gateway, to the folder's host, to a
/// joining host and to commands.
async fn check_every_role_works(founding_token: &str, next_token: Option<&str>) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    fs::write(folder.join("token"), format!("\u{feff}{CLUSTER_TOKEN}\r\n"))?;
    let mut environment = vec![(TOKEN_VARIABLE.to_owned(), folder.join("token").display().to_string())];
    if let Some(token) = next_token {
        fs::write(folder.join("next"), token)?;
        environment.push(("CONCLAVE_CLUSTER_NEXT_TOKEN_FILE".to_owned(), folder.join("next").display().to_string()));
    }
    let start = |name: &str, arguments: &[&str]| start(folder, name, arguments, environment.clone());
    let [first, second, gateway] = [free_address()?, free_address()?, free_address()?];
    let data = |name: &str| folder.join(name).display().to_string();
    DataFolder::open(data("first"), &founding_token.parse()?, Origin::founder(vec![first.clone()], &first)?)?;
    let _nodes = [
        start("gateway", &["gateway", "--listen", &gateway, "--hosts", &first])?,
        start("first", &["host", "--listen", &first, "--data", &data("first"), "--shards", "1"])?,
        start("second", &["host", "--listen", &second, "--data", &data("second"), "--join", &first])?,
    ];
    let run = |arguments: &[&str]| {
        let mut command = Command::new(binary()?);
        command.envs(environment.clone()).env("CONCLAVE_GATEWAY_HOSTS", &first);
        let output = command.env("CONCLAVE_ADDRESS", format!("http://{gateway}")).args(arguments).output()?;
        ensure!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    if next_token.is_some() {
        eventually("the switch", || async { run(&["cluster-token", "switch"]) }).await?;
    }
    // The participant's token keeps the line end with which it is printed.
    let token = eventually("a token", || async { run(&["token", "create", "--name", "ada"]) }).await?;
    eventually("the list of rooms", || async { run(&["rooms", "list", "--token", &token]) }).await?;
    eventually("the projects", || async { says(&run(&["projects", "list"])?, &["default"]) }).await?;
    eventually("the second host", || async { says(&run(&["node", "list"])?, &[&second]) }).await
}

fn start(folder: &Path, name: &str, arguments: &[&str], environment: Vec<(String, String)>) -> Result<Process> {
    let mut command = vec![binary()?.display().to_string()];
    command.extend(arguments.iter().map(ToString::to_string));
    let mut process =
        Process::new(name.to_owned(), Launch { command, environment }, folder.join(format!("{name}.log")));
    process.start()?;
    Ok(process)
}
