//! Tests gRPC-Web as browsers use it: HTTP/1, trailers in the body, and CORS preflight requests.

use bytes::Bytes;
use conclave_gateway::GatewayOptions;
use conclave_proto::v1::{GetRoomRequest, GetRoomResponse, Room};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::Status;

use crate::await_with_timeout;
use crate::front::{Front, token};
use crate::scripted::{ScriptedHost, framed};

const TRAILERS: u8 = 0x80;

/// Sends one HTTP request and reads the response until the connection closes.
async fn exchange(front: &Front, head: &str, body: &[u8]) -> (String, Vec<u8>) {
    let mut stream = TcpStream::connect(&front.address).await.unwrap();
    let head = format!("{head}host: gateway\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
    let mut response = Vec::new();
    await_with_timeout(stream.read_to_end(&mut response)).await.unwrap();
    let end = response.windows(4).position(|window| window == b"\r\n\r\n").expect("a head");
    (String::from_utf8(response[..end].to_vec()).unwrap().to_lowercase(), response[end + 4..].to_vec())
}

/// Splits a chunked gRPC-Web body into its messages and trailers.
fn parts(body: &[u8]) -> (Vec<Bytes>, String) {
    let (mut messages, mut trailers, mut rest) = (Vec::new(), String::new(), unchunked(body));
    while let [kind, a, b, c, d, ..] = rest[..] {
        let part = rest.drain(..5 + u32::from_be_bytes([a, b, c, d]) as usize).skip(5).collect::<Vec<u8>>();
        match kind {
            TRAILERS => trailers = String::from_utf8(part).unwrap(),
            _ => messages.push(part.into()),
        }
    }
    (messages, trailers)
}

fn unchunked(mut body: &[u8]) -> Vec<u8> {
    let mut whole = Vec::new();
    while let Some(line) = body.windows(2).position(|window| window == b"\r\n") {
        let length = std::str::from_utf8(&body[..line]).ok().and_then(|text| usize::from_str_radix(text, 16).ok());
        let Some(length) = length.filter(|length| *length > 0) else { break };
        whole.extend_from_slice(&body[line + 2..line + 2 + length]);
        body = &body[line + 4 + length..];
    }
    whole
}

const CALL: &str = "POST /conclave.v1.RoomService/GetRoom HTTP/1.1\r\ncontent-type: application/grpc-web+proto\r\n";

#[tokio::test]
async fn grpc_web_call_succeeds_over_http_1() {
    let mut host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    let request = framed(&GetRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() });
    let head = format!("{CALL}authorization: Bearer {}\r\norigin: https://elsewhere.example\r\n", token());
    let answering = async {
        let mut call = host.call().await;
        assert_eq!(call.path, "/conclave.v1.RoomService/GetRoom");
        assert_eq!(call.read::<GetRoomRequest>().await.name, "rooms/lab");
        let room = Room { name: "rooms/lab".to_owned(), ..Default::default() };
        call.send(&GetRoomResponse { room: Some(room), ..Default::default() }).await;
        call.end(Status::ok("")).await;
    };
    let ((head, body), ()) = tokio::join!(exchange(&front, &head, &request), answering);
    assert!(head.starts_with("http/1.1 200") && head.contains("content-type: application/grpc-web"), "{head}");
    assert!(head.contains("access-control-allow-origin: *"), "{head}");
    let (messages, trailers) = parts(&body);
    let room = GetRoomResponse::decode(messages[0].clone()).unwrap().room.unwrap();
    assert_eq!((messages.len(), room.name.as_str()), (1, "rooms/lab"));
    assert!(trailers.contains("grpc-status:0"), "{trailers}");
}

#[tokio::test]
async fn grpc_web_reports_errors_and_answers_cors_preflight() {
    let front = Front::start(vec!["127.0.0.1:1".to_owned()], GatewayOptions::default()).await;
    let (head, _) = exchange(&front, CALL, &[0; 5]).await;
    assert!(head.starts_with("http/1.1 200") && head.contains("grpc-status: 16"), "no token: {head}");
    let native = "POST /conclave.v1.RoomService/GetRoom HTTP/1.1\r\ncontent-type: application/grpc\r\n";
    let (head, _) = exchange(&front, native, &[0; 5]).await;
    assert!(head.starts_with("http/1.1 400"), "gRPC itself needs HTTP/2: {head}");
    let preflight = "OPTIONS /conclave.v1.RoomService/GetRoom HTTP/1.1\r\norigin: https://elsewhere.example\r\n\
        access-control-request-method: POST\r\naccess-control-request-headers: authorization,x-grpc-web\r\n";
    let (head, _) = exchange(&front, preflight, &[]).await;
    assert!(head.starts_with("http/1.1 200"), "{head}");
    assert!(head.contains("access-control-allow-headers: authorization,x-grpc-web"), "{head}");
}
