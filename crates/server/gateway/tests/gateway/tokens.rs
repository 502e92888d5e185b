//! Tests that sessions, server streams and editors' documents are closed when their token expires.

use std::time::{Duration, SystemTime};

use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role, TokenKey, mint};
use conclave_gateway::{GatewayOptions, RESUME_TOKEN_TRAILER};
use conclave_proto::status::reason_of;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::messaging_service_client::MessagingServiceClient;
use conclave_proto::v1::session_service_client::SessionServiceClient;
use conclave_proto::v1::{ClientFrame, ErrorReason, FollowMessagesRequest};
use conclave_types::Timestamp;
use tokio_stream::StreamExt;
use tonic::{Code, Request};

use crate::front::{Front, signed, token};
use crate::scripted::{Call, ScriptedHost};
use crate::subscriptions::welcome;
use crate::websockets::{self, Editor, STEP_1, closed, connect, named, open, say};
use crate::{await_with_timeout, end, hello, next};

/// Returns a token that expires in two to three seconds. Its lifetime is twelve seconds, but `signed` sets the issue
/// time ten seconds in the past, and the expiry is rounded up to a whole second.
fn short() -> String {
    signed(6, Duration::from_secs(12))
}

/// Returns a token that expires one second later than the token that `short` returns.
fn longer() -> String {
    signed(6, Duration::from_secs(13))
}

/// Returns a token of another participant that is valid for an hour.
fn token_of_another_participant() -> String {
    let key = TokenKey { kid: "first".to_owned(), project: "demo".parse().unwrap(), secret: [6; 32].into() };
    let (participant, rooms, rights) = ("bob".parse().unwrap(), AccessibleRooms::All, Rights::admin());
    let spec = NewTokenContents { participant, role: Role::User, rooms, rights, lifetime: Duration::from_secs(3_600) };
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    mint(&key, &spec, Timestamp(now.as_millis() as u64))
}

fn request_with_bearer_token<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    request
}

async fn fixture() -> (ScriptedHost, Front) {
    let host = ScriptedHost::start().await;
    let options = GatewayOptions { min_socket_age: Duration::ZERO, ..GatewayOptions::default() };
    let front = Front::start(vec![host.address.clone()], options).await;
    (host, front)
}

#[tokio::test]
async fn token_expiry_ends_a_session_and_returns_a_resume_token() {
    let (mut host, front) = fixture().await;
    let frames = tokio_stream::once(hello()).chain(tokio_stream::pending());
    let mut service = SessionServiceClient::new(front.channel().await);
    let mut stream =
        await_with_timeout(service.connect(request_with_bearer_token(&short(), frames))).await.unwrap().into_inner();
    let _call = welcome(&mut host).await;
    next(&mut stream).await;
    let status = end(&mut stream).await;
    assert_eq!((status.code(), reason_of(&status)), (Code::Unauthenticated, Some(ErrorReason::TokenExpired)));
    assert!(status.metadata().get_bin(RESUME_TOKEN_TRAILER).is_some());
}

#[tokio::test]
async fn server_stream_ends_when_its_token_expires() {
    let (mut host, front) = fixture().await;
    let request = FollowMessagesRequest { parent: "rooms/lab".to_owned(), after_revision: 0 };
    let mut service = MessagingServiceClient::new(front.channel().await);
    let mut stream = await_with_timeout(service.follow_messages(request_with_bearer_token(&short(), request)))
        .await
        .unwrap()
        .into_inner();
    let _call = host.call().await;
    let status = await_with_timeout(stream.message()).await.expect_err("a status");
    assert_eq!(reason_of(&status), Some(ErrorReason::TokenExpired));
}

#[tokio::test]
async fn editor_socket_is_closed_when_its_token_expires() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, &format!("/yjs/lab/notes/a?token={}", short())).await;
    let _call = open(&mut host, &mut editor).await;
    assert_eq!(closed(&mut editor).await, 4401);
}

/// Opens the document `a` over Hocuspocus with this token.
async fn open_hocuspocus_document(host: &mut ScriptedHost, front: &Front, token: &str) -> (Editor, Call) {
    let mut editor = connect(front, "/hocuspocus/lab").await;
    say(&mut editor, &named("a", &websockets::hocuspocus_v4_token_message(token))).await;
    say(&mut editor, &named("a", &STEP_1)).await;
    let call = accept_session_and_wait_for_subscribe(host).await;
    (editor, call)
}

/// Accepts the session that the gateway opens for an editor, and waits until the gateway subscribes to the document.
async fn accept_session_and_wait_for_subscribe(host: &mut ScriptedHost) -> Call {
    let mut call = welcome(host).await;
    loop {
        let frame: ClientFrame = call.read().await;
        if matches!(frame.body, Some(Asked::Subscribe(subscribe)) if subscribe.resource == "rooms/lab/documents/a") {
            return call;
        }
    }
}

#[tokio::test]
async fn hocuspocus_socket_is_closed_with_4401_when_its_token_expires() {
    let (mut host, front) = fixture().await;
    let (mut editor, _call) = open_hocuspocus_document(&mut host, &front, &short()).await;
    assert_eq!(closed(&mut editor).await, 4401, "it looks for one only when a socket opens");
}

/// Version 2 of the Hocuspocus client library never reconnects after close code 4401, so the gateway closes its socket
/// with 4205 instead.
#[tokio::test]
async fn old_hocuspocus_client_gets_a_close_code_that_makes_it_reconnect_when_its_token_expires() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, "/hocuspocus/lab").await;
    say(&mut editor, &named("a", &websockets::hocuspocus_v2_token_message(&short()))).await;
    say(&mut editor, &named("a", &STEP_1)).await;
    let _call = accept_session_and_wait_for_subscribe(&mut host).await;
    assert_eq!(closed(&mut editor).await, 4205);
}

#[tokio::test]
async fn a_newer_token_keeps_a_document_open() {
    let (mut host, front) = fixture().await;
    let (mut editor, mut call) = open_hocuspocus_document(&mut host, &front, &short()).await;
    let mut ends_later = connect(&front, &format!("/yjs/lab/notes/a?token={}", longer())).await;
    let _other_call = open(&mut host, &mut ends_later).await;
    for token in [&token(), "nonsense", &short()] {
        say(&mut editor, &named("a", &websockets::hocuspocus_v4_token_message(token))).await;
    }
    assert_eq!(closed(&mut ends_later).await, 4401);
    say(&mut editor, &named("a", &[5, 2, b'h', b'i'])).await;
    let said: ClientFrame = call.read().await;
    assert!(matches!(said.body, Some(Asked::SendEphemeral(_))), "{said:?}");
}

#[tokio::test]
async fn renewed_token_with_different_claims_closes_the_socket() {
    let (mut host, front) = fixture().await;
    let (mut editor, _call) = open_hocuspocus_document(&mut host, &front, &token()).await;
    say(&mut editor, &named("a", &websockets::hocuspocus_v4_token_message(&token_of_another_participant()))).await;
    assert_eq!(closed(&mut editor).await, 4401);
}

#[tokio::test]
async fn valid_token_after_a_rejected_token_opens_the_document() {
    let (mut host, front) = fixture().await;
    let mut editor = connect(&front, "/hocuspocus/lab").await;
    say(&mut editor, &named("a", &websockets::hocuspocus_v4_token_message("nonsense"))).await;
    say(&mut editor, &named("a", &STEP_1)).await;
    say(&mut editor, &named("a", &websockets::hocuspocus_v4_token_message(&token()))).await;
    accept_session_and_wait_for_subscribe(&mut host).await;
}
