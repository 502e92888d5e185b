//! Checks that the number of reads from storage does not grow with the number of a room's entries.

use crate::EntryCondition;
use crate::read::{ReadLimits, StateView};
use crate::tests::harness::*;

/// Returns two shards: one whose room has 100 entries, and one whose room has 10,000.
fn small_and_large_room() -> [Shard; 2] {
    [100, 10_000].map(|entries| {
        let mut shard = Shard::with_room();
        shard.write_numbered_entries(entries, |key| with_ttl_ms(MINUTE, put_entry(key, "1")));
        shard
    })
}

#[test]
fn write_needs_the_same_number_of_reads_with_10_000_entries_as_with_100() {
    let shards = small_and_large_room();
    for operation in [
        put_entry("new", "1"),
        put_entry("k00050", "2"),
        with_ttl_ms(100, put_entry("k00050", "2")),
        with_entry_condition(EntryCondition::Present, put_entry("k00050", "2")),
        add_to_entry("k00050", 1),
        delete_entry("k00050"),
    ] {
        let [small, large] = shards.each_ref().map(|shard| shard.count_reads_of_command(operation.clone()));
        assert!(large == small && large < 10, "{small} and {large} reads for {operation:?}");
    }
}

#[test]
fn condition_on_a_prefix_reads_only_the_changes_after_its_revision() {
    let [small, large] = small_and_large_room().map(|shard| {
        let condition = prefix_unchanged_condition("other/", shard.revision() - 20);
        shard.count_reads_of_command(with_entry_condition(condition, put_entry("new", "1")))
    });
    assert!(large == small && (20..30).contains(&large), "{small} and {large} reads");
}

#[test]
fn get_needs_the_same_number_of_reads_with_10_000_entries_as_with_100() {
    let [small, large] = small_and_large_room().map(|shard| {
        shard.count_pairs_read(|tables| {
            let view = StateView::open(tables, SHARD, ROOM).unwrap().unwrap();
            assert!(view.entry(&entry_key("k00050")).unwrap().is_some());
        })
    });
    assert!(large == small && large < 5, "{small} and {large} reads");
}

#[test]
fn reads_for_a_page_of_100_entries_barely_grow_from_100_to_10_000_stored_entries() {
    let [small, large] = small_and_large_room().map(|shard| {
        shard.count_pairs_read(|tables| {
            let view = StateView::open(tables, SHARD, ROOM).unwrap().unwrap();
            let page = view.entries(&keys_under(""), None, ReadLimits { count: 100, ..NO_READ_LIMITS }).unwrap();
            assert_eq!(page.entries.len(), 100);
        })
    });
    // Listing reads one entry beyond the page, to learn whether another page follows. The small room has no further
    // entry, so it may need one read fewer.
    assert!(large <= small + 1 && large < 105, "{small} and {large} reads");
}

#[test]
fn trimming_the_change_history_adds_at_most_one_read_per_put() {
    const PUTS: usize = 200;
    let [small, large] = small_and_large_room().map(|mut shard| {
        let mut reads = 0;
        for _ in 0..PUTS {
            reads += shard.count_reads_of_command(put_entry("k00050", "2"));
            shard.run(put_entry("k00050", "2"));
        }
        reads
    });
    // Only the large room has reached the default limit of 10,000 stored changes. Its puts must also delete old
    // changes, which may cost one more read per put on average.
    assert!(small < large && large <= small + PUTS, "{small} and {large} reads");
}

#[test]
fn expiring_an_entry_takes_the_same_number_of_reads_among_100_or_10_000_entries() {
    let [small, large] = small_and_large_room().map(|mut shard| {
        shard.run(with_ttl_ms(100, put_entry("new", "1")));
        shard.wait(100);
        shard.count_reads_of_command(advance(512))
    });
    assert!(large == small && large < 20, "{small} and {large} reads");
}
