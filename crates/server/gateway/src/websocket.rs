//! Serves WebSocket connections from unmodified `y-websocket` and Hocuspocus clients.
//!
//! ```text
//! /yjs/{room}/{document}?token=…&create=false    y-websocket: one document, named by the URL
//! /hocuspocus/{room}                             Hocuspocus: documents by name, each with its token in a message
//! ```
//!
//! The gateway opens an internal session for each document that an editor opens. Like any other session, it resumes
//! after a host failure, so the document stays open. [`conclave_y_protocols`] implements the message protocols; this
//! module handles the sockets.
//!
//! URLs may contain tokens, so they must never be logged.

mod closing;
mod document;
mod handshake;
mod hocuspocus;
pub mod link;
mod socket;
mod y_websocket;

use std::sync::Arc;

use conclave_budget::Footprint;
use conclave_types::{DocumentPath, RoomName};
use conclave_websocket::{Refused, Upgrade};
use conclave_y_protocols::Close;
use http::{Request, Response};
use tonic::body::Body;

use crate::auth::{Authority, Caller};
use crate::core::Core;
use handshake::Address;

/// True if the path is a WebSocket endpoint for editors.
pub fn is_editor_endpoint(path: &str) -> bool {
    handshake::protocol(path).is_some()
}

/// Answers the handshake, and serves the socket in a task of its own, owned by the gateway.
pub fn accept(core: &Arc<Core>, authority: &Arc<Authority>, mut request: Request<Body>) -> Response<Body> {
    if core.sockets.len() >= core.places.max_sockets() {
        let text = "the gateway holds as many sockets as it may";
        return Refused { status: http::StatusCode::SERVICE_UNAVAILABLE, text }.into_response();
    }
    let upgrade = Upgrade::of(&mut request);
    let (head, _) = request.into_parts();
    let (answer, address) = match handshake::answer(&head) {
        Ok(accepted) => accepted,
        Err(refused) => return refused.into_response(),
    };
    let (serving, authority) = (core.clone(), authority.clone());
    let served = conclave_network::Peer::current().scope(Footprint::current().scope(async move {
        let Some(socket) = socket::Socket::accept(upgrade).await else { return };
        authority.wait_for_token_verification_keys().await;
        let ctx = SocketContext { core: serving, authority, headers: head.headers };
        match address {
            Address::YWebsocket(asked) => y_websocket::serve(&ctx, asked, socket).await,
            Address::Hocuspocus { room } => hocuspocus::serve(Arc::new(ctx), &room, socket).await,
        }
    }));
    // The editor's session joins this task.
    core.sockets.spawn(conclave_network::share_task(served));
    answer
}

/// The shared state and request headers needed to serve one socket.
struct SocketContext {
    core: Arc<Core>,
    authority: Arc<Authority>,
    headers: http::HeaderMap,
}

/// A verified caller and its access to one document.
struct Admitted {
    caller: Caller,
    /// The room's resource name, `rooms/{room}`.
    room: String,
    document: String,
    read_only: bool,
}

impl SocketContext {
    /// Validates the room name, document name and token. The host performs the checks that need the room's state.
    async fn admit(&self, room: &str, document: &str, token: &str) -> Result<Admitted, Close> {
        let malformed =
            |what: &str, error: &dyn std::fmt::Display| Close::new(Close::MALFORMED, format!("{what}: {error}"));
        let name: RoomName = room.parse().map_err(|error| malformed("the room", &error))?;
        let path: DocumentPath = document.parse().map_err(|error| malformed("the document", &error))?;
        let caller = self.authority.authenticate(token).await.map_err(|error| {
            self.core.metering.meter().unauthenticated("/conclave.v1.DocumentService/OpenDocument", &error);
            Close::of(error.code, &error.message)
        })?;
        if !caller.claims.covers_room(&name) || !caller.claims.may_open_document(&path) {
            let (resource, why) =
                (format!("rooms/{room}/documents/{document}"), "the token does not allow to open this document");
            self.core.metering.account(&caller, &resource).denied("OpenDocument", &resource, why);
            return Err(Close::new(Close::FORBIDDEN, why));
        }
        let read_only = !caller.claims.may_edit_document(&path);
        Ok(Admitted { caller, room: format!("rooms/{room}"), document: document.to_owned(), read_only })
    }
}
