//! Defines the keys and value encodings under which this crate stores a group's Raft log and Raft state.
//!
//! Log family; each key begins with the group id, big-endian:
//! - `'e' index:u64`: an entry
//! - `'v'`: the vote
//! - `'p'`: the last purged log id
//! - `'c'`: the last known committed log id
//!
//! State family:
//! - `group 0x00 'a'`: the applied log id
//! - `group 0x00 'l'`: the [group record](crate::GroupRecord)
//! - `group 0x00 'm'`: the applied membership
//! - `shard 0x00 'o'`: the [owner](crate::Owner)
//! - `shard 0x01` and above: the state machine's keys. A replica may also rewrite the keys under `shard 0x06` locally,
//!   without replication.
//!
//! A shard has the same prefix as its single group, and may outlive it. The letter `'n'` separates their ranges. The
//! metadata group has no shard, and owns its whole prefix.
//!
//! If a kind of key is no longer used, its tag letter (such as `'v'`) is never given to another kind.
//!
//! A value with a wrong checksum means that the store is damaged. A value with a valid checksum that cannot be decoded
//! was written that way, by a newer version or by a bug.

use bytes::Bytes;
use conclave_storage::{EngineError, KeyRange};
use conclave_types::{GroupId, ShardId};
use openraft::entry::RaftEntry as _;
use prost::Message as _;

use crate::types::{Entry, EntryPayload, LeaderId, LogId, StoredMembership, Vote};
use crate::{LOCAL_CLASS, wire};

const ENTRY: u8 = b'e';
const ENTRY_KEY_BYTES: usize = 11;

/// Exclusive upper bound for the class byte, which follows the group id in a state key and gives the kind of data. No
/// key has this class.
const NO_CLASS: u8 = 0xff;

const KIND_BLANK: u8 = 0;
const KIND_NORMAL: u8 = 1;
const KIND_MEMBERSHIP: u8 = 2;

/// Size of an entry's header: term, replica id and kind.
const ENTRY_HEAD_BYTES: usize = 17;
const CHECKSUM_BYTES: usize = 4;

pub(crate) fn entry(group: GroupId, index: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(ENTRY_KEY_BYTES);
    key.extend_from_slice(&group.0.to_be_bytes());
    key.push(ENTRY);
    key.extend_from_slice(&index.to_be_bytes());
    key
}

/// Returns the key range of the log entries from index `from` (inclusive) to `to` (exclusive).
pub(crate) fn entries(group: GroupId, from: u64, to: u64) -> KeyRange {
    KeyRange { from: entry(group, from), to: entry(group, to) }
}

/// All entries of a group.
pub(crate) fn all_entries_key_range(group: GroupId) -> KeyRange {
    KeyRange { from: entry(group, 0), to: log_key(group, ENTRY + 1) }
}

/// Returns the range of all keys of a group in the log family.
pub fn log(group: GroupId) -> KeyRange {
    KeyRange { from: log_key(group, u8::MIN), to: log_key(group, u8::MAX) }
}

pub(crate) fn vote(group: GroupId) -> Vec<u8> {
    log_key(group, b'v')
}

pub(crate) fn purged(group: GroupId) -> Vec<u8> {
    log_key(group, b'p')
}

pub(crate) fn committed(group: GroupId) -> Vec<u8> {
    log_key(group, b'c')
}

pub(crate) fn applied(group: GroupId) -> Vec<u8> {
    state_key(group, b'a')
}

pub(crate) fn membership(group: GroupId) -> Vec<u8> {
    state_key(group, b'm')
}

pub(crate) fn group_record(group: GroupId) -> Vec<u8> {
    state_key(group, b'l')
}

pub(crate) fn owner(shard: ShardId) -> Vec<u8> {
    state_key(shard.single_group(), b'o')
}

/// Returns the range of a group's own keys in the state column family, without its shards.
pub fn group_range(group: GroupId) -> KeyRange {
    match group {
        GroupId::META => with_prefix_of(group),
        _ => KeyRange { to: state_key(group, b'n'), ..with_prefix_of(group) },
    }
}

