//! Exchanges an invite for the room key that the invite stands for. Each invite can be exchanged only once.

use conclave_types::{RoomKeyNumber, RoomUid};

use super::{RoomKey, RoomKeyState};
use crate::codec::Record;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal};

/// Redeems an invite, which activates the room key that the invite stands for. The leader has already verified the
/// invite's signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedeemInvite {
    pub room: RoomUid,
    pub number: RoomKeyNumber,
}

impl Apply for RedeemInvite {
    /// Returns the room and the invite's number. A retry gets the stored outcome of its request id only if both match,
    /// so the holder of one invite never gets the outcome of another invite.
    fn target(&self) -> Target<'_> {
        Target::RoomKey(self.room, self.number)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let RedeemInvite { room, number } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let now = state.clock();
        let stored: Option<RoomKey> = load(&state.overlay, &state.keys.room_key(room, number))?;
        let mut key = stored.filter(|key| !key.is_expired_at(now)).ok_or(Refusal::InviteNotFound)?;
        key.state = match key.state {
            RoomKeyState::Invited { invite_expire_time, ttl_ms } => RoomKeyState::Active {
                expire_time: ttl_ms.map(|ms| now.plus_ms(ms)),
                invite_expire_time: Some(invite_expire_time),
            },
            RoomKeyState::Active { invite_expire_time: Some(time), .. } if now < time => {
                return Err(Refusal::InviteUsed.into());
            }
            RoomKeyState::Active { .. } | RoomKeyState::Retired => return Err(Refusal::InviteNotFound.into()),
        };
        state.overlay.put(state.keys.room_key(room, number), key.encode());
        let revision = state.next_revision(room)?;
        Ok(Outcome::RoomKeyIssued { revision, number, is_invite: false, format: key.format })
    }
}
