//! The format of the entries of a group of shards.
//!
//! An entry is a step, or a list of sections. Its first byte tells them apart. Any other entry is one section of a
//! single group that has never released its shard: versions up to 0.3.0 know only this form.

use bytes::Bytes;
use conclave_proto::internal::v1::{EntrySection, EntrySections};
use conclave_types::{Generation, GroupId};
use prost::Message;

use crate::ownership::wire::shard;
use crate::ownership::{GroupStep, Holding};
use crate::wire::{WireError, required};
use crate::{Committed, Reply, StateMachineError};

/// No protobuf message begins with either byte.
const SECTIONS: u8 = 0;
const STEP: u8 = 1;

/// One shard's part of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Section {
    pub holding: Holding,
    /// Must not begin with the byte 0 or 1.
    pub payload: Bytes,
}

/// The reply to an entry of sections. A section whose holding had ended has no reply, and had no effect.
pub type SectionReplies = Vec<Option<Reply>>;

/// Returns the payload to propose to `group`.
pub fn encode_sections(group: GroupId, sections: Vec<Section>) -> Bytes {
    if let [only] = &sections[..]
        && Some(only.holding) == first_holding(group)
    {
        return only.payload.clone();
    }
    let to_wire = |Section { holding, payload }| EntrySection {
        shard: holding.shard.0.into(),
        generation: holding.generation.0,
        payload,
    };
    marked(SECTIONS, EntrySections { sections: sections.into_iter().map(to_wire).collect() })
}

pub(crate) fn encode_step(step: &GroupStep) -> Bytes {
    marked(STEP, step.to_wire())
}

pub(crate) fn is_step(payload: &[u8]) -> bool {
    payload.first() == Some(&STEP)
}

pub(crate) fn decode_step(entry: &Committed) -> Result<GroupStep, StateMachineError> {
    decoding(entry, || GroupStep::from_wire(Message::decode(entry.payload.slice(1..))?))
}

/// The payloads are slices of the entry.
pub(crate) fn decode_sections(group: GroupId, entry: &Committed) -> Result<Vec<Section>, StateMachineError> {
    let from_wire = |wire: EntrySection| {
        let holding = Holding { shard: shard(wire.shard)?, generation: Generation(wire.generation) };
        Ok(Section { holding, payload: wire.payload })
    };
    decoding(entry, || match entry.payload.first() {
        Some(&SECTIONS) => {
            EntrySections::decode(entry.payload.slice(1..))?.sections.into_iter().map(from_wire).collect()
        }
        _ => Ok(vec![Section { holding: required(first_holding(group), "shard")?, payload: entry.payload.clone() }]),
    })
}

fn first_holding(group: GroupId) -> Option<Holding> {
    group.single_shard().map(|shard| Holding { shard, generation: Generation::FIRST })
}

fn marked(mark: u8, message: impl Message) -> Bytes {
    let mut payload = Vec::with_capacity(1 + message.encoded_len());
    payload.push(mark);
    message.encode_raw(&mut payload);
    payload.into()
}

fn decoding<T>(entry: &Committed, decode: impl FnOnce() -> Result<T, WireError>) -> Result<T, StateMachineError> {
    decode().map_err(|error| StateMachineError::Entry { index: entry.index, reason: error.to_string() })
}

#[cfg(test)]
mod tests {
    use conclave_types::ShardId;

    use super::*;

    fn section(shard: u16, generation: u32) -> Section {
        let holding = Holding { shard: ShardId(shard), generation: Generation(generation) };
        Section { holding, payload: Bytes::from_static(b"\x08\x07") }
    }

    #[test]
    fn entries_keep_their_bytes_and_an_untouched_single_group_keeps_the_released_form() {
        let cases: [(u16, Vec<Section>, &[u8]); 3] = [
            (4, vec![section(3, 0)], b"\x08\x07"),
            (4, vec![section(3, 9)], b"\0\x0a\x08\x08\x03\x10\x09\x1a\x02\x08\x07"),
            (4_097, vec![section(0, 0), section(3, 0)], b"\0\x0a\x04\x1a\x02\x08\x07\x0a\x06\x08\x03\x1a\x02\x08\x07"),
        ];
        for (group, sections, bytes) in cases {
            let payload = encode_sections(GroupId(group), sections.clone());
            assert_eq!(payload, bytes);
            let entry = Committed { index: 1, payload, awaited: false };
            assert_eq!(decode_sections(GroupId(group), &entry).unwrap(), sections);
        }
        assert_eq!(encode_step(&GroupStep::Refuse(Generation(9))), &b"\x01\x28\x09"[..]);
    }
}