/// Returns the range of a shard's keys in the state column family.
pub fn shard_range(shard: ShardId) -> KeyRange {
    KeyRange { from: owner(shard), ..with_prefix_of(shard.single_group()) }
}

pub(crate) fn shard_of(key: &[u8]) -> Option<ShardId> {
    GroupId(u16::from_be_bytes(*key.first_chunk()?)).single_shard()
}

/// The range ends at the group id followed by 0xff, a byte that no key has there. It must not end at the next group's
/// first key: an engine may treat the end as inclusive when it replaces a range, and would then delete that key.
pub(crate) fn with_prefix_of(group: GroupId) -> KeyRange {
    let [high, low] = group.0.to_be_bytes();
    KeyRange { from: vec![high, low], to: vec![high, low, NO_CLASS] }
}

/// Returns the key range that local writes (unreplicated writes to one replica) may change.
pub(crate) fn local_write_key_range(shard: ShardId) -> KeyRange {
    let [high, low] = shard.key_prefix();
    KeyRange { from: vec![high, low, LOCAL_CLASS], to: vec![high, low, LOCAL_CLASS + 1] }
}

fn log_key(group: GroupId, kind: u8) -> Vec<u8> {
    let [high, low] = group.0.to_be_bytes();
    vec![high, low, kind]
}

fn state_key(group: GroupId, kind: u8) -> Vec<u8> {
    let [high, low] = group.0.to_be_bytes();
    vec![high, low, 0x00, kind]
}

/// Encodes an entry. The checksum covers key and value, so an entry stored under the wrong key is detected too.
pub(crate) fn encode_entry(key: &[u8], entry: &Entry) -> Vec<u8> {
    let leader = entry.log_id.leader_id;
    let membership;
    let (kind, payload): (u8, &[u8]) = match &entry.payload {
        EntryPayload::Blank => (KIND_BLANK, &[]),
        EntryPayload::Normal(payload) => (KIND_NORMAL, &payload.bytes),
        EntryPayload::Membership(members) => {
            membership = wire::membership_to_wire(members).encode_to_vec();
            (KIND_MEMBERSHIP, &membership)
        }
    };
    let mut value = Vec::with_capacity(ENTRY_HEAD_BYTES + payload.len() + CHECKSUM_BYTES);
    value.extend_from_slice(&leader.term.to_be_bytes());
    value.extend_from_slice(&leader.node_id.to_be_bytes());
    value.push(kind);
    value.extend_from_slice(payload);
    seal(key, value)
}

/// Returns the log index in an entry's key, or `None` if the key has the wrong length.
pub(crate) fn log_index_from_key(key: &[u8]) -> Option<u64> {
    let index = key.get(3..)?.try_into().ok()?;
    Some(u64::from_be_bytes(index))
}

pub(crate) fn decode_entry(key: &[u8], value: Bytes) -> Result<Entry, EngineError> {
    let foreign = || EngineError::Foreign(format!("log entry at key {key:02x?}"));
    let value = unseal(key, value)?;
    let index = log_index_from_key(key).ok_or_else(foreign)?;
    if value.len() < ENTRY_HEAD_BYTES {
        return Err(foreign());
    }
    let payload = match value[ENTRY_HEAD_BYTES - 1] {
        KIND_BLANK => EntryPayload::Blank,
        KIND_NORMAL => EntryPayload::Normal(value.slice(ENTRY_HEAD_BYTES..).into()),
        KIND_MEMBERSHIP => {
            let members = prost::Message::decode(value.slice(ENTRY_HEAD_BYTES..)).map_err(|_| foreign())?;
            EntryPayload::Membership(wire::membership_from_wire(members).map_err(|_| foreign())?)
        }
        _ => return Err(foreign()),
    };
    let leader = LeaderId { term: read_u64_at(&value, 0), node_id: read_u64_at(&value, 8) };
    Ok(Entry::new(LogId::new(leader, index), payload))
}

