//! Tests the peer transport between two nodes over loopback.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use conclave_raft::peers::PeerFuture;
use conclave_raft::{Lane, PeerAddress, PeerCall, PeerError, PeerHandler, PeerTransport};
use conclave_transport::options::MAX_BODY_BYTES;
use conclave_transport::{GrpcTransport, LocalIdentity, PeerTransportOptions, peer_service};
use conclave_types::{Clock, ClusterUuid, GroupId, NodeUuid, ReplicaId, Timestamp};
use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_stream::wrappers::TcpListenerStream;
use tokio_util::sync::CancellationToken;

const DEADLINE: Duration = Duration::from_secs(10);
const TOKEN: [u8; 32] = [7; 32];
const ANN: NodeUuid = NodeUuid([0xa; 16]);
const BOB: NodeUuid = NodeUuid([0xb; 16]);

struct Skewed(u64);

impl Clock for Skewed {
    fn wall(&self) -> Timestamp {
        Timestamp(self.0)
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }
}

/// Test handler that echoes request bodies. Three groups behave specially:
/// - Group 3 delays earlier calls longer than later ones, to provoke reordering.
/// - Group 8 refuses all calls.
/// - Group 9 blocks until `gate` has a permit.
struct Echo {
    gate: Semaphore,
    seen: Mutex<Vec<(GroupId, Bytes)>>,
}

struct EchoHandler(Arc<Echo>);

impl PeerHandler for EchoHandler {
    fn handle(&self, call: PeerCall) -> PeerFuture {
        let echo = self.0.clone();
        Box::pin(async move {
            if call.group == GroupId(8) {
                return Err(PeerError::Refused(format!("no replica {} of group 8", call.to.0)));
            }
            if call.group == GroupId(3) {
                for _ in call.body[0]..60 {
                    tokio::task::yield_now().await;
                }
            }
            if call.group == GroupId(9) {
                echo.gate.acquire().await.unwrap().forget();
            }
            echo.seen.lock().push((call.group, call.body.clone()));
            Ok(call.body)
        })
    }
}

struct Node {
    transport: Arc<GrpcTransport>,
    address: SocketAddr,
    wall_ms: u64,
    echo: Arc<Echo>,
    stop: CancellationToken,
    served: tokio::task::JoinHandle<()>,
}

impl Node {
    async fn start(node: NodeUuid, wall_ms: u64, options: PeerTransportOptions) -> Node {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Node::start_on_listener(listener, LocalIdentity::new(node, TOKEN, None), wall_ms, options).await
    }

    async fn start_on_listener(
        listener: TcpListener,
        identity: Arc<LocalIdentity>,
        wall_ms: u64,
        options: PeerTransportOptions,
    ) -> Node {
        let address = listener.local_addr().unwrap();
        let transport = GrpcTransport::new(options, identity, Arc::new(Skewed(wall_ms)));
        let echo = Arc::new(Echo { gate: Semaphore::new(0), seen: Mutex::default() });
        let service = peer_service(&transport, Arc::new(EchoHandler(echo.clone())));
        let stop = CancellationToken::new();
        let stopped = stop.clone().cancelled_owned();
        let served = tokio::spawn(async move {
            let incoming = TcpListenerStream::new(listener);
            tonic::transport::Server::builder()
                .tcp_nodelay(true)
                .add_service(service)
                .serve_with_incoming_shutdown(incoming, stopped)
                .await
                .unwrap();
        });
        Node { transport, address, wall_ms, echo, stop, served }
    }

    fn at(&self, node: Option<NodeUuid>) -> PeerAddress {
        PeerAddress { node, address: self.address.to_string() }
    }

    async fn stop(self) {
        self.stop.cancel();
        self.transport.shutdown().await;
        self.served.await.unwrap();
    }
}

fn call(group: u16, body: impl Into<Bytes>) -> PeerCall {
    PeerCall { group: GroupId(group), to: ReplicaId(2), from: ReplicaId(1), kind: 5, body: body.into() }
}

async fn pair() -> (Node, Node) {
    let options = PeerTransportOptions::default;
    (Node::start(ANN, 1_000, options()).await, Node::start(BOB, 4_000, options()).await)
}

#[tokio::test]
async fn calls_round_trip_on_control_data_and_snapshot_streams() {
    let (ann, bob) = pair().await;
    for lane in [Lane::Control, Lane::Data, Lane::Snapshot] {
        let calls = (0..500u32).map(|n| {
            let body = Bytes::from(n.to_be_bytes().to_vec());
            ann.transport.call(bob.at(Some(BOB)), lane, call(10 + n as u16 % 50, body), DEADLINE)
        });
        for (n, answer) in join_all(calls).await.into_iter().enumerate() {
            assert_eq!(answer.unwrap(), (n as u32).to_be_bytes().as_slice());
        }
    }
    ann.stop().await;
    bob.stop().await;
}

