//! Tests reading entries and their changes, one page at a time.

use conclave_types::{KeySelector, Revision, Timestamp};

use crate::EntryChange;
use crate::read::{ReadLimits, StoredEntryChange};
use crate::tests::harness::*;

fn shard_with_keys(keys: &[&str]) -> Shard {
    let mut shard = Shard::with_room();
    for key in keys {
        shard.run(put_entry(key, ""));
    }
    shard
}

/// Reads all pages of the selected entries. Returns the keys of each page, separated by spaces.
fn entry_pages(shard: &Shard, selector: &KeySelector, limits: ReadLimits) -> Vec<String> {
    let (mut pages, mut after) = (Vec::new(), None);
    loop {
        let page = shard.state().entries(selector, after.as_ref(), limits).unwrap();
        pages.push(page.entries.iter().map(|(key, _)| key.as_str()).collect::<Vec<_>>().join(" "));
        if page.continue_after.is_none() {
            return pages;
        }
        assert!(page.continue_after > after, "a page makes no progress");
        after = page.continue_after;
    }
}

/// Reads all pages of the changes of one key. For each page, returns the revisions of its changes and the revision at
/// which the page ends.
fn read_all_pages_of_changes(shard: &Shard, key: &str, limits: ReadLimits) -> Vec<(Vec<u64>, u64)> {
    let (mut pages, mut after) = (Vec::new(), Revision(0));
    while after.0 < shard.revision() {
        let page = shard.state().changes(after, |changed| changed.as_str() == key, limits).unwrap();
        assert!(page.read_to > after, "a page makes no progress");
        after = page.read_to;
        pages.push((page.changes.iter().map(|stored| stored.revision.0).collect(), after.0));
    }
    pages
}

fn read_limits_with_max_count(count: usize) -> ReadLimits {
    ReadLimits { count, ..NO_READ_LIMITS }
}

fn byte_limit(bytes: usize) -> ReadLimits {
    ReadLimits { bytes, ..NO_READ_LIMITS }
}

#[test]
fn prefix_selects_the_keys_that_start_with_it_in_byte_order() {
    let shard = shard_with_keys(&["b", "a/\u{10ffff}", "a0", "a/ü", "a/b", "a/", "a.", "a", "A"]);
    for (prefix, expected) in [
        ("", &["A", "a", "a.", "a/", "a/b", "a/ü", "a/\u{10ffff}", "a0", "b"][..]),
        ("a/", &["a/", "a/b", "a/ü", "a/\u{10ffff}"]),
        ("a/ü", &["a/ü"]),
        ("a/bc", &[]),
        ("c", &[]),
    ] {
        assert_eq!(shard.entry_keys(prefix), expected, "{prefix}");
    }
}

#[test]
fn exact_key_selector_does_not_match_keys_that_start_with_that_key() {
    let shard = shard_with_keys(&["a", "a/b", "ab"]);
    for (key, expected) in [("a", "a"), ("a/", "")] {
        assert_eq!(entry_pages(&shard, &KeySelector::Key(entry_key(key)), NO_READ_LIMITS), [expected]);
    }
}

#[test]
fn page_of_entries_ends_at_its_count_limit_and_the_last_page_has_no_continuation() {
    let shard = shard_with_keys(&["a", "b", "b1", "b2", "b3", "c"]);
    for (count, expected) in [(2, &["b b1", "b2 b3"][..]), (3, &["b b1 b2", "b3"]), (4, &["b b1 b2 b3"])] {
        assert_eq!(entry_pages(&shard, &keys_under("b"), read_limits_with_max_count(count)), expected);
    }
}

#[test]
fn listing_by_prefix_returns_only_matching_keys_whatever_key_it_starts_after() {
    let shard = shard_with_keys(&["a1", "a2", "b1", "b3", "c1", "c2"]);
    for (after, expected) in [("a1", &["b1", "b3"][..]), ("b2", &["b3"]), ("b3", &[]), ("c1", &[])] {
        let page = shard.state().entries(&keys_under("b"), Some(&entry_key(after)), NO_READ_LIMITS).unwrap();
        assert_eq!(page.entries.iter().map(|(key, _)| key.as_str()).collect::<Vec<_>>(), expected, "after {after}");
    }
}

