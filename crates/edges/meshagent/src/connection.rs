//! The state that the requests of one client share.

use std::sync::Arc;

use bytes::Bytes;
use conclave_client::{Client, Reply, Session};
use conclave_edge::Caller;
use conclave_edge::budget::Footprint;
use conclave_proto::methods::Framed;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::content::Content;
use crate::error::Result;
use crate::grants::Grants;
use crate::outbox::Outbox;
use crate::rooms::ActiveRoom;
use crate::wire::RESPONSE;
use crate::{Shared, messaging, queues, storage, toolkits};

/// One WebSocket, which is one participant of one room.
pub struct Connection {
    pub shared: Arc<Shared>,
    pub caller: Caller,
    pub grants: Grants,
    /// The room's resource name, `rooms/{room}`.
    pub room: String,
    /// The name under which the client joined, which may be an alias.
    pub room_name: String,
    /// The address under which the client reached the room.
    pub room_url: String,
    pub active_room: Arc<ActiveRoom>,
    /// The participant's id for MeshAgent and its name for Conclave: the caller's name, `#` and a random suffix.
    pub id: String,
    /// Acts in the caller's name, with the scopes of [`Grants::session_scopes`].
    pub client: Client,
    /// A session of `client`, to which the participant is attached.
    pub session: Session,
    /// Cancelled when the socket has ended. A handler that waits must watch it.
    pub closed: CancellationToken,
    /// Keeps the order of requests while the session's window is full.
    pub window_turn: Mutex<()>,
    pub footprint: Footprint,
    pub outbox: Outbox,
    pub queues: queues::State,
    pub messaging: messaging::State,
    pub sqlite: crate::sqlite::State,
    pub dataset: crate::dataset::State,
    pub storage: storage::State,
    pub toolkits: toolkits::State,
}

impl Connection {
    /// Queues a request on the session once its window has room. Requests keep the order of these calls.
    pub async fn submit<R: Framed>(&self, request: R) -> Reply<R::Response> {
        let _turn = self.window_turn.lock().await;
        self.session.ready().await;
        self.session.call(request)
    }

    /// Returns a new id for a message of the server.
    pub fn next_id(&self) -> u64 {
        self.outbox.next_id()
    }

    /// Sends a message. Waits while the client reads too slowly, and fails if the socket has ended. Cancel-safe.
    pub async fn send(&self, id: u64, kind: &str, header: Value, data: Bytes) -> Result<()> {
        self.outbox.send(id, kind, header, data).await
    }

    /// Sends a message that gets no answer.
    pub async fn push(&self, kind: &str, header: Value, data: Bytes) -> Result<()> {
        self.send(self.next_id(), kind, header, data).await
    }

    /// Answers the request with the id `request`.
    pub async fn respond(&self, request: u64, content: Content) -> Result<()> {
        self.send(request, RESPONSE, content.header.into(), content.data).await
    }

    /// Reports a problem for which the protocol has no answer. The SDKs emit it as the event `room.status`.
    pub async fn warn(&self, message: &str) -> Result<()> {
        self.push("room.status", json!({"status": "warning", "message": message}), Bytes::new()).await
    }

    /// Runs a task until it finishes or the socket ends.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let task: futures::future::BoxFuture<'static, ()> = Box::pin(task);
        tokio::spawn(self.closed.clone().run_until_cancelled_owned(task));
    }

    /// Drops the socket without a close frame, which makes every SDK reconnect.
    pub fn cut(&self) {
        self.closed.cancel();
    }
}