pub(crate) fn encode_vote(key: &[u8], vote: &Vote) -> Vec<u8> {
    let mut value = Vec::with_capacity(17 + CHECKSUM_BYTES);
    value.extend_from_slice(&vote.leader_id.term.to_be_bytes());
    value.extend_from_slice(&vote.leader_id.node_id.to_be_bytes());
    value.push(u8::from(vote.committed));
    seal(key, value)
}

pub(crate) fn decode_vote(key: &[u8], value: Bytes) -> Result<Vote, EngineError> {
    let value = unseal(key, value)?;
    let committed = match value.get(16) {
        Some(0) if value.len() == 17 => false,
        Some(1) if value.len() == 17 => true,
        _ => return Err(EngineError::Foreign(format!("vote at key {key:02x?}"))),
    };
    Ok(Vote { leader_id: LeaderId { term: read_u64_at(&value, 0), node_id: read_u64_at(&value, 8) }, committed })
}

pub(crate) fn encode_log_id(key: &[u8], log_id: &LogId) -> Vec<u8> {
    let mut value = Vec::with_capacity(24 + CHECKSUM_BYTES);
    value.extend_from_slice(&log_id.leader_id.term.to_be_bytes());
    value.extend_from_slice(&log_id.leader_id.node_id.to_be_bytes());
    value.extend_from_slice(&log_id.index.to_be_bytes());
    seal(key, value)
}

pub(crate) fn decode_log_id(key: &[u8], value: Bytes) -> Result<LogId, EngineError> {
    let value = unseal(key, value)?;
    if value.len() != 24 {
        return Err(EngineError::Foreign(format!("log position at key {key:02x?}")));
    }
    let leader = LeaderId { term: read_u64_at(&value, 0), node_id: read_u64_at(&value, 8) };
    Ok(LogId::new(leader, read_u64_at(&value, 16)))
}

pub(crate) fn encode_stored_membership(key: &[u8], membership: &StoredMembership) -> Vec<u8> {
    seal(key, wire::stored_membership_to_wire(membership).encode_to_vec())
}

pub(crate) fn decode_stored_membership(key: &[u8], value: Bytes) -> Result<StoredMembership, EngineError> {
    let foreign = || EngineError::Foreign(format!("membership at key {key:02x?}"));
    let stored = prost::Message::decode(unseal(key, value)?).map_err(|_| foreign())?;
    wire::stored_membership_from_wire(stored).map_err(|_| foreign())
}

pub(crate) fn seal(key: &[u8], mut value: Vec<u8>) -> Vec<u8> {
    let checksum = checksum(key, &value);
    value.extend_from_slice(&checksum.to_be_bytes());
    value
}

pub(crate) fn unseal(key: &[u8], value: Bytes) -> Result<Bytes, EngineError> {
    let damaged = |what| EngineError::Damaged(format!("{what} at key {key:02x?}"));
    let length = value.len().checked_sub(CHECKSUM_BYTES).ok_or_else(|| damaged("short value"))?;
    let content = value.slice(..length);
    if value[length..] != checksum(key, &content).to_be_bytes() {
        return Err(damaged("wrong checksum"));
    }
    Ok(content)
}

fn checksum(key: &[u8], content: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(key), content)
}

