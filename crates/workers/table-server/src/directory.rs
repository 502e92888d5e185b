//! Lists the running table servers, and chooses one for each room.
//!
//! A server is listed while it renews a lease. An id that has left the list never returns, so a gateway may give up
//! its calls to that id. The list only routes calls; the fence of [`crate::storage`] keeps the data safe.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, Transaction};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::entry_condition::Kind;
use conclave_proto::v1::{EntryCondition, PutEntryRequest};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The only tool of a server. Its toolkit is named by the server's id.
pub const TOOL: &str = "call";
const PREFIX: &str = "servers/";
/// Number of rooms through which calls travel, so that they do not all pass one leader.
const CALL_ROOMS: u64 = 8;
/// Maximum number of servers that get work: one page of entries.
const MAX_SERVERS: usize = 1_000;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Lease {
    pub server: String,
    pub revision: u64,
    /// The time until the next renewal. A lease that was stored before release 0.4.0 has none.
    pub interval: Option<Duration>,
}

pub async fn leases(edge: &Edge) -> Result<Vec<Lease>, ClientError> {
    let leases = room(edge).list(PREFIX, false, MAX_SERVERS).await?.into_iter().map(|entry| Lease {
        interval: serde_json::from_slice(&entry.value).ok().map(Duration::from_millis),
        server: entry.key,
        revision: entry.revision,
    });
    Ok(leases.collect())
}

/// Returns the ids of the listed servers.
pub async fn list(edge: &Edge) -> Result<Vec<String>, ClientError> {
    Ok(room(edge).list(PREFIX, true, MAX_SERVERS).await?.into_iter().map(|entry| entry.key).collect())
}

/// Chooses a room's server by rendezvous hashing: a server that comes or goes moves only its own rooms.
pub fn choose<'a>(servers: impl IntoIterator<Item = &'a String>, room_uid: &str) -> Option<&'a String> {
    let seed = xxh3_64(room_uid.as_bytes());
    servers.into_iter().max_by_key(|server| xxh3_64_with_seed(server.as_bytes(), seed))
}

/// Returns the room in which a server offers its toolkit.
pub fn call_room(edge: &Edge, server: &str) -> Room {
    edge.cluster_room(&format!("table-calls-{}", xxh3_64(server.as_bytes()) % CALL_ROOMS))
}

/// Lists a server for `lease`. `previous` is the result of its last renewal; if that lease has expired, this fails.
pub async fn renew(
    edge: &Edge,
    server: &str,
    lease: Duration,
    interval: Duration,
    previous: Option<u64>,
) -> Result<u64, ClientError> {
    let room = room(edge);
    room.prepare().await?;
    let request = PutEntryRequest {
        name: format!("{}/state/{PREFIX}{server}", room.path()),
        value: interval.as_millis().to_string().into(),
        ttl: Some(duration_of_ms(lease.as_millis() as u64)),
        condition: previous.map(|revision| EntryCondition { kind: Some(Kind::Revision(revision)) }),
        ..Default::default()
    };
    Ok(room.actor.client()?.call_with_retries(request).await?.revision)
}

/// Ends a lease, unless it has been renewed.
pub async fn end(edge: &Edge, lease: &Lease) -> Result<(), ClientError> {
    let key = format!("{PREFIX}{}", lease.server);
    let mut transaction = Transaction::default();
    transaction.require(&key, lease.revision);
    transaction.delete(&key);
    transaction.commit(&room(edge)).await.map(drop)
}

pub async fn leave(edge: &Edge, server: &str) -> Result<(), ClientError> {
    let mut transaction = Transaction::default();
    transaction.delete(&format!("{PREFIX}{server}"));
    transaction.commit(&room(edge)).await.map(drop)
}

fn room(edge: &Edge) -> Room {
    edge.cluster_room("table-servers")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_server_takes_its_share_and_moves_no_other_room() {
        let servers = ["a", "b", "c"].map(|letter| letter.repeat(32));
        let rooms = (0..900).map(|number| format!("{number:020x}"));
        let moved: Vec<String> = rooms.filter(|room| choose(&servers, room) != choose(&servers[..2], room)).collect();
        assert!((200..400).contains(&moved.len()), "{}", moved.len());
        assert!(moved.iter().all(|room| choose(&servers, room) == servers.last()));
    }
}
