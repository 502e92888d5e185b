//! Tests how a host sees the end of a session. A session ends cleanly only if the client closes its sending side
//! (half-close). After a client disconnect, gateway shutdown or failover, the host sees a reset stream. After a reset,
//! the participant stays in the room until its lease expires.

use conclave_gateway::GatewayOptions;
use conclave_proto::v1::{ClientFrame, ServerFrame};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::{CancellationHandle, Streaming};

use crate::front::{Front, channel_to, open_session_stream_on_channel};
use crate::scripted::{Call, ScriptedHost};
use crate::subscriptions::welcome;
use crate::{await_with_timeout, frame, hello, next};

/// Test fixture: a session on the first of two hosts, with a client connection that the test can break.
struct Fixture {
    hosts: [ScriptedHost; 2],
    front: Front,
    connection: JoinHandle<()>,
    frames: mpsc::Sender<ClientFrame>,
    stream: Streaming<ServerFrame>,
    cancel: CancellationHandle,
    call: Call,
}

impl Fixture {
    async fn set() -> Fixture {
        let mut hosts = [ScriptedHost::start().await, ScriptedHost::start().await];
        let addresses = hosts.iter().map(|host| host.address.clone()).collect();
        let front = Front::start(addresses, GatewayOptions::default()).await;
        let (address, connection) = cuttable(front.address.clone()).await;
        let (frames, mut stream, cancel) = open_session_stream_on_channel(channel_to(&address).await, hello()).await;
        let mut call = welcome(&mut hosts[0]).await;
        next(&mut stream).await;
        frames.send(frame(1)).await.unwrap();
        assert_eq!(call.read::<ClientFrame>().await, frame(1));
        Fixture { hosts, front, connection, frames, stream, cancel, call }
    }
}

/// Proxies one TCP connection to `to` until the returned task is aborted.
async fn cuttable(to: String) -> (String, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let carrying = tokio::spawn(async move {
        let (mut from, _) = listener.accept().await.unwrap();
        let mut to = TcpStream::connect(to).await.unwrap();
        // The copy ends when either side disconnects.
        let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
    });
    (address, carrying)
}

#[tokio::test]
async fn client_half_close_is_forwarded_to_the_host() {
    let mut fixture = Fixture::set().await;
    drop(fixture.frames);
    assert!(fixture.call.ended().await);
    fixture.call.end(tonic::Status::ok("")).await;
    assert!(await_with_timeout(fixture.stream.message()).await.unwrap().is_none());
}

#[tokio::test]
async fn client_half_close_is_forwarded_again_after_failover() {
    let mut fixture = Fixture::set().await;
    drop(fixture.frames);
    assert!(fixture.call.ended().await);
    fixture.call.follow(&fixture.hosts[1]).await;
    let mut call = welcome(&mut fixture.hosts[1]).await;
    assert_eq!(call.read::<ClientFrame>().await, frame(1), "it is still owed a reply");
    assert!(call.ended().await);
}

#[tokio::test]
async fn broken_client_connection_resets_the_host_stream() {
    let mut fixture = Fixture::set().await;
    fixture.connection.abort();
    assert!(!fixture.call.ended().await);
}

#[tokio::test]
async fn client_cancellation_resets_the_host_stream() {
    let mut fixture = Fixture::set().await;
    fixture.cancel.cancel();
    assert!(!fixture.call.ended().await);
}

#[tokio::test]
async fn gateway_shutdown_resets_the_host_stream() {
    let mut fixture = Fixture::set().await;
    fixture.front.stop.cancel();
    assert!(!fixture.call.ended().await);
}

#[tokio::test]
async fn failover_resets_the_stream_to_the_old_host() {
    let mut fixture = Fixture::set().await;
    fixture.call.follow(&fixture.hosts[1]).await;
    welcome(&mut fixture.hosts[1]).await;
    assert!(!fixture.call.ended().await);
}
