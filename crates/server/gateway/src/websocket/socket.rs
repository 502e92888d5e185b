//! Wraps one WebSocket: binary messages, pings and closing.

use std::time::Duration;

use bytes::Bytes;
use conclave_network::Connection;
use conclave_types::limits::{MAX_AWARENESS_BYTES, MAX_DOCUMENT_BYTES};
use conclave_y_protocols::Close;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_tungstenite::tungstenite::error::CapacityError;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig, WebSocketContext};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::line::Line;

/// Maximum message size. The size fits a whole document, which an editor may send after editing offline, plus protocol
/// overhead.
const MAX_MESSAGE_BYTES: usize = MAX_DOCUMENT_BYTES as usize + (64 << 10);
/// Maximum message size before authentication. The size is enough for a token message. It is also enough for an
/// awareness message, which an editor sends even after its token was rejected.
const MAX_EARLY_MESSAGE_BYTES: usize = 2 * MAX_AWARENESS_BYTES;
/// Size of the read buffer, which every socket allocates even when idle.
const READ_BUFFER_BYTES: usize = 4 << 10;
/// Interval between pings to the peer.
pub const PING_INTERVAL: Duration = Duration::from_secs(15);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The peer disconnected or timed out.
#[derive(Debug)]
pub struct Gone;

/// The result of reading from the socket.
#[derive(Debug)]
pub enum ReadResult {
    Message(Bytes),
    Gone,
    /// The peer violated the protocol. Close the socket with this reason.
    Refused(Close),
}

pub struct Socket {
    opened: Instant,
    line: Line,
    frames: WebSocketContext,
    /// True after an oversized message was rejected. The rest of the rejected message is still unread on the
    /// connection.
    is_overrun: bool,
}

impl Socket {
    /// Creates a socket that accepts only small messages until [`trust`](Self::trust) is called, which happens once the
    /// peer has presented a valid token.
    pub fn new(connection: impl Connection) -> Socket {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .max_message_size(Some(MAX_EARLY_MESSAGE_BYTES))
            .max_frame_size(Some(MAX_EARLY_MESSAGE_BYTES));
        let frames = WebSocketContext::new(Role::Server, Some(config));
        Socket { opened: Instant::now(), line: Line::new(connection), frames, is_overrun: false }
    }

    /// Raises the message size limit. Call this once the peer has presented a valid token.
    pub fn trust(&mut self) {
        self.frames.set_config(|config| {
            config.max_message_size = Some(MAX_MESSAGE_BYTES);
            config.max_frame_size = Some(MAX_MESSAGE_BYTES);
        });
    }

