//! Tests HTTP services that a gateway serves under a path prefix (mounted services). Also tests their calls to the
//! gateway over the in-process network.

use std::convert::Infallible;

use bytes::Bytes;
use conclave_auth::{EdgeGrant, EdgeKey};
use conclave_client::Client;
use conclave_gateway::{Gateway, GatewayOptions};
use conclave_network::Network;
use conclave_proto::v1::{ErrorReason, GetCallerRequest, GetRoomRequest};
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tower::service_fn;
use tower::util::BoxCloneSyncService;

use crate::cluster::{Cluster, Host};
use crate::front::{Front, signed, token};
use crate::{await_with_timeout, reason};

const EDGE_SECRET: [u8; 32] = [3; 32];

/// Writes the body of a response. The body ends when this sender is dropped.
type BodyWriter = mpsc::Sender<Result<Frame<Bytes>, Infallible>>;

/// A gateway with a service at `/mounted`, whose response bodies the test writes.
struct Scene {
    front: Front,
    /// A client without a token, over the in-process network.
    client: Client,
    /// For each request to the mounted service, the request's path and a writer with which the test sends the response
    /// body.
    requests: mpsc::Receiver<(String, BodyWriter)>,
    _host: Host,
}

impl Scene {
    async fn start() -> Scene {
        let host = Host::start(&Cluster::new());
        let (report, requests) = mpsc::channel(1);
        let service = service_fn(move |request: Request<Body>| {
            let report = report.clone();
            async move {
                let path = request.uri().path().to_owned();
                request.into_body().collect().await.unwrap();
                let (writer, frames): (BodyWriter, _) = mpsc::channel(1);
                report.send((path, writer)).await.unwrap();
                Ok::<_, Infallible>(Response::new(Body::new(StreamBody::new(ReceiverStream::new(frames)))))
            }
        });
        let mut network = Network::System;
        let mount = |gateway: &mut Gateway| {
            gateway.mount("/mounted", BoxCloneSyncService::new(service));
            network = gateway.in_process_network();
        };
        let options = GatewayOptions { edge_key: Some(EdgeKey::new(EDGE_SECRET)), ..GatewayOptions::default() };
        let front = Front::start_with_gateway_setup(mount, vec![host.address.clone()], options).await;
        front.answer();
        Scene { front, client: Client::connect_lazy_over(&network, "gateway").unwrap(), requests, _host: host }
    }

    /// Sends an HTTP/1 request. Returns the connection, and the head of the response in lower case.
    async fn post(&self, path: &str, connection: &str) -> (TcpStream, String) {
        let mut stream = TcpStream::connect(&self.front.address).await.unwrap();
        let headers = format!("host: gateway\r\nconnection: {connection}\r\ncontent-length: 2");
        stream.write_all(format!("POST {path} HTTP/1.1\r\n{headers}\r\n\r\nhi").as_bytes()).await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(await_with_timeout(stream.read_u8()).await.unwrap());
        }
        (stream, String::from_utf8(head).unwrap().to_lowercase())
    }

    async fn next_request(&mut self) -> (String, BodyWriter) {
        await_with_timeout(self.requests.recv()).await.unwrap()
    }
}

fn get_room() -> GetRoomRequest {
    GetRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() }
}

#[tokio::test]
async fn mounted_service_gets_only_requests_below_its_prefix_and_sees_the_whole_path() {
    let mut scene = Scene::start().await;
    let (_, head) = scene.post("/mounted-elsewhere", "close").await;
    assert!(head.starts_with("http/1.1 404"), "{head}");
    assert!(scene.requests.is_empty());
    for (target, path) in [("/mounted?a=b", "/mounted"), ("/mounted/v1/me", "/mounted/v1/me")] {
        let (_connection, head) = scene.post(target, "close").await;
        assert!(head.starts_with("http/1.1 200"), "{head}");
        assert_eq!(scene.next_request().await.0, path);
    }
}

#[tokio::test]
async fn idle_response_body_is_dropped_when_an_http1_client_closes_its_connection() {
    let mut scene = Scene::start().await;
    for connection in ["keep-alive", "close"] {
        let (stream, _) = scene.post("/mounted", connection).await;
        let (_, body) = scene.next_request().await;
        assert!(!body.is_closed(), "{connection}");
        drop(stream);
        await_with_timeout(body.closed()).await;
    }
}

#[tokio::test]
async fn in_process_calls_are_authenticated_with_the_token_of_each_client() {
    let scene = Scene::start().await;
    let with_token = |token: &str| scene.client.with_token(token).unwrap();
    assert_eq!(await_with_timeout(with_token(&token()).get_room(get_room())).await.unwrap().revision, 7);
    assert_eq!(reason(await_with_timeout(with_token("x").get_room(get_room())).await), Some(ErrorReason::TokenInvalid));
    assert_eq!(reason(await_with_timeout(scene.client.get_room(get_room())).await), Some(ErrorReason::TokenMissing));
}

#[tokio::test]
async fn gateway_keeps_serving_in_process_calls_during_shutdown_until_external_requests_end() {
    let mut scene = Scene::start().await;
    let client = scene.client.with_token(&token()).unwrap();
    await_with_timeout(client.get_room(get_room())).await.unwrap();
    let (mut idle, _) = scene.post("/mounted", "keep-alive").await;
    drop(scene.next_request().await);
    let (_busy, _) = scene.post("/mounted", "keep-alive").await;
    let (_, body) = scene.next_request().await;

    scene.front.stop.cancel();
    // The gateway closes the idle connection once its shutdown has begun.
    await_with_timeout(idle.read_to_end(&mut Vec::new())).await.unwrap();
    assert_eq!(await_with_timeout(client.get_room(get_room())).await.unwrap().revision, 7);

    drop(body);
    // After its grace period, the gateway stops even with open connections. This timeout is shorter, so the test fails
    // if the open connection delays the shutdown.
    let stopped = tokio::time::timeout(std::time::Duration::from_secs(4), scene.front.served).await;
    stopped.expect("the open in-process connection does not delay the shutdown").unwrap();
    assert!(await_with_timeout(client.get_room(get_room())).await.is_err());
}

#[tokio::test]
async fn edge_acts_under_a_name_or_with_other_scopes_for_a_valid_caller() {
    let scene = Scene::start().await;
    scene.front.raise_feature_level().await;
    let identify = async |credential: String| {
        let client = scene.client.with_token(&credential).unwrap();
        await_with_timeout(client.get_caller(GetCallerRequest {})).await.map(|response| response.caller.unwrap())
    };
    let key = EdgeKey::new(EDGE_SECRET);
    let owner = |project: &str| EdgeGrant::Owner { project: project.into(), participant: "zoe".into() };
    assert_eq!(identify(key.sign(&owner("demo"))).await.unwrap().participant, "zoe");
    assert_eq!(reason(identify(key.sign(&owner("other"))).await), Some(ErrorReason::ProjectNotFound));
    assert_eq!(reason(identify(EdgeKey::new([4; 32]).sign(&owner("demo"))).await), Some(ErrorReason::TokenInvalid));

    let with_sync = |credential| key.sign(&EdgeGrant::Caller { credential, scopes: vec!["sync".into()] });
    let token = token();
    let mut expected = identify(token.clone()).await.unwrap();
    expected.scopes = vec!["sync".into()];
    assert_eq!(identify(with_sync(token)).await.unwrap(), expected);
    let expired = signed(6, std::time::Duration::from_secs(1));
    assert_eq!(reason(identify(with_sync(expired)).await), Some(ErrorReason::TokenExpired));
}
