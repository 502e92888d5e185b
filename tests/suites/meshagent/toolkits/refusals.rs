//! Checks missing grants, claimed identities, large values and tools that never answer.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::{Client, Session, ToolCall};
use conclave_proto::v1::{CallItem, ErrorReason, GetSecretRequest};
use serde_json::{Value, json};

use super::{control, register, respond, text};
use crate::meshagent::fixture::{Fixture, ROOM, ROOM_PATH, all_apis};
use crate::meshagent::socket::{Socket, check_error};

async fn listed(socket: &mut Socket, filter: Value) -> Result<Vec<String>> {
    let answer = socket.request("room.list_toolkits", filter).await?;
    Ok(answer["json"]["tools"].as_object().with_context(|| answer.to_string())?.keys().cloned().collect())
}

pub async fn check_grants(fixture: &Fixture) -> Result<()> {
    let mut host = fixture.join("host").await?;
    for (name, public) in [("Tea Pot/茶", true), ("other", true), ("own", false)] {
        assert_eq!(register(&mut host, name, public).await?["type"], "json");
    }
    for name in ["queues", "conclave.participant"] {
        check_error(&register(&mut host, name, true).await?, 1002, "reserved")?;
    }
    check_error(&register(&mut host, "", true).await?, 1002, "name")?;
    host.refused("conclave.participant", "stream", json!({}), 1002, "reserved").await?;
    host.refused("own", "work", json!({}), 1003, "").await?;
    host.refused("other", "missing", json!({}), 1003, "").await?;
    assert_eq!(
        listed(&mut host, json!({"participant_name": "host"})).await?,
        ["Tea Pot/茶", "other", "own", "storage"]
    );

    let mut bare = fixture.join_with("bare", json!({})).await?;
    check_error(&register(&mut bare, "mine", false).await?, 1001, "agents")?;
    check_error(&bare.request("room.list_toolkits", json!({})).await?, 1001, "agents")?;
    for (toolkit, tool) in [("other", "work"), ("messaging", "stream"), ("secrets", "list_secrets")] {
        bare.refused(toolkit, tool, json!({}), 1001, "does not grant").await?;
    }

    let waiting = host.send("room.list_toolkits", json!({"participant_name": "narrow", "timeout": 30}), &[]).await?;
    let agents = json!({"allowed_toolkits": ["Tea Pot/茶"], "register_public_toolkit": false});
    let mut narrow = fixture.join_with("narrow", json!({"agents": agents})).await?;
    assert_eq!(listed(&mut narrow, json!({})).await?, ["Tea Pot/茶"]);
    narrow.refused("other", "work", json!({}), 1001, "allowed_toolkits").await?;
    check_error(&register(&mut narrow, "mine", true).await?, 1001, "register_public_toolkit")?;
    register(&mut narrow, "mine", false).await?;
    assert_eq!(host.answer(waiting).await?.header["json"]["tools"]["mine"]["participant_id"], narrow.id);

    // Agents name their user, also in the call of a public toolkit.
    narrow
        .send("room.invoke_tool", json!({"toolkit": "Tea Pot/茶", "tool": "work", "participant_id": bare.id}), &[])
        .await?;
    assert_eq!(host.next("room.tool_call.Tea Pot/茶").await?.header["caller_id"], narrow.id);
    Ok(())
}

pub async fn check_identities(fixture: &Fixture) -> Result<()> {
    let mut host = fixture.join("host").await?;
    let mut eve = fixture.join("eve").await?;
    let registration = register(&mut host, "bank", true).await?;
    assert_eq!(register(&mut eve, "bank", true).await?["type"], "error");
    eve.request("room.unregister_toolkit", registration["json"].clone()).await?;

    let id =
        eve.send("room.invoke_tool", json!({"toolkit": "bank", "tool": "work", "caller_id": host.id}), &[]).await?;
    let call = host.next("room.tool_call.bank").await?;
    assert_eq!(call.header["caller_id"], eve.id);
    respond(&mut eve, &call, text("forged"), &[]).await?;
    listed(&mut eve, json!({})).await?;
    let error = json!({"type": "error", "text": "no funds", "code": 4711});
    respond(&mut host, &call, error.clone(), &[]).await?;
    assert_eq!(eve.answer(id).await?.header, error);

    let for_participant = |id: &str| json!({"toolkit": "bank", "tool": "work", "on_behalf_of_id": id});
    check_error(&eve.request("room.invoke_tool", for_participant(&host.id)).await?, 1001, "on_behalf_of_id")?;
    let for_herself = for_participant(&eve.id);
    eve.send("room.invoke_tool", for_herself, &[]).await?;
    assert_eq!(host.next("room.tool_call.bank").await?.header["on_behalf_of_id"], eve.id);

    // The grant `secrets` does not open another participant's secrets over gRPC.
    let client = Client::connect(&fixture.cluster.address(), &fixture.token("eve", all_apis())?).await?;
    let read = client.get_secret(GetSecretRequest { name: format!("{ROOM_PATH}/secrets/meshagent/host//key") }).await;
    assert_eq!(read.unwrap_err().reason, Some(ErrorReason::ScopeMissing));

    let session = Session::open(&client, ROOM_PATH).await?;
    let call = ToolCall { metadata: for_participant(&host.id).to_string().into(), ..ToolCall::new("bank", "work") };
    let refusal = session.call_tool(call, CallItem::default()).await.unwrap_err();
    assert!(refusal.message.contains("on_behalf_of_id"), "{refusal}");
    Ok(())
}