    /// Reads the next message. Cancel-safe: dropping the future loses no message.
    pub async fn read(&mut self) -> ReadResult {
        loop {
            return match self.line.retry_while_would_block(|now| self.frames.read(now)).await {
                Ok(Message::Binary(bytes)) => ReadResult::Message(bytes),
                // Keep reading after a close frame. The WebSocket library sends its reply to the close frame during the
                // next read.
                Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_) | Message::Close(_)) => continue,
                Ok(Message::Text(_)) => {
                    ReadResult::Refused(Close::new(Close::MALFORMED, "messages of y-protocols are binary"))
                }
                Err(Error::Capacity(CapacityError::MessageTooLong { size, max_size })) => {
                    self.is_overrun = true;
                    let reason = format!("a message of {size} bytes is over the limit of {max_size} bytes");
                    ReadResult::Refused(Close::new(Close::TOO_LARGE, reason))
                }
                Err(_) => ReadResult::Gone,
            };
        }
    }

    /// Sends messages in order.
    pub async fn write(&mut self, messages: impl IntoIterator<Item = Vec<u8>>) -> Result<(), Gone> {
        for message in messages {
            self.put(Message::Binary(message.into())).await?;
        }
        self.flush().await
    }

    /// Sends a WebSocket ping.
    pub async fn ping(&mut self) -> Result<(), Gone> {
        self.put(Message::Ping(Bytes::new())).await?;
        self.flush().await
    }

    /// Sends a last message, and discards the peer's input until the socket has been open for `age`.
    pub async fn linger(&mut self, last: Option<Vec<u8>>, age: Duration) -> Result<(), Gone> {
        let end = self.opened + age;
        let lingering = async {
            self.write(last).await?;
            while !self.is_overrun {
                if let ReadResult::Gone = self.read().await {
                    return Err(Gone);
                }
            }
            self.line.drain().await;
            Err(Gone)
        };
        // If the socket has already been open for `age`, the timeout fires at once. `lingering` is polled once before
        // that, so the message `last` is still sent unless writing it would block.
        timeout_at(end, lingering).await.unwrap_or(Ok(()))
    }

    /// Sends a close frame with a code and a reason, and waits briefly for the peer to receive it.
    pub async fn close(mut self, close: Close) {
        let frame = CloseFrame { code: CloseCode::from(close.code), reason: close.reason.into() };
        let closing = async {
            self.put(Message::Close(Some(frame))).await?;
            self.flush().await?;
            if self.is_overrun {
                // Read and discard the remaining input first. Closing a socket with unread input triggers a TCP reset,
                // which could make the peer discard the close frame.
                self.line.drain().await;
            } else {
                while self.line.retry_while_would_block(|now| self.frames.read(now)).await.is_ok() {}
            }
            Ok::<_, Gone>(())
        };
        // Best effort: ignore a peer that does not complete the close.
        let _ = timeout(CLOSE_TIMEOUT, closing).await;
    }

    /// Buffers a message for sending. If the write buffer is full, waits for it to be flushed.
    async fn put(&mut self, message: Message) -> Result<(), Gone> {
        let mut message = Some(message);
        let putting = self.line.retry_while_would_block(|now| match message.take() {
            // The WebSocket library buffers the message even if it returns `WouldBlock`, so a retry only needs to
            // flush.
            Some(message) => self.frames.write(now, message),
            None => self.frames.flush(now),
        });
        putting.await.map_err(|_| Gone)
    }

    async fn flush(&mut self) -> Result<(), Gone> {
        self.line.retry_while_would_block(|now| self.frames.flush(now)).await.map_err(|_| Gone)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    /// Buffer size of the test connection, and the number of bytes that the slow peer transfers per step.
    const STEP_BYTES: usize = 1 << 10;
    /// Pause between the slow peer's transfers. Shorter than the gateway's idle timeouts for reading and for writing.
    const STEP: Duration = Duration::from_secs(35);
    const STEPS: usize = 8;

    fn pair() -> (Socket, DuplexStream) {
        let (near, far) = duplex(STEP_BYTES);
        (Socket::new(near), far)
    }

    #[tokio::test(start_paused = true)]
    async fn slowly_reading_peer_is_not_disconnected() {
        let (mut socket, mut peer) = pair();
        assert!(socket.read().now_or_never().is_none());
        let taking = async {
            for _ in 0..STEPS {
                tokio::time::sleep(STEP).await;
                peer.read_exact(&mut [0; STEP_BYTES]).await.unwrap();
            }
        };
        let (written, ()) = tokio::join!(socket.write([vec![0; STEP_BYTES * STEPS]]), taking);
        written.unwrap();
        assert!(socket.read().now_or_never().is_none(), "it took so much, and need not have said anything");
        socket.write([vec![0; STEP_BYTES]]).await.expect_err("nobody takes it");
    }

    #[tokio::test(start_paused = true)]
    async fn closing_socket_lingers_until_the_given_age_unless_the_peer_disconnects() {
        const AGE: Duration = Duration::from_secs(5);
        let (mut socket, mut peer) = pair();
        let opened = Instant::now();
        peer.write_all(&[0x82, 0x81, 0, 0, 0, 0, 7]).await.unwrap();
        socket.linger(Some(vec![1]), AGE).await.expect("the peer is there");
        assert_eq!(opened.elapsed(), AGE);
        let mut told = [0; 3];
        peer.read_exact(&mut told).await.unwrap();
        assert_eq!(told, [0x82, 1, 1]);
        socket.linger(Some(vec![2]), AGE).await.expect("the peer is there");
        assert_eq!(opened.elapsed(), AGE, "it is old enough");
        peer.read_exact(&mut told).await.unwrap();
        assert_eq!(told, [0x82, 1, 2]);
        drop(peer);
        socket.linger(None, 2 * AGE).await.expect_err("the peer has left");
        assert_eq!(opened.elapsed(), AGE);
    }

    #[tokio::test(start_paused = true)]
    async fn slowly_sending_peer_is_not_disconnected() {
        let (mut socket, mut peer) = pair();
        let length = u16::try_from(STEP_BYTES * STEPS).unwrap().to_be_bytes();
        // Header of a binary frame with an all-zero mask.
        let head = [&[0x82, 0x80 | 126], &length[..], &[0; 4]].concat();
        let saying = async {
            peer.write_all(&head).await.unwrap();
            for _ in 0..STEPS {
                tokio::time::sleep(STEP).await;
                peer.write_all(&[7; STEP_BYTES]).await.unwrap();
            }
        };
        let (heard, ()) = tokio::join!(socket.read(), saying);
        assert!(matches!(heard, ReadResult::Message(bytes) if bytes.len() == STEP_BYTES * STEPS));
        assert!(matches!(socket.read().await, ReadResult::Gone), "it says nothing more");
    }
}
