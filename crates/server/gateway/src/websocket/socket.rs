//! Applies the size limits and close codes of Yjs editors to a WebSocket.

use std::time::Duration;

use bytes::Bytes;
use conclave_types::limits::{MAX_AWARENESS_BYTES, MAX_DOCUMENT_BYTES};
pub use conclave_websocket::{Gone, PING_INTERVAL};
use conclave_websocket::{ReadError, Upgrade};
use conclave_y_protocols::Close;

/// Maximum message size. The size fits a whole document, which an editor may send after editing offline, plus protocol
/// overhead.
const MAX_MESSAGE_BYTES: usize = MAX_DOCUMENT_BYTES as usize + (64 << 10);
/// Maximum message size before authentication. The size is enough for a token message. It is also enough for an
/// awareness message, which an editor sends even after its token was rejected.
const MAX_EARLY_MESSAGE_BYTES: usize = 2 * MAX_AWARENESS_BYTES;

/// The result of reading from the socket.
#[derive(Debug)]
pub enum ReadResult {
    Message(Bytes),
    Gone,
    /// The peer violated the protocol. Close the socket with this reason.
    Refused(Close),
}

/// An editor's [`conclave_websocket::Socket`].
pub struct Socket(conclave_websocket::Socket);

impl Socket {
    /// Creates a socket that accepts only small messages until [`trust`](Self::trust) is called, which happens once the
    /// peer has presented a valid token.
    pub async fn accept(upgrade: Upgrade) -> Option<Socket> {
        upgrade.socket(MAX_EARLY_MESSAGE_BYTES).await.map(Socket)
    }

    #[cfg(test)]
    pub fn new(connection: impl conclave_network::Connection) -> Socket {
        Socket(conclave_websocket::Socket::new(connection, MAX_EARLY_MESSAGE_BYTES))
    }

    /// Raises the message size limit. Call this once the peer has presented a valid token.
    pub fn trust(&mut self) {
        self.0.set_max_message_bytes(MAX_MESSAGE_BYTES);
    }

    /// Reads the next message. Cancel-safe: dropping the future loses no message.
    pub async fn read(&mut self) -> ReadResult {
        match self.0.read().await {
            Ok(bytes) => ReadResult::Message(bytes),
            Err(ReadError::Gone) => ReadResult::Gone,
            Err(ReadError::Text) => {
                ReadResult::Refused(Close::new(Close::MALFORMED, "messages of y-protocols are binary"))
            }
            Err(ReadError::TooLarge { size, limit }) => {
                let reason = format!("a message of {size} bytes is over the limit of {limit} bytes");
                ReadResult::Refused(Close::new(Close::TOO_LARGE, reason))
            }
        }
    }

    pub async fn write(&mut self, messages: impl IntoIterator<Item = Vec<u8>>) -> Result<(), Gone> {
        self.0.write(messages).await
    }

    pub async fn ping(&mut self) -> Result<(), Gone> {
        self.0.ping().await
    }

    pub async fn linger(&mut self, last: Option<Vec<u8>>, age: Duration) -> Result<(), Gone> {
        self.0.linger(last, age).await
    }

    pub async fn close(self, close: Close) {
        self.0.close(close.code, &close.reason).await;
    }
}