pub async fn check_sizes(fixture: &Fixture) -> Result<()> {
    let mut host = fixture.join("host").await?;
    let mut bob = fixture.join("bob").await?;
    let wordy = json!({"name": "large", "description": "x".repeat(600_000)});
    check_error(&host.request("room.register_toolkit", wordy).await?, 1002, "524288")?;
    register(&mut host, "large", true).await?;
    let binary = json!({"type": "binary", "headers": {}});
    let invoke = |arguments: &Value| json!({"toolkit": "large", "tool": "work", "arguments": arguments});

    // This is more than one gRPC message holds.
    let large = b"1234567".repeat(800_000);
    let id = bob.send("room.invoke_tool", invoke(&binary), &large).await?;
    let call = host.next("room.tool_call.large").await?;
    respond(&mut host, &call, binary.clone(), &call.data).await?;
    assert!(bob.answer(id).await?.data == large);

    let long_headers = json!({"type": "binary", "headers": {"a": "x".repeat(70_000)}});
    for (content, data, limit) in [(binary, vec![0; 9 << 20], "8388608"), (long_headers.clone(), Vec::new(), "65536")] {
        let id = bob.send("room.invoke_tool", invoke(&content), &data).await?;
        check_error(&bob.answer(id).await?.header, 1002, limit)?;
        let id = bob.start("large", "work", json!({})).await?;
        let call = host.next("room.tool_call.large").await?;
        respond(&mut host, &call, content, &data).await?;
        let answer = bob.answer(id).await?.header;
        assert!(answer["type"] == "error" && answer.to_string().contains(limit), "{answer}");
    }

    let id = bob.start_stream("large", "work", "s").await?;
    host.next("room.tool_call.large").await?;
    bob.send_chunk("s", long_headers, &[]).await?;
    check_error(&bob.answer(id).await?.header, 1002, "65536")?;
    assert_eq!(host.next("room.tool_call_request_chunk.large").await?.header["chunk"]["status_code"], 1007);
    Ok(())
}

pub async fn check_silent_tool(fixture: &Fixture) -> Result<()> {
    let gateway = fixture.cluster.start_extra_gateway_with_flags(&["--meshagent-tool-timeout=1s".into()])?;
    fixture.wait_for_gateway(&gateway.address).await?;
    let mut host = fixture.join("host").await?;
    register(&mut host, "silent", true).await?;
    let mut patient = fixture.join("patient").await?;
    let waiting = patient.start("silent", "work", json!({})).await?;
    host.next("room.tool_call.silent").await?;
    let streaming = patient.start_stream("silent", "work", "s").await?;
    let call = host.next("room.tool_call.silent").await?;
    respond(&mut host, &call, control("open"), &[]).await?;
    assert_eq!(patient.answer(streaming).await?.header, control("open"));

    let mut hasty = Socket::join(&gateway.address, ROOM, &fixture.token("hasty", all_apis())?).await?;
    hasty.refused("silent", "work", json!({}), 1009, "meshagent_tool_timeout").await?;
    let session = Session::open(&fixture.client, ROOM_PATH).await?;
    let call = ToolCall { timeout: Some(Duration::from_millis(100)), ..ToolCall::new("silent", "work") };
    assert_eq!(session.call_tool(call, CallItem::default()).await.unwrap_err().reason, Some(ErrorReason::CallTimeout));

    drop(host);
    check_error(&patient.answer(waiting).await?.header, 1008, "")?;
    check_error(&patient.next_chunk("s").await?.0, 1008, "")?;
    assert_eq!(patient.next_chunk("s").await?.0["status_code"], 1007);
    Ok(())
}