#[tokio::test]
async fn appends_of_one_raft_group_are_handled_in_send_order() {
    let (ann, bob) = pair().await;
    let calls = (0..60u8).map(|n| ann.transport.call(bob.at(None), Lane::Data, call(3, vec![n]), DEADLINE));
    let answers = join_all(calls).await;
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    let seen: Vec<u8> = bob.echo.seen.lock().iter().map(|(_, body)| body[0]).collect();
    assert_eq!(seen, (0..60).collect::<Vec<_>>());
}

#[tokio::test]
async fn largest_body_is_echoed_and_a_larger_one_is_refused_naming_the_limit() {
    let (ann, bob) = pair().await;
    let largest = Bytes::from(vec![1; MAX_BODY_BYTES]);
    let answers =
        join_all((0..3).map(|_| ann.transport.call(bob.at(None), Lane::Data, call(1, largest.clone()), DEADLINE)));
    assert!(answers.await.into_iter().all(|answer| answer.unwrap() == largest));
    let refused = ann.transport.call(bob.at(None), Lane::Data, call(1, vec![1; MAX_BODY_BYTES + 1]), DEADLINE).await;
    assert_eq!(refused.unwrap_err().to_string(), "peer refused: a body may have 4718592 bytes, this one has 4718593");
}

#[tokio::test]
async fn full_queue_of_one_raft_group_returns_busy_without_blocking_other_groups() {
    let (ann, bob) = pair().await;
    let limit = PeerTransportOptions::default().group_frames;
    // The handler blocks on the first call, and the next `limit` calls fill the group's queue. The last call does not
    // fit into the queue.
    let calls: Vec<_> = (0..limit + 2)
        .map(|_| tokio::spawn(ann.transport.call(bob.at(None), Lane::Data, call(9, "slow"), DEADLINE)))
        .collect();
    let other = ann.transport.call(bob.at(None), Lane::Data, call(1, "quick"), DEADLINE).await;
    assert_eq!(other.unwrap(), "quick");
    bob.echo.gate.add_permits(limit + 2);
    let answers: Vec<_> = join_all(calls).await.into_iter().map(Result::unwrap).collect();
    let busy = answers.iter().filter(|answer| matches!(answer, Err(PeerError::Busy))).count();
    assert!((1..=2).contains(&busy), "{busy} of {} were busy", answers.len());
    assert_eq!(answers.iter().filter(|answer| answer.is_ok()).count() + busy, limit + 2);
}

#[tokio::test]
async fn calls_beyond_the_send_queue_limit_are_refused_as_busy() {
    let connect_timeout = Duration::from_millis(200);
    let options = PeerTransportOptions { queue_frames: 64, connect_timeout, ..PeerTransportOptions::default() };
    let ann = Node::start(ANN, 0, options).await;
    // This listener accepts connections but never answers. The first connection attempt therefore hangs while calls
    // queue up.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = PeerAddress { node: None, address: silent.local_addr().unwrap().to_string() };
    let calls: Vec<_> =
        (0..66).map(|_| ann.transport.call(target.clone(), Lane::Data, call(1, "x"), DEADLINE)).collect();
    let answers = join_all(calls).await;
    assert_eq!(answers.iter().filter(|answer| matches!(answer, Err(PeerError::Busy))).count(), 2, "{answers:?}");
    assert_eq!(answers.iter().filter(|answer| matches!(answer, Err(PeerError::Unreachable(_)))).count(), 64);
}

#[tokio::test]
async fn call_that_reaches_the_wrong_node_is_refused() {
    let (ann, bob) = pair().await;
    let carl = NodeUuid([0xc; 16]);
    let refused = ann.transport.call(bob.at(Some(carl)), Lane::Control, call(1, "x"), DEADLINE).await;
    assert!(matches!(&refused, Err(PeerError::Refused(reason)) if reason.contains("instead of node")), "{refused:?}");
    assert!(bob.echo.seen.lock().is_empty());
}

