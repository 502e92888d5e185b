//! Tests WebSocket editors against a scripted host: rejections, close codes and the frames that the host receives.

use std::time::{Duration, Instant};

use bytes::Bytes;
use conclave_gateway::GatewayOptions;
use conclave_proto::events::EventBatch;
use conclave_proto::status::{ApiError, to_session_frame_status};
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::server_frame::Body as Said;
use conclave_proto::v1::{
    ClientFrame, DocumentUpdate, ErrorReason, Event, Live, PushUpdateResponse, ServerFrame, Subscribed,
};
use futures::{SinkExt, Stream, StreamExt};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{Error, Message};
use tonic::Status;

use crate::await_with_timeout;
use crate::front::{Front, signed, token};
use crate::scripted::{Call, ScriptedHost};
use crate::subscriptions::welcome;

pub type Editor = WebSocketStream<TcpStream>;

pub const STEP_1: [u8; 4] = [0, 0, 1, 0];
const EMPTY_STEP_2: [u8; 5] = [0, 1, 2, 0, 0];
/// A y-protocols update message in which client 1 inserts "a" into the text `t`.
const TYPED: [u8; 14] = [0, 2, 11, 1, 1, 1, 0, 4, 1, 1, b't', 1, b'a', 0];

pub async fn connect(front: &Front, path: &str) -> Editor {
    let stream = TcpStream::connect(&front.address).await.unwrap();
    let (editor, _) =
        await_with_timeout(tokio_tungstenite::client_async(format!("ws://gateway{path}"), stream)).await.unwrap();
    editor
}

pub async fn say(editor: &mut Editor, bytes: &[u8]) {
    editor.send(Message::Binary(Bytes::copy_from_slice(bytes))).await.unwrap();
}

