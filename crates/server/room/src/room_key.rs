//! Defines the records of room keys: credentials that each let one participant into one room.
//!
//! ```text
//! create ─────────────────────→ Active → revoke → gone
//! create → Invited → redeem ──↗
//! ```
//!
//! The text of a key, which a client sends as its credential, is never stored. The leader computes the text from the
//! cluster's root key, the room's uid, the key's number and the key's format.
//!
//! A key's scopes can take 4 KiB, so they are stored in a separate record, which a scan of all keys need not read. No
//! timer deletes an expired key. The key stays stored so that a client that presents it can be told that it has
//! expired. It is deleted when the room needs space for new keys.

pub(crate) mod create;
pub(crate) mod redeem;
pub(crate) mod revoke;

use conclave_types::{FeatureLevel, ParticipantName, RoomKeyNumber, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Keys;
use crate::state::{State, load};
use crate::{TableError, TableReads, Tables};

/// The level from which keys have makers.
const MAKERS_LEVEL: FeatureLevel = FeatureLevel(5);
/// Precedes a key's number in the makers of the keys that it made.
const MAKER_PREFIX: &str = "keys/";

/// Everything about a room key except its number and scopes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomKey {
    pub participant: ParticipantName,
    pub role: String,
    pub format: RoomKeyFormat,
    pub create_time: Timestamp,
    pub state: RoomKeyState,
    /// Those who made the key, the direct maker last. The room understands only the names of its own keys.
    pub makers: Vec<String>,
}

/// Text format of a room key or an invite: its prefix and its length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomKeyFormat {
    pub prefix: String,
    /// True if the key's text has 48 hexadecimal digits after the prefix, false if it has 64.
    pub short: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoomKeyState {
    /// The key is not valid until its invite is redeemed. The key's lifetime, `ttl_ms`, starts when the invite is
    /// redeemed.
    Invited { invite_expire_time: Timestamp, ttl_ms: Option<u64> },
    /// The key is valid until `expire_time`. `invite_expire_time` is set only if the key was obtained by redeeming an
    /// invite.
    Active { expire_time: Option<Timestamp>, invite_expire_time: Option<Timestamp> },
    /// The key is revoked. Its record tells the webhooks that it made to go on.
    Retired,
}

/// The permissions of a room key, as scope names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoomKeyScopes(pub Vec<String>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RoomKeyCounts {
    /// Highest key number that the room has issued or [skipped](crate::jump).
    pub created: u32,
    /// Number of stored keys, including expired ones.
    stored: u32,
}

impl RoomKey {
    /// True if the key has expired at `now`. If the key's invite is not redeemed yet, checks the invite's expiry
    /// instead.
    pub fn is_expired_at(&self, now: Timestamp) -> bool {
        match self.state {
            RoomKeyState::Invited { invite_expire_time, .. } => invite_expire_time <= now,
            RoomKeyState::Active { expire_time, .. } => expire_time.is_some_and(|time| time <= now),
            RoomKeyState::Retired => true,
        }
    }
}

/// Returns the room's keys with numbers above `after`, oldest first.
pub(crate) fn after<'a, R: TableReads + ?Sized>(
    reads: &'a R,
    keys: Keys,
    room: RoomUid,
    after: RoomKeyNumber,
) -> impl Iterator<Item = Result<(RoomKeyNumber, RoomKey), TableError>> + 'a {
    let range = keys.key_range_of_later_room_keys(room, after);
    reads.scan(&range.start, &range.end).map(move |pair| {
        let (key, value) = pair?;
        Ok((keys.parse_room_key_number(&key)?, RoomKey::decode(value)?))
    })
}

impl RoomKeyCounts {
    fn load(state: &State<'_>, room: RoomUid) -> Result<RoomKeyCounts, TableError> {
        Ok(load(&state.overlay, &state.keys.key_of_room_key_counts(room))?.unwrap_or_default())
    }

    fn store(self, state: &mut State<'_>, room: RoomUid) {
        state.overlay.put(state.keys.key_of_room_key_counts(room), self.encode());
    }

    /// Deletes the records of a room key, and decrements the room's count of stored keys.
    fn delete_key(&mut self, state: &mut State<'_>, room: RoomUid, number: RoomKeyNumber) {
        state.overlay.delete(state.keys.room_key(room, number));
        state.overlay.delete(state.keys.room_key_scopes_storage_key(room, number));
        self.stored = self.stored.saturating_sub(1);
    }

    /// Revokes a key, but not what it made. Only a key that can make webhooks needs to leave a record.
    fn retire_key(
        &mut self,
        state: &mut State<'_>,
        room: RoomUid,
        number: RoomKeyNumber,
        key: RoomKey,
    ) -> Result<(), TableError> {
        let scopes: Option<RoomKeyScopes> =
            load(&state.overlay, &state.keys.room_key_scopes_storage_key(room, number))?;
        let manages =
            scopes.is_some_and(|scopes| scopes.0.iter().any(|scope| scope == "admin" || scope.starts_with("manage")));
        if manages && state.level >= MAKERS_LEVEL {
            state
                .overlay
                .put(state.keys.room_key(room, number), RoomKey { state: RoomKeyState::Retired, ..key }.encode());
        } else {
            self.delete_key(state, room, number);
        }
        Ok(())
    }
}

