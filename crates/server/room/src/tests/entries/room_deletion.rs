//! Tests that deleting a room removes all of its key-value state.

use crate::read::StateView;
use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{Outcome, Refusal};

#[test]
fn state_of_a_deleted_room_can_be_neither_read_nor_written() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("a", "1"));
    shard.run(delete_room());
    assert!(StateView::open(&shard.tables, SHARD, ROOM).unwrap().is_none());
    for operation in [put_entry("a", "2"), add_to_entry("a", 1), delete_entry("a"), set_max_entries_operation(1)] {
        assert_eq!(shard.run(operation), Outcome::Refused(Refusal::RoomNotFound));
    }
}

#[test]
fn purged_room_leaves_no_key_or_timer_no_matter_when_its_entries_expire() {
    // The three cases let the entries expire before the room is deleted, between the deletion and the purge of the
    // room's data, and after the purge.
    for (wait_before_deletion, wait_before_purge) in [(200, 0), (0, 200), (0, 0)] {
        let mut shard = Shard::with_room();
        shard.write_numbered_entries(300, |key| with_ttl_ms(100, put_entry(key, [7; 1_000])));
        shard.wait(wait_before_deletion);
        shard.run(delete_room());
        shard.wait(wait_before_purge);
        // The 300 entries have four storage keys each, and one step of the purge deletes 384 keys. So the purge takes
        // four steps.
        for more in [true, true, true, false] {
            let applied = shard.entry(vec![advance(512).into()]);
            assert_eq!(applied.outcomes, [Outcome::Advanced { more }]);
            assert_eq!(changes(applied.effects), []);
            audit(&shard.tables);
        }
        shard.assert_no_room_data_is_left();
        assert_eq!(shard.next_due(), None);
    }
}

#[test]
fn room_that_is_written_deleted_and_purged_in_one_log_entry_leaves_no_key() {
    let mut shard = Shard::with_room();
    let operations = [with_ttl_ms(100, put_entry("a", "1")), delete_room(), advance(512)];
    shard.entry(operations.map(Into::into).into());
    shard.assert_no_room_data_is_left();
}