/// Reads the next y-protocols message.
pub async fn next(editor: &mut Editor) -> Bytes {
    loop {
        match await_with_timeout(editor.next()).await.expect("it stays open").unwrap() {
            Message::Binary(bytes) => return bytes,
            Message::Ping(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Waits for the socket to close and returns the close code.
pub async fn closed(mut editor: impl Stream<Item = Result<Message, Error>> + Unpin) -> u16 {
    loop {
        match await_with_timeout(editor.next()).await.expect("it is said why").unwrap() {
            Message::Close(frame) => return frame.expect("a code").code.into(),
            Message::Binary(_) | Message::Ping(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

async fn answer(call: &mut Call, reply_to: u64, body: Said) {
    call.send(&ServerFrame { reply_to, body: Some(body), ..Default::default() }).await;
}

/// Runs the editor's initial sync, up to the `Live` marker that says the editor has caught up.
pub async fn open(host: &mut ScriptedHost, editor: &mut Editor) -> Call {
    say(editor, &STEP_1).await;
    let mut call = welcome(host).await;
    let frame: ClientFrame = call.read().await;
    let Some(Asked::Subscribe(subscribe)) = frame.body else { panic!("{frame:?}") };
    assert_eq!((subscribe.resource.as_str(), subscribe.create), ("rooms/lab/documents/notes/a", None));
    answer(&mut call, frame.sequence, Said::Subscribed(Subscribed {})).await;
    let live = Said::Live(Live { revision: 3, state_vector: Bytes::from_static(&[0]) });
    call.send(&ServerFrame { subscription: frame.subscription, body: Some(live), ..Default::default() }).await;
    assert_eq!(next(editor).await[..], EMPTY_STEP_2);
    assert_eq!(next(editor).await[..], STEP_1);
    call
}

/// Minimum age that a WebSocket must reach before the gateway closes it.
const MIN_AGE: Duration = Duration::from_millis(100);

async fn fixture() -> (ScriptedHost, Front) {
    let host = ScriptedHost::start().await;
    let options = GatewayOptions {
        first_token_within: Duration::from_millis(50),
        min_socket_age: MIN_AGE,
        ..GatewayOptions::default()
    };
    let front = Front::start(vec![host.address.clone()], options).await;
    (host, front)
}

#[tokio::test]
async fn edit_is_pushed_to_the_host_and_a_rejection_reaches_the_editor() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, &format!("/yjs/lab/notes/a?token={}", token())).await;
    let mut call = open(&mut host, &mut editor).await;
    say(&mut editor, &EMPTY_STEP_2).await;
    say(&mut editor, &TYPED).await;
    let frame: ClientFrame = call.read().await;
    let Some(Asked::PushUpdate(push)) = &frame.body else { panic!("{frame:?}") };
    assert_eq!((push.name.as_str(), &push.update[..]), ("rooms/lab/documents/notes/a", &TYPED[3..]));
    answer(&mut call, frame.sequence, Said::PushUpdate(PushUpdateResponse { revision: 4 })).await;
    say(&mut editor, &TYPED).await;
    let frame: ClientFrame = call.read().await;
    let invalid = ApiError::update_invalid("update", "it ends early");
    answer(&mut call, frame.sequence, Said::Status(to_session_frame_status(&invalid.into()))).await;
    let denied = next(&mut editor).await;
    assert_eq!(denied[..2], [2, 0], "y-protocols' word for no");
    editor.close(None).await.unwrap();
    assert!(await_with_timeout(editor.next()).await.is_some_and(|answer| answer.is_ok_and(|answer| answer.is_close())));
    assert!(call.ended().await, "the session is left in order");
}

#[tokio::test]
async fn large_document_is_sent_to_the_editor_in_small_messages() {
    const PART: usize = 256 << 10;
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, &format!("/yjs/lab/notes/a?token={}", token())).await;
    say(&mut editor, &STEP_1).await;
    let mut call = welcome(&mut host).await;
    let opening: ClientFrame = call.read().await;
    answer(&mut call, opening.sequence, Said::Subscribed(Subscribed {})).await;
    let told = |body| ServerFrame { subscription: opening.subscription, body: Some(body), ..Default::default() };
    // A Yjs update in which client 1 inserts 1 MiB of text.
    let document = [&[1, 1, 1, 0, 4, 1, 1, b't', 0x80, 0x80, 0x40][..], &[b'x'; 1 << 20], &[0]].concat();
    for (part, bytes) in document.chunks(PART).enumerate() {
        let (part, more) = (part as u32, (part + 1) * PART < document.len());
        let update = DocumentUpdate { update: Bytes::copy_from_slice(bytes), part, more, ..Default::default() };
        let event = Event { kind: Some(Kind::DocumentUpdate(update)), ..Default::default() };
        call.send(&told(Said::EventBatch(EventBatch::of(&[event])))).await;
    }
    call.send(&told(Said::Live(Live { revision: 3, state_vector: Bytes::from_static(&[0]) }))).await;
    let mut messages = 0;
    loop {
        let message = next(&mut editor).await;
        if message[..] == EMPTY_STEP_2 {
            break;
        }
        assert!(message[..2] == [0, 2] && message.len() < PART + 16, "{} bytes", message.len());
        messages += 1;
    }
    assert_eq!(messages, 5);
}

#[tokio::test]
async fn bad_token_or_name_closes_the_socket_with_the_matching_code() {
    let (_host, front) = fixture().await;
    let (good, over) = (token(), signed(6, Duration::ZERO));
    let cases = [
        ("/yjs/lab/notes".to_owned(), 4401),
        ("/yjs/lab/notes?token=nonsense".to_owned(), 4401),
        (format!("/yjs/lab/notes?token={over}"), 4401),
        (format!("/yjs/lab?token={good}"), 4400),
        (format!("/yjs/lab/a/%2E%2E/b?token={good}"), 4400),
        (format!("/yjs/lab/a//b?token={good}"), 4400),
        (format!("/yjs/{}/a?token={good}", "r".repeat(300)), 4400),
        ("/hocuspocus/lab".to_owned(), 4408),
    ];
    for (path, code) in cases {
        assert_eq!(closed(&mut connect(&front, &path).await).await, code, "{path}");
    }
}

#[tokio::test]
async fn rejected_editor_gets_the_reason_at_once_and_is_closed_later() {
    let (_host, front) = fixture().await;
    let opened = Instant::now();
    let mut editor = connect(&front, "/yjs/lab/notes?token=nonsense").await;
    let denied = next(&mut editor).await;
    assert_eq!(denied[..2], [2, 0], "{denied:?}");
    assert!(denied.len() > 3, "it says why");
    // Send sync step 1 although the gateway has already rejected the token. A real y-websocket client does the same.
    say(&mut editor, &STEP_1).await;
    assert_eq!(closed(&mut editor).await, 4401);
    assert!(opened.elapsed() >= MIN_AGE, "{:?}", opened.elapsed());
}

#[tokio::test]
async fn malformed_message_closes_the_socket() {
    let (_host, front) = fixture().await;
    let path = format!("/yjs/lab/notes/a?token={}", token());
    let messages = [Message::text("hello"), Message::binary(vec![77]), Message::binary(vec![0, 2, 200, 1])];
    for message in messages {
        let mut editor = connect(&front, &path).await;
        editor.send(message.clone()).await.unwrap();
        assert_eq!(closed(&mut editor).await, 4400, "{message:?}");
    }
}

#[tokio::test]
async fn oversized_message_closes_the_socket_with_4413() {
    let (_host, front) = fixture().await;
    let path = format!("/yjs/lab/notes/a?token={}", token());
    let (mut writing, reading) = connect(&front, &path).await.split();
    let uploading = tokio::spawn(async move { writing.send(Message::binary(vec![0; 33 << 20])).await });
    assert_eq!(closed(reading).await, 4413);
    uploading.abort();
}

#[tokio::test]
async fn large_messages_are_accepted_only_after_a_valid_token() {
    const LARGE: usize = 129 << 10;
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, "/hocuspocus/lab").await;
    say(&mut editor, &named("a", &hocuspocus_v4_token_message("nonsense"))).await;
    say(&mut editor, &vec![0; LARGE]).await;
    assert_eq!(closed(&mut editor).await, 4413);
    let mut editor = connect(&front, "/hocuspocus/lab").await;
    let stateless = [&[5, 0x80, 0x80, 8][..], &[b'x'; 1 << 17]].concat();
    for message in [hocuspocus_v4_token_message(&token()), stateless] {
        editor.feed(Message::binary(named("a", &message))).await.unwrap();
    }
    editor.flush().await.unwrap();
    let mut call = welcome(&mut host).await;
    let _listening: ClientFrame = call.read().await;
    let said: ClientFrame = call.read().await;
    assert!(matches!(said.body, Some(Asked::SendEphemeral(_))), "{said:?}");
}

#[tokio::test]
async fn missing_documents_and_errors_from_the_host_map_to_websocket_close_codes() {
    let (mut host, front) = fixture().await;
    let path = format!("/yjs/lab/notes/a?create=false&token={}", token());
    let mut editor = connect(&front, &path).await;
    say(&mut editor, &STEP_1).await;
    let mut call = welcome(&mut host).await;
    let frame: ClientFrame = call.read().await;
    assert!(matches!(&frame.body, Some(Asked::Subscribe(subscribe)) if subscribe.create == Some(false)), "{frame:?}");
    let missing = ApiError::document_not_found("notes/a");
    answer(&mut call, frame.sequence, Said::Status(to_session_frame_status(&missing.into()))).await;
    assert_eq!(closed(&mut editor).await, 4404);
    let mut editor = connect(&front, &path).await;
    host.call().await.end(ApiError::new(ErrorReason::RoomNotFound, "no such room").into()).await;
    assert_eq!(closed(&mut editor).await, 4404);
    let mut editor = connect(&front, &path).await;
    host.call().await.end(Status::from(ApiError::new(ErrorReason::Internal, "a fault"))).await;
    assert_eq!(closed(&mut editor).await, 1011, "it comes back by itself");
}

#[tokio::test]
async fn editor_socket_stays_open_when_the_host_crashes() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, &format!("/yjs/lab/notes/a?token={}", token())).await;
    let mut call = open(&mut host, &mut editor).await;
    say(&mut editor, &EMPTY_STEP_2).await;
    say(&mut editor, &TYPED).await;
    let sent: ClientFrame = call.read().await;
    call.cut().await;
    let mut call = welcome(&mut host).await;
    let subscribe: ClientFrame = call.read().await;
    assert!(matches!(subscribe.body, Some(Asked::Subscribe(_))), "{subscribe:?}");
    let again: ClientFrame = call.read().await;
    assert_eq!((again.sequence, again.body), (sent.sequence, sent.body), "what was not answered");
}

#[tokio::test]
async fn stopping_gateway_closes_sockets_with_the_restart_code() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, &format!("/yjs/lab/notes/a?token={}", token())).await;
    let _call = open(&mut host, &mut editor).await;
    front.stop.cancel();
    assert_eq!(closed(&mut editor).await, 1012);
}