#[tokio::test]
async fn call_from_a_node_of_another_cluster_is_refused() {
    let bob = Node::start(BOB, 0, PeerTransportOptions::default()).await;
    let listen = || async { TcpListener::bind("127.0.0.1:0").await.unwrap() };
    let stranger = LocalIdentity::new(ANN, [8; 32], None);
    let stranger = Node::start_on_listener(listen().await, stranger, 0, PeerTransportOptions::default()).await;
    let refused = stranger.transport.call(bob.at(None), Lane::Control, call(1, "x"), DEADLINE).await;
    assert!(matches!(&refused, Err(PeerError::Refused(reason)) if reason.contains("tokens differ")), "{refused:?}");

    let lost = LocalIdentity::new(ANN, TOKEN, Some(ClusterUuid([1; 16])));
    let lost = Node::start_on_listener(listen().await, lost, 0, PeerTransportOptions::default()).await;
    let late = LocalIdentity::new(BOB, TOKEN, Some(ClusterUuid([2; 16])));
    let late = Node::start_on_listener(listen().await, late, 0, PeerTransportOptions::default()).await;
    let refused = lost.transport.call(late.at(None), Lane::Control, call(1, "x"), DEADLINE).await;
    assert!(matches!(&refused, Err(PeerError::Refused(reason)) if reason.contains("clusters differ")), "{refused:?}");
}

#[tokio::test]
async fn the_handlers_refusal_reaches_the_caller() {
    let (ann, bob) = pair().await;
    let refused = ann.transport.call(bob.at(Some(BOB)), Lane::Data, call(8, "x"), DEADLINE).await;
    assert_eq!(refused.unwrap_err().to_string(), "peer refused: no replica 2 of group 8");
}

#[tokio::test]
async fn unanswered_call_fails_at_its_deadline() {
    let (ann, bob) = pair().await;
    let deadline = Duration::from_millis(50);
    let answer = ann.transport.call(bob.at(None), Lane::Control, call(9, "x"), deadline).await;
    assert!(matches!(answer, Err(PeerError::Timeout(limit)) if limit == deadline), "{answer:?}");
}

#[tokio::test]
async fn calls_to_a_stopped_peer_fail_fast_and_succeed_after_its_restart() {
    let (ann, bob) = pair().await;
    let target = bob.at(Some(BOB));
    let again = bob.address;
    ann.transport.call(target.clone(), Lane::Control, call(1, "x"), DEADLINE).await.unwrap();
    let waiting = tokio::spawn(ann.transport.call(target.clone(), Lane::Control, call(9, "x"), DEADLINE));
    until(|| bob.echo.gate.available_permits() == 0 && !waiting.is_finished()).await;

    let started = Instant::now();
    bob.stop().await;
    let lost = waiting.await.unwrap();
    assert!(matches!(lost, Err(PeerError::Unreachable(_))), "{lost:?}");
    let refused = ann.transport.call(target.clone(), Lane::Control, call(1, "x"), DEADLINE).await;
    assert!(matches!(refused, Err(PeerError::Unreachable(_))), "{refused:?}");
    assert!(started.elapsed() < Duration::from_secs(2), "took {:?}", started.elapsed());

    let listener = TcpListener::bind(again).await.unwrap();
    let bob =
        Node::start_on_listener(listener, LocalIdentity::new(BOB, TOKEN, None), 0, PeerTransportOptions::default())
            .await;
    let mut answer = Err(PeerError::Busy);
    while answer.is_err() && started.elapsed() < DEADLINE {
        answer = ann.transport.call(target.clone(), Lane::Control, call(1, "back"), DEADLINE).await;
        tokio::task::yield_now().await;
    }
    assert_eq!(answer.unwrap(), "back");
    bob.stop().await;
}

#[tokio::test]
async fn first_call_after_a_quiet_period_reaches_a_peer_that_has_restarted() {
    let (ann, bob) = pair().await;
    let (target, address) = (bob.at(Some(BOB)), bob.address);
    bob.stop().await;
    let refused = ann.transport.call(target.clone(), Lane::Control, call(1, "x"), DEADLINE).await;
    assert!(matches!(refused, Err(PeerError::Unreachable(_))), "{refused:?}");

    // With the clock paused, no real time passes.
    tokio::time::pause();
    tokio::time::sleep(Duration::from_secs(30)).await;
    tokio::time::resume();

    let (listener, identity) = (TcpListener::bind(address).await.unwrap(), LocalIdentity::new(BOB, TOKEN, None));
    let bob = Node::start_on_listener(listener, identity, 0, PeerTransportOptions::default()).await;
    assert_eq!(ann.transport.call(target, Lane::Control, call(1, "vote"), DEADLINE).await.unwrap(), "vote");
    bob.stop().await;
}

#[tokio::test]
async fn call_to_a_node_uuid_uses_the_nodes_current_address_instead_of_the_given_one() {
    let (ann, bob) = pair().await;
    ann.transport.set_addresses([(BOB, bob.address.to_string())]);
    let old = PeerAddress { node: Some(BOB), address: "127.0.0.1:1".into() };
    assert_eq!(ann.transport.call(old, Lane::Data, call(1, "x"), DEADLINE).await.unwrap(), "x");
}