impl RoomKeyFormat {
    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.bytes(self.prefix.as_bytes());
        writer.u8(self.short.into());
    }

    pub(crate) fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(RoomKeyFormat { prefix: reader.text()?, short: reader.flag()? })
    }
}

const STATE_INVITED: u8 = 1;
const STATE_ACTIVE: u8 = 2;
const STATE_RETIRED: u8 = 3;

impl Record for RoomKey {
    const NAME: &'static str = "room key";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.participant.as_bytes());
        writer.bytes(self.role.as_bytes());
        self.format.write(writer);
        writer.time(self.create_time);
        match self.state {
            RoomKeyState::Invited { invite_expire_time, ttl_ms } => {
                writer.u8(STATE_INVITED);
                writer.time(invite_expire_time);
                writer.varint(ttl_ms.map_or(0, |ms| ms.saturating_add(1)));
            }
            RoomKeyState::Active { expire_time, invite_expire_time } => {
                writer.u8(STATE_ACTIVE);
                writer.optional_time(expire_time);
                writer.optional_time(invite_expire_time);
            }
            RoomKeyState::Retired => writer.u8(STATE_RETIRED),
        }
        self.makers.iter().for_each(|maker| writer.bytes(maker.as_bytes()));
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(RoomKey {
            participant: reader.participant()?,
            role: reader.text()?,
            format: RoomKeyFormat::read(reader)?,
            create_time: reader.time()?,
            state: match reader.u8()? {
                STATE_INVITED => RoomKeyState::Invited {
                    invite_expire_time: reader.time()?,
                    ttl_ms: reader.varint()?.checked_sub(1),
                },
                STATE_ACTIVE => RoomKeyState::Active {
                    expire_time: reader.optional_time()?,
                    invite_expire_time: reader.optional_time()?,
                },
                STATE_RETIRED => RoomKeyState::Retired,
                _ => return Err(reader.damaged("unknown state")),
            },
            makers: std::iter::from_fn(|| (!reader.is_at_end()).then(|| reader.text())).collect::<Result<_, _>>()?,
        })
    }
}

impl Record for RoomKeyScopes {
    const NAME: &'static str = "scopes of a room key";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0.len() as u64);
        self.0.iter().for_each(|scope| writer.bytes(scope.as_bytes()));
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let count = reader.varint()?;
        (0..count).map(|_| reader.text()).collect::<Result<_, _>>().map(RoomKeyScopes)
    }
}

impl Record for RoomKeyCounts {
    const NAME: &'static str = "counts of room keys";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.created.into());
        writer.varint(self.stored.into());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(RoomKeyCounts { created: reader.u32()?, stored: reader.u32()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_room_key_records_is_stable() {
        let (five, six) = (Timestamp(5), Timestamp(6));
        for (state, end) in [
            (RoomKeyState::Invited { invite_expire_time: five, ttl_ms: None }, [1, 5, 0]),
            (RoomKeyState::Invited { invite_expire_time: five, ttl_ms: Some(8) }, [1, 5, 9]),
            (RoomKeyState::Active { expire_time: None, invite_expire_time: None }, [2, 0, 0]),
            (RoomKeyState::Active { expire_time: Some(six), invite_expire_time: Some(five) }, [2, 7, 6]),
        ] {
            let key = RoomKey {
                participant: "ada".parse().unwrap(),
                role: "tool".into(),
                format: RoomKeyFormat { prefix: "rk_".into(), short: true },
                create_time: Timestamp(4),
                state,
                makers: Vec::new(),
            };
            let made = RoomKey { makers: vec!["a".into(), "bc".into()], ..key.clone() };
            assert_eq!(made.encode(), [&key.encode()[..], b"\x01a\x02bc"].concat());
            assert_eq!(RoomKey::decode(made.encode()), Ok(made));
            assert_eq!(key.encode(), [&b"\x01\x03ada\x04tool\x03rk_\x01\x04"[..], &end].concat());
            assert_eq!(RoomKey::decode(key.encode()), Ok(key));
        }
        let scopes = RoomKeyScopes(vec!["sync".into(), "keys".into()]);
        assert_eq!(&scopes.encode()[..], b"\x01\x02\x04sync\x04keys");
        assert_eq!(RoomKeyScopes::decode(scopes.encode()), Ok(scopes));
        let counts = RoomKeyCounts { created: 130, stored: 3 };
        assert_eq!(&counts.encode()[..], [1, 0x82, 1, 3]);
        assert_eq!(RoomKeyCounts::decode(counts.encode()), Ok(counts));
    }
}
