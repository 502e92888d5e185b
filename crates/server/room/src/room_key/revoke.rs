//! Deletes a room key together with its invite and the keys that it made.

use conclave_types::{RoomKeyNumber, RoomUid};

use super::{MAKER_PREFIX, MAKERS_LEVEL, RoomKey, RoomKeyCounts, RoomKeyState};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal, TableError};

/// Deletes a room key, or does nothing if the key is absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevokeRoomKey {
    pub room: RoomUid,
    pub number: RoomKeyNumber,
    /// True to keep what the key has made. Needs feature level 5.
    pub keep_made: bool,
}

impl Apply for RevokeRoomKey {
    fn target(&self) -> Target<'_> {
        Target::RoomKey(self.room, self.number)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let RevokeRoomKey { room, number, keep_made } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let key: Option<RoomKey> = load(&state.overlay, &state.keys.room_key(room, number))?;
        let existed = key.as_ref().is_some_and(|key| key.state != RoomKeyState::Retired);
        let made = if keep_made || state.level < MAKERS_LEVEL { Vec::new() } else { made_by(state, room, number)? };
        if key.is_none() && made.is_empty() {
            return Ok(Outcome::RoomKeyRevoked { revision: state.revision(room)?, existed });
        }
        let mut counts = RoomKeyCounts::load(state, room)?;
        match key {
            Some(key) if keep_made => counts.retire_key(state, room, number, key)?,
            Some(_) => counts.delete_key(state, room, number),
            None => {}
        }
        for number in made {
            counts.delete_key(state, room, number);
        }
        counts.store(state, room);
        Ok(Outcome::RoomKeyRevoked { revision: state.next_revision(room)?, existed })
    }
}

/// Returns the keys that the key `maker` has made, itself or through others.
fn made_by(state: &State<'_>, room: RoomUid, maker: RoomKeyNumber) -> Result<Vec<RoomKeyNumber>, TableError> {
    let name = format!("{MAKER_PREFIX}{}", maker.0);
    let later = super::after(&state.overlay, state.keys, room, maker);
    later
        .filter_map(|stored| stored.map(|(number, key)| key.makers.contains(&name).then_some(number)).transpose())
        .collect()
}
