//! Runs schemathesis, which generates requests from the OpenAPI document and checks the answers against it.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::CLUSTER_TOKEN;
use conclave_tests::evidence::size;
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::Value;
use tokio::process::Command;

/// Variable that names the folder in which `cargo xtask test` has installed schemathesis.
const PACKAGES: &str = "CONCLAVE_OPENAPI";
/// Variable that sets the numbers of valid and of invalid requests per operation.
const EXAMPLES: &str = "CONCLAVE_OPENAPI_EXAMPLES";

#[test]
fn schemathesis_finds_no_server_error_and_no_answer_outside_the_document() {
    let python = std::env::var_os(PACKAGES).map(|folder| PathBuf::from(folder).join("venv/bin/python3"));
    let Some(python) = python.filter(|python| python.is_file()) else {
        return report_skipped(&test_name(), &anyhow!("schemathesis is not installed; `cargo xtask test` installs it"));
    };
    // The namespace has only loopback, so no generated URL can make the gateway call another machine.
    enclosed(&[Need::Wires], Duration::from_secs(700), || async {
        let (cluster, token) = super::start().await?;
        let _tables = conclave_tests::table_server::TableServer::start(&cluster, &[]).await?;
        let address = cluster.address();
        let flags = [
            "--address",
            &address,
            "--hosts",
            cluster.host_address(0),
            "--cluster-token",
            CLUSTER_TOKEN,
            "--output",
            "json",
        ];
        let created = cluster.run(&[&["keys", "create", "--operator"], &flags[..]].concat())?;
        let created: Value = serde_json::from_str(&created)?;
        let key = created["key"].as_str().context("no key")?;
        let operator = Web::new(&address, key);
        eventually("a gateway that knows the key", || operator.get("/v1/projects")).await?;

        let mut command = Command::new(python);
        command.arg("-B").arg(checkout::root().join("tests/openapi/check.py"));
        let examples = size(EXAMPLES, 4).to_string();
        command.args([&examples, &examples, "1"]);
        command.env_clear().envs([("CONCLAVE_ADDRESS", &*address), ("CONCLAVE_TOKEN", &token), ("OPERATOR_KEY", key)]);
        let output = command.current_dir(cluster.folder()).kill_on_drop(true).output().await?;
        eprintln!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success() && cluster.panics().is_empty(), "{}", cluster.last_lines(20));
        Ok(())
    });
}
