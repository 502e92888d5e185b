//! Wraps one WebSocket: messages, pings and closing.

mod buffers;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use conclave_budget::Footprint;
use conclave_network::Connection;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_tungstenite::tungstenite::error::CapacityError;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig, WebSocketContext};
use tokio_tungstenite::tungstenite::{Error, Message};

use self::buffers::Buffers;
use crate::line::{Line, Now};

/// Size of the read buffer, which every socket allocates even when idle.
const READ_BUFFER_BYTES: usize = 4 << 10;
/// Size of the buffers from which they are freed after a write, and not only after a ping.
const LARGE_BUFFER_BYTES: usize = 256 << 10;
/// Interval between pings to the peer.
pub const PING_INTERVAL: Duration = Duration::from_secs(15);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest reason that fits into a close frame.
const MAX_REASON_BYTES: usize = 123;

/// The peer disconnected or timed out.
#[derive(Debug)]
pub struct Gone;

/// The content of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    Binary(Bytes),
    Text(String),
}

/// The reason why no message was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadError {
    /// The peer closed the socket, disconnected or timed out.
    Gone,
    /// The peer sent a text message.
    Text,
    /// The peer began a message over the limit. The socket can only be closed now.
    TooLarge { size: usize, limit: usize },
}

/// A WebSocket. Dropping it cuts the connection without a close frame.
///
/// One future may read while one other writes, also in another task. Within one task, several futures may write.
///
/// A peer counts as gone if it sends nothing for 60 s or accepts nothing for 40 s. Call [`Socket::ping`] every
/// [`PING_INTERVAL`], so that an idle peer has something to answer.
pub struct Socket {
    opened: Instant,
    role: Role,
    state: Mutex<State>,
}

struct State {
    line: Line,
    frames: WebSocketContext,
    buffers: Buffers,
    /// True after an oversized message was rejected. The rest of the rejected message is still unread on the
    /// connection.
    is_overrun: bool,
    /// A lower bound for the bytes of all frames that were parsed. It is exact unless the peer fragments messages.
    parsed_bytes: u64,
    /// True if a message has passed through the present buffers.
    may_have_grown: bool,
    /// The task that waits until the connection takes more bytes.
    blocked_writer: Option<Waker>,
}

impl Socket {
    /// Returns the server's end of a connection.
    pub fn new(connection: impl Connection, max_message_bytes: usize) -> Socket {
        Socket::with_role(Role::Server, connection, max_message_bytes, Footprint::current())
    }

