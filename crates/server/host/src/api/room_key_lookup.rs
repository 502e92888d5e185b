//! Implements `RoomKeyLookupService`, through which a gateway looks up the permissions that a room key grants.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use conclave_proto::internal::v1::room_key_lookup_service_server::RoomKeyLookupService;
use conclave_proto::internal::v1::{LookUpRoomKeysRequest, LookUpRoomKeysResponse, RoomKeyAddress, RoomKeyGrant};
use conclave_room::read::{self, RoomKeyView};
use conclave_room::{RoomKeyState, RoomState, TableError};
use conclave_types::limits::{MAX_ROOM_KEY_LOOKUPS, SLOTS};
use conclave_types::{ProjectId, RoomKeyNumber, RoomName, RoomNumber, RoomUid, ShardId, Slot, Timestamp};
use tonic::{Request, Response, Status};

use super::calls::PublicApi;
use crate::faults::Fault;
use crate::shard::{Shard, broken};

#[tonic::async_trait]
impl RoomKeyLookupService for PublicApi {
    async fn look_up_room_keys(
        &self,
        request: Request<LookUpRoomKeysRequest>,
    ) -> Result<Response<LookUpRoomKeysResponse>, Status> {
        self.serving.claims(request.metadata())?;
        let wanted = parse_room_key_ids(&request.get_ref().keys)?;
        let shard = self.serving.shard(common_shard_of_keys(&wanted, self.serving.shard_count()?)?)?;
        let offset = shard.leading()?.time.offset();
        shard.read_barrier().await?;
        let mut keys = read_room_key_grants(&shard, &wanted).map_err(broken)?;
        // The gateway compares these times with its wall clock.
        for expires_ms in keys.iter_mut().flat_map(|key| [&mut key.expires_ms, &mut key.invite_expires_ms]) {
            *expires_ms = offset.to_wall(Timestamp(*expires_ms)).0;
        }
        Ok(Response::new(LookUpRoomKeysResponse { keys }))
    }
}

fn parse_room_key_ids(addresses: &[RoomKeyAddress]) -> Result<Vec<(RoomUid, RoomKeyNumber)>, Fault> {
    if addresses.len() > MAX_ROOM_KEY_LOOKUPS {
        return Err(Fault::too_large("keys", MAX_ROOM_KEY_LOOKUPS, addresses.len()));
    }
    let parse = |address: &RoomKeyAddress| {
        let slot = u16::try_from(address.slot).ok().filter(|slot| *slot < SLOTS);
        let slot = slot.ok_or_else(|| Fault::field_invalid("keys.slot", "must be below 16,384"))?;
        Ok((RoomUid { slot: Slot(slot), number: RoomNumber(address.room_number) }, RoomKeyNumber(address.key_number)))
    };
    addresses.iter().map(parse).collect()
}

/// Returns the shard to which all the keys belong.
fn common_shard_of_keys(wanted: &[(RoomUid, RoomKeyNumber)], shard_count: u16) -> Result<ShardId, Fault> {
    let mut shards = wanted.iter().map(|(room, _)| conclave_placement::shard_of(room.slot, shard_count));
    match shards.next() {
        Some(first) if shards.all(|shard| shard == first) => Ok(first),
        _ => Err(Fault::field_invalid("keys", "must hold at least 1 key, and only keys of one shard")),
    }
}

fn read_room_key_grants(shard: &Shard, wanted: &[(RoomUid, RoomKeyNumber)]) -> Result<Vec<RoomKeyGrant>, TableError> {
    let (tables, shard_id) = (shard.snapshot_tables(), shard.id());
    // Cache each room's project and name. Reading them is costly, because they are in the room's record, which also
    // holds up to half a mebibyte of metadata.
    let mut names_of_rooms = BTreeMap::new();
    let mut grants = Vec::with_capacity(wanted.len());
    for &(room, number) in wanted {
        let names = match names_of_rooms.entry(room) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let record = read::room(&tables, shard_id, room)?.filter(|record| record.state == RoomState::Active);
                unknown.insert(record.map(|record| (record.project, record.name)))
            }
        };
        grants.push(match names {
            Some((project, name)) => match read::room_key(&tables, shard_id, room, number)? {
                Some(key) => grant(project, name, key),
                None => RoomKeyGrant { has_ended_its_made: true, ..Default::default() },
            },
            None => RoomKeyGrant::default(),
        });
    }
    Ok(grants)
}

fn grant(project: &ProjectId, room: &RoomName, RoomKeyView { key, scopes, .. }: RoomKeyView) -> RoomKeyGrant {
    let (expire_time, invite_expire_time) = match key.state {
        RoomKeyState::Invited { invite_expire_time, .. } => (None, Some(invite_expire_time)),
        RoomKeyState::Active { expire_time, invite_expire_time } => (expire_time, invite_expire_time),
        RoomKeyState::Retired => return RoomKeyGrant::default(),
    };
    RoomKeyGrant {
        found: true,
        project: project.to_string(),
        room: room.to_string(),
        participant: key.participant.to_string(),
        role: key.role,
        scopes,
        expires_ms: expire_time.map_or(0, |time| time.0),
        awaits_invite: matches!(key.state, RoomKeyState::Invited { .. }),
        invite_expires_ms: invite_expire_time.map_or(0, |time| time.0),
        makers: key.makers,
        has_ended_its_made: false,
    }
}
