//! Tests clients that compress their requests.

use std::io::Read;

use bytes::Bytes;
use conclave_gateway::GatewayOptions;
use conclave_proto::v1::{GetRoomRequest, GetRoomResponse};
use flate2::Compression;
use flate2::bufread::GzEncoder;
use http_body_util::Full;
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt;

use crate::await_with_timeout;
use crate::front::{Front, token};
use crate::scripted::ScriptedHost;

/// Builds a GetRoom request with one gzip-compressed message. Its `grpc-encoding` header is set to `encoding`.
fn call(encoding: &str, message: &impl Message) -> http::Request<Body> {
    let mut body = vec![1, 0, 0, 0, 0];
    GzEncoder::new(&message.encode_to_vec()[..], Compression::default()).read_to_end(&mut body).unwrap();
    let length = body.len() as u32 - 5;
    body[1..5].copy_from_slice(&length.to_be_bytes());
    http::Request::post("/conclave.v1.RoomService/GetRoom")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("grpc-encoding", encoding)
        .header("authorization", format!("Bearer {}", token()))
        .body(Body::new(Full::new(Bytes::from(body))))
        .unwrap()
}

#[tokio::test]
async fn gzip_requests_reach_the_host_uncompressed() {
    let mut host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    let request = GetRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() };
    let calling = tokio::spawn(front.channel().await.oneshot(call("gzip", &request)));
    let mut call = host.call().await;
    assert_eq!(call.read::<GetRoomRequest>().await, request);
    call.send(&GetRoomResponse::default()).await;
    call.end(Status::ok("")).await;
    let response = await_with_timeout(calling).await.unwrap().unwrap();
    assert!(!response.headers().contains_key("grpc-status"), "{:?}", response.headers());
}

#[tokio::test]
async fn unsupported_encoding_is_rejected_with_a_list_of_supported_encodings() {
    let front = Front::start(vec!["127.0.0.1:1".to_owned()], GatewayOptions::default()).await;
    let calling = front.channel().await.oneshot(call("snappy", &GetRoomRequest::default()));
    let response = await_with_timeout(calling).await.unwrap();
    assert_eq!(response.headers()["grpc-status"], "12");
    assert_eq!(response.headers()["grpc-accept-encoding"], "identity,gzip");
}
