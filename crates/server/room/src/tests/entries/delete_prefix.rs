//! Tests the deletion of entries by prefix.

use conclave_types::Revision;

use crate::operation::DeleteEntries;
use crate::tests::harness::*;
use crate::{Operation, Outcome};

fn delete_under(prefix: &str) -> Operation {
    DeleteEntries { room: ROOM, prefix: prefix.parse().unwrap(), after: None, writer: "ann".parse().unwrap() }.into()
}

fn outcome(revision: u64, deleted: u64, last: Option<&str>) -> Outcome {
    Outcome::EntriesDeleted { revision: Revision(revision), deleted, more: last.is_some(), last: last.map(entry_key) }
}

#[test]
fn prefix_is_deleted_in_steps_and_other_entries_stay() {
    let mut shard = Shard::with_room();
    shard.write_numbered_entries(130, |key| put_entry(key, "1"));
    for key in ["j", "l"] {
        shard.run(put_entry(key, "1"));
    }
    let before = shard.revision();
    assert_eq!(shard.run(delete_under("k")), outcome(before + 128, 128, Some("k00127")));
    assert_eq!(shard.run(delete_under("k")), outcome(before + 130, 2, None));
    assert_eq!(shard.run(delete_under("k")), outcome(before + 130, 0, None));
    assert_eq!(shard.entry_keys(""), ["j", "l"]);
}

#[test]
fn expired_entry_under_the_prefix_is_removed_but_not_counted() {
    let mut shard = Shard::with_room();
    shard.run(with_ttl_ms(10, put_entry("a/1", "1")));
    shard.run(put_entry("a/2", "1"));
    shard.advance_clock_with_empty_entry(10);
    let before = shard.revision();
    assert_eq!(shard.run(delete_under("a/")), outcome(before + 2, 1, None));
    assert_eq!(shard.state_header().entries, 0);
}
