//! Closes WebSockets in a way that keeps clients from reconnecting in a tight loop.
//!
//! y-websocket before 3.1 and Hocuspocus 2 reconnect immediately after any close, up to ten times a second, for as long
//! as the page is open. To slow these clients down, the gateway delays the close until the socket has been open for a
//! minimum time. A rejected editor still receives the reason immediately. A socket that has already been open for the
//! minimum time is closed without delay.

use conclave_y_protocols::Close;

use super::socket::{Gone, Socket};
use crate::core::Core;

/// Sends the message `last`, waits until the socket has been open for
/// [`min_socket_age`](crate::GatewayOptions::min_socket_age), and closes the socket.
pub async fn close(core: &Core, mut socket: Socket, last: Option<Vec<u8>>, close: Close) {
    tracing::debug!(code = close.code, reason = %close.reason, "editor closed");
    // When the gateway is shutting down, skip the wait for `min_socket_age`, so that the editor can reconnect to
    // another gateway immediately.
    if close.code != Close::RESTART {
        tokio::select! {
            stayed = socket.linger(last, core.options.min_socket_age) => if let Err(Gone) = stayed { return },
            () = core.closing.cancelled() => {}
        }
    }
    socket.close(close).await;
}
