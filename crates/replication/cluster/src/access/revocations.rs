//! The revocations of one project.
//!
//! Each version of the cluster table has its own copy, and a project may have very many. So copies share their records,
//! and copying, changing and comparing them costs no more for a large set than for a small one.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::internal::v1::revocation_record::Subject;
use conclave_proto::internal::v1::{RevocationRecord, RoomRevocationRecord};
use conclave_types::Timestamp;
use prost::Message;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use sha2::{Digest, Sha256};

use crate::table::TableError;
use crate::table::wire::uuid;

/// Number of changes from which [`Revocations::changes_since`] compares all records instead.
const RECENT_CHANGES: usize = 256;

/// The subject of a revocation. Each has a time, whose meaning depends on the kind.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Revocation {
    /// Its time is 0.
    Participant(String),
    /// Its time is the token's expiry.
    Token([u8; 16]),
    /// An empty participant stands for all tokens that were issued up to its time.
    InRoom { participant: String, room: String },
    /// Ends what this maker has made. Its time is 0.
    Maker(String),
}

#[derive(Debug, Clone, Default)]
pub struct Revocations {
    records: RedBlackTreeMapSync<Revocation, Timestamp>,
    /// The revoked tokens by their expiry.
    expiries: RedBlackTreeSetSync<(Timestamp, [u8; 16])>,
    /// The sum of the records' hashes, which identifies the content.
    digest: u128,
    encoded_bytes: usize,
    /// The subjects of the last changes, oldest first, each with the digest from before it.
    recent: Arc<VecDeque<(u128, Revocation)>>,
}

impl PartialEq for Revocations {
    fn eq(&self, other: &Revocations) -> bool {
        (self.digest, self.encoded_bytes) == (other.digest, other.encoded_bytes)
    }
}

impl Eq for Revocations {}

impl Revocations {
    pub fn has_participant(&self, name: &str) -> bool {
        self.get(&Revocation::Participant(name.into())).is_some()
    }

    pub fn has_token(&self, id: &[u8; 16]) -> bool {
        self.get(&Revocation::Token(*id)).is_some()
    }

    pub fn has_maker(&self, maker: &str) -> bool {
        self.get(&Revocation::Maker(maker.into())).is_some()
    }

    /// Returns the time of the participant's revocation in this room.
    pub fn in_room(&self, participant: &str, room: &str) -> Option<Timestamp> {
        self.get(&Revocation::InRoom { participant: participant.into(), room: room.into() })
    }

    /// Returns the rooms in which the participant is revoked, and whose names begin with `prefix`.
    pub fn rooms_of<'a>(&'a self, name: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a String> {
        let first = Revocation::InRoom { participant: name.into(), room: prefix.into() };
        self.records.range(first..).map_while(move |(revocation, _)| match revocation {
            Revocation::InRoom { participant, room } if participant == name && room.starts_with(prefix) => Some(room),
            _ => None,
        })
    }

    pub fn get(&self, revocation: &Revocation) -> Option<Timestamp> {
        self.records.get(revocation).copied()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Revocation, Timestamp)> {
        self.after(None)
    }

    /// Returns the records that follow `last` in their order, or all of them.
    pub fn after(&self, last: Option<Revocation>) -> impl Iterator<Item = (&Revocation, Timestamp)> {
        let start = last.map_or(Bound::Unbounded, Bound::Excluded);
        self.records.range((start, Bound::Unbounded)).map(|(revocation, time)| (revocation, *time))
    }

    pub fn encoded_bytes(&self) -> usize {
        self.encoded_bytes
    }

    /// Adds a record. One that exists keeps the later of the two times.
    pub fn put(&mut self, revocation: Revocation, time: Timestamp) {
        let later = self.get(&revocation).max(Some(time));
        self.set(revocation, later);
    }

    pub fn remove(&mut self, revocation: Revocation) {
        self.set(revocation, None);
    }

    pub(crate) fn remove_tokens(&mut self, has_expired: impl Fn(Timestamp) -> bool) {
        while let Some((_, id)) = self.expiries.first().copied().filter(|(expiry, _)| has_expired(*expiry)) {
            self.remove(Revocation::Token(id));
        }
    }

    pub(crate) fn set(&mut self, revocation: Revocation, time: Option<Timestamp>) {
        let before = self.get(&revocation);
        if before == time {
            return;
        }
        let recent = Arc::make_mut(&mut self.recent);
        if recent.len() == RECENT_CHANGES {
            recent.pop_front();
        }
        recent.push_back((self.digest, revocation.clone()));
        if let Some(before) = before {
            let (hash, bytes) = revocation.hash_and_size(before);
            (self.digest, self.encoded_bytes) = (self.digest.wrapping_sub(hash), self.encoded_bytes - bytes);
            self.records.remove_mut(&revocation);
            if let Revocation::Token(id) = revocation {
                self.expiries.remove_mut(&(before, id));
            }
        }
        if let Some(time) = time {
            let (hash, bytes) = revocation.hash_and_size(time);
            (self.digest, self.encoded_bytes) = (self.digest.wrapping_add(hash), self.encoded_bytes + bytes);
            if let Revocation::Token(id) = revocation {
                self.expiries.insert_mut((time, id));
            }
            self.records.insert_mut(revocation, time);
        }
    }

    /// Returns the records that turn `earlier` into this set. A subject may appear twice, with the same result.
    pub(crate) fn changes_since(&self, earlier: &Revocations) -> Vec<RevocationRecord> {
        let subjects: Vec<&Revocation> = match self.recent.iter().rposition(|(digest, _)| *digest == earlier.digest) {
            _ if self == earlier => Vec::new(),
            Some(first) => self.recent.range(first..).map(|(_, revocation)| revocation).collect(),
            None => self.records.keys().chain(earlier.records.keys()).collect(),
        };
        let changed = subjects.into_iter().filter(|subject| self.get(subject) != earlier.get(subject));
        changed.map(|subject| subject.to_wire(self.get(subject))).collect()
    }
}

impl Revocation {
    /// Returns the record that sets this time, or that removes the revocation.
    pub fn to_wire(&self, time: Option<Timestamp>) -> RevocationRecord {
        let subject = match self.clone() {
            Revocation::Participant(name) => Subject::Participant(name),
            Revocation::Token(id) => Subject::TokenId(Bytes::copy_from_slice(&id)),
            Revocation::InRoom { participant, room } => {
                Subject::InRoom(RoomRevocationRecord { room, participant, revoked_ms: 0 })
            }
            Revocation::Maker(maker) => Subject::Maker(maker),
        };
        RevocationRecord { subject: Some(subject), time_ms: time.map(|time| time.0) }
    }

    pub fn from_wire(record: RevocationRecord) -> Result<(Revocation, Option<Timestamp>), TableError> {
        let revocation = match record.subject.ok_or_else(|| TableError::new("subject", "is missing or unknown"))? {
            Subject::Participant(name) => Revocation::Participant(name),
            Subject::TokenId(id) => Revocation::Token(uuid("token_id", &id)?),
            Subject::InRoom(RoomRevocationRecord { participant, room, .. }) => Revocation::InRoom { participant, room },
            Subject::Maker(maker) => Revocation::Maker(maker),
        };
        Ok((revocation, record.time_ms.map(Timestamp)))
    }

    fn hash_and_size(&self, time: Timestamp) -> (u128, usize) {
        let encoded = self.to_wire(Some(time)).encode_to_vec();
        let hash = Sha256::digest(&encoded)[..16].try_into().expect("SHA-256 has 32 bytes");
        (u128::from_le_bytes(hash), encoded.len())
    }
}
