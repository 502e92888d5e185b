//! Closes sockets without causing reconnect storms.
//!
//! y-websocket before 3.1 and Hocuspocus 2 reconnect immediately after any close, up to ten times a second, for as long
//! as the page is open. A rejected editor therefore gets the reason at once, but its socket stays open until it reaches
//! a minimum age. An older socket is closed immediately.

use conclave_y_protocols::Close;

use super::socket::{Gone, Socket};
use crate::core::Core;

/// Sends the last message and closes the socket, once it is [`min_socket_age`](crate::GatewayOptions::min_socket_age) old.
pub async fn close(core: &Core, mut socket: Socket, last: Option<Vec<u8>>, close: Close) {
    tracing::debug!(code = close.code, reason = %close.reason, "editor closed");
    // On shutdown, close at once so that the editor reconnects to another gateway.
    if close.code != Close::RESTART {
        tokio::select! {
            stayed = socket.linger(last, core.options.min_socket_age) => if let Err(Gone) = stayed { return },
            () = core.closing.cancelled() => {}
        }
    }
    socket.close(close).await;
}
