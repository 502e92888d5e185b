//! Tests the limits on the number and the total size of a room's entries.

use conclave_types::Revision;

use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{Outcome, Refusal, StateLimits};

#[test]
fn limit_update_replaces_only_the_given_limit() {
    let mut shard = Shard::with_room();
    assert_eq!(shard.run(set_max_entries_operation(1)), Outcome::RoomUpdated { revision: Revision(2) });
    assert_eq!(shard.state_header().limits, StateLimits { max_entries: 1, ..StateLimits::default() });
    for operation in [limit_state_bytes(2), set_max_kept_changes(3), limit_change_history_bytes(4)] {
        shard.run(operation);
    }
    let expected = StateLimits { max_entries: 1, max_bytes: 2, max_changes: 3, max_change_bytes: 4 };
    assert_eq!(shard.state_header().limits, expected);
}

#[test]
fn size_of_the_state_is_the_sum_of_keys_values_and_headers() {
    let mut shard = Shard::with_room();
    for (operation, totals) in [
        (with_entry_header("h", "ij", put_entry("key", "9999")), (1, 10)),
        (add_to_entry("key", 1), (1, 11)),
        (put_entry("ä", ""), (2, 13)),
        (put_entry("key", "x"), (2, 6)),
        (delete_entry("key"), (1, 2)),
    ] {
        shard.run(operation);
        let header = shard.state_header();
        assert_eq!((header.entries, header.bytes), totals);
    }
}

#[test]
fn room_at_its_entry_limit_refuses_new_keys_until_one_is_deleted() {
    let mut shard = Shard::with_room();
    shard.run(set_max_entries_operation(2));
    shard.run(put_entry("a", "1"));
    shard.run(put_entry("b", "1"));
    let before = shard.tables.dump();
    for operation in [put_entry("c", ""), with_ttl_ms(100, add_to_entry("c", 1))] {
        assert_eq!(shard.run(operation), Outcome::Refused(Refusal::TooManyEntries { limit: 2 }));
        assert_eq!(shard.tables.dump(), before);
    }
    assert_eq!(shard.run(put_entry("a", "longer")), outcome_of_entry_put(5));
    shard.run(delete_entry("b"));
    assert_eq!(shard.run(put_entry("c", "")), outcome_of_entry_put(7));
    audit(&shard.tables);
}

#[test]
fn room_at_its_byte_limit_refuses_only_writes_that_grow_the_state() {
    let mut shard = Shard::with_room();
    shard.run(limit_state_bytes(4));
    assert_eq!(shard.run(put_entry("a", "999")), outcome_of_entry_put(3));
    let before = shard.tables.dump();
    for operation in [
        put_entry("b", ""),
        put_entry("a", "1000"),
        add_to_entry("a", 1),
        with_entry_header("h", "", put_entry("a", "999")),
    ] {
        assert_eq!(shard.run(operation), Outcome::Refused(Refusal::StateTooLarge { limit: 4 }));
        assert_eq!(shard.tables.dump(), before);
    }
    assert_eq!(shard.run(add_to_entry("a", -1)), entry_added_outcome(4, 998));
    audit(&shard.tables);
}

#[test]
fn room_above_a_lowered_entry_limit_can_change_and_delete_entries_but_not_create_them() {
    let mut shard = Shard::with_room();
    for key in ["a", "b", "c"] {
        shard.run(put_entry(key, "1"));
    }
    shard.run(set_max_entries_operation(1));
    assert_eq!(shard.entry_keys(""), ["a", "b", "c"]);
    assert_eq!(shard.run(put_entry("a", "longer")), outcome_of_entry_put(6));
    assert_eq!(shard.run(delete_entry("b")), entry_deleted_outcome(7));
    assert_eq!(shard.run(put_entry("b", "1")), Outcome::Refused(Refusal::TooManyEntries { limit: 1 }));
    audit(&shard.tables);
}

#[test]
fn room_above_a_lowered_byte_limit_can_keep_its_size_or_shrink_but_not_grow() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("a", "123456789"));
    shard.run(limit_state_bytes(2));
    assert_eq!(shard.run(put_entry("a", "987654321")), outcome_of_entry_put(4));
    assert_eq!(shard.run(put_entry("a", "12345")), outcome_of_entry_put(5));
    assert_eq!(shard.run(put_entry("a", "123456")), Outcome::Refused(Refusal::StateTooLarge { limit: 2 }));
    audit(&shard.tables);
}

#[test]
fn expired_entry_counts_towards_the_entry_limit_until_it_is_removed() {
    let mut shard = Shard::with_room();
    shard.run(set_max_entries_operation(1));
    shard.run(with_ttl_ms(100, put_entry("a", "")));
    shard.wait(100);
    assert_eq!(shard.run(put_entry("b", "")), Outcome::Refused(Refusal::TooManyEntries { limit: 1 }));
    shard.advance();
    assert_eq!(shard.run(put_entry("b", "")), outcome_of_entry_put(5));
}