    pub(crate) fn with_role(
        role: Role,
        connection: impl Connection,
        max_message_bytes: usize,
        footprint: Footprint,
    ) -> Socket {
        let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES);
        let state = State {
            buffers: Buffers::new(&footprint),
            line: Line::new(connection, footprint),
            frames: WebSocketContext::new(role, Some(config)),
            is_overrun: false,
            parsed_bytes: 0,
            may_have_grown: false,
            blocked_writer: None,
        };
        let socket = Socket { opened: Instant::now(), role, state: Mutex::new(state) };
        socket.set_max_message_bytes(max_message_bytes);
        socket
    }

    /// Changes the size limit for the peer's messages.
    pub fn set_max_message_bytes(&self, bytes: usize) {
        self.state.lock().frames.set_config(|config| {
            config.max_message_size = Some(bytes);
            config.max_frame_size = Some(bytes);
        });
    }

    /// Reads the next message, and answers pings meanwhile. Cancel-safe: dropping the future loses no message.
    pub async fn read(&self) -> Result<Bytes, ReadError> {
        match self.read_payload().await? {
            Payload::Binary(bytes) => Ok(bytes),
            Payload::Text(_) => Err(ReadError::Text),
        }
    }

    /// Like [`Socket::read`], but also accepts text.
    pub async fn read_payload(&self) -> Result<Payload, ReadError> {
        poll_fn(|context| {
            let mut state = self.state.lock();
            let writes = state.line.writes;
            let read = state.poll_read(context);
            // Sending a pong has replaced the writer's waker in the connection.
            if state.line.writes != writes
                && let Some(writer) = state.blocked_writer.take_if(|writer| !writer.will_wake(context.waker()))
            {
                writer.wake();
            }
            read
        })
        .await
    }

    /// Sends messages in order, and waits until the connection has taken them. Not cancel-safe.
    pub async fn write(&self, messages: impl IntoIterator<Item = impl Into<Bytes>>) -> Result<(), Gone> {
        let messages: Vec<Message> = messages.into_iter().map(|message| Message::Binary(message.into())).collect();
        self.write_messages(messages).await
    }

    /// Sends one message of either kind, and waits until the connection has taken it.
    pub async fn write_payload(&self, payload: Payload) -> Result<(), Gone> {
        let message = match payload {
            Payload::Binary(bytes) => Message::Binary(bytes),
            Payload::Text(text) => Message::Text(text.into()),
        };
        self.write_messages(vec![message]).await
    }

    /// Sends a ping. A server also frees the buffers, which otherwise keep the size of the largest message.
    pub async fn ping(&self) -> Result<(), Gone> {
        self.put(Message::Ping(Bytes::new())).await?;
        self.flush().await?;
        self.free_buffers_if_empty();
        Ok(())
    }

    /// Sends a last message, and discards the peer's input until the socket has been open for `age`.
    pub async fn linger(&self, last: Option<Vec<u8>>, age: Duration) -> Result<(), Gone> {
        let end = self.opened + age;
        let lingering = async {
            self.write(last).await?;
            while !self.state.lock().is_overrun {
                if let Err(ReadError::Gone) = self.read().await {
                    return Err(Gone);
                }
            }
            self.drain().await;
            Err(Gone)
        };
        // If the socket has already been open for `age`, the timeout fires at once. `lingering` is polled once before
        // that, so the message `last` is still sent unless writing it would block.
        timeout_at(end, lingering).await.unwrap_or(Ok(()))
    }

    /// Sends a close frame with a code and a reason, and waits briefly for the peer to receive it.
    pub async fn close(&self, code: u16, reason: &str) {
        let reason = &reason[..reason.floor_char_boundary(MAX_REASON_BYTES)];
        let frame = CloseFrame { code: CloseCode::from(code), reason: reason.into() };
        let closing = async {
            self.put(Message::Close(Some(frame))).await?;
            self.flush().await?;
            if self.state.lock().is_overrun {
                // Read and discard the remaining input first. Closing a socket with unread input triggers a TCP reset,
                // which could make the peer discard the close frame.
                self.drain().await;
            } else {
                while matches!(self.read().await, Ok(_) | Err(ReadError::Text)) {}
            }
            Ok::<_, Gone>(())
        };
        // Best effort: ignore a peer that does not complete the close.
        let _ = timeout(CLOSE_TIMEOUT, closing).await;
    }

    async fn write_messages(&self, messages: Vec<Message>) -> Result<(), Gone> {
        if messages.is_empty() {
            return self.flush().await;
        }
        let _unwritten = {
            let mut state = self.state.lock();
            state.may_have_grown = true;
            state.buffers.begin_write(messages.iter().map(Message::len).max().unwrap_or(0));
            state.line.footprint.waiting().of(messages.iter().map(Message::len).sum())
        };
        for message in messages {
            self.put(message).await?;
        }
        self.flush().await?;
        if self.state.lock().buffers.bytes() >= LARGE_BUFFER_BYTES {
            self.free_buffers_if_empty();
        }
        Ok(())
    }

    /// Call this only after a flush.
    fn free_buffers_if_empty(&self) {
        let mut state = self.state.lock();
        // `parsed_bytes` assumes the masked frames of a client.
        let has_parsed_all = self.role == Role::Server && state.parsed_bytes == state.line.read_bytes;
        if state.may_have_grown && !state.line.is_write_blocked() && has_parsed_all {
            state.frames = WebSocketContext::new(Role::Server, Some(*state.frames.get_config()));
            state.may_have_grown = false;
            state.buffers.free();
        }
    }

    /// Buffers a message for sending. If the write buffer is full, waits for it to be flushed.
    async fn put(&self, message: Message) -> Result<(), Gone> {
        let mut message = Some(message);
        self.retry_write(|frames, now| match message.take() {
            // The library buffers the message even if it returns `WouldBlock`, so a retry only needs to flush.
            Some(message) => frames.write(now, message),
            None => frames.flush(now),
        })
        .await
    }

    async fn flush(&self) -> Result<(), Gone> {
        self.retry_write(|frames, now| frames.flush(now)).await
    }

    /// Retries `attempt` until it no longer returns `WouldBlock`.
    async fn retry_write(
        &self,
        mut attempt: impl FnMut(&mut WebSocketContext, &mut Now<'_, '_>) -> Result<(), Error>,
    ) -> Result<(), Gone> {
        poll_fn(|context| {
            let State { line, frames, buffers, blocked_writer, .. } = &mut *self.state.lock();
            let before = line.written_bytes;
            let written = line.poll(context, |now| attempt(frames, now));
            if written.is_pending() && line.written_bytes > before {
                buffers.note_progress();
            }
            *blocked_writer = written.is_pending().then(|| context.waker().clone());
            written.map_err(|_| Gone)
        })
        .await
    }

    async fn drain(&self) {
        // An error and the end of input both mean that draining is done.
        let discard = |now: &mut Now<'_, '_>| Ok(std::io::copy(now, &mut std::io::sink())?);
        let _ = poll_fn(|context| self.state.lock().line.poll(context, discard)).await;
    }
}

impl State {
    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<Result<Payload, ReadError>> {
        loop {
            let before = self.line.read_bytes;
            let read = self.line.poll(context, |now| self.frames.read(now));
            self.buffers.add_input((self.line.read_bytes - before) as usize);
            let read = ready!(read);
            if let Ok(message) = &read {
                self.buffers.take_input(message);
            }
            self.parsed_bytes += read.as_ref().map_or(0, |message| min_frame_bytes(message.len()));
            return Poll::Ready(match read {
                Ok(Message::Binary(bytes)) => {
                    self.may_have_grown = true;
                    Ok(Payload::Binary(self.line.footprint.kept().attach(bytes)))
                }
                Ok(Message::Text(text)) => {
                    self.may_have_grown = true;
                    Ok(Payload::Text(text.as_str().to_owned()))
                }
                // Keep reading after a close frame. The WebSocket library sends its reply to the close frame during the
                // next read.
                Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_) | Message::Close(_)) => continue,
                Err(Error::Capacity(CapacityError::MessageTooLong { size, max_size })) => {
                    self.is_overrun = true;
                    Err(ReadError::TooLarge { size, limit: max_size })
                }
                Err(_) => Err(ReadError::Gone),
            });
        }
    }
}

/// Returns the size of a client's smallest frame with this payload (RFC 6455, section 5.2).
fn min_frame_bytes(payload_bytes: usize) -> u64 {
    let header_bytes = match payload_bytes {
        0..=125 => 6,
        126..=0xFFFF => 8,
        _ => 14,
    };
    header_bytes + payload_bytes as u64
}
