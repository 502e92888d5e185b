//! A client that writes MeshAgent's packets itself, and shares no code with the server.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, Bytes};
use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message as Frame;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::{WebSocketStream, client_async};

const WITHIN: Duration = Duration::from_secs(40);
const PACKET_BYTES: usize = 64 << 10;

pub struct Socket {
    /// The participant's id.
    pub id: String,
    /// The header of the message `room_ready`.
    pub room: Value,
    /// Messages that were read while waiting for others.
    pub skipped: Vec<Message>,
    pub stream: Box<WebSocketStream<TcpStream>>,
    next_id: u64,
}

#[derive(Debug)]
pub struct Message {
    pub id: u64,
    pub kind: String,
    pub header: Value,
    pub data: Bytes,
}

impl Socket {
    /// Connects as the newest Python SDK does, and waits for the greeting.
    pub async fn join(address: &str, room: &str, token: &str) -> Result<Socket> {
        let headers = [("authorization", format!("Bearer {token}"))];
        let mut socket = Socket::open(address, &format!("{room}?v=0.56.0"), &headers).await?;
        socket.id = socket.next("connected").await?.header["participantId"].as_str().context("no id")?.to_owned();
        socket.room = socket.next("room_ready").await?.header;
        Ok(socket)
    }

    /// Opens the WebSocket. `target` is a room's name with a query.
    pub async fn open(address: &str, target: &str, headers: &[(&'static str, String)]) -> Result<Socket> {
        let host = address.trim_start_matches("http://");
        let mut request = format!("ws://{host}/meshagent/rooms/{target}").into_client_request()?;
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse()?);
        }
        let connection = TcpStream::connect(host).await?;
        connection.set_nodelay(true)?;
        let stream = Box::new(Box::pin(client_async(request, connection)).await?.0);
        Ok(Socket { id: String::new(), room: Value::Null, skipped: Vec::new(), stream, next_id: 0 })
    }

    /// Sends a message and returns its id.
    pub async fn send(&mut self, kind: &str, header: Value, data: &[u8]) -> Result<u64> {
        let id = self.next_id;
        self.next_id += 1;
        self.send_with_id(id, kind, header, data).await.map(|()| id)
    }

    pub async fn send_with_id(&mut self, id: u64, kind: &str, header: Value, data: &[u8]) -> Result<()> {
        let id = &id.to_be_bytes()[..];
        let header = header.to_string();
        let body = [&(header.len() as u64).to_be_bytes(), header.as_bytes(), data].concat();
        let parts = body.chunks(PACKET_BYTES);
        self.stream.feed([id, &[0; 4], &(parts.len() as u32).to_be_bytes(), kind.as_bytes()].concat().into()).await?;
        for (part, number) in parts.zip(1u32..) {
            self.stream.feed([id, &number.to_be_bytes(), part].concat().into()).await?;
        }
        Ok(self.stream.flush().await?)
    }

    /// Sends a request and returns the header of its answer, which may be an error.
    pub async fn request(&mut self, kind: &str, header: Value) -> Result<Value> {
        let id = self.send(kind, header, &[]).await?;
        Ok(self.answer(id).await?.header)
    }

    /// Starts a call with JSON input, and returns the request's id.
    pub async fn start(&mut self, toolkit: &str, tool: &str, input: Value) -> Result<u64> {
        let header = json!({"toolkit": toolkit, "tool": tool, "arguments": {"type": "json", "json": input}});
        self.send("room.invoke_tool", header, &[]).await
    }

    /// Makes a call that must succeed, and returns the header of its answer.
    pub async fn invoke(&mut self, toolkit: &str, tool: &str, input: Value) -> Result<Value> {
        let id = self.start(toolkit, tool, input).await?;
        let answer = self.answer(id).await?.header;
        ensure!(answer["type"] != "error", "{toolkit}.{tool} failed: {answer}");
        Ok(answer)
    }

    /// Makes a call that must fail with `code` and a text that contains `words`.
    pub async fn refused(&mut self, toolkit: &str, tool: &str, input: Value, code: u16, words: &str) -> Result<()> {
        let id = self.start(toolkit, tool, input).await?;
        check_error(&self.answer(id).await?.header, code, words).with_context(|| format!("{toolkit}.{tool}"))
    }

