//! Sends bad tokens, names, requests and packets. Each must be refused in a way that the SDKs survive.

use anyhow::{Context, Result, bail};
use futures::SinkExt;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{Error, Message as Frame};

use super::fixture::{Fixture, ROOM, all_apis, with_cluster};
use super::socket::{Socket, check_error};

#[test]
fn bad_input_is_refused_with_its_reason_and_harms_no_other_request() {
    with_cluster(1, async |fixture| {
        let mut api = all_apis();
        api["sqlite"] = json!({});
        let mut socket = fixture.join_with("ann", api).await?;
        refused_connections(fixture).await?;
        broken_packets(fixture).await?;
        missing_grants(fixture).await?;
        bad_calls(&mut socket).await?;
        bad_messages(&mut socket).await?;
        for _ in 0..200 {
            socket.start("queues", "receive", json!({"name": "idle"})).await?;
        }
        socket.refused("queues", "receive", json!({"name": "idle"}), 1006, "at most 200").await?;
        socket.invoke("queues", "send", json!({"name": "jobs", "message": {}})).await.map(drop)
    });
}

async fn refused_connections(fixture: &Fixture) -> Result<()> {
    let address = fixture.cluster.address();
    let for_room = |room: &str| fixture.sign("ann", json!([{"name": "room", "scope": room}]));
    let without_write = fixture.manage(&["token", "create", "--name", "ann", "--scope", "sync"])?;
    let started = std::time::Instant::now();
    for (room, token, words) in [
        (ROOM, String::new(), "token"),
        (ROOM, "not.a.token".into(), "token"),
        (ROOM, "line%0Abreak".into(), "token"),
        (ROOM, for_room("other")?, "room grant for lab"),
        (ROOM, fixture.sign("ann", json!([]))?, "room grant for lab"),
        (ROOM, fixture.token(&"n".repeat(116), all_apis())?, "115 bytes"),
        (ROOM, for_room("Lab")?, "room grant for lab"),
        ("my%0Aroom", for_room("my\nroom")?, "128 bytes"),
        ("%E9%83%A8/x", for_room("部/x")?, "128 bytes"),
        ("missing", without_write, "room"),
    ] {
        let python = Socket::open(&address, &format!("{room}?token={token}&v=0.31.0"), &[]).await;
        match python.err().with_context(|| format!("accepted: {words}"))?.downcast()? {
            Error::Http(response) => assert_eq!(response.status(), 403, "{words}"),
            other => bail!(other),
        }
        let typescript = Socket::open(&address, &format!("{room}?token={token}"), &[]).await?.end().await?;
        assert!(matches!(&typescript, Some((1000, reason)) if reason.contains(words)), "{words}: {typescript:?}");
        assert!(token.is_empty() || !fixture.cluster.gateway_log().contains(&token), "the log holds a token");
    }
    let log = fixture.cluster.gateway_log();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("MeshAgent connection was refused")).collect();
    assert!(warnings.iter().any(|line| line.contains("WARN") && line.contains("token")), "{log}");
    assert!(warnings.len() as u64 <= 1 + started.elapsed().as_secs(), "{log}");
    Ok(())
}

async fn broken_packets(fixture: &Fixture) -> Result<()> {
    for (frame, code) in [(Frame::text("hello"), 1003), (vec![0; 5].into(), 1002), (vec![1; 20].into(), 1002)] {
        let mut socket = fixture.join("broken").await?;
        socket.stream.send(frame).await?;
        assert_eq!(socket.end().await?.context("no close frame")?.0, code);
    }
    Ok(())
}

async fn missing_grants(fixture: &Fixture) -> Result<()> {
    let switched_off = json!({
        "messaging": {"send": false, "broadcast": false},
        "developer": {"logs": false},
        "queues": {"send": ["other"], "receive": [], "list": false},
        "storage": {"paths": []},
    });
    let input = json!({"name": "jobs", "message": {}, "type": "t", "message_json": "{}", "path": "a"});
    for api in [json!({"admin": {}}), switched_off] {
        let mut socket = fixture.join_with("eve", api).await?;
        for (toolkit, tools) in [
            ("messaging", "send broadcast"),
            ("developer", "log info logs"),
            ("queues", "list open send receive drain close"),
            ("storage", "exists"),
        ] {
            for tool in tools.split(' ') {
                socket.refused(toolkit, tool, input.clone(), 1001, toolkit).await?;
            }
        }
    }
    Ok(())
}

async fn bad_calls(socket: &mut Socket) -> Result<()> {
    let message = |field: &str, value: &str| {
        let mut input = json!({"type": "t", "message_json": "{}"});
        input[field] = value.into();
        input
    };
    for (toolkit, tool, input, words) in [
        ("messaging", "broadcast", message("attachment_base64", "?"), "attachment_base64"),
        ("messaging", "broadcast", message("message_json", "[]"), "message_json"),
        ("messaging", "broadcast", message("type", "participant.enabled"), "only the server"),
        ("messaging", "broadcast", message("type", &"A".repeat(129)), "128"),
        ("messaging", "send", message("type", "t"), "to_participant_id"),
        ("queues", "send", json!({"name": "a/b", "message": {}}), "name must be"),
        ("queues", "send", json!({"name": "jobs"}), "message"),
        ("queues", "open", json!({}), "name"),
        ("queues", "open", Value::Null, "JSON object"),
    ] {
        socket.refused(toolkit, tool, input, 1002, words).await?;
    }
    socket.refused("sqlite", "list_databases", json!({"namespace": ["a/b"]}), 1002, "must not contain").await
}

async fn bad_messages(socket: &mut Socket) -> Result<()> {
    let open = json!({"type": "control", "method": "open"});
    for (header, words) in [
        (json!([]), "JSON object"),
        (json!({"tool": "list"}), "toolkit"),
        (json!({"toolkit": "queues", "tool": "list", "arguments": 1}), "arguments"),
        (json!({"toolkit": "developer", "tool": "logs", "arguments": open}), "tool_call_id"),
    ] {
        check_error(&socket.request("room.invoke_tool", header).await?, 1002, words)?;
    }
    socket.send_chunk("unknown", json!({"type": "control", "method": "close"}), &[]).await?;

    // A stream must not go on as if an oversized item had never been sent.
    let stream = socket.start_stream("developer", "logs", "logs").await?;
    socket.answer(stream).await?;
    let item = socket.send("room.tool_call_request_chunk", json!({"tool_call_id": "logs"}), &vec![0; 8 << 20]).await?;
    check_error(&socket.answer(item).await?.header, 1002, "8388608")?;
    check_error(&socket.next_chunk("logs").await?.0, 1002, "8388608")
}
