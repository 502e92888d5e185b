//! Runs the acceptance kit `meshagent` with all three SDKs.

use std::io::Write;

use anyhow::{Result, ensure};

use super::fixture::{Fixture, with_sdks};
use super::sdk::Sdk;

/// The groups of the kit that need no files, tables or REST.
const GROUPS: &str = "connect,messaging,toolkits,queues,developer,grants,secrets";
/// Words from the titles of the scenarios of the group `sync`, except the one that uploads a schema file.
const SYNC_SCENARIOS: &str = "a document o,converge,a missing document";

#[test]
fn kit_passes_on_three_hosts_with_every_supported_sdk() {
    with_sdks(3, async |fixture| {
        let results = tokio::join!(
            run(fixture, Sdk::NewestPython, "acceptance/meshagent/run.py", 27),
            run(fixture, Sdk::TypeScript, "acceptance/meshagent/run.mjs", 9),
            run(fixture, Sdk::OldestPython, "meshagent/oldest.py", 23),
        );
        let failures: Vec<_> =
            <[_; 3]>::from(results).into_iter().filter_map(|result| Some(result.err()?.to_string())).collect();
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    });
}

async fn run(fixture: &Fixture, sdk: Sdk, script: &str, scenarios: usize) -> Result<()> {
    // Each SDK has a room of its own, which its first connection creates.
    let room = format!("{sdk:?}").to_lowercase();
    let only = format!("{GROUPS},{SYNC_SCENARIOS}");
    let output = sdk.run(fixture, script, &["--room", &room, "--only", &only, "--timeout", "40"]).await?;
    let expected = format!("{scenarios} passed, 0 failed");
    ensure!(output.lines().last() == Some(&expected), "{script} must end with `{expected}`:\n{output}");
    // Writing directly bypasses the capture of a passing test's output.
    Ok(writeln!(std::io::stderr(), "acceptance kit meshagent, {sdk:?}: {expected}")?)
}
