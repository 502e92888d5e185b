//! Maps a room's name to its hash slot and shard. The mapping must never change, because stored keys contain the slot.

use std::ops::Range;

use conclave_types::limits::{MAX_SHARDS, SLOTS};
use conclave_types::{ProjectId, RoomName, ShardId, Slot};
use xxhash_rust::xxh3::xxh3_64;

/// Right shift that keeps the top 14 bits of the 64-bit hash, giving 16,384 slots.
const SLOT_SHIFT: u32 = u64::BITS - SLOTS.trailing_zeros();

/// The slot of a room: the top 14 bits of XXH3-64 over `length of project (u16, little endian) ‖ project ‖ room`.
pub fn slot(project: &ProjectId, room: &RoomName) -> Slot {
    let (project, room) = (project.as_bytes(), room.as_bytes());
    // Each name has at most 63 bytes.
    let (mut bytes, mut end) = ([0; 2 + 2 * 63], 0);
    for part in [&(project.len() as u16).to_le_bytes(), project, room] {
        bytes[end..][..part.len()].copy_from_slice(part);
        end += part.len();
    }
    Slot((xxh3_64(&bytes[..end]) >> SLOT_SHIFT) as u16)
}

/// Returns the shard that a hash slot belongs to. Each shard covers a contiguous range of slots, and all ranges have
/// equal length.
///
/// Panics unless `shard_count`, the cluster's number of shards, is a power of two and at most 4,096.
pub fn shard_of(slot: Slot, shard_count: u16) -> ShardId {
    ShardId(slot.0 / slots_per_shard(shard_count))
}

/// Returns the range of hash slots that belong to a shard.
pub fn slots_of(shard: ShardId, shard_count: u16) -> Range<u16> {
    let length = slots_per_shard(shard_count);
    shard.0 * length..(shard.0 + 1) * length
}

fn slots_per_shard(shard_count: u16) -> u16 {
    assert!(is_valid_shard_count(shard_count), "{shard_count} shards: must be a power of two, at most {MAX_SHARDS}");
    SLOTS / shard_count
}

fn is_valid_shard_count(count: u16) -> bool {
    count.is_power_of_two() && count <= MAX_SHARDS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slot_of(project: &str, room: &str) -> u16 {
        slot(&project.parse().expect("a project"), &room.parse().expect("a room")).0
    }

    /// Stored keys contain the room's hash slot, so changing these values would make all existing rooms unreachable.
    #[test]
    fn room_hash_slots_match_the_recorded_values() {
        for (project, room, expected) in [
            ("a", "b", 15_256),
            ("demo", "lobby", 5_720),
            ("demo", "room-1", 10_508),
            ("demo", "room-2", 1_667),
            ("acme", "lobby", 2_030),
            ("0", "0", 15_723),
        ] {
            assert_eq!(slot_of(project, room), expected, "{project} {room}");
        }
        let long = "x".repeat(63);
        assert_eq!(slot_of(&long, &long), 9_784);
    }

    /// The hash must be standard XXH3-64, so that a client in another language can compute the same hash slot for a
    /// room.
    #[test]
    fn slot_hash_matches_the_xxh3_reference_values() {
        assert_eq!(xxh3_64(b""), 0x2d06_8005_38d3_94c2);
        assert_eq!(xxh3_64(b"abc"), 0x78af_5f94_892f_3950);
    }

    #[test]
    fn project_ab_with_room_c_hashes_to_another_slot_than_project_a_with_room_bc() {
        assert_ne!(slot_of("ab", "c"), slot_of("a", "bc"));
    }

    #[test]
    fn shards_cover_contiguous_slot_ranges_of_equal_size() {
        for shift in 0..=12 {
            let count = 1 << shift;
            for slot in 0..SLOTS {
                let shard = shard_of(Slot(slot), count);
                assert!(shard.0 < count && slots_of(shard, count).contains(&slot));
            }
        }
        assert_eq!(shard_of(Slot(16_383), 4_096), ShardId(4_095));
        assert_eq!(slots_of(ShardId(127), 128), 16_256..16_384);
    }

    #[test]
    #[should_panic(expected = "power of two")]
    fn shard_count_that_is_not_a_power_of_two_panics() {
        shard_of(Slot(0), 100);
    }

    #[test]
    fn rooms_are_distributed_evenly_across_shards() {
        let mut rooms = [0_u32; 16];
        for number in 0..16_000 {
            rooms[shard_of(Slot(slot_of("demo", &format!("room-{number}"))), 16).0 as usize] += 1;
        }
        assert!(rooms.iter().all(|count| (850..1_150).contains(count)), "{rooms:?}");
    }
}
