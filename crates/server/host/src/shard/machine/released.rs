//! Checks that the current code, replaying a log from a released version, produces the same state as that version did
//! after every entry.
//!
//! Version 0.1.0 (commit 9601a63) wrote `released-0.1.0.entries` while it applied random commands of all kinds to three
//! rooms. Each record in the file holds:
//!
//! - the length of the log entry, in four bytes;
//! - the log entry;
//! - the CRC32C of all key-value pairs that the state machine held after it applied the entry.

use bytes::Bytes;
use conclave_storage::{EngineView, KeyRange, MemoryEngine};

use super::*;

const LOG: &[u8] = include_bytes!("released-0.1.0.entries");
const SHARD: ShardId = ShardId(0);

#[test]
fn replaying_a_log_from_the_first_release_gives_the_same_state_as_in_that_release() {
    let engine = Arc::new(MemoryEngine::new());
    let mut machine = ShardMachine::new(SHARD, engine.clone(), Arc::new(SharedShardState::default()));
    let (mut rest, mut index) = (LOG, 0);
    while let Some((length, behind)) = rest.split_first_chunk() {
        let (payload, behind) = behind.split_at(u32::from_be_bytes(*length) as usize);
        let (state, behind) = behind.split_first_chunk().expect("a checksum");
        (rest, index) = (behind, index + 1);
        let entry = Committed { index, payload: Bytes::from_static(payload), awaited: index % 2 == 0 };
        let mut writes = WriteBatch::new();
        machine.apply(&[entry], &mut writes).expect("an entry of the release");
        engine.write(writes).expect("in memory");
        machine.written();
        assert_eq!(checksum(&engine), u32::from_be_bytes(*state), "the state after entry {index}");
    }
    assert!(index > 500, "{index} entries");
}

fn checksum(engine: &MemoryEngine) -> u32 {
    let all = KeyRange { from: vec![], to: vec![0xff; 64] };
    engine.scan(Family::State, all).fold(0, |sum, pair| {
        let (key, value) = pair.expect("in memory");
        let length = (key.len() as u32).to_be_bytes();
        [&length[..], &key, &value].into_iter().fold(sum, crc32c::crc32c_append)
    })
}
