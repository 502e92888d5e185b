//! Applies the limit on a project's rooms exactly, although rooms are created in many shards and at many gateways.
//!
//! The project's system room `usage` has an upper bound of the number of rooms, and one expiring entry for each
//! creation in progress. A creation raises the bound. The rooms are counted only when the bound reaches the limit.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Transaction, revision_of};
use serde::{Deserialize, Serialize};

use crate::project::Project;

const BOUND: &str = "rooms";
const CREATING: &str = "creating/";
/// Longer than a gateway tries to create a room.
const RESERVED_FOR: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
struct Bound {
    rooms: u64,
    /// Time of the quota under which the rooms were counted. Nobody raises the bound while there is no quota.
    quota_time: String,
}

/// Reserves a place for the room with this resource name. Returns false if there is none.
pub async fn reserve(project: &Project, name: &str, limit: u64, quota_time: String) -> Result<bool, ClientError> {
    let (room, _turn) = (project.usage_room(), project.creating.lock().await);
    loop {
        let bound = room.get::<Bound>(BOUND).await?;
        let others = match bound.as_ref().map(|bound| &bound.value) {
            Some(bound) if bound.quota_time == quota_time && bound.rooms < limit => bound.rooms,
            _ => {
                // Read the reservations first: one that has ended by then belongs to a room that the count finds.
                let reserved = room.list(CREATING, true, usize::MAX).await?;
                let reserved: BTreeSet<String> = reserved.into_iter().map(|entry| entry.key).collect();
                let sizes = project.measure().await?;
                if sizes.rooms.contains_key(name) {
                    // The host answers with ROOM_EXISTS, or with the result of the first attempt.
                    return Ok(true);
                }
                let unborn = reserved.iter().filter(|other| *other != name && !sizes.rooms.contains_key(*other));
                sizes.room_count + unborn.count() as u64
            }
        };
        if others >= limit {
            return Ok(false);
        }
        let mut transaction = Transaction::default();
        transaction.require(BOUND, revision_of(bound.as_ref()));
        transaction.put(BOUND, &Bound { rooms: others + 1, quota_time: quota_time.clone() });
        transaction.put_with_ttl(&format!("{CREATING}{name}"), &(), RESERVED_FOR);
        if transaction.commit(&room).await?.is_some() {
            return Ok(true);
        }
    }
}

/// Ends the reservation of a creation whose outcome is known.
pub async fn release(project: &Project, name: &str) {
    let mut transaction = Transaction::default();
    transaction.delete(&format!("{CREATING}{name}"));
    // After a failure, the reservation expires.
    let _ = transaction.commit(&project.usage_room()).await;
}
