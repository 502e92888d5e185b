//! Tests hosted toolkits, participant streams and secrets, beyond the acceptance kit.

mod commands;
mod native;
mod refusals;
mod streams;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::fixture::{with_cluster, with_sdks};
use super::sdk::Sdk;
use super::socket::{Message, Socket};

#[test]
fn sdk_and_grpc_clients_call_each_others_tools() {
    with_sdks(1, async |fixture| native::call_in_both_directions(fixture).await);
}

#[test]
fn secrets_are_kept_requested_and_authorized_with_oauth() {
    with_sdks(1, async |fixture| {
        let output = Sdk::OldestPython.run(fixture, "meshagent/room_secrets.py", &["--timeout", "60"]).await?;
        assert!(output.contains("11 passed, 0 failed"), "{output}");
        Ok(())
    });
}

#[test]
fn calls_keep_to_grants_identities_and_limits() {
    with_cluster(1, async |fixture| {
        refusals::check_grants(fixture).await.context("grants")?;
        refusals::check_identities(fixture).await.context("identities")?;
        refusals::check_sizes(fixture).await.context("sizes")?;
        refusals::check_silent_tool(fixture).await.context("a silent tool")?;
        streams::check_stopped_reader(fixture).await.context("a stopped reader")?;
        streams::check_participant_streams(fixture).await.context("participant streams")
    });
}

/// Registers a toolkit with the tool `work`, and returns the answer.
async fn register(host: &mut Socket, name: &str, public: bool) -> Result<Value> {
    host.request("room.register_toolkit", json!({"name": name, "public": public, "tools": {"work": {}}})).await
}

async fn respond(host: &mut Socket, call: &Message, content: Value, data: &[u8]) -> Result<()> {
    host.send_with_id(call.id, "room.tool_call_response", content, data).await
}

async fn write_chunk(host: &mut Socket, call: &Message, chunk: Value, data: &[u8]) -> Result<()> {
    let header = json!({"tool_call_id": call.header["tool_call_id"], "chunk": chunk});
    host.send_with_id(call.id, "room.tool_call_response_chunk", header, data).await
}

fn text(text: &str) -> Value {
    json!({"type": "text", "text": text})
}

fn control(method: &str) -> Value {
    json!({"type": "control", "method": method})
}
