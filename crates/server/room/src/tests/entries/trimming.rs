//! Tests which changes of key-value entries a room retains, and that each retained change still has its value.

use conclave_types::Revision;

use crate::EntryChange;
use crate::keys::{Keys, Tag};
use crate::tests::audit::audit;
use crate::tests::harness::*;

/// Returns the number of written entries that are stored outside their change records, because they are large.
fn count_entries_outside_change_records(shard: &Shard) -> usize {
    let keys = Keys::new(SHARD);
    let is_separate =
        |key: &Vec<u8>| keys.split_room_data_key(key).is_ok_and(|(tag, _)| tag == Tag::ChangedEntry as u8);
    shard.tables.dump().into_keys().filter(is_separate).count()
}

#[test]
fn change_history_keeps_old_values_after_the_entry_was_replaced_and_deleted() {
    let mut shard = Shard::with_room();
    let mut expected = Vec::new();
    // A small entry is stored inside its change record, and a larger one separately. The sizes from 480 to 520 bytes
    // cover both sides of that threshold.
    for value_bytes in [0, 100_000].into_iter().chain(480..520) {
        shard.run(put_entry("a", vec![7; value_bytes]));
        expected.push(EntryChange::Written(Box::new(shard.get_entry("a").unwrap())));
    }
    shard.run(delete_entry("a"));
    expected.push(EntryChange::Deleted);
    let page = shard.state().changes(Revision(0), |_| true, NO_READ_LIMITS).unwrap();
    assert_eq!(page.changes.into_iter().map(|stored| stored.change).collect::<Vec<_>>(), expected);
    assert!((2..40).contains(&count_entries_outside_change_records(&shard)));
    audit(&shard.tables);
}

#[test]
fn oldest_changes_over_the_count_limit_leave_the_history_but_their_entries_stay() {
    for (value_bytes, stored_separately) in [(10, 0), (5_000, 2)] {
        let mut shard = Shard::with_room();
        shard.run(set_max_kept_changes(3));
        for key in ["a", "b", "c", "d"] {
            shard.run(put_entry(key, vec![7; value_bytes]));
        }
        shard.run(delete_entry("d"));
        assert_eq!(shard.kept_changes(), ["5 written c", "6 written d", "7 deleted d"]);
        assert_eq!(shard.state_header().trimmed_to, Revision(4));
        assert_eq!(count_entries_outside_change_records(&shard), stored_separately);
        assert_eq!(shard.entry_keys(""), ["a", "b", "c"]);
        audit(&shard.tables);
    }
}

#[test]
fn changes_beyond_the_byte_limit_are_deleted_oldest_first() {
    for (value_bytes, stored_separately) in [(10, 0), (5_000, 3)] {
        let mut shard = Shard::with_room();
        shard.run(put_entry("a", vec![7; value_bytes]));
        let bytes_per_change = shard.state_header().change_bytes;
        assert!(bytes_per_change > value_bytes as u64);
        shard.run(limit_change_history_bytes(3 * bytes_per_change));
        for key in ["b", "c", "d", "e"] {
            shard.run(put_entry(key, vec![7; value_bytes]));
        }
        assert_eq!(shard.kept_changes(), ["5 written c", "6 written d", "7 written e"]);
        assert_eq!(count_entries_outside_change_records(&shard), stored_separately);
        audit(&shard.tables);
    }
}

#[test]
fn large_change_trims_only_as_many_older_changes_as_the_size_limit_requires() {
    let mut shard = Shard::with_room();
    shard.run(limit_change_history_bytes(2_000));
    shard.write_numbered_entries(10, |key| put_entry(key, [7; 100]));
    // Towards the limit of 2,000 bytes, each of the ten small changes counts about 120 bytes, and the large change
    // about 1,700.
    shard.run(put_entry("large", [7; 1_680]));
    assert_eq!(shard.kept_changes(), ["11 written k00008", "12 written k00009", "13 written large"]);
    audit(&shard.tables);
}

#[test]
fn change_history_is_trimmed_to_its_limit_only_when_the_excess_is_over_a_128th_of_the_limit() {
    let mut shard = Shard::with_room();
    shard.run(set_max_kept_changes(256));
    shard.write_numbered_entries(256, |key| put_entry(key, ""));
    for kept in [257, 258, 256, 257] {
        shard.run(put_entry("a", ""));
        assert_eq!(shard.state_header().changes, kept);
    }
    audit(&shard.tables);
}

#[test]
fn recording_expiries_drops_older_changes_when_the_change_history_is_full() {
    let mut shard = Shard::with_room();
    shard.run(set_max_kept_changes(2));
    shard.write_numbered_entries(3, |key| with_ttl_ms(100, put_entry(key, [7; 1_000])));
    shard.wait(100);
    shard.advance();
    assert_eq!(shard.kept_changes(), ["7 expired k00001", "8 expired k00002"]);
    assert_eq!(count_entries_outside_change_records(&shard), 0);
    audit(&shard.tables);
}

#[test]
fn trimming_old_changes_while_expiring_entries_counts_towards_the_commands_work_limit() {
    let mut shard = Shard::with_room();
    shard.write_numbered_entries(4_000, |key| with_ttl_ms(100, put_entry(key, "")));
    shard.run(set_max_kept_changes(10));
    let before = shard.state_header();
    shard.wait(100);
    shard.run(advance(512));
    let after = shard.state_header();
    assert_eq!((before.entries - after.entries, before.changes - after.changes), (1, 1_023));
    audit(&shard.tables);
}

#[test]
fn each_write_deletes_at_most_1024_old_changes_after_the_history_limit_is_lowered() {
    let mut shard = Shard::with_room();
    shard.write_numbered_entries(3_000, |key| put_entry(key, ""));
    for (operation, kept) in [(set_max_kept_changes(10), 1_976), (put_entry("a", ""), 953), (put_entry("a", ""), 10)] {
        shard.run(operation);
        assert_eq!(shard.state_header().changes, kept);
        audit(&shard.tables);
    }
}