#[tokio::test]
async fn both_ends_of_the_heartbeat_stream_learn_each_others_wall_clock() {
    let (ann, bob) = pair().await;
    ann.transport.call(bob.at(Some(BOB)), Lane::Control, call(1, "x"), DEADLINE).await.unwrap();
    assert_eq!(ann.transport.clocks().reading(BOB).map(|reading| reading.wall), Some(Timestamp(bob.wall_ms)));
    assert_eq!(bob.transport.clocks().reading(ANN).map(|reading| reading.wall), Some(Timestamp(ann.wall_ms)));
}

#[tokio::test]
async fn calls_fail_after_the_transport_is_shut_down() {
    let (ann, bob) = pair().await;
    ann.transport.shutdown().await;
    let refused = ann.transport.call(bob.at(None), Lane::Data, call(1, "x"), DEADLINE).await;
    assert!(matches!(refused, Err(PeerError::Unreachable(_))), "{refused:?}");
}

#[tokio::test]
async fn node_is_reported_gone_once_its_connection_closes_and_reconnecting_is_refused() {
    let (ann, bob) = pair().await;
    let gone = ann.transport.wait_until_gone(bob.at(Some(BOB)));
    // Wait until `wait_until_gone` has opened its connection to Bob, which it does without making a call. Bob sends his
    // clock reading in the handshake, so the connection is open once Ann has that reading.
    until(|| ann.transport.clocks().reading(BOB).is_some()).await;
    bob.stop().await;
    tokio::time::timeout(DEADLINE, gone).await.expect("the node is reported as gone");
}

#[tokio::test]
async fn watched_node_is_not_gone_after_a_lost_connection_if_it_accepts_a_new_one() {
    let (ann, bob) = pair().await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = PeerAddress { node: Some(BOB), address: relay.local_addr().unwrap().to_string() };
    let gone = ann.transport.wait_until_gone(target);
    let (mut from_ann, _) = tokio::time::timeout(DEADLINE, relay.accept()).await.unwrap().unwrap();
    let mut to_bob = tokio::net::TcpStream::connect(bob.address).await.unwrap();
    tokio::select! {
        _ = tokio::io::copy_bidirectional(&mut from_ann, &mut to_bob) => panic!("the connection ended early"),
        () = until(|| ann.transport.clocks().reading(BOB).is_some()) => {}
    }
    drop((from_ann, to_bob));
    // Accept two reconnects. After the first, the transport decides whether the node is gone. The second shows that
    // this decision has been made.
    for _ in 0..2 {
        tokio::time::timeout(DEADLINE, relay.accept()).await.expect("the watcher reconnects").unwrap();
    }
    assert!(gone.now_or_never().is_none());
}

#[tokio::test]
async fn heartbeat_stream_that_is_cut_in_one_direction_ends() {
    let options = || PeerTransportOptions { clock_interval: Duration::from_millis(100), ..Default::default() };
    let (ann, bob) = (Node::start(ANN, 0, options()).await, Node::start(BOB, 0, options()).await);
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = PeerAddress { node: Some(BOB), address: relay.local_addr().unwrap().to_string() };
    let first = tokio::spawn(ann.transport.call(target.clone(), Lane::Control, call(1, "x"), DEADLINE));
    let (mut from_ann, mut to_ann) = relay.accept().await.unwrap().0.into_split();
    let (mut from_bob, mut to_bob) = tokio::net::TcpStream::connect(bob.address).await.unwrap().into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_bob, &mut to_ann).await });
    tokio::select! {
        _ = tokio::io::copy(&mut from_ann, &mut to_bob) => panic!("the connection ended early"),
        answer = first => assert_eq!(answer.unwrap().unwrap(), "x"),
    }

    let cut = ann.transport.call(target, Lane::Control, call(1, "x"), DEADLINE).await;
    assert!(matches!(&cut, Err(PeerError::Unreachable(reason)) if reason.contains("answers no probe")), "{cut:?}");
}

#[tokio::test]
async fn node_that_was_never_connected_is_not_reported_as_gone() {
    let (ann, bob) = pair().await;
    let target = bob.at(Some(BOB));
    bob.stop().await;
    let mut gone = ann.transport.wait_until_gone(target.clone());
    let refused = ann.transport.call(target, Lane::Control, call(1, "x"), DEADLINE).await;
    assert!(matches!(refused, Err(PeerError::Unreachable(_))), "{refused:?}");
    assert!((&mut gone).now_or_never().is_none());
    ann.stop().await;
    assert!(gone.now_or_never().is_none(), "the watcher's own shutdown is no evidence either");
}

async fn until(mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < DEADLINE, "the condition never held");
        tokio::task::yield_now().await;
    }
}
