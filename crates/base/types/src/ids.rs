//! Identifier types. Each is a distinct type, so they cannot be mixed up.

use std::fmt;
use std::str::FromStr;

use crate::limits::MAX_SHARDS;

/// One of the 16,384 fixed hash buckets that rooms fall into.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(pub u16);

/// Identifies a shard: a fixed set of hash slots that is replicated and assigned to hosts as one unit. Shards are
/// numbered from 0 to the cluster's shard count minus 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

/// Identifies a Raft group.
///
/// - Group 0 is the metadata group.
/// - Group k + 1 is a *single group*: it begins with shard k, and never carries another shard.
/// - From [`GroupId::FIRST_SHARED`] on, a group carries any set of shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u16);

impl GroupId {
    /// The metadata group, which stores the placement of shards.
    pub const META: GroupId = GroupId(0);
    pub const FIRST_SHARED: GroupId = GroupId(MAX_SHARDS + 1);

    pub fn is_shared(self) -> bool {
        self >= GroupId::FIRST_SHARED
    }

    /// The shard with which a single group begins; none for other groups.
    pub fn single_shard(self) -> Option<ShardId> {
        self.0.checked_sub(1).filter(|_| !self.is_shared()).map(ShardId)
    }

    /// The number that operators see. A single group goes by the number of its shard.
    pub fn public_number(self) -> u16 {
        self.single_shard().map_or(self.0, |shard| shard.0)
    }
}

/// Names the group in a sentence.
impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.single_shard() {
            Some(shard) => write!(f, "shard {}", shard.0),
            None if self.is_shared() => write!(f, "group {}", self.0),
            None => f.write_str("the metadata group"),
        }
    }
}

impl ShardId {
    /// The single group of this shard, which need not exist.
    pub fn single_group(self) -> GroupId {
        GroupId(self.0 + 1)
    }

    /// The first bytes of all stored keys of this shard, in whichever group it is.
    pub fn key_prefix(self) -> [u8; 2] {
        self.single_group().0.to_be_bytes()
    }
}

/// Number of a reassignment, which passes shards from one group to another. The numbers rise from 1. A shard's
/// generation is the number of its last reassignment, or 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Generation(pub u32);

impl Generation {
    pub const FIRST: Generation = Generation(0);

    /// Returns the term that gateways see of a shard. It rises even if the shard's next group has a lower Raft term.
    pub fn shard_term(self, raft_term: u64) -> u64 {
        u64::from(self.0) << 32 | raft_term
    }
}

/// Identifies one node's replica of one Raft group. The metadata group never assigns an id twice, because reusing an id
/// could cause a split brain.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId(pub u64);

/// Version of the shard map, used to reject callers with an outdated map.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch(pub u64);

/// A room's number inside its shard. It counts up from 1 and is never reused, so a recreated room differs from its
/// predecessor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoomNumber(pub u64);

/// A room key's number inside its room, from 1 in order of creation; never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoomKeyNumber(pub u32);

impl RoomKeyNumber {
    /// The highest number that a room issues. The text form of a room key has only 31 bits for the number.
    pub const MAX: RoomKeyNumber = RoomKeyNumber(u32::MAX >> 1);
}

/// The permanent id of a room: its slot and number. A room that is deleted and recreated gets a new uid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoomUid {
    pub slot: Slot,
    pub number: RoomNumber,
}

/// Serial number of one of the successive gRPC streams that carry a session. Each new stream gets the next number when
/// the host accepts it. From then on, the host rejects frames from the session's older streams.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttachmentNumber(pub u64);

/// Identifies one delivery of one item. An acknowledgement must name it, so a late acknowledgement cannot affect a
/// newer delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryId {
    /// Position of the item in its queue, from 1.
    pub item: u64,
    /// Number of this delivery attempt, from 1.
    pub attempt: u32,
}

/// Error for text that is not a valid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} must be written as {form}")]
pub struct ParseIdError {
    pub what: &'static str,
    pub form: &'static str,
}

macro_rules! random_id {
    ($(#[$doc:meta])* $name:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub [u8; 16]);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                let error = ParseIdError { what: $what, form: "32 hexadecimal digits" };
                if text.len() != 32 || !text.is_ascii() {
                    return Err(error);
                }
                let mut bytes = [0; 16];
                for (index, byte) in bytes.iter_mut().enumerate() {
                    *byte = u8::from_str_radix(&text[2 * index..2 * index + 2], 16).map_err(|_| error.clone())?;
                }
                Ok($name(bytes))
            }
        }
    };
}

random_id!(
    /// The permanent id of a node, which is the first thing written to its data folder.
    NodeUuid,
    "node uuid"
);
random_id!(
    /// The id of a cluster, set by the first log entry of its metadata group.
    ClusterUuid,
    "cluster uuid"
);
random_id!(
    /// The resumable identity of a client in a room; 128 random bits drawn by the host.
    SessionId,
    "session id"
);

impl fmt::Display for RoomUid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04x}{:016x}", self.slot.0, self.number.0)
    }
}

impl FromStr for RoomUid {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let error = ParseIdError { what: "room uid", form: "20 hexadecimal digits" };
        if text.len() != 20 || !text.is_ascii() {
            return Err(error);
        }
        let slot = u16::from_str_radix(&text[..4], 16).map_err(|_| error.clone())?;
        let number = u64::from_str_radix(&text[4..], 16).map_err(|_| error)?;
        Ok(RoomUid { slot: Slot(slot), number: RoomNumber(number) })
    }
}

/// Formats the id as `item.attempt`, both in decimal.
impl fmt::Display for DeliveryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.item, self.attempt)
    }
}

impl FromStr for DeliveryId {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let error = ParseIdError { what: "delivery id", form: "item.attempt" };
        let (item, attempt) = text.split_once('.').ok_or_else(|| error.clone())?;
        let item = item.parse().map_err(|_| error.clone())?;
        let attempt = attempt.parse().map_err(|_| error)?;
        Ok(DeliveryId { item, attempt })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_round_trip_through_text() {
        let node = NodeUuid([7; 16]);
        assert_eq!(node.to_string().parse(), Ok(node));
        let room = RoomUid { slot: Slot(16_383), number: RoomNumber(u64::MAX) };
        assert_eq!(room.to_string().parse(), Ok(room));
        let delivery = DeliveryId { item: 12, attempt: 3 };
        assert_eq!(delivery.to_string().parse(), Ok(delivery));
    }

    #[test]
    fn malformed_ids_are_rejected() {
        assert!("".parse::<SessionId>().is_err());
        assert!("ü".repeat(16).parse::<SessionId>().is_err());
        assert!("12".parse::<DeliveryId>().is_err());
        assert!("1.2.3".parse::<DeliveryId>().is_err());
        assert!("zz".repeat(10).parse::<RoomUid>().is_err());
    }

    #[test]
    fn only_single_groups_stand_for_a_shard() {
        assert_eq!((ShardId(0).single_group(), ShardId(0).key_prefix()), (GroupId(1), [0, 1]));
        let names = [0, 1, 4_096, 4_097].map(|id| GroupId(id).to_string());
        assert_eq!(names, ["the metadata group", "shard 0", "shard 4095", "group 4097"]);
    }

    #[test]
    fn term_of_a_shard_rises_with_its_generation() {
        assert_eq!(Generation::FIRST.shard_term(7), 7);
        assert!(Generation(2).shard_term(1) > Generation(1).shard_term(1_000_000));
    }
}