    /// Starts a call whose input is a stream, and returns the request's id.
    pub async fn start_stream(&mut self, toolkit: &str, tool: &str, call_id: &str) -> Result<u64> {
        let open = json!({"type": "control", "method": "open"});
        let header = json!({"toolkit": toolkit, "tool": tool, "tool_call_id": call_id, "arguments": open});
        self.send("room.invoke_tool", header, &[]).await
    }

    /// Sends an item of an input stream, and waits for its confirmation as the TypeScript SDK does.
    pub async fn send_chunk(&mut self, call_id: &str, chunk: Value, data: &[u8]) -> Result<()> {
        let id =
            self.send("room.tool_call_request_chunk", json!({"tool_call_id": call_id, "chunk": chunk}), data).await?;
        let answer = self.answer(id).await?.header;
        ensure!(answer == json!({"type": "empty"}), "the chunk was answered with {answer}");
        Ok(())
    }

    /// Returns the next item of an output stream.
    pub async fn next_chunk(&mut self, call_id: &str) -> Result<(Value, Bytes)> {
        let is_chunk = |message: &Message| {
            message.kind == "room.tool_call_response_chunk" && message.header["tool_call_id"] == call_id
        };
        self.find(&is_chunk).await.map(|mut message| (message.header["chunk"].take(), message.data))
    }

    pub async fn answer(&mut self, id: u64) -> Result<Message> {
        self.find(&|message| message.kind == "__response__" && message.id == id).await
    }

    pub async fn next(&mut self, kind: &str) -> Result<Message> {
        self.find(&|message| message.kind == kind).await.with_context(|| format!("waiting for {kind}"))
    }

    /// Returns the first message that is wanted, and keeps the others for later.
    pub async fn find(&mut self, wanted: &(dyn Fn(&Message) -> bool + Sync)) -> Result<Message> {
        if let Some(index) = self.skipped.iter().position(wanted) {
            return Ok(self.skipped.remove(index));
        }
        loop {
            let message = timeout(WITHIN, self.read()).await.context("no message in time")??;
            if wanted(&message) {
                return Ok(message);
            }
            self.skipped.push(message);
        }
    }

    /// Waits for the end of the socket. Returns the code and reason of the close frame, if there was one.
    pub async fn end(mut self) -> Result<Option<(u16, String)>> {
        while let Some(Ok(frame)) = timeout(WITHIN, self.stream.next()).await? {
            if let Frame::Close(close) = frame {
                return Ok(Some(close.map(|close| (close.code.into(), close.reason.to_string())).unwrap_or_default()));
            }
        }
        Ok(None)
    }

    async fn read(&mut self) -> Result<Message> {
        let mut first = self.read_packet().await?;
        let id = first.get_u64();
        ensure!(first.get_u32() == 0, "a message starts with a data packet");
        let mut body = Vec::new();
        for number in 1..=first.get_u32() {
            let mut packet = self.read_packet().await?;
            ensure!((packet.get_u64(), packet.get_u32()) == (id, number), "packets are out of order");
            body.extend_from_slice(&packet);
        }
        let mut data = Bytes::from(body);
        let length = data.get_u64() as usize;
        let header = serde_json::from_slice(&data.split_to(length))?;
        Ok(Message { id, kind: String::from_utf8(first.into())?, header, data })
    }

    async fn read_packet(&mut self) -> Result<Bytes> {
        loop {
            match self.stream.next().await.context("the socket ended")?? {
                Frame::Binary(packet) => return Ok(packet),
                Frame::Ping(_) | Frame::Pong(_) => {}
                other => bail!("the server sent {other:?}"),
            }
        }
    }
}

/// Checks that a content is an error with `code` and a text that contains `words`.
pub fn check_error(content: &Value, code: u16, words: &str) -> Result<()> {
    let has_words = content["text"].as_str().is_some_and(|text| text.contains(words));
    ensure!(content["code"] == code && has_words, "expected the error {code} with {words:?}, got {content}");
    Ok(())
}
