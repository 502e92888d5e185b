//! Runs the acceptance kit `mcp`, which plays editors through the official Python SDK for MCP.

use std::path::Path;
use std::process::Output;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use conclave_tests::mesh::create_account_key;
use conclave_tests::node::report_skipped;
use futures::future::try_join_all;

use crate::mesh_team::packages::{describe, find_python, isolated_command};
use crate::mesh_team::{DEFAULT_CLAIM_TTL, print_result, with_cluster};

/// Values for the kit's flag `--protocol`: the newest MCP version, and the version that Codex uses.
const PROTOCOLS: [&str; 2] = ["auto", "2025-06-18"];
/// Last output line of the acceptance kit (an external test program) if all its scenarios pass. A skipped scenario does
/// not count as passed.
const ALL_PASSED: &str = "56 passed, 0 failed";
/// Number of lines that the test prints from the end of the external test program's output.
const PRINTED_LINES: usize = 3;

#[tokio::test]
async fn external_mcp_tests_pass_on_three_hosts() {
    let test = "external_mcp_tests_pass_on_three_hosts";
    let kit = checkout::root().join("tests/acceptance/mcp/run.py");
    let python = match find_python() {
        Ok(found) => found,
        Err(lack) => return report_skipped(test, &lack),
    };
    with_cluster(4, DEFAULT_CLAIM_TTL, async |cluster| {
        let keys = [create_account_key(cluster, "first").await, create_account_key(cluster, "second").await];
        let url = format!("{}/mcp", cluster.address());
        let outputs = try_join_all(PROTOCOLS.iter().map(|protocol| run(&python, &kit, &url, &keys, protocol))).await?;
        let mut failures = Vec::new();
        for (protocol, output) in PROTOCOLS.iter().zip(outputs) {
            let text = String::from_utf8_lossy(&output.stdout);
            let lines: Vec<&str> = text.lines().collect();
            for line in &lines[lines.len().saturating_sub(PRINTED_LINES)..] {
                print_result(&format!("acceptance kit mcp, protocol {protocol}: {line}"))?;
            }
            if !output.status.success() || lines.last() != Some(&ALL_PASSED) {
                failures.push(format!("with protocol {protocol} the kit ended with {}", describe(&output)));
            }
        }
        ensure!(failures.is_empty(), "expected `{ALL_PASSED}`\n{}", failures.join("\n"));
        Ok(())
    })
    .await;
}

async fn run(python: &Path, kit: &Path, url: &str, keys: &[String; 2], protocol: &str) -> Result<Output> {
    let mut command = isolated_command(python);
    command.arg(kit).args(["--url", url, "--protocol", protocol]);
    command.arg("--token").arg(&keys[0]).arg("--second-token").arg(&keys[1]);
    command.output().await.context("cannot start the kit")
}
