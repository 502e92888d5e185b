//! Tests that an editor does not notice short outages of the gateway, and gets an error message during long ones.

use anyhow::Result;
use conclave_tests::cluster::{Cluster, binary, free_address};
use conclave_tests::mesh::{NEWEST_PROTOCOL, Window, wait_until_gateway_lists_meshworks};
use rustix::process::Signal;
use serde_json::json;

use crate::mesh_cli::bridge_process::{BridgeProcess, OLD_PROTOCOL, send_signal};
use crate::mesh_cli::relay::Relay;
use crate::mesh_cli::user::{User, assert_contains, start_cluster_with_account_owner, texts};

#[tokio::test]
async fn editor_sees_no_error_when_the_gateway_restarts_or_an_answer_is_lost() -> Result<()> {
    let (mut cluster, owner) = start_cluster_with_account_owner().await?;
    check_wait_survives_gateway_restarts(&mut cluster, &owner).await?;
    check_send_survives_gateway_kill(&mut cluster, &owner).await?;
    call_whose_answer_is_lost_is_repeated(&owner).await?;
    editor_that_starts_without_a_gateway_has_all_tools_and_can_call_them_later(&owner).await?;
    assert_eq!(cluster.panics(), Vec::<String>::new());
    Ok(())
}

async fn check_wait_survives_gateway_restarts(cluster: &mut Cluster, owner: &User) -> Result<()> {
    let mut waits = Vec::new();
    for (mesh, protocol) in [("wait-old", OLD_PROTOCOL), ("wait-new", NEWEST_PROTOCOL)] {
        owner.create_team(mesh).await?;
        let command = owner.mesh(&["serve", &format!("{mesh}/bob"), "--hold", "600"])?;
        let mut bob = BridgeProcess::start(command, protocol).await?;
        let wait = bob.begin_call("wait", json!({})).await?;
        owner.wait_until_bob_is_waiting(mesh).await?;
        waits.push((mesh, bob, wait));
    }
    cluster.restart_gateway()?;
    for (mesh, ..) in &waits {
        owner.wait_until_bob_is_waiting(mesh).await?;
    }
    cluster.restart_gateway_with_binary(&binary()?).await?;
    wait_until_gateway_lists_meshworks(&owner.address, &owner.key).await?;

    for (mesh, mut bob, wait) in waits {
        let alice = Window::of_agent(&owner.address, &owner.key, mesh, "alice");
        alice.call("send", json!({"to": "bob", "text": "after two restarts"})).await?;
        let answer = bob.answer(wait).await?;
        assert_eq!(texts(&answer), ["after two restarts"], "{answer}");
        let progress: Vec<f64> = bob.skipped.iter().filter_map(|sent| sent["params"]["progress"].as_f64()).collect();
        assert!(!progress.is_empty() && progress.is_sorted_by(|earlier, later| earlier < later), "{progress:?}");
        bob.close().await?;
    }
    Ok(())
}

async fn check_send_survives_gateway_kill(cluster: &mut Cluster, owner: &User) -> Result<()> {
    owner.create_team("send").await?;
    let mut bob = BridgeProcess::of_bob(owner, "send", NEWEST_PROTOCOL).await?;
    // Pause the gateway, so that it cannot answer the next call before the test kills it.
    send_signal(cluster.gateway_pid(), Signal::STOP)?;
    let send = bob.begin_call("send", json!({"to": "alice", "text": "once"})).await?;
    // The bridge reads requests in order, and answers a ping itself, without asking the gateway. The answer to this
    // ping thus proves that the bridge has read the `send` call above.
    bob.request("ping", json!({})).await?;
    cluster.restart_gateway()?;
    let sent = bob.answer(send).await?;
    assert_eq!(sent["ok"], true, "{sent}");
    assert_eq!(texts(&bob.call("read", json!({})).await?), ["once"]);
    bob.close().await
}

async fn call_whose_answer_is_lost_is_repeated(owner: &User) -> Result<()> {
    let alice = owner.create_team("lost").await?;
    let relay = Relay::start(&free_address()?, &owner.address).await?;
    let user = User::new(&relay.address, &owner.key)?;
    let mut bob = BridgeProcess::of_bob(&user, "lost", NEWEST_PROTOCOL).await?;

    relay.cut_when_gateway_sends("\"result\"");
    let sent = bob.call("send", json!({"to": "alice", "text": "once"})).await?;
    let requests = relay.take_requests();
    let call_ids: Vec<&str> = requests.lines().filter(|line| line.starts_with("conclave-call:")).collect();
    assert!(call_ids.len() >= 2 && call_ids.iter().all(|id| *id == call_ids[0]), "{call_ids:?}");
    let heard = alice.call("wait", json!({})).await?;
    assert_eq!(texts(&heard), ["once"]);
    assert_eq!(heard["messages"][0]["id"], sent["id"]);

    alice.call("send", json!({"to": "bob", "text": "not lost"})).await?;
    relay.cut_when_gateway_sends("\"result\"");
    assert_eq!(texts(&bob.call("wait", json!({})).await?), ["not lost"]);
    // The `wait` call has a default timeout of 50 s. When the bridge retries the call, it must ask only for the
    // remaining time.
    let requests = relay.take_requests();
    let seconds =
        requests.rsplit_once("\"seconds\":").and_then(|(_, rest)| rest.split('}').next()?.parse::<u64>().ok());
    assert!(seconds.is_some_and(|seconds| seconds < 50), "{seconds:?}");
    bob.close().await
}

async fn editor_that_starts_without_a_gateway_has_all_tools_and_can_call_them_later(owner: &User) -> Result<()> {
    owner.create_team("late").await?;
    let listen = free_address()?;
    let user = User::new(&format!("http://{listen}"), &owner.key)?;
    // `--hold 1` limits the retries of each call to one second, so the MCP bridge soon gives up on the gateway, which
    // is not reachable yet.
    let mut bob = BridgeProcess::start(user.mesh(&["serve", "late/bob", "--hold", "1"])?, OLD_PROTOCOL).await?;
    assert_eq!(bob.handshake["capabilities"]["tools"]["listChanged"], true);
    assert_contains(&bob.handshake["instructions"].to_string(), &["unavailable", "mesh doctor"]);
    let list = bob.request("tools/list", json!({})).await?;
    assert_eq!(list["result"]["tools"].as_array().map(Vec::len), Some(29), "{list}");
    assert_eq!(bob.call("whoami", json!({})).await?["error"], "unavailable");

    let _relay = Relay::start(&listen, &owner.address).await?;
    assert_eq!(bob.call("whoami", json!({})).await?["agent"], "bob");
    bob.next_matching(|message| message["method"] == "notifications/tools/list_changed").await?;
    let list = bob.request("tools/list", json!({})).await?;
    assert_eq!(list["result"]["tools"].as_array().map(Vec::len), Some(29), "{list}");
    bob.close().await
}
