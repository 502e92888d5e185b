//! Tests the bridge (the process between an editor and the gateway) while the gateway is healthy. Covers protocol
//! versions, competing editor windows, cancellation, editors that exit, and bad input.

use anyhow::Result;
use conclave_tests::mesh::NEWEST_PROTOCOL;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::mesh_cli::bridge_process::{BridgeProcess, EDITOR_NAME, OLD_PROTOCOL};
use crate::mesh_cli::user::{User, assert_contains, start_cluster_with_account_owner, texts};

#[tokio::test]
async fn local_mcp_server_relays_every_protocol_version_and_exits_when_its_editor_ends() -> Result<()> {
    let (cluster, owner) = start_cluster_with_account_owner().await?;
    tools_can_be_listed_and_called_with_every_mcp_version(&owner).await?;
    second_bridge_for_an_agent_is_refused_until_it_calls_take_over(&owner).await?;
    for (mesh, protocol) in [("old", OLD_PROTOCOL), ("new", NEWEST_PROTOCOL)] {
        cancelled_wait_is_not_answered_and_takes_no_message(&owner, &format!("cancel-{mesh}"), protocol).await?;
        agent_goes_offline_when_its_editor_exits_during_a_wait(&owner, &format!("close-{mesh}"), protocol).await?;
        killed_bridge_loses_no_message(&owner, &format!("kill-{mesh}"), protocol).await?;
    }
    bad_input_is_answered_and_the_bridge_goes_on(&owner).await?;
    unusable_key_or_meshwork_is_explained_in_the_tool_result(&owner).await?;
    assert_eq!(cluster.panics(), Vec::<String>::new());
    Ok(())
}

async fn tools_can_be_listed_and_called_with_every_mcp_version(owner: &User) -> Result<()> {
    owner.create_team("versions").await?;
    for protocol in ["2024-11-05", "2025-03-26", OLD_PROTOCOL, "2025-11-25", NEWEST_PROTOCOL] {
        let mut bob = BridgeProcess::of_bob(owner, "versions", protocol).await?;
        assert_contains(&bob.handshake.to_string(), &[protocol, "meshcode_wait"]);
        let list = bob.request("tools/list", json!({})).await?;
        assert_eq!(list["result"]["tools"].as_array().map(Vec::len), Some(29), "{protocol}: {list}");
        // Each iteration starts a new bridge (local MCP server) that acts as the agent `bob`. This call succeeds only
        // if the previous bridge released the agent when it closed.
        let status = bob.call("status", json!({})).await?;
        assert_eq!(status["meshwork"], "versions", "{protocol}: {status}");
        let unknown = bob.request("tools/call", json!({"name": "no_such_tool", "arguments": {}})).await?;
        assert_eq!(unknown["error"]["code"], -32602, "{protocol}: {unknown}");
        bob.close().await?;
    }
    Ok(())
}

async fn second_bridge_for_an_agent_is_refused_until_it_calls_take_over(owner: &User) -> Result<()> {
    owner.create_team("windows").await?;
    let mut first = BridgeProcess::of_bob(owner, "windows", NEWEST_PROTOCOL).await?;
    let wait = first.begin_call("wait", json!({})).await?;
    owner.wait_until_bob_is_waiting("windows").await?;

    let mut second = BridgeProcess::of_bob(owner, "windows", OLD_PROTOCOL).await?;
    let refusal = second.call("status", json!({})).await?;
    assert_eq!(refusal["error"], "agent_live_elsewhere", "{refusal}");
    assert_contains(&refusal["elsewhere"]["client"].to_string(), &[&format!("{EDITOR_NAME} on ")]);

    assert_eq!(second.call("take_over", json!({})).await?["ok"], true);
    assert_eq!(first.answer(wait).await?["error"], "agent_live_elsewhere");
    first.close().await?;
    assert_ne!(owner.bob("windows").await?["status"], "offline", "the first bridge freed the second bridge's window");
    second.close().await
}

async fn cancelled_wait_is_not_answered_and_takes_no_message(
    owner: &User,
    mesh: &str,
    protocol: &'static str,
) -> Result<()> {
    let alice = owner.create_team(mesh).await?;
    let mut bob = BridgeProcess::of_bob(owner, mesh, protocol).await?;
    let wait = bob.begin_call("wait", json!({})).await?;
    bob.next_matching(|message| message["params"]["progressToken"] == wait).await?;
    owner.wait_until_bob_is_waiting(mesh).await?;
    assert_eq!(bob.call("recall", json!({})).await?["ok"], true, "a call beside the wait");

    bob.cancel(wait).await?;
    owner.until_bob_stops_waiting(mesh).await?;
    alice.call("send", json!({"to": "bob", "text": "still there?"})).await?;
    assert_eq!(texts(&bob.call("wait", json!({})).await?), ["still there?"]);
    assert!(bob.skipped.iter().all(|message| message["id"] != wait), "{:?}", bob.skipped);
    bob.close().await
}

