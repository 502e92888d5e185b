//! Tests of commits, grouped by feature. This file builds the prefilled room that most of the tests use.

mod conditions;
mod deliveries;
mod limits;
pub(super) mod properties;
mod retries;
mod revisions;
mod rollback;
mod writes;

use super::harness::*;
use crate::{Command, ItemOptions, Operation, Outcome, QueueState, SettingsPatch};

/// Revision of the room that [`prepared_room`] returns.
const PREPARED: u64 = 11;

/// Returns the operations that fill [`prepared_room`]. They advance the room through the revisions 2 to [`PREPARED`].
fn preparation() -> [Operation; 10] {
    [
        put_entry("count", "1"),
        put_entry("text", "not a number"),
        put_entry("old", "1"),
        with_ttl_ms(100, put_entry("expired", "1")),
        push("notes", &[(1, 0, 2)]),
        send(&["a", "b", "c"]),
        send_with_same_options(&["d", "e"], || priority(9)),
        lease(4),
        on("closed", make(SettingsPatch { state: Some(QueueState::Closed), ..SettingsPatch::default() })),
        post("first"),
    ]
}

/// Returns a shard whose room holds the following:
///
/// - The entries `count`, `text` and `old` at the revisions 2, 3 and 4.
/// - The entry `expired` at revision 5, which has expired but is still stored.
/// - The document `notes` at revision 6.
/// - The queue `jobs`. Its items 1 to 3 share a record (a pack), and its items 4 and 5 have their own records. Item 3
///   is ready for delivery, and the other items are leased for the first time.
/// - The queue `closed`, which accepts no sends.
/// - One message.
fn prepared_room() -> Shard {
    let mut shard = Shard::with_room();
    shard.entry(preparation().map(Into::into).into());
    shard.advance_clock_with_empty_entry(200);
    assert_eq!((shard.revision(), shard.sizes()), (PREPARED, (1, 4)));
    shard
}

/// Returns writes of every kind, each with its outcome when all are applied in order to [`prepared_room`].
fn writes_and_outcomes() -> Vec<(Operation, Outcome)> {
    let with_timers = || ItemOptions { ttl_ms: Some(500), ..message("id") };
    vec![
        (put_entry("count", "5"), outcome_of_entry_put(12)),
        (add_to_entry("count", 2), entry_added_outcome(13, 7)),
        // The next put first removes the expired entry, and that removal uses revision 14.
        (put_entry("expired", "new"), outcome_of_entry_put(15)),
        (delete_entry("old"), entry_deleted_outcome(16)),
        (with_ttl_ms(50, put_entry("large", [7; 1_000])), outcome_of_entry_put(17)),
        (send(&["f", "g"]), sent(6, 18)),
        (on("created", send_with_same_options(&["h"], with_timers)), sent(1, 19)),
        (ack(&[(1, 1), (4, 1)]), settled(2, 20)),
        // Rejecting this delivery dead-letters the item, and so creates the dead-letter queue.
        (reject(&[(2, 1)]), settled(1, 21)),
        (nack(&[(5, 1)], Some(500)), settled(1, 22)),
        (post("second"), posted(23)),
        (push("notes", &[(1, 2, 4)]), pushed(24)),
        (push("created", &[(1, 0, 1)]), pushed(25)),
    ]
}

fn writes_of_every_kind() -> Vec<Operation> {
    writes_and_outcomes().into_iter().map(|(write, _)| write).collect()
}

/// Returns the outcome of a commit of [`writes_of_every_kind`] to [`prepared_room`].
fn expected_outcome_of_mixed_commit() -> Outcome {
    committed(PREPARED + 1, 25, writes_and_outcomes().into_iter().map(|(_, outcome)| outcome))
}

/// Asserts that a commit has the outcome `refused`, emits no effects and changes no stored byte.
#[track_caller]
fn assert_refused(shard: &mut Shard, commit: impl Into<Command>, refused: Outcome) {
    // Every log entry updates the shard's stored clock, even if its command is refused. Apply an empty entry first, so
    // that the commit's entry finds the clock up to date and changes no stored byte.
    shard.advance_clock_with_empty_entry(0);
    let before = shard.tables.clone();
    let applied = shard.entry(vec![commit.into()]);
    assert_eq!(applied.outcomes, [refused]);
    assert_eq!((applied.effects, applied.endings), Default::default());
    assert_eq!(shard.tables, before);
}
