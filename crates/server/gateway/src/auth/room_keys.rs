//! Looks up the permissions of room keys (credentials for one room) at the shard leaders. Detects when the key of an
//! open stream is revoked.
//!
//! There are too many room keys to store them in the cluster table, whose changes every gateway receives. A gateway
//! therefore gets no notice when a key is revoked. Instead, it regularly looks up the keys of all its open streams. It
//! groups the keys by shard, and makes one call per batch of keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_access::{Credential, Identity};
use conclave_auth::{AccessibleRooms, Claims, NEVER, Rights, Role, RoomKeyId};
use conclave_cluster::ClusterTable;
use conclave_proto::internal::v1::{LookUpRoomKeysRequest, LookUpRoomKeysResponse, RoomKeyAddress, RoomKeyGrant};
use conclave_proto::status::ApiError;
use conclave_types::ShardId;
use conclave_types::limits::MAX_ROOM_KEY_LOOKUPS;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use http::HeaderMap;
use parking_lot::Mutex;
use prost::Message;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use super::Authority;
use crate::frames::framed;
use crate::unary::Call;

const LOOK_UP_PATH: &str = "/conclave.internal.v1.RoomKeyLookupService/LookUpRoomKeys";
/// Maximum number of revoked keys that a gateway remembers; about 3 MiB.
const MAX_GONE_KEYS: usize = 65_536;
/// Interval between checks for revoked room keys. A revocation must end the key's streams within two seconds, and the
/// interval is half of that.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The room keys of the gateway's open streams. Each key has a `CancellationToken`, which is cancelled when the key is
/// revoked.
#[derive(Default)]
pub(super) struct RoomKeysInUse(Mutex<BTreeMap<RoomKeyId, Weak<CancellationToken>>>);

impl RoomKeysInUse {
    /// Returns a token that is cancelled when the room key is revoked. The gateway polls for the key's revocation as
    /// long as the token is held.
    pub fn watch(&self, id: RoomKeyId) -> Arc<CancellationToken> {
        let mut keys = self.0.lock();
        let known = keys.entry(id).or_default();
        known.upgrade().unwrap_or_else(|| {
            let revoked = Arc::default();
            *known = Arc::downgrade(&revoked);
            revoked
        })
    }

    /// Periodically checks whether the room keys of open streams have been revoked. Never returns.
    pub async fn poll(&self, authority: &Authority) {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // Run at most one check per shard, and check different shards concurrently. A slow shard then neither delays
        // the other shards nor gets further checks.
        let (mut running, mut busy_shards) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            tokio::select! {
                biased;
                Some(shard) = running.next() => drop(busy_shards.remove(&shard)),
                _ = ticks.tick() => {
                    let Ok(table) = authority.table() else { continue };
                    for (shard, keys) in self.key_ids_by_shard(&table) {
                        if busy_shards.insert(shard) {
                            running.push(self.check_keys_of_shard(authority, table.clone(), keys).map(move |()| shard));
                        }
                    }
                }
            }
        }
    }

    fn key_ids_by_shard(&self, table: &ClusterTable) -> BTreeMap<ShardId, Vec<RoomKeyId>> {
        let mut keys = self.0.lock();
        keys.retain(|_, revoked| revoked.strong_count() > 0);
        let mut by_shard: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for id in keys.keys() {
            by_shard.entry(shard_of(table, id)).or_default().push(*id);
        }
        by_shard
    }

    async fn check_keys_of_shard(&self, authority: &Authority, table: Arc<ClusterTable>, ids: Vec<RoomKeyId>) {
        join_all(ids.chunks(MAX_ROOM_KEY_LOOKUPS).map(|ids| self.check(authority, &table, ids))).await;
    }

    async fn check(&self, authority: &Authority, table: &ClusterTable, ids: &[RoomKeyId]) {
        // If the lookup fails, leave the streams open until a later lookup succeeds. That is safe, because a shard that
        // does not answer lookups sends no data on its streams either.
        let Ok(grants) = look_up(authority, table, ids).await else { return };
        let keys = self.0.lock();
        let gone = ids.iter().zip(grants).filter(|(_, grant)| !grant.found);
        gone.filter_map(|(id, _)| keys.get(id)?.upgrade()).for_each(|revoked| revoked.cancel());
    }
}

/// Cache of the room keys that are known not to exist any more. Key numbers are never reused, so only a restore
/// outdates the entry of a revoked key. Any other entry has an end, because its room may come back from the trash. Such
/// keys still have a valid signature, so without this cache their holders could flood a host with key lookups.
#[derive(Default)]
pub(super) struct NonexistentRoomKeyCache(Mutex<BTreeMap<RoomKeyId, Option<Instant>>>);

impl NonexistentRoomKeyCache {
    pub fn clear(&self) {
        self.0.lock().clear();
    }

    /// Returns the permissions of a room key, which it requests from the host that serves the key's room. Sends no
    /// request if an earlier lookup found that the key does not exist.
    pub async fn look_up(
        &self,
        authority: &Authority,
        table: &ClusterTable,
        id: RoomKeyId,
    ) -> Result<RoomKeyGrant, ApiError> {
        if self.0.lock().get(&id).is_some_and(|end| end.is_none_or(|end| Instant::now() < end)) {
            return Ok(RoomKeyGrant::default());
        }
        let grant = look_up(authority, table, &[id]).await?.pop().ok_or_else(ApiError::no_leader)?;
        if !grant.found {
            let mut gone = self.0.lock();
            if gone.len() >= MAX_GONE_KEYS {
                gone.clear();
            }
            gone.insert(id, (!grant.has_ended_its_made).then(|| Instant::now() + POLL_INTERVAL));
        }
        Ok(grant)
    }
}

/// Reads keys of one shard from its leader, and returns them in the same order.
pub(super) async fn look_up(
    authority: &Authority,
    table: &ClusterTable,
    ids: &[RoomKeyId],
) -> Result<Vec<RoomKeyGrant>, ApiError> {
    let Some(first) = ids.first() else { return Ok(Vec::new()) };
    let address = |id: &RoomKeyId| RoomKeyAddress {
        slot: id.room.slot.0.into(),
        room_number: id.room.number.0,
        key_number: id.number,
    };
    let request = framed(&LookUpRoomKeysRequest { keys: ids.iter().map(address).collect() });
    let gateway = authority.caller(Arc::new(gateway_identity()), table)?;
    let call = Call::new(&authority.core, &gateway, LOOK_UP_PATH, &HeaderMap::new());
    // Report every failed lookup as a retryable error, because the failure does not show that the room key is invalid.
    let answer = call.forward_read_to_shard(shard_of(table, first), request).await.map_err(|status| {
        tracing::debug!(%status, "room keys could not be looked up");
        ApiError::no_leader()
    })?;
    Ok(LookUpRoomKeysResponse::decode(answer.message()).map_err(|_| ApiError::internal("room keys"))?.keys)
}

fn shard_of(table: &ClusterTable, id: &RoomKeyId) -> ShardId {
    conclave_placement::shard_of(id.room.slot, table.shard_count())
}

/// Returns the caller identity that the gateway presents to a host when it looks up room keys. The identity needs no
/// rights, because the host checks only that a gateway has signed it.
fn gateway_identity() -> Identity {
    let claims = Claims {
        project: "gateway".parse().expect("a valid project id"),
        participant: "gateway".parse().expect("a valid name"),
        role: Role::default(),
        rooms: AccessibleRooms::All,
        rights: Rights::default(),
        expires: NEVER,
        makers: Vec::new(),
        issued_for: None,
    };
    Identity::new(claims, Credential::OperatorToken)
}
