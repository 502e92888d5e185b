//! Toolkits that participants host, which map to Conclave's calls.
//!
//! ```text
//! calling SDK ──► caller ──► the room's leader ──► provider ──► hosting SDK
//! ```
//!
//! Either end can also be a client of `conclave.v1`, so [`item`] and [`description`] translate to plain media types and
//! schemas. [`offers`] registers a connection's toolkits, and [`answers`] routes what its tools write.

pub mod answers;
pub mod caller;
mod description;
pub mod item;
mod list;
mod offers;
pub mod provider;

use std::sync::Arc;

use serde_json::Value;
use tokio_util::task::TaskTracker;

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::Result;
use crate::wire::{self, CALL_ID, Message};
use answers::{Answer, Answers};
pub use caller::invoke;
pub use offers::{PARTICIPANT_TOOLKIT, identity_of, start};

/// The toolkits that one connection hosts, and their running calls.
#[derive(Default)]
pub struct State {
    offers: offers::Offers,
    pub answers: Answers,
    served_calls: TaskTracker,
}

/// Handles a request about toolkits.
pub async fn request(call: &mut Call) -> Result<Content> {
    let connection = &call.connection;
    match call.tool.as_str() {
        "room.list_toolkits" => list::list(connection, call.parse()?).await,
        "room.register_toolkit" => offers::register(connection, call.parse()?).await,
        "room.unregister_toolkit" => offers::unregister(connection, call.parse()?).await,
        _ => Box::pin(crate::room_call::send(connection, call.parse()?)).await,
    }
}

/// Passes on what the client's tools wrote before its socket ended, and ends their calls.
pub async fn finish(connection: &Connection) {
    let State { answers, served_calls, .. } = &connection.toolkits;
    answers.close();
    served_calls.close();
    served_calls.wait().await;
}

/// Passes a response or a chunk from the client's tool to its call. Drops it if the call has ended.
pub async fn host_message(connection: &Arc<Connection>, message: Message) {
    let Message { id, kind, mut header, data, size_bytes } = message;
    let (id, answer) = if kind == "room.tool_call_response" {
        (id, Answer::Response(Content { header, data }))
    } else {
        let Some(id) = wire::text(&header, CALL_ID).and_then(|id| id.parse().ok()) else { return };
        let chunk = match header.remove("chunk") {
            Some(Value::Object(header)) => Content { header, data },
            Some(Value::String(text)) => Content::text(&text),
            None | Some(Value::Null) => Content::empty(),
            Some(other) => Content::json(other),
        };
        (id, Answer::Chunk(chunk))
    };
    connection.toolkits.answers.deliver(id, answer, size_bytes).await;
}
