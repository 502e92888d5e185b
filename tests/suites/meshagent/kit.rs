//! Runs the acceptance kit `meshagent` with all three SDKs.

use anyhow::{Result, ensure};

use super::fixture::{Fixture, with_sdks};
use super::sdk::{Sdk, check_summary};

#[test]
fn kit_passes_on_three_hosts_with_every_supported_sdk() {
    with_sdks(3, async |fixture| {
        let _tables = conclave_tests::table_server::TableServer::start(&fixture.cluster, &[]).await?;
        let results = tokio::join!(
            run(fixture, Sdk::NewestPython, "acceptance/meshagent/run.py", 44),
            run(fixture, Sdk::NewestPython, "meshagent/sqlite_tools.py", 3),
            run(fixture, Sdk::TypeScript, "acceptance/meshagent/run.mjs", 13),
            run(fixture, Sdk::OldestPython, "meshagent/oldest.py", 31),
        );
        let failures: Vec<_> =
            <[_; 4]>::from(results).into_iter().filter_map(|result| Some(result.err()?.to_string())).collect();
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    });
}

async fn run(fixture: &Fixture, sdk: Sdk, script: &str, scenarios: usize) -> Result<()> {
    // Each run has a room of its own, which its first connection creates.
    let room = format!("{sdk:?}-{scenarios}").to_lowercase();
    let output = sdk.run(fixture, script, &["--room", &room, "--timeout", "90"]).await?;
    check_summary(script, &output, scenarios)
}