async fn agent_goes_offline_when_its_editor_exits_during_a_wait(
    owner: &User,
    mesh: &str,
    protocol: &'static str,
) -> Result<()> {
    let alice = owner.create_team(mesh).await?;
    for signal in [None, Some(Signal::TERM), Some(Signal::INT)] {
        let mut bob = BridgeProcess::of_bob(owner, mesh, protocol).await?;
        bob.begin_call("wait", json!({})).await?;
        owner.wait_until_bob_is_waiting(mesh).await?;
        match signal {
            None => bob.close().await?,
            Some(signal) => assert_eq!(bob.end_with_signal(signal).await?, Some(0)),
        }
        assert_eq!(owner.bob(mesh).await?["status"], "offline", "{protocol}, {signal:?}");
    }
    let sent = alice.call("send", json!({"to": "bob", "text": "for later"})).await?;
    assert_eq!(sent["offline"], json!(["bob"]));
    let mut bob = BridgeProcess::of_bob(owner, mesh, protocol).await?;
    assert_eq!(texts(&bob.call("wait", json!({})).await?), ["for later"]);
    bob.close().await
}

/// Checks that no message is lost when the MCP bridge process is killed. A killed bridge cannot release its exclusive
/// lease to act as the agent, so the next bridge must call `take_over`.
async fn killed_bridge_loses_no_message(owner: &User, mesh: &str, protocol: &'static str) -> Result<()> {
    let alice = owner.create_team(mesh).await?;
    let mut bob = BridgeProcess::of_bob(owner, mesh, protocol).await?;
    bob.begin_call("wait", json!({})).await?;
    owner.wait_until_bob_is_waiting(mesh).await?;
    alice.call("send", json!({"to": "bob", "text": "before"})).await?;
    assert_eq!(bob.end_with_signal(Signal::KILL).await?, None);
    alice.call("send", json!({"to": "bob", "text": "after"})).await?;

    let mut bob = BridgeProcess::of_bob(owner, mesh, protocol).await?;
    assert_eq!(bob.call("wait", json!({})).await?["error"], "agent_live_elsewhere");
    assert_eq!(bob.call("take_over", json!({})).await?["ok"], true);
    assert_eq!(texts(&bob.call("wait", json!({})).await?), ["before", "after"]);
    bob.close().await
}

async fn bad_input_is_answered_and_the_bridge_goes_on(owner: &User) -> Result<()> {
    owner.create_team("input").await?;
    let mut bob = BridgeProcess::of_bob(owner, "input", "2025-03-26").await?;
    let long_line = "x".repeat(5 << 20);
    for (line, code) in [("{not json", -32700), ("[]", -32600), ("7", -32600), (long_line.as_str(), -32600)] {
        bob.write_line(line).await?;
        assert_eq!(bob.response(Value::Null).await?["error"]["code"], code, "{line:.20}");
    }
    let too_long = bob.call("send", json!({"to": "alice", "text": "x".repeat(1 << 20)})).await?;
    assert_eq!(too_long["error"], "message_too_long");

    let batch = ["ping", "tools/list"].map(|method| json!({"jsonrpc": "2.0", "id": method, "method": method}));
    bob.write_line(&json!(batch).to_string()).await?;
    let answers = bob.next_matching(Value::is_array).await?;
    assert_eq!(answers[0], json!({"jsonrpc": "2.0", "id": "ping", "result": {}}));
    assert_contains(&answers[1].to_string(), &["meshcode_send"]);
    bob.close().await
}

async fn unusable_key_or_meshwork_is_explained_in_the_tool_result(owner: &User) -> Result<()> {
    let cases = [
        ("", "unauthorized", "CONCLAVE_MESH_KEY"),
        ("mc_wrong", "unauthorized", "wrong, expired or revoked"),
        (owner.key.as_str(), "forbidden", "mesh projects"),
    ];
    for (key, code, remedy) in cases {
        for protocol in [OLD_PROTOCOL, NEWEST_PROTOCOL] {
            let user = User::new(&owner.address, key)?;
            let mut bob = BridgeProcess::of_bob(&user, "no-such-meshwork", protocol).await?;
            assert_contains(&bob.request("tools/list", json!({})).await?.to_string(), &["meshcode_whoami"]);
            let refusal = bob.call("whoami", json!({})).await?;
            assert_eq!(refusal["error"], code, "{refusal}");
            assert_contains(&refusal["message"].to_string(), &[remedy]);
            assert!(key.is_empty() || !refusal.to_string().contains(key), "the answer shows the key");
            bob.close().await?;
        }
    }
    Ok(())
}
