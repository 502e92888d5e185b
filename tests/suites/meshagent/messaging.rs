//! Checks messages, presence and logs between MeshAgent's clients and gRPC clients.

use anyhow::{Context, Result};
use conclave_client::{Session, Subscription, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{AttachParticipantRequest, Event, NewMessage, SendEphemeralRequest, Subscribe};
use serde_json::{Value, json};

use super::fixture::{Fixture, ROOM_PATH, with_cluster};
use super::socket::Socket;

#[test]
fn messages_presence_and_logs_reach_the_right_participants() {
    with_cluster(1, async |fixture| {
        let mut ann = fixture.join("Änn 李").await?;
        assert_eq!(enable(&mut ann).await?, json!([]));
        sender_is_announced_before_its_message(fixture, &mut ann).await?;
        native_participant_talks_but_cannot_pose_as_another(fixture, &mut ann).await?;
        logs_reach_only_their_watchers(fixture, &mut ann).await?;
        let mut blind = fixture.join_with("blind", json!({"messaging": {"list": false}})).await?;
        assert_eq!(enable(&mut blind).await?, json!([]));
        Ok(())
    });
}

/// Enables messaging, and returns the other participants.
pub async fn enable(socket: &mut Socket) -> Result<Value> {
    socket.invoke("messaging", "enable", json!({})).await?;
    assert!(!socket.skipped.is_empty(), "the list must precede the answer");
    Ok(next(socket, "messaging.enabled").await?["message"]["participants"].take())
}

/// Returns the next push, which must have the type `kind`.
async fn next(socket: &mut Socket, kind: &str) -> Result<Value> {
    let header = socket.next("messaging.send").await.with_context(|| kind.to_owned())?.header;
    assert_eq!(header["type"], kind, "{header}");
    Ok(header)
}

async fn next_event(inbox: &mut Subscription) -> Result<Event> {
    loop {
        if let UpdateKind::Events(batch) = inbox.next().await.context("no message")??.kind {
            return Ok(batch.events()?.remove(0));
        }
    }
}

fn chat(to: &str) -> Value {
    json!({"to_participant_id": to, "type": "chat", "message_json": r#"{"n": 1}"#})
}

async fn sender_is_announced_before_its_message(fixture: &Fixture, ann: &mut Socket) -> Result<()> {
    let mut bob = fixture.join("bob").await?;
    bob.send("set_attributes", json!({"name": "Änn 李", "level": 3}), &[]).await?;
    bob.start("messaging", "enable", json!({})).await?;
    bob.invoke("messaging", "send", chat(&ann.id)).await?;
    let expected = json!({"id": bob.id, "role": "user", "attributes": {"name": "bob", "level": 3}});
    assert_eq!(next(ann, "participant.enabled").await?["message"], expected);
    assert_eq!(next(ann, "chat").await?["from_participant_id"], bob.id);
    assert!(bob.next("room.status").await?.header.to_string().contains("was not set"));

    bob.send("set_attributes", json!({"level": null}), &[]).await?;
    assert_eq!(next(ann, "participant.attributes").await?["message"], json!({"attributes": {"level": null}}));
    bob.invoke("messaging", "disable", json!({})).await?;
    assert_eq!(next(ann, "participant.disabled").await?["message"], json!({"id": bob.id}));
    Ok(())
}

async fn native_participant_talks_but_cannot_pose_as_another(fixture: &Fixture, ann: &mut Socket) -> Result<()> {
    let session = Session::open(&fixture.client, ROOM_PATH).await?;
    session.attach_participant(AttachParticipantRequest { parent: ROOM_PATH.into(), ..Default::default() }).await?;
    let mut inbox =
        session.subscribe(Subscribe { resource: format!("{ROOM_PATH}/ephemeral"), ..Default::default() }).await?;
    assert_eq!(next(ann, "participant.enabled").await?["message"]["id"], "native");
    ann.invoke("messaging", "send", chat("native")).await?;
    let event = next_event(&mut inbox).await?;
    assert_eq!(event.participant, "Änn 李");
    assert!(matches!(event.kind, Some(Kind::Message(message)) if message.body == r#"{"n": 1}"#));

    for kind in ["participant.disabled", "chat"] {
        let headers = [("meshagent-from".into(), "bob#1".into())].into();
        let message =
            Some(NewMessage { r#type: kind.into(), body: r#"{"n":2}"#.into(), headers, ..Default::default() });
        session
            .send_ephemeral(SendEphemeralRequest { parent: ROOM_PATH.into(), message, to: vec![ann.id.clone()] })
            .await?;
    }
    assert_eq!(next(ann, "chat").await?, json!({"from_participant_id": "native", "type": "chat", "message": {"n": 2}}));
    session.close().await;
    next(ann, "participant.disabled").await.map(drop)
}

async fn logs_reach_only_their_watchers(fixture: &Fixture, ann: &mut Socket) -> Result<()> {
    let session = Session::open(&fixture.client, ROOM_PATH).await?;
    let mut broadcasts =
        session.subscribe(Subscribe { resource: format!("{ROOM_PATH}/ephemeral"), ..Default::default() }).await?;
    ann.invoke("developer", "info", json!({"message": "unwatched"})).await?;
    let request = ann.start_stream("developer", "logs", "watch").await?;
    assert_eq!(ann.answer(request).await?.header["method"], "open");
    ann.invoke("developer", "warning", json!({"message": "hot", "extra": null})).await?;
    let (chunk, data) = ann.next_chunk("watch").await?;
    assert_eq!(chunk, json!({"type": "binary", "headers": {"type": "warning"}}));
    assert_eq!(serde_json::from_slice::<Value>(&data)?, json!({"message": "hot", "extra": {}}));
    ann.invoke("messaging", "send", chat(&ann.id)).await?;
    next(ann, "chat").await?;
    ann.send_chunk("watch", json!({"type": "control", "method": "close"}), &[]).await?;
    assert_eq!(ann.next_chunk("watch").await?.0["method"], "close");

    ann.invoke("messaging", "broadcast", json!({"type": "news", "message_json": "{}"})).await?;
    let first = next_event(&mut broadcasts).await?;
    assert!(matches!(first.kind, Some(Kind::Message(message)) if message.r#type == "news"), "a log was broadcast");
    Ok(())
}
