//! Tests sessions over a WebSocket.

use bytes::Bytes;
use conclave_proto::v1::{ServerFrame, server_frame};
use futures::{SinkExt, StreamExt};
use prost::Message as _;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{WebSocketStream, client_async};

use crate::front::token;
use crate::scripted::framed;
use crate::{Edge, await_with_timeout, frame, hello};

struct Browser {
    socket: WebSocketStream<TcpStream>,
    unread: Vec<u8>,
}

impl Browser {
    async fn open(edge: &Edge, first: Message) -> Browser {
        let url = format!("ws://{}/socket/conclave.v1.SessionService/Connect", edge.address);
        let (mut socket, _) = client_async(url, TcpStream::connect(&edge.address).await.unwrap()).await.unwrap();
        socket.send(first).await.unwrap();
        Browser { socket, unread: Vec::new() }
    }

    async fn send(&mut self, piece: &[u8]) {
        self.socket.send(Message::Binary(Bytes::copy_from_slice(piece))).await.unwrap();
    }

    async fn message(&mut self) -> Message {
        await_with_timeout(self.socket.next()).await.unwrap().unwrap()
    }

    /// Returns the flag and the content of the next gRPC message.
    async fn read(&mut self) -> (u8, Vec<u8>) {
        loop {
            if let [flag, a, b, c, d, ..] = self.unread[..] {
                let end = 5 + u32::from_be_bytes([a, b, c, d]) as usize;
                if self.unread.len() >= end {
                    return (flag, self.unread.drain(..end).skip(5).collect());
                }
            }
            let piece = self.message().await.into_data();
            self.unread.extend_from_slice(&piece);
        }
    }

    async fn trailers(&mut self) -> String {
        loop {
            if let (0x80, lines) = self.read().await {
                return String::from_utf8(lines).unwrap();
            }
        }
    }

    async fn frame(&mut self) -> ServerFrame {
        ServerFrame::decode(&*self.read().await.1).unwrap()
    }

    async fn close_code(&mut self) -> u16 {
        match self.message().await {
            Message::Close(Some(close)) => close.code.into(),
            other => panic!("{other:?}"),
        }
    }
}

fn headers(token: &str) -> Message {
    Message::binary(format!("Authorization: Bearer {token}\r\n"))
}

#[tokio::test]
async fn session_over_a_websocket_takes_frames_in_pieces_and_survives_the_loss_of_its_host() {
    let mut edge = Edge::start().await;
    let mut browser = Browser::open(&edge, headers(&token())).await;
    for piece in framed(&hello()).chunks(3) {
        browser.send(piece).await;
    }
    assert!(matches!(browser.frame().await.body, Some(server_frame::Body::Welcome(_))));
    browser.send(&framed(&frame(1))).await;
    while browser.frame().await.reply_to != 1 {}

    edge.hosts[0].kill().await;
    edge.cluster.lead(1);
    browser.send(&framed(&frame(2))).await;
    while browser.frame().await.reply_to != 2 {}
    assert_eq!(edge.cluster.items().len(), 2);

    browser.send(&[]).await;
    assert!(browser.trailers().await.contains("grpc-status:0\r\n"));
    assert_eq!(browser.close_code().await, 1000);
}

#[tokio::test]
async fn websocket_with_a_wrong_token_gets_the_status_with_its_details() {
    let edge = Edge::start().await;
    let trailers = Browser::open(&edge, headers("wrong")).await.trailers().await;
    assert!(trailers.contains("grpc-status:16\r\n") && trailers.contains("grpc-status-details-bin:"), "{trailers}");
}

#[tokio::test]
async fn websocket_with_a_malformed_first_message_is_closed_with_a_code_for_the_mistake() {
    let edge = Edge::start().await;
    for (first, code) in [
        (Message::text("authorization: Bearer a"), 1003),
        (Message::binary("no header"), 1008),
        (Message::binary("a: b\r\n".repeat(33)), 1008),
        (Message::binary(vec![b'a'; (64 << 10) + 1]), 1009),
    ] {
        assert_eq!(Browser::open(&edge, first).await.close_code().await, code);
    }
}