#[test]
fn page_of_entries_ends_at_its_byte_limit_but_holds_one_entry_that_exceeds_it() {
    let mut shard = Shard::with_room();
    for key in ["a", "b", "c"] {
        shard.run(put_entry(key, [7; 1_000]));
    }
    assert_eq!(entry_pages(&shard, &keys_under(""), byte_limit(2_500)), ["a b", "c"]);
    assert_eq!(entry_pages(&shard, &keys_under(""), byte_limit(1)), ["a", "b", "c"]);
}

#[test]
fn page_of_entries_ends_after_skipping_1024_expired_entries() {
    let mut shard = shard_with_keys(&["a", "z"]);
    shard.write_numbered_entries(2_100, |key| with_ttl_ms(100, put_entry(key, "")));
    shard.advance_clock_with_empty_entry(100);
    assert_eq!(entry_pages(&shard, &keys_under(""), read_limits_with_max_count(10)), ["a", "", "z"]);
}

#[test]
fn stored_changes_have_the_time_and_participant_of_each_change() {
    let mut shard = Shard::with_room();
    shard.run(with_ttl_ms(100, put_entry("a", "")));
    shard.run(put_entry("b", ""));
    shard.wait(40);
    shard.run(written_by("bob", delete_entry("b")));
    shard.wait(60);
    shard.advance();
    let stored = |revision, time, participant: Option<&str>, key, change| StoredEntryChange {
        revision: Revision(revision),
        time: Timestamp(time),
        participant: participant.map(|name| name.parse().unwrap()),
        key: entry_key(key),
        change,
    };
    let expected = [
        stored(4, START + 40, Some("bob"), "b", EntryChange::Deleted),
        stored(5, START + 100, None, "a", EntryChange::Expired),
    ];
    assert_eq!(shard.state().changes(Revision(3), |_| true, NO_READ_LIMITS).unwrap().changes, expected);
}

#[test]
fn change_pages_respect_the_count_limit_and_the_last_one_ends_at_the_room_revision() {
    let mut shard = shard_with_keys(&["a", "b", "a", "a"]);
    shard.run(post("a message is no change of an entry"));
    assert_eq!(read_all_pages_of_changes(&shard, "a", read_limits_with_max_count(2)), [(vec![2, 4], 4), (vec![5], 6)]);
    assert_eq!(read_all_pages_of_changes(&shard, "c", read_limits_with_max_count(2)), [(vec![], 6)]);
}

#[test]
fn only_matching_changes_count_towards_the_byte_limit_of_a_page() {
    let mut shard = Shard::with_room();
    for key in ["a", "b", "a", "a"] {
        shard.run(put_entry(key, [7; 1_000]));
    }
    assert_eq!(read_all_pages_of_changes(&shard, "a", byte_limit(2_500)), [(vec![2, 4], 4), (vec![5], 5)]);
    assert_eq!(
        read_all_pages_of_changes(&shard, "a", byte_limit(1)),
        [(vec![2], 2), (vec![], 3), (vec![4], 4), (vec![5], 5)]
    );
}

#[test]
fn page_of_changes_ends_after_skipping_1024_changes_of_other_keys() {
    let mut shard = Shard::with_room();
    shard.write_numbered_entries(1_500, |key| put_entry(key, ""));
    shard.run(put_entry("a", ""));
    assert_eq!(
        read_all_pages_of_changes(&shard, "a", read_limits_with_max_count(10)),
        [(vec![], 1_025), (vec![1_502], 1_502)]
    );
}

#[test]
fn reading_changes_after_the_latest_or_a_future_revision_gives_no_changes_and_the_same_cursor() {
    let shard = shard_with_keys(&["a"]);
    for after in [2, 3, u64::MAX].map(Revision) {
        let page = shard.state().changes(after, |_| true, NO_READ_LIMITS).unwrap();
        assert_eq!((page.changes.len(), page.read_to), (0, after));
    }
}
