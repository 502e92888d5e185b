//! Tests the toolkit `dataset`. The scenarios for `database` run with the command line's kit.

use anyhow::ensure;
use conclave_tests::table_server::TableServer;

use super::fixture::with_sdks;
use super::sdk::Sdk;

#[test]
fn datasets_keep_their_types_and_grants_and_are_watched_branched_and_exported() {
    with_sdks(1, async |fixture| {
        let _tables = TableServer::start(&fixture.cluster, &[]).await?;
        let output = Sdk::NewestPython.run(fixture, "meshagent/room_datasets.py", &["--timeout", "60"]).await?;
        ensure!(output.contains("5 passed, 0 failed"), "{output}");
        Ok(())
    });
}