/// Builds a Hocuspocus message by prefixing `rest` with the document's name.
pub fn named(name: &str, rest: &[u8]) -> Vec<u8> {
    [&[name.len() as u8], name.as_bytes(), rest].concat()
}

/// Builds a token message as versions 2 and 3 of the Hocuspocus client library send it.
pub fn hocuspocus_v2_token_message(token: &str) -> Vec<u8> {
    let length = [(token.len() & 0x7f) as u8 | 0x80, (token.len() >> 7) as u8];
    [&[2, 0], &length[..], token.as_bytes()].concat()
}

/// Builds a token message as version 4 of the Hocuspocus client library sends it, with the library's version at the
/// end.
pub fn hocuspocus_v4_token_message(token: &str) -> Vec<u8> {
    [&hocuspocus_v2_token_message(token)[..], &[5], b"4.8.0"].concat()
}

#[tokio::test]
async fn old_hocuspocus_clients_get_a_permission_denied_message_instead_of_a_close_message() {
    let (mut host, front) = fixture().await;
    for (token, kind) in [(hocuspocus_v2_token_message(&token()), 2), (hocuspocus_v4_token_message(&token()), 7)] {
        let mut editor = connect(&front, "/hocuspocus/lab").await;
        say(&mut editor, &named("a", &token)).await;
        let scope = [&[2, 2, 10], &b"read-write"[..]].concat();
        assert_eq!(next(&mut editor).await[..], named("a", &scope));
        host.call().await.end(ApiError::new(ErrorReason::RoomNotFound, "no such room").into()).await;
        assert_eq!(next(&mut editor).await[..3], named("a", &[kind]));
    }
}

