//! Checks streams whose reader stops, or one of whose ends leaves.

use anyhow::Result;
use conclave_client::{Session, ToolCall};
use conclave_proto::v1::CallItem;
use serde_json::json;

use super::{control, register, respond, text, write_chunk};
use crate::meshagent::fixture::{Fixture, ROOM_PATH};
use crate::meshagent::socket::{Message, Socket, check_error};

const STREAM_INPUT: &str = "room.tool_call_request_chunk.messaging";

pub async fn check_stopped_reader(fixture: &Fixture) -> Result<()> {
    let mut host = fixture.join("host").await?;
    register(&mut host, "tap", true).await?;
    let session = Session::open(&fixture.client, ROOM_PATH).await?;
    let mut stopped = session.stream_tool(ToolCall::new("tap", "work"), CallItem::default())?;
    let call = host.next("room.tool_call.tap").await?;
    respond(&mut host, &call, control("open"), &[]).await?;
    // Together, the items are four times the credit of a call.
    let items = || (0..32).map(|number| vec![number; 64 << 10]);
    for data in items() {
        write_chunk(&mut host, &call, json!({"type": "binary"}), &data).await?;
    }
    write_chunk(&mut host, &call, control("close"), &[]).await?;

    let other = session.stream_tool(ToolCall::new("tap", "work"), CallItem::default())?;
    let call = host.next("room.tool_call.tap").await?;
    respond(&mut host, &call, text("served"), &[]).await?;
    assert_eq!(other.last().await?.data, "served");

    for data in items() {
        assert!(stopped.next().await?.is_some_and(|item| item.data == data));
    }
    assert_eq!(stopped.next().await?, None);
    Ok(())
}

pub async fn check_participant_streams(fixture: &Fixture) -> Result<()> {
    let mut alice = fixture.join("alice").await?;
    let mut bob = fixture.join("bob").await?;
    let bare = fixture.join_with("bare", json!({})).await?;
    for (to, code) in [("gone", 1003), (&bare.id, 1001)] {
        let id = ask(&mut alice, to).await?;
        check_error(&alice.answer(id).await?.header, code, "")?;
    }

    // The target's last message arrives although it leaves at once.
    let mut carol = fixture.join("carol").await?;
    let call = connect(&mut alice, &mut carol).await?;
    write_chunk(&mut carol, &call, text("bye"), &[]).await?;
    let stream = carol.id.clone();
    drop(carol);
    assert_eq!(alice.next_chunk(&stream).await?.0, text("bye"));
    assert_eq!(alice.next_chunk(&stream).await?.0["status_code"], 1000);

    // The same holds for the caller's last message.
    connect(&mut alice, &mut bob).await?;
    alice.send_chunk(&bob.id, text("bye"), &[]).await?;
    alice.send_chunk(&bob.id, control("close"), &[]).await?;
    drop(alice);
    assert_eq!(bob.next(STREAM_INPUT).await?.header["chunk"], text("bye"));
    assert_eq!(bob.next(STREAM_INPUT).await?.header["chunk"]["method"], "close");

    connect(&mut fixture.join("dave").await?, &mut bob).await?;
    assert_eq!(bob.next(STREAM_INPUT).await?.header["chunk"]["method"], "close");
    Ok(())
}

/// Asks for a stream under a false name. The call's id is the id of the target.
async fn ask(caller: &mut Socket, to: &str) -> Result<u64> {
    let id = caller.start_stream("messaging", "stream", to).await?;
    let first = json!({"to_participant_id": to, "from_participant_id": "boss", "type": "t", "message_json": "{}"});
    caller.send_chunk(to, json!({"type": "json", "json": first}), &[]).await?;
    Ok(id)
}

async fn connect(caller: &mut Socket, target: &mut Socket) -> Result<Message> {
    let id = ask(caller, &target.id).await?;
    let call = target.next("room.tool_call.messaging").await?;
    assert_eq!(target.next(STREAM_INPUT).await?.header["chunk"]["json"]["from_participant_id"], caller.id);
    respond(target, &call, control("open"), &[]).await?;
    assert_eq!(caller.answer(id).await?.header, control("open"));
    let accepted = json!({"kind": "accepted", "stream_id": call.header["tool_call_id"]});
    assert_eq!(caller.next_chunk(&target.id).await?.0["json"], accepted);
    Ok(call)
}
