//! Creates a room key. The key is valid immediately, unless it is created with an invite. In that case the key becomes
//! valid when the invite is redeemed.

use conclave_types::limits::MAX_ROOM_KEYS;
use conclave_types::{ParticipantName, RoomKeyNumber, RoomUid};

use super::{MAKER_PREFIX, RoomKey, RoomKeyCounts, RoomKeyFormat, RoomKeyScopes, RoomKeyState};
use crate::codec::Record;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal, TableError};

/// Command that creates a room key and gives it the room's next unused key number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateRoomKey {
    pub room: RoomUid,
    pub participant: ParticipantName,
    pub role: String,
    pub scopes: Vec<String>,
    pub format: RoomKeyFormat,
    /// The key's lifetime; `None` if the key does not expire.
    pub ttl_ms: Option<u64>,
    /// True to delete the participant's other room keys whose text starts with the same prefix (`format.prefix`).
    pub replace: bool,
    pub invite: Option<InviteSettings>,
    /// See [`RoomKey::makers`]. Needs feature level 5.
    pub makers: Vec<String>,
}

/// Settings of an invite. With these settings, the caller that creates a room key gets an invite instead of the key.
/// The invite can later be exchanged for the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InviteSettings {
    pub prefix: String,
    /// Time for which the invite can be redeemed after its creation.
    pub ttl_ms: u64,
}

impl Apply for CreateRoomKey {
    /// Returns the room and the participant, which together identify the target of this request. Because the
    /// participant is included, a request that reuses a request id never gets another participant's key.
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.participant.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        /// Size of the protobuf tag and length that precede each scope and maker in the Raft log entry.
        const SCOPE_HEADER_BYTES: usize = 3;
        self.scopes.iter().chain(&self.makers).map(|scope| SCOPE_HEADER_BYTES + scope.len()).sum()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        state.active_room(self.room)?.ok_or(Refusal::RoomNotFound)?;
        // The calling room key can have been revoked while the call was on its way.
        if !self.makers.last().map_or(Ok(true), |maker| self.exists(state, maker))? {
            return Err(Refusal::InviteNotFound.into());
        }
        let mut counts = RoomKeyCounts::load(state, self.room)?;
        let is_full = counts.stored as usize >= MAX_ROOM_KEYS;
        for (number, key) in self.keys_to_delete(state, counts)? {
            if is_full {
                counts.delete_key(state, self.room, number);
            } else {
                counts.retire_key(state, self.room, number, key)?;
            }
        }
        if counts.stored as usize >= MAX_ROOM_KEYS || counts.created >= RoomKeyNumber::MAX.0 {
            return Err(Refusal::RoomKeyLimit.into());
        }
        let makers = self.makers_that_exist(state)?;
        let CreateRoomKey { room, participant, role, scopes, format, ttl_ms, invite, .. } = self;
        let (number, now) = (RoomKeyNumber(counts.created + 1), state.clock());
        RoomKeyCounts { created: number.0, stored: counts.stored + 1 }.store(state, room);
        let key_state = match &invite {
            Some(invite) => RoomKeyState::Invited { invite_expire_time: now.plus_ms(invite.ttl_ms), ttl_ms },
            None => RoomKeyState::Active { expire_time: ttl_ms.map(|ms| now.plus_ms(ms)), invite_expire_time: None },
        };
        let key = RoomKey { participant, role, format, create_time: now, state: key_state, makers };
        state.overlay.put(state.keys.room_key(room, number), key.encode());
        state.overlay.put(state.keys.room_key_scopes_storage_key(room, number), RoomKeyScopes(scopes).encode());
        let revision = state.next_revision(room)?;
        let is_invite = invite.is_some();
        let format = invite.map_or(key.format, |invite| RoomKeyFormat { prefix: invite.prefix, short: false });
        Ok(Outcome::RoomKeyIssued { revision, number, is_invite, format })
    }
}

impl CreateRoomKey {
    /// False if `maker` names a key of this room that is revoked or replaced.
    fn exists(&self, state: &State<'_>, maker: &str) -> Result<bool, TableError> {
        let Some(number) = maker.strip_prefix(MAKER_PREFIX).and_then(|number| number.parse().ok()) else {
            return Ok(true);
        };
        let key: Option<RoomKey> = load(&state.overlay, &state.keys.room_key(self.room, RoomKeyNumber(number)))?;
        Ok(key.is_some_and(|key| key.state != RoomKeyState::Retired))
    }

    /// Leaves out the keys that are gone, so that the list does not grow while a key replaces itself.
    fn makers_that_exist(&self, state: &State<'_>) -> Result<Vec<String>, TableError> {
        let kept = |maker: &String| self.exists(state, maker).map(|exists| exists.then(|| maker.clone())).transpose();
        self.makers.iter().filter_map(kept).collect()
    }

    /// Returns the existing keys that the new key replaces. If the room has its maximum number of keys, also returns
    /// all expired keys.
    fn keys_to_delete(
        &self,
        state: &State<'_>,
        counts: RoomKeyCounts,
    ) -> Result<Vec<(RoomKeyNumber, RoomKey)>, TableError> {
        let is_full = counts.stored as usize >= MAX_ROOM_KEYS;
        let mut found = Vec::new();
        if !is_full && !self.replace {
            return Ok(found);
        }
        for stored in super::after(&state.overlay, state.keys, self.room, RoomKeyNumber(0)) {
            let (number, key) = stored?;
            let is_replaced =
                self.replace && key.participant == self.participant && key.format.prefix == self.format.prefix;
            if is_replaced || (is_full && key.is_expired_at(state.clock())) {
                found.push((number, key));
            }
        }
        Ok(found)
    }
}