/// Reads a big-endian `u64` at `offset`. The caller has checked the length.
fn read_u64_at(value: &[u8], offset: usize) -> u64 {
    let mut number = [0; 8];
    number.copy_from_slice(&value[offset..offset + 8]);
    u64::from_be_bytes(number)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::PeerAddress;
    use crate::types::Membership;

    const GROUP: GroupId = GroupId(7);

    fn sample(index: u64, payload: EntryPayload) -> Entry {
        Entry::new(LogId::new(LeaderId { term: 3, node_id: 9 }, index), payload)
    }

    fn members() -> Membership {
        let address = PeerAddress { node: None, address: "127.0.0.1:1".into() };
        Membership::new(vec![BTreeSet::from([9])], BTreeMap::from([(9, address)])).expect("a voter with a node")
    }

    #[test]
    fn log_entries_round_trip_through_encoding() {
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Normal(Bytes::from_static(b"command").into()),
            EntryPayload::Membership(members()),
        ];
        for payload in payloads {
            let entry = sample(12, payload);
            let key = super::entry(GROUP, 12);
            let value = encode_entry(&key, &entry);
            assert_eq!(decode_entry(&key, value.into()).expect("just encoded"), entry);
        }
    }

    #[test]
    fn entry_under_the_wrong_key_is_reported_as_damage() {
        let value = encode_entry(&entry(GROUP, 12), &sample(12, EntryPayload::Blank));
        let error = decode_entry(&entry(GROUP, 13), value.into()).expect_err("key is covered");
        assert!(matches!(error, EngineError::Damaged(_)));
    }

    #[test]
    fn entry_with_a_flipped_bit_is_reported_as_damage() {
        let key = entry(GROUP, 12);
        let value = encode_entry(&key, &sample(12, EntryPayload::Normal(Bytes::from_static(b"command").into())));
        for bit in 0..value.len() * 8 {
            let mut flipped = value.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let found = decode_entry(&key, flipped.into());
            assert!(matches!(found, Err(EngineError::Damaged(_))), "bit {bit}: {found:?}");
        }
    }

    #[test]
    fn entry_with_valid_checksum_and_unknown_kind_is_not_reported_as_damage() {
        let key = entry(GROUP, 12);
        let mut value = encode_entry(&key, &sample(12, EntryPayload::Blank));
        value.truncate(value.len() - CHECKSUM_BYTES);
        value[ENTRY_HEAD_BYTES - 1] = 9;
        let found = decode_entry(&key, seal(&key, value).into());
        assert!(matches!(found, Err(EngineError::Foreign(_))), "{found:?}");
    }

    #[test]
    fn encoding_of_raft_storage_keys_is_stable() {
        assert_eq!(entry(GroupId(0x0102), 0x0304), b"\x01\x02e\0\0\0\0\0\0\x03\x04");
        assert_eq!(vote(GROUP), b"\0\x07v");
        assert_eq!(purged(GROUP), b"\0\x07p");
        assert_eq!(committed(GROUP), b"\0\x07c");
        assert_eq!(applied(GROUP), b"\0\x07\0a");
        assert_eq!(membership(GROUP), b"\0\x07\0m");
        assert_eq!(with_prefix_of(GROUP), KeyRange { from: b"\0\x07".to_vec(), to: b"\0\x07\xff".to_vec() });
        assert_eq!(
            local_write_key_range(ShardId(6)),
            KeyRange { from: b"\0\x07\x06".to_vec(), to: b"\0\x07\x07".to_vec() }
        );
    }

    #[test]
    fn key_range_of_log_entries_excludes_other_key_kinds_and_other_groups() {
        let range = all_entries_key_range(GROUP);
        let holds = |key: Vec<u8>| range.from <= key && key < range.to;
        assert!(holds(entry(GROUP, 0)) && holds(entry(GROUP, u64::MAX)));
        assert!(!holds(vote(GROUP)) && !holds(purged(GROUP)) && !holds(committed(GROUP)));
        assert!(!holds(entry(GroupId(8), 0)) && !holds(entry(GroupId(6), u64::MAX)));
    }

    #[test]
    fn votes_and_log_ids_round_trip_through_encoding() {
        let key = vote(GROUP);
        for vote in [Vote::new(5, 6), Vote::new_committed(5, 6)] {
            assert_eq!(decode_vote(&key, encode_vote(&key, &vote).into()).expect("just encoded"), vote);
        }
        let key = applied(GROUP);
        let log_id = LogId::new(LeaderId { term: 1, node_id: 2 }, 3);
        assert_eq!(decode_log_id(&key, encode_log_id(&key, &log_id).into()).expect("just encoded"), log_id);
        let key = membership(GROUP);
        let stored = StoredMembership::new(Some(log_id), members());
        let value = encode_stored_membership(&key, &stored);
        assert_eq!(decode_stored_membership(&key, value.into()).expect("just encoded"), stored);
    }
}
