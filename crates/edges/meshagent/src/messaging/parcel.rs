//! Lets a message or a log entry that is too large for an ephemeral message wait in a system room for a minute.
//!
//! The message then names this *parcel* instead of having a body. The parcel's keys are a hash of that name, the room
//! and the sender, so no other sender can refer to it.

use std::time::Duration;

use conclave_edge::{Room, Transaction, refusal, to_json};
use conclave_proto::v1::{Message, NewMessage, PutEntryRequest};
use conclave_types::limits::{MAX_ENTRY_BYTES, MAX_MESSAGE_BYTES};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::connection::Connection;
use crate::error::Result;

/// Header with the number of parts, a space and a random text.
const HEADER: &str = "meshagent-parcel";
const LIFETIME: Duration = Duration::from_secs(60);

pub async fn pack(connection: &Connection, mut message: NewMessage) -> Result<NewMessage> {
    if message.body.len() <= MAX_MESSAGE_BYTES {
        return Ok(message);
    }
    let body = std::mem::take(&mut message.body);
    let name = format!("{} {}", body.len().div_ceil(MAX_ENTRY_BYTES), Uuid::new_v4());
    for (index, part) in body.chunks(MAX_ENTRY_BYTES).enumerate() {
        account(connection).request("meshagent.parcel").map_err(refusal)?;
        let entry =
            PutEntryRequest { value: body.slice_ref(part), ttl: LIFETIME.try_into().ok(), ..Default::default() };
        let mut transaction = Transaction::default();
        transaction.put_entry(&key(connection, &connection.caller.name, &name, index), entry);
        Box::pin(transaction.commit(&parcels(connection))).await?;
    }
    message.headers.insert(HEADER.into(), name);
    Ok(message)
}

/// Returns the message with its body. Warns the client and returns `None` if the parcel cannot be read.
pub async fn unpack(connection: &Connection, sender: &str, mut message: Message) -> Result<Option<Message>> {
    let Some(name) = message.headers.remove(HEADER) else { return Ok(Some(message)) };
    let mut body = Vec::new();
    for index in 0..name.split(' ').next().and_then(|count| count.parse().ok()).unwrap_or(1) {
        let Ok(Some(part)) = Box::pin(parcels(connection).entry(&key(connection, sender, &name, index))).await else {
            return connection
                .warn("a large message was dropped, because it was not read in time")
                .await
                .map(|()| None);
        };
        account(connection).sent(part.value.len());
        body.extend_from_slice(&part.value);
    }
    Ok(Some(Message { body: body.into(), ..message }))
}

fn key(connection: &Connection, sender: &str, name: &str, index: usize) -> String {
    format!("{}/{index}", hex::encode(Sha256::digest(to_json(&[&connection.room, sender, name]))))
}

fn parcels(connection: &Connection) -> Room {
    connection.shared.edge.project_room(&connection.caller.project, "parcels")
}

fn account(connection: &Connection) -> std::sync::Arc<dyn conclave_edge::Account> {
    connection.shared.edge.account_of(&connection.caller, &conclave_edge::last_path_segment(&connection.room))
}
