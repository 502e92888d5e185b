//! Runs a connection from its greeting to the participant's departure.
//!
//! The Python SDK stays away after any close frame. So the server sends one only if the client must not return, and
//! otherwise drops the socket.

use bytes::Bytes;
use conclave_edge::budget::{Charge, Footprint};
use conclave_edge::websocket::{PING_INTERVAL, ReadError, Socket, Upgrade};
use conclave_proto::v1::DetachParticipantRequest;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{Instant, interval_at, sleep, timeout};

use crate::connection::Connection;
use crate::error::Result;
use crate::join::{Joined, Refusal};
use crate::limits::{FINISH_TIMEOUT, MAX_MESSAGE_BYTES, PACKET_BYTES};
use crate::outbox::{self, Unwritten};
use crate::wire::{Assembled, Assembler, BrokenFraming};
use crate::{requests, storage, toolkits};

pub const CLOSE_FINAL: u16 = 1000;
const CLOSE_PROTOCOL_ERROR: u16 = 1002;
const CLOSE_NOT_BINARY: u16 = 1003;
const CLOSE_TOO_LARGE: u16 = 1009;
pub const CLOSE_TRY_AGAIN: u16 = 1013;
/// Number of messages that are read ahead of the one that is being handled.
const READ_AHEAD: usize = 4;

/// The way in which a socket ends.
enum End {
    Cut,
    Close(u16, String),
}

/// The channel through which messages reach [`requests::run`].
type Messages = mpsc::Sender<(Box<Assembled>, Charge)>;

pub async fn serve(mut joined: Joined, upgrade: Upgrade, sdk_version: Option<String>) {
    let Joined { connection, unwritten, .. } = &mut joined;
    if let Some(socket) = upgrade.socket(MAX_MESSAGE_BYTES + PACKET_BYTES).await.map(Box::new)
        && Box::pin(greet(connection)).await.is_ok()
    {
        Box::pin(storage::events::start(connection, sdk_version)).await;
        let (messages, received) = mpsc::channel(READ_AHEAD);
        tokio::join!(run_socket(connection, socket, messages, unwritten), requests::run(connection, received));
        toolkits::finish(connection).await;
    }
    let name = format!("{}/participants/{}", connection.room, connection.id);
    let detached = connection.session.detach_participant(DetachParticipantRequest { name, ..Default::default() });
    // If this fails, the participant leaves when its lease expires.
    let _ = timeout(FINISH_TIMEOUT, detached).await;
}

async fn greet(connection: &Connection) -> Result<()> {
    let Connection { id, caller, room_name, room_url, active_room, .. } = connection;
    let participant = json!({"type": "init", "participantId": id, "attributes": {"name": caller.name}});
    connection.push("connected", participant, Bytes::new()).await?;
    let room = json!({"room_name": room_name, "room_url": room_url, "session_id": active_room.run_id()});
    connection.push("room_ready", room, Bytes::new()).await
}

async fn run_socket(connection: &Connection, socket: Box<Socket>, messages: Messages, unwritten: &mut Unwritten) {
    let end = tokio::select! {
        biased;
        error = connection.session.detached() => match Refusal::from(error) {
            Refusal::Final(reason) => End::Close(CLOSE_FINAL, reason),
            Refusal::Temporary(_) => End::Cut,
        },
        () = connection.closed.cancelled() => End::Cut,
        end = exchange(&socket, messages, unwritten) => end,
    };
    connection.closed.cancel();
    unwritten.close().await;
    if let End::Close(code, reason) = end {
        Box::pin(socket.close(code, &reason)).await;
    }
}

/// Reads and writes at the same time. The selection is random, so that neither direction starves the other.
async fn exchange(socket: &Socket, messages: Messages, unwritten: &mut Unwritten) -> End {
    tokio::select! {
        end = read(socket, messages) => end,
        () = write(socket, unwritten) => End::Cut,
    }
}

async fn read(socket: &Socket, messages: Messages) -> End {
    let mut assembler = Assembler::default();
    let footprint = Footprint::current();
    let mut incomplete = footprint.waiting();
    while let Ok(slot) = messages.reserve().await {
        let assembled = socket.read().await.map(|packet| assembler.add(&packet));
        incomplete.set(assembler.buffered_bytes());
        match assembled {
            Ok(Ok(Assembled::Incomplete)) => {}
            Ok(Ok(message)) => {
                let charge = footprint.kept().of(message.size_bytes());
                slot.send((Box::new(message), charge));
            }
            Ok(Err(BrokenFraming(reason))) => return End::Close(CLOSE_PROTOCOL_ERROR, reason.into()),
            Err(ReadError::Text) => return End::Close(CLOSE_NOT_BINARY, "packets must be binary".into()),
            Err(ReadError::TooLarge { size, limit }) => {
                return End::Close(CLOSE_TOO_LARGE, format!("a packet has {size} bytes, and the limit is {limit}"));
            }
            Err(ReadError::Gone) => break,
        }
    }
    End::Cut
}

async fn write(socket: &Socket, unwritten: &mut Unwritten) {
    let mut pings = interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
    let mut written = Ok(());
    while written.is_ok() {
        written = tokio::select! {
            Some(batch) = unwritten.next_batch() => outbox::write(socket, batch).await,
            _ = pings.tick() => socket.ping().await,
        };
    }
    unwritten.close().await;
    // The client is gone, but its last edits may still be unread.
    sleep(FINISH_TIMEOUT).await;
}
