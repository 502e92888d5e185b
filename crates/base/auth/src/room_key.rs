//! Writes and verifies room keys and invites.
//!
//! A room key consists of a prefix followed by 48 or 64 hexadecimal digits, which encode these fields:
//!
//! ```text
//! slot:u16 room:u64 invite:1 bit number:31 bits  signature: 10 or 18 bytes
//! ```
//!
//! The key encodes the location of its stored record, so a gateway finds the room without an index. The signature lets
//! the gateway refuse a forged key without asking a host. The creator of a key chooses its prefix, so that the key can
//! look like the credentials of another product.

use conclave_types::{RoomNumber, RoomUid, Slot};

use crate::{RootKey, api_key, seal};

/// Highest number that can identify a room key within its room.
pub const MAX_NUMBER: u32 = INVITE_BIT - 1;
/// Text of the validation error for an invalid room key prefix.
pub const PREFIX_RULE: &str =
    "must be 2 to 16 characters of a-z and _, begin with a letter, end with _, and not begin with ck_";

const LABEL: &[u8] = b"conclave room key 1";
const INVITE_BIT: u32 = 1 << 31;
const ADDRESS_BYTES: usize = 14;
const SHORT_BYTES: usize = 24;
const LONG_BYTES: usize = 32;

/// Identifies a room key, or the invite that can be exchanged for that key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoomKeyId {
    pub room: RoomUid,
    /// The key's number in its room, at most [`MAX_NUMBER`].
    pub number: u32,
    pub is_invite: bool,
}

/// The length of a room key in its text form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyLength {
    /// 48 hexadecimal digits, which include a signature of 80 bits.
    Short,
    /// 64 hexadecimal digits, which include a signature of 144 bits.
    Long,
}

/// Checks a prefix against [`PREFIX_RULE`].
pub fn is_valid_room_key_prefix(prefix: &str) -> bool {
    (2..=16).contains(&prefix.len())
        && prefix.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
        && !prefix.starts_with('_')
        && prefix.ends_with('_')
        && !prefix.starts_with(api_key::PREFIX)
}

impl RoomKeyId {
    /// Returns the text of the key, which a client sends as its credential. `prefix` must be
    /// [valid](is_valid_room_key_prefix).
    pub fn write(self, root: &RootKey, prefix: &str, length: KeyLength) -> String {
        let number = self.number | if self.is_invite { INVITE_BIT } else { 0 };
        let address =
            [&self.room.slot.0.to_be_bytes()[..], &self.room.number.0.to_be_bytes(), &number.to_be_bytes()].concat();
        let bytes = if length == KeyLength::Short { SHORT_BYTES } else { LONG_BYTES };
        let tag = seal::tag(root.signing_key(), LABEL, &bytes_to_sign(&address, bytes, prefix));
        format!("{prefix}{}{}", hex::encode(address), hex::encode(&tag[..bytes - ADDRESS_BYTES]))
    }

    /// Verifies the text form of a room key or invite, and returns the id that it contains. Returns `None` if the text
    /// is not a room key or invite of this cluster.
    pub fn verify(root: &RootKey, text: &str) -> Option<RoomKeyId> {
        let (prefix, digits) = text.split_at(text.rfind('_')? + 1);
        if !is_valid_room_key_prefix(prefix) || ![2 * SHORT_BYTES, 2 * LONG_BYTES].contains(&digits.len()) {
            return None;
        }
        let bytes = hex::decode(digits).ok()?;
        let (address, signature) = bytes.split_at(ADDRESS_BYTES);
        let signed = bytes_to_sign(address, bytes.len(), prefix);
        if !root.verifying_keys().any(|key| seal::hmac_tag_has_prefix(key, LABEL, &signed, signature)) {
            return None;
        }
        let (slot, rest) = address.split_first_chunk()?;
        let (room, number) = rest.split_first_chunk()?;
        let number = u32::from_be_bytes(number.try_into().ok()?);
        let room = RoomUid { slot: Slot(u16::from_be_bytes(*slot)), number: RoomNumber(u64::from_be_bytes(*room)) };
        Some(RoomKeyId { room, number: number & MAX_NUMBER, is_invite: number & INVITE_BIT != 0 })
    }
}

/// Returns the bytes that the key's signature covers. They include the key's length, so that a long key cannot be
/// truncated into a valid short key.
fn bytes_to_sign(address: &[u8], key_bytes: usize, prefix: &str) -> Vec<u8> {
    [address, &[key_bytes as u8], prefix.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use proptest::prelude::*;

    use super::*;

    static ROOT: LazyLock<RootKey> = LazyLock::new(|| RootKey::new([1; 32]));
    const ID: RoomKeyId =
        RoomKeyId { room: RoomUid { slot: Slot(3), number: RoomNumber(4) }, number: 5, is_invite: false };

    proptest! {
        #[test]
        fn room_key_text_verifies_and_is_refused_if_one_digit_is_changed(
            slot: u16, room: u64, number in 0..=MAX_NUMBER, is_invite: bool, short: bool, at: prop::sample::Index,
        ) {
            let id = RoomKeyId { room: RoomUid { slot: Slot(slot), number: RoomNumber(room) }, number, is_invite };
            let mut key = id.write(&ROOT, "mc_inv_", if short { KeyLength::Short } else { KeyLength::Long });
            prop_assert_eq!(key.len() - 7, if short { 48 } else { 64 });
            prop_assert_eq!(RoomKeyId::verify(&ROOT, &key), Some(id));
            let at = 7 + at.index(key.len() - 7);
            key.replace_range(at..=at, if &key[at..=at] == "0" { "1" } else { "0" });
            prop_assert_eq!(RoomKeyId::verify(&ROOT, &key), None);
        }

        #[test]
        fn arbitrary_text_is_rejected_as_a_room_key(text in "[a-z_]{0,6}[0-9a-fé_]{0,70}") {
            prop_assert_eq!(RoomKeyId::verify(&ROOT, &text), None);
        }
    }

    #[test]
    fn room_key_is_refused_with_a_changed_prefix_or_length_or_in_another_cluster() {
        let key = ID.write(&ROOT, "view_", KeyLength::Long);
        assert_eq!(RoomKeyId::verify(&ROOT, &key.replace("view_", "room_")), None);
        assert_eq!(RoomKeyId::verify(&ROOT, &key[..5 + 48]), None);
        assert_eq!(RoomKeyId::verify(&RootKey::new([2; 32]), &key), None);
    }

    /// Users hold these keys, so the format must never change. The expected value was computed independently, with
    /// Python's `hmac` module.
    #[test]
    fn text_form_of_a_room_key_never_changes() {
        assert_eq!(ID.write(&ROOT, "as_", KeyLength::Short), "as_00030000000000000004000000053d82801cb9b7dd7b41f1");
    }
}
