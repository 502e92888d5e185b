//! A WebSocket client that speaks y-protocols but does not build a Yjs document. The benchmark uses this client for
//! every server that it compares.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use conclave_y_protocols::Dialect;
use futures::stream::SplitSink;
use futures::{SinkExt, StreamExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::update::{Held, Reader, put_length_prefixed_bytes, put_varint};

/// Size of each client's read buffer. The buffer is small, because up to a thousand clients each allocate one, even
/// when idle.
const READ_BUFFER_BYTES: usize = 32 << 10;
/// A server that sends nothing to a waiting client for this long counts as hung.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);

const SYNC: u64 = 0;
const AUTH: u64 = 2;
const CLOSE: u64 = 7;
const STEP_1: u64 = 0;
const STEP_2: u64 = 1;
const UPDATE: u64 = 2;
const TOKEN: u64 = 0;
const DENIED: u64 = 1;
const NOTHING_KNOWN: [u8; 1] = [0];
const EMPTY_UPDATE: [u8; 2] = [0, 0];

/// Location of a document on a server.
#[derive(Debug, Clone)]
pub struct Address {
    /// The `ws://…` URL without the document name, as passed to Yjs providers.
    pub base: String,
    pub document: String,
    /// Empty for servers that need no authentication.
    pub token: String,
    pub dialect: Dialect,
}

impl Address {
    fn url(&self) -> String {
        let Address { base, document, token, dialect } = self;
        match dialect {
            // Hocuspocus takes the document name and the token in messages, not in the URL.
            Dialect::Hocuspocus { .. } => base.clone(),
            Dialect::YWebsocket if token.is_empty() => format!("{base}/{document}"),
            Dialect::YWebsocket => format!("{base}/{document}?token={token}"),
        }
    }

    /// Returns the authentication message that Hocuspocus expects first.
    fn hocuspocus_auth_message(&self) -> Option<Vec<u8>> {
        let Dialect::Hocuspocus { name } = &self.dialect else { return None };
        let mut message = Vec::new();
        put_length_prefixed_bytes(&mut message, name.as_bytes());
        put_varint(&mut message, AUTH);
        put_varint(&mut message, TOKEN);
        put_length_prefixed_bytes(&mut message, self.token.as_bytes());
        Some(message)
    }
}

type Socket = WebSocketStream<TcpStream>;

pub struct Client {
    socket: Socket,
    dialect: Dialect,
    held: Held,
}

/// A message from the server, reduced to what the benchmark needs.
enum ServerMessage {
    Asked,
    Answer(Held),
    Update(Held),
    Other,
}

impl Client {
    /// Connects and completes the initial sync: the server has sent the whole document, and the client an empty update.
    pub async fn open(address: &Address) -> Result<Client> {
        timeout(SILENCE_TIMEOUT, Client::sync(address)).await.context("a client does not get its document")?
    }

    async fn sync(address: &Address) -> Result<Client> {
        let url = address.url();
        let authority = url.trim_start_matches("ws://").split('/').next().unwrap_or_default();
        let stream = TcpStream::connect(authority).await?;
        stream.set_nodelay(true)?;
        let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES);
        let (socket, _) = client_async_with_config(&url, stream, Some(config)).await?;
        let mut client = Client { socket, dialect: address.dialect.clone(), held: Held::default() };
        for first in address.hocuspocus_auth_message().into_iter().chain([client.dialect.sync_step_1(&NOTHING_KNOWN)]) {
            client.socket.feed(Message::Binary(first.into())).await?;
        }
        client.socket.flush().await?;
        let (mut was_asked, mut has_answer) = (false, false);
        while !(was_asked && has_answer) {
            match client.hear().await? {
                ServerMessage::Asked => {
                    was_asked = true;
                    let answer = client.dialect.sync_step_2(&EMPTY_UPDATE);
                    client.socket.send(Message::Binary(answer.into())).await?;
                }
                ServerMessage::Answer(held) => {
                    has_answer = true;
                    client.held = held;
                }
                ServerMessage::Update(held) => client.held = held,
                ServerMessage::Other => {}
            }
        }
        Ok(client)
    }

    /// Returns the amount of document content received so far, as a Yjs clock and a number of deleted characters.
    pub fn held(&self) -> Held {
        self.held
    }

    /// Waits for the next update from the server. Returns the amount of document content received so far.
    pub async fn next(&mut self) -> Result<Held> {
        loop {
            if let ServerMessage::Update(held) | ServerMessage::Answer(held) = self.hear().await? {
                self.held = held;
                return Ok(held);
            }
        }
    }

    async fn hear(&mut self) -> Result<ServerMessage> {
        loop {
            match self.socket.next().await.context("a server closed the connection")?? {
                Message::Binary(message) => return read(&self.dialect, &message, self.held),
                Message::Close(frame) => bail!("a server closed the connection: {frame:?}"),
                _ => {}
            }
        }
    }

    /// Returns the writing half of the client. A background task reads and discards incoming messages.
    pub fn into_writer(self) -> Writer {
        let (sink, mut stream) = self.socket.split();
        let draining = tokio::spawn(async move { while let Some(Ok(_)) = stream.next().await {} });
        Writer { sink, dialect: self.dialect, draining }
    }

    /// Sends a WebSocket close frame without waiting for the reply.
    pub async fn leave(mut self) {
        let _ = self.socket.send(Message::Close(None)).await;
    }
}

fn read(dialect: &Dialect, message: &Bytes, mut held: Held) -> Result<ServerMessage> {
    let mut reader = Reader(message);
    if matches!(dialect, Dialect::Hocuspocus { .. }) {
        // A Hocuspocus ping is a single byte, without a document name.
        if message.len() == 1 {
            return Ok(ServerMessage::Other);
        }
        reader.bytes()?;
    }
    match reader.number()? {
        SYNC => match reader.number()? {
            STEP_1 => Ok(ServerMessage::Asked),
            step @ (STEP_2 | UPDATE) => {
                held.add(reader.bytes()?)?;
                Ok(if step == STEP_2 { ServerMessage::Answer(held) } else { ServerMessage::Update(held) })
            }
            other => bail!("a sync message of kind {other}"),
        },
        AUTH if reader.number()? == DENIED => {
            bail!("a server denies: {}", String::from_utf8_lossy(reader.bytes()?))
        }
        CLOSE => bail!("a server closed the document: {}", String::from_utf8_lossy(reader.bytes()?)),
        _ => Ok(ServerMessage::Other),
    }
}

/// The half of a client's WebSocket connection that sends updates.
pub struct Writer {
    sink: SplitSink<Socket, Message>,
    dialect: Dialect,
    draining: JoinHandle<()>,
}

impl Writer {
    /// Buffers an update for sending.
    pub async fn feed(&mut self, update: &[u8]) -> Result<()> {
        let message = self.dialect.update(update);
        Ok(self.sink.feed(Message::Binary(message.into())).await?)
    }

    pub async fn flush(&mut self) -> Result<()> {
        Ok(self.sink.flush().await?)
    }

    pub async fn leave(mut self) {
        let _ = self.sink.send(Message::Close(None)).await;
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.draining.abort();
    }
}
