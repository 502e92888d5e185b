//! Tests that a write which is retried with its request id, or as the same session frame, takes effect once.

use conclave_types::Revision;

use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{Command, EntryCondition, Operation, Outcome, Refusal};

/// The two kinds of command that can be retried: a call with a request id, and a session frame.
const RETRIABLE: [fn(Operation) -> Command; 2] =
    [|operation| request("r1", operation), |operation| frame(1, 0, operation)];

#[test]
fn retried_write_changes_nothing_and_gets_the_original_outcome_minus_the_replaced_entry() {
    for retriable in RETRIABLE {
        for (operation, expected) in [
            (put_entry("a", "2"), outcome_of_entry_put(3)),
            (add_to_entry("a", -3), entry_added_outcome(3, -2)),
            (delete_entry("a"), entry_deleted_outcome(3)),
        ] {
            let mut shard = Shard::with_room();
            shard.run(put_entry("a", "1"));
            let command = retriable(with_return_previous_flag(operation));
            assert_ne!(shard.run(command.clone()), expected, "the first outcome has the previous entry");
            assert_eq!(shard.run(put_entry("a", "later")), outcome_of_entry_put(4));

            let retried = shard.entry(vec![command]);
            assert_eq!(retried.outcomes, [expected]);
            assert_eq!(retried.effects, []);
            assert_eq!((shard.entry_value("a").as_deref(), shard.revision()), (Some("later"), 4));
            audit(&shard.tables);
        }
    }
}

#[test]
fn add_and_its_retry_in_the_same_log_entry_change_the_value_only_once() {
    for retriable in RETRIABLE {
        let mut shard = Shard::with_room();
        let outcomes = shard.entry(vec![retriable(add_to_entry("n", 5)); 2]).outcomes;
        assert_eq!(outcomes, [entry_added_outcome(2, 5), entry_added_outcome(2, 5)]);
        assert_eq!(shard.entry_value("n").as_deref(), Some("5"));
    }
}

#[test]
fn retry_of_a_successful_write_succeeds_although_its_condition_no_longer_holds() {
    for retriable in RETRIABLE {
        let mut shard = Shard::with_room();
        let command = retriable(with_entry_condition(EntryCondition::Absent, put_entry("lock", "ann")));
        assert_eq!(shard.run(command.clone()), outcome_of_entry_put(2));
        assert_eq!(shard.run(command), outcome_of_entry_put(2));
    }
}

#[test]
fn retry_of_a_refused_write_is_refused_although_its_condition_now_holds() {
    for retriable in RETRIABLE {
        let mut shard = Shard::with_room();
        shard.run(put_entry("lock", "bob"));
        let command = retriable(with_entry_condition(EntryCondition::Absent, put_entry("lock", "ann")));
        let refused = Outcome::Refused(Refusal::EntryDiffers { revision: Revision(2) });
        assert_eq!(shard.run(command.clone()), refused);
        shard.run(delete_entry("lock"));
        assert_eq!(shard.run(command), refused);
        assert_eq!(shard.get_entry("lock"), None);
    }
}

#[test]
fn retry_of_a_delete_that_found_nothing_does_not_delete_an_entry_written_since() {
    for retriable in RETRIABLE {
        let mut shard = Shard::with_room();
        assert_eq!(shard.run(retriable(delete_entry("a"))), nothing_deleted(1));
        shard.run(put_entry("a", "later"));
        assert_eq!(shard.run(retriable(delete_entry("a"))), nothing_deleted(1));
        assert_eq!(shard.entry_value("a").as_deref(), Some("later"));
    }
}

#[test]
fn retried_limit_update_does_not_overwrite_a_later_limit_update() {
    for retriable in RETRIABLE {
        let mut shard = Shard::with_room();
        shard.run(retriable(set_max_entries_operation(5)));
        shard.run(set_max_entries_operation(9));
        assert_eq!(shard.run(retriable(set_max_entries_operation(5))), Outcome::RoomUpdated { revision: Revision(2) });
        assert_eq!(shard.state_header().limits.max_entries, 9);
    }
}

#[test]
fn reusing_a_request_id_for_another_key_or_kind_of_write_is_refused() {
    let mut shard = Shard::with_room();
    shard.run(request("r1", put_entry("a", "1")));
    for operation in [put_entry("b", "1"), add_to_entry("a", 1), delete_entry("a"), set_max_entries_operation(1)] {
        assert_eq!(shard.run(request("r1", operation)), Outcome::Refused(Refusal::RequestIdReused));
    }
}
