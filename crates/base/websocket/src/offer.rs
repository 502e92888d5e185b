//! Implements the client side of the WebSocket opening handshake (RFC 6455, section 4.1).

use conclave_budget::Footprint;
use http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use http::{HeaderMap, HeaderValue, Response};
use hyper_util::rt::TokioIo;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use crate::Socket;

/// A handshake that waits for the server's response.
pub struct Offer {
    expected_key: String,
}

impl Offer {
    /// Adds the headers of a handshake to those of a GET request.
    pub fn add_to(headers: &mut HeaderMap) -> Offer {
        let key = generate_key();
        let expected_key = derive_accept_key(key.as_bytes());
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"));
        headers.insert(SEC_WEBSOCKET_KEY, HeaderValue::try_from(key).expect("base64 is a header value"));
        Offer { expected_key }
    }

    /// Returns the client's end of the socket, or `None` if the response does not accept this offer.
    pub async fn socket<B>(self, response: Response<B>, max_message_bytes: usize) -> Option<Socket> {
        if response.headers().get(SEC_WEBSOCKET_ACCEPT)?.as_bytes() != self.expected_key.as_bytes() {
            return None;
        }
        let connection = hyper::upgrade::on(response).await.ok()?;
        Some(Socket::with_role(Role::Client, TokioIo::new(connection), max_message_bytes, Footprint::current()))
    }
}