/// Version 2 of the Hocuspocus client library closes a document without telling the server. When it reopens the
/// document on the same socket, the gateway still considers the document open.
#[tokio::test]
async fn reopened_document_resubscribes_with_its_new_state_vector() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, "/hocuspocus/lab").await;
    let token = hocuspocus_v2_token_message(&token());
    let mut calls = Vec::new();
    for step_1 in [&[0, 0, 1, 0][..], &[0, 0, 3, 1, 7, 9]] {
        say(&mut editor, &named("a", &token)).await;
        say(&mut editor, &named("a", step_1)).await;
        let mut call = welcome(&mut host).await;
        let _listening: ClientFrame = call.read().await;
        let opening: ClientFrame = call.read().await;
        let Some(Asked::Subscribe(subscribe)) = opening.body else { panic!("{opening:?}") };
        assert_eq!(subscribe.state_vector[..], step_1[3..]);
        calls.push(call);
    }
    assert!(calls[0].ended().await, "the session before is left in order");
}

#[tokio::test]
async fn hocuspocus_editor_receives_updates_while_the_host_answers_none_of_its_pushes() {
    /// Number of updates that the editor sends. It exceeds what the gateway can take in while the host answers nothing,
    /// counting both the pushes in flight and all buffers.
    const UPDATES: usize = 20_000;
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, "/hocuspocus/lab").await;
    say(&mut editor, &named("a", &hocuspocus_v4_token_message(&token()))).await;
    say(&mut editor, &named("a", &STEP_1)).await;
    let mut call = welcome(&mut host).await;
    let _listening: ClientFrame = call.read().await;
    let opening: ClientFrame = call.read().await;
    let say_live = Said::Live(Live { revision: 3, state_vector: Bytes::from_static(&[0]) });
    let told = |body| ServerFrame { subscription: opening.subscription, body: Some(body), ..Default::default() };
    answer(&mut call, opening.sequence, Said::Subscribed(Subscribed {})).await;
    call.send(&told(say_live)).await;
    let (mut writing, mut reading) = editor.split();
    writing.send(Message::Binary(named("a", &EMPTY_STEP_2).into())).await.unwrap();
    // The editor sends the same update many times. The gateway cannot combine these updates, so it pushes each one
    // separately. The host answers none of the pushes.
    let typing = tokio::spawn(async move {
        for _ in 0..UPDATES {
            writing.send(Message::Binary(named("a", &TYPED).into())).await.unwrap();
        }
        writing
    });
    let _first: ClientFrame = call.read().await;
    let update = DocumentUpdate { document: "a".to_owned(), update: Bytes::from_static(&[7]), ..Default::default() };
    let batch = || EventBatch::of(&[Event { kind: Some(Kind::DocumentUpdate(update.clone())), ..Default::default() }]);
    for _ in 0..200 {
        call.send(&told(Said::EventBatch(batch()))).await;
    }
    let mut heard = 0;
    while heard < 200 {
        let message = await_with_timeout(reading.next()).await.expect("it stays open").unwrap();
        heard += usize::from(message == Message::Binary(named("a", &[0, 2, 1, 7]).into()));
    }
    typing.abort();
}

#[tokio::test]
async fn hocuspocus_documents_on_one_socket_are_authorized_independently() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, "/hocuspocus/lab").await;
    say(&mut editor, &named("notes/a", &hocuspocus_v4_token_message(&token()))).await;
    let scope = [&[2, 2, 10], &b"read-write"[..]].concat();
    assert_eq!(next(&mut editor).await[..], named("notes/a", &scope));
    let bad = format!("{}x", token());
    say(&mut editor, &named("notes/b", &hocuspocus_v4_token_message(&bad))).await;
    let denied = next(&mut editor).await;
    assert_eq!(denied[..10], named("notes/b", &[2, 1]), "and the other goes on");
    let mut call = welcome(&mut host).await;
    say(&mut editor, &named("notes/a", &STEP_1)).await;
    let listening: ClientFrame = call.read().await;
    let opening: ClientFrame = call.read().await;
    assert!(matches!(listening.body, Some(Asked::Subscribe(subscribe)) if subscribe.resource == "rooms/lab/ephemeral"));
    assert!(
        matches!(opening.body, Some(Asked::Subscribe(subscribe)) if subscribe.resource == "rooms/lab/documents/notes/a")
    );
    say(&mut editor, &[9]).await;
    assert_eq!(next(&mut editor).await[..], [10], "a pong of the connection");
    editor.close(None).await.unwrap();
    assert!(call.ended().await);
}
