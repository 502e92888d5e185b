//! Starts the MCP bridge (`conclave mesh serve`) and speaks MCP to it over standard input and output, as an editor
//! does.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_tests::mesh::NEWEST_PROTOCOL;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::mesh_cli::user::{User, WITHIN};

pub const OLD_PROTOCOL: &str = "2025-06-18";
pub const EDITOR_NAME: &str = "test-editor";

/// A running bridge: the local MCP server that relays an editor's calls to a gateway. Dropping it kills the process.
pub struct BridgeProcess {
    child: Child,
    input: Option<ChildStdin>,
    output: Lines<BufReader<ChildStdout>>,
    protocol: &'static str,
    last_id: u64,
    /// The result of `initialize` or `server/discover`.
    pub handshake: Value,
    /// Messages that were read while the test waited for another message.
    pub skipped: Vec<Value>,
}

impl BridgeProcess {
    /// Starts a bridge (the process that relays an editor's MCP calls to the gateway) for the agent `bob`.
    pub async fn of_bob(user: &User, mesh: &str, protocol: &'static str) -> Result<BridgeProcess> {
        BridgeProcess::start(user.mesh(&["serve", &format!("{mesh}/bob")])?, protocol).await
    }

    /// Starts the command, and performs the handshake of the MCP version `protocol`.
    pub async fn start(mut command: Command, protocol: &'static str) -> Result<BridgeProcess> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let input = child.stdin.take();
        let output = BufReader::new(child.stdout.take().context("no standard output")?).lines();
        let mut bridge =
            BridgeProcess { child, input, output, protocol, last_id: 0, handshake: Value::Null, skipped: Vec::new() };
        let mut response = if protocol == NEWEST_PROTOCOL {
            bridge.request("server/discover", json!({})).await?
        } else {
            let params = json!({"protocolVersion": protocol, "capabilities": {}, "clientInfo": editor()});
            let response = bridge.request("initialize", params).await?;
            bridge.write_line(r#"{"jsonrpc": "2.0", "method": "notifications/initialized"}"#).await?;
            response
        };
        ensure!(response["result"].is_object(), "the handshake of {protocol} failed: {response}");
        bridge.handshake = response["result"].take();
        Ok(bridge)
    }

    pub async fn request(&mut self, method: &str, params: Value) -> Result<Value> {
        let id = self.begin_request(method, params).await?;
        self.response(id.into()).await
    }

    /// Calls a tool, and returns its answer or its tool error. `tool` is the tool's name without the prefix
    /// `meshcode_`.
    pub async fn call(&mut self, tool: &str, arguments: Value) -> Result<Value> {
        let id = self.begin_call(tool, arguments).await?;
        self.answer(id).await
    }

    /// Sends a tool call that requests MCP progress notifications, and returns the call's id.
    pub async fn begin_call(&mut self, tool: &str, arguments: Value) -> Result<u64> {
        let meta = json!({"progressToken": self.last_id + 1});
        let params = json!({"name": format!("meshcode_{tool}"), "arguments": arguments, "_meta": meta});
        self.begin_request("tools/call", params).await
    }

    /// Waits for the response to the tool call `id`, and returns its JSON content: the tool's result or the tool's
    /// error.
    pub async fn answer(&mut self, id: u64) -> Result<Value> {
        let response = self.response(id.into()).await?;
        let text = response["result"]["content"][0]["text"].as_str();
        Ok(serde_json::from_str(text.with_context(|| format!("not the result of a tool: {response}"))?)?)
    }

    /// Waits for the response with this id.
    pub async fn response(&mut self, id: Value) -> Result<Value> {
        self.next_matching(|message| message.get("id") == Some(&id)).await
    }

    pub async fn cancel(&mut self, id: u64) -> Result<()> {
        let message = json!({"jsonrpc": "2.0", "method": "notifications/cancelled", "params": {"requestId": id}});
        self.write_line(&message.to_string()).await
    }

    /// Returns the first message for which `is_wanted` holds. Searches the messages that earlier calls skipped, and
    /// then reads new ones.
    pub async fn next_matching(&mut self, is_wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        loop {
            if let Some(index) = self.skipped.iter().position(&is_wanted) {
                return Ok(self.skipped.remove(index));
            }
            let line = timeout(WITHIN, self.output.next_line()).await;
            let line = line.with_context(|| format!("the bridge is silent after {:?}", self.skipped))??;
            let line = line.context("the bridge has closed its output")?;
            self.skipped.push(serde_json::from_str(&line).with_context(|| format!("not JSON: {line}"))?);
        }
    }

    pub async fn write_line(&mut self, line: &str) -> Result<()> {
        let input = self.input.as_mut().context("the input is closed")?;
        Ok(input.write_all(format!("{line}\n").as_bytes()).await?)
    }

    /// Closes the bridge's standard input, as an editor does when it quits. Then waits until the bridge has exited
    /// successfully.
    pub async fn close(mut self) -> Result<()> {
        self.input = None;
        let status = timeout(WITHIN, self.child.wait()).await.context("the bridge does not end")??;
        ensure!(status.success(), "the bridge ended with {status}");
        Ok(())
    }

    /// Sends a signal to the bridge without closing its standard input. Returns the exit code, or `None` if the signal
    /// killed the process.
    pub async fn end_with_signal(mut self, signal: Signal) -> Result<Option<i32>> {
        send_signal(self.child.id(), signal)?;
        Ok(timeout(WITHIN, self.child.wait()).await.context("the bridge does not end")??.code())
    }

    async fn begin_request(&mut self, method: &str, mut params: Value) -> Result<u64> {
        if self.protocol == NEWEST_PROTOCOL {
            params["_meta"]["io.modelcontextprotocol/protocolVersion"] = NEWEST_PROTOCOL.into();
            params["_meta"]["io.modelcontextprotocol/clientCapabilities"] = json!({});
            params["_meta"]["io.modelcontextprotocol/clientInfo"] = editor();
        }
        self.last_id += 1;
        let message = json!({"jsonrpc": "2.0", "id": self.last_id, "method": method, "params": params});
        self.write_line(&message.to_string()).await?;
        Ok(self.last_id)
    }
}

pub fn send_signal(pid: Option<u32>, signal: Signal) -> Result<()> {
    let pid = pid.and_then(|pid| Pid::from_raw(pid.try_into().ok()?)).context("the process does not run")?;
    Ok(kill_process(pid, signal)?)
}

fn editor() -> Value {
    json!({"name": EDITOR_NAME, "version": "1"})
}
