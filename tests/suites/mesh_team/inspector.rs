//! Lists and calls tools with the command line of the official MCP inspector, over HTTP and through the bridge.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::binary;
use conclave_tests::mesh::{Window, create_account_key};
use conclave_tests::node::report_skipped;
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::mesh_team::packages::{describe, find_inspector, isolated_command};
use crate::mesh_team::{DEFAULT_CLAIM_TTL, with_cluster};

const TOOLS: usize = 29;
/// Values of the MCP inspector's flag `--protocol-era`. `legacy` selects an MCP version that begins with `initialize`.
/// `modern` selects the newest version, which has no `initialize`.
const ERAS: [&str; 2] = ["legacy", "modern"];
/// Exit codes of the inspector.
const SUCCESS: i32 = 0;
const TOOL_ERROR: i32 = 5;

#[derive(Debug, Clone, Copy)]
enum Transport {
    Http,
    /// Standard input and output of `conclave mesh serve`.
    Bridge,
}

#[derive(Clone, Copy)]
struct Inspector<'a> {
    /// Paths of the Node.js executable and of the inspector's main script.
    program: &'a [PathBuf; 2],
    /// Home folder for the MCP inspector and for the local MCP server (the bridge) that it starts.
    home: &'a Path,
    address: &'a str,
    key: &'a str,
    transport: Transport,
    era: &'static str,
}

#[tokio::test]
async fn inspector_lists_and_calls_tools_over_http_and_through_the_bridge() {
    let program = match find_inspector() {
        Ok(program) => program,
        Err(lack) => return report_skipped("inspector_lists_and_calls_tools_over_http_and_through_the_bridge", &lack),
    };
    with_cluster(1, DEFAULT_CLAIM_TTL, async |cluster| {
        let key = create_account_key(cluster, "owner").await;
        let address = cluster.address();
        let home = cluster.folder();
        for transport in [Transport::Http, Transport::Bridge] {
            let inspector = |era| Inspector { program: &program, home, address: &address, key: &key, transport, era };
            try_join_all(ERAS.map(|era| async move {
                inspector(era).check().await.with_context(|| format!("transport {transport:?}, era {era}"))
            }))
            .await?;
        }
        Ok(())
    })
    .await;
}

impl Inspector<'_> {
    async fn check(&self) -> Result<()> {
        // The gateway sees each run of the MCP inspector as a new editor window, and lets only one window at a time act
        // as an agent. The test therefore needs a separate agent for each run that acts as one.
        Window::new(self.address, self.key).create_meshwork(&self.mesh(), &["alice", "bob", "carol"]).await?;

        // `--strict` makes the inspector fail if a tool has a schema that some editors or models refuse.
        let list = self.run("alice", &["--method", "tools/list", "--strict"], SUCCESS).await?;
        let tools = list["tools"].as_array().context("no list of tools")?;
        let names: BTreeSet<&str> = tools.iter().filter_map(|tool| tool["name"].as_str()).collect();
        ensure!(tools.len() == TOOLS && names.len() == TOOLS, "the tools are {names:?}");

        let me = self.call("alice", "whoami", json!({}), SUCCESS).await?;
        ensure!(me["agent"] == "alice" && me["meshwork"] == self.mesh(), "whoami answered {me}");

        let sent = self.call("alice", "send", json!({"to": "bob", "text": "hello"}), SUCCESS).await?;
        let bob = Window::of_agent(self.address, self.key, &self.mesh(), "bob");
        let inbox = bob.call("wait", json!({"seconds": 10})).await?;
        let message = &inbox["messages"][0];
        ensure!(message["id"] == sent["id"] && message["text"] == "hello", "alice sent {sent}, bob received {inbox}");

        let refusal = self.call("carol", "claim_task", json!({"task": "t99"}), TOOL_ERROR).await?;
        ensure!(refusal["error"] == "task_unknown", "claim_task answered {refusal}");
        Ok(())
    }

    fn mesh(&self) -> String {
        format!("{:?}-{}", self.transport, self.era).to_lowercase()
    }

    /// Calls a tool, and returns its answer or its tool error. `tool` is the tool's name without the prefix
    /// `meshcode_`.
    async fn call(&self, agent: &str, tool: &str, arguments: Value, exit_code: i32) -> Result<Value> {
        let tool = format!("meshcode_{tool}");
        let flags = ["--method", "tools/call", "--tool-name", &tool, "--tool-args-json", &arguments.to_string()];
        let result = self.run(agent, &flags, exit_code).await?;
        Ok(serde_json::from_str(result["content"][0]["text"].as_str().context("the result has no text")?)?)
    }

    /// Runs the inspector once, checks its exit code, and returns the JSON-RPC result that it printed.
    async fn run(&self, agent: &str, flags: &[&str], exit_code: i32) -> Result<Value> {
        let Inspector { program: [node, script], home, address, key, transport, era } = *self;
        let mesh = self.mesh();
        let mut command = isolated_command(node);
        // These settings keep the inspector away from the user's files and keychain, and from any OAuth login.
        command.env("HOME", home).env("MCP_INSPECTOR_SECRET_STORE", "memory");
        command.arg(script).arg("--cli");
        match transport {
            Transport::Http => {
                command.arg(format!("{address}/mcp?mesh={mesh}&agent={agent}"));
                command.args(["--", "--transport", "http", "--header", &format!("Authorization: Bearer {key}")]);
            }
            Transport::Bridge => {
                command.arg(binary()?).args(["mesh", "serve", &format!("{mesh}/{agent}"), "--address", address]);
                command.args(["--", "-e", &format!("CONCLAVE_MESH_KEY={key}")]);
            }
        }
        command.args(["--stored-auth-only", "--format", "json", "--protocol-era", era]).args(flags);
        let output = command.output().await.context("cannot start the inspector")?;
        ensure!(output.status.code() == Some(exit_code), "{flags:?} ended with {}", describe(&output));
        let mut printed: Value = serde_json::from_slice(&output.stdout).with_context(|| describe(&output))?;
        Ok(printed["result"].take())
    }
}
