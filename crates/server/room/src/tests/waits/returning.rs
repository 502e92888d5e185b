//! A job that is redriven or copied is the same job.

use conclave_types::{RoomNumber, RoomUid};

use super::streams::text;
use super::*;
use crate::DeliveryResult;
use crate::archive::Archived;
use crate::operation::AppendToStream;
use crate::tests::archives::{export, import};
use crate::tests::output::{append, leftovers, store};

fn redrive() -> Operation {
    on("jobs.dead", move_items(None, 9))
}

fn write(number: u32, data: &'static str) -> Operation {
    AppendToStream { restart: true, ..append("a", data, Some(attempt(1, number))) }.into()
}

#[test]
fn redriven_job_has_its_number_steps_waits_and_streams_also_in_a_copy() {
    for is_copied in [false, true] {
        let mut shard = running();
        play(&mut shard, [store(attempt(1, 1), "pay"), write(1, "half"), spawn(attempt(1, 1), "child").into()]);
        play(&mut shard, [reject(&[(1, 1)]), lease(1), store(attempt(2, 1), ""), ack(&[(2, 1)])]);
        shard.wait(60 * MINUTE);
        shard.advance();
        let mut shard = if is_copied { import(export(&shard)) } else { shard };
        play(&mut shard, [redrive()]);
        assert_eq!(text(&shard), ("half".into(), None));
        assert_eq!(deliver(&mut shard), [(1, 2, 1)]);
        assert_eq!(["pay", "child"].map(|name| step(&shard, 1, name).unwrap().value), ["42", "42"]);
        let stale = shard.run(ack(&[(1, 1)]));
        assert!(matches!(&stale, Outcome::Settled { results, .. } if *results == [DeliveryResult::Stale]), "{stale:?}");
        play(&mut shard, [write(2, "whole"), ack(&[(1, 2)])]);
        assert_eq!(text(&shard), ("whole".into(), Some(crate::Conclusion::Complete)));
    }
}

#[test]
fn record_goes_when_the_dead_letter_leaves_in_any_other_way() {
    let acked = vec![on("jobs.dead", lease(1)), on("jobs.dead", ack(&[(1, 1)]))];
    for ends in [acked, vec![on("jobs.dead", purge(9))], vec![on("jobs.dead", move_items(Some("other"), 9))]] {
        let mut shard = running();
        play(&mut shard, [store(attempt(1, 1), "pay"), wait_for(attempt(1, 1), "go"), reject(&[(1, 1)])]);
        shard.wait(MINUTE);
        shard.advance();
        assert!(job(&shard, 1).is_some());
        ends.into_iter().for_each(|end| play(&mut shard, [end]));
        shard.advance();
        assert_eq!(leftovers(&shard), 0);
    }
}

#[test]
fn redriven_item_waits_for_the_head_of_its_group_and_then_goes_first() {
    let mut shard = Shard::with_room();
    play(
        &mut shard,
        [send_with_same_options(&["a", "b", "c"], || group("g")), lease(1), reject(&[(1, 1)]), lease(1), redrive()],
    );
    assert_eq!(deliver(&mut shard), []);
    for (acked, next) in [((2, 1), (1, 2, 1)), ((1, 2), (3, 1, 0))] {
        play(&mut shard, [ack(&[acked])]);
        assert_eq!(deliver(&mut shard), [next]);
    }
}

#[test]
fn copy_of_a_parked_job_stays_parked_and_names_its_first_room() {
    let mut shard = running();
    play(
        &mut shard,
        [
            write(1, "one "),
            wait_for(attempt(1, 1), "go"),
            signal(1, "later", "kept").into(),
            park(attempt(1, 1), &["go"]),
        ],
    );
    let first = RoomUid { slot: SLOT, number: RoomNumber(77) };
    let mut records = export(&shard);
    for record in &mut records {
        if let Archived::Item(_, item) = record {
            assert_eq!(item.origin.replace(first), Some(ROOM));
        }
    }
    let mut copy = import(export(&import(records)));
    assert_eq!(deliver(&mut copy), []);
    play(&mut copy, [signal(1, "go", "yes").into()]);
    assert_eq!(Vec::from_iter(copy.lease(1).iter().map(|one| (one.origin, one.uncounted))), [(Some(first), 1)]);
    play(&mut copy, [write(2, "two"), wait_for(attempt(1, 2), "later")]);
    assert_eq!((text(&copy).0, step(&copy, 1, "later").unwrap().value), ("one two".into(), "kept".into()));
}

#[test]
fn parent_wakes_in_a_copy_that_lacks_its_child() {
    let mut shard = running();
    play(&mut shard, [spawn(attempt(1, 1), "child").into(), park(attempt(1, 1), &["child"])]);
    let mut records = export(&shard);
    records.retain(|record| !matches!(record, Archived::Item(_, item) if item.number == 2));
    let mut copy = import(records);
    assert_eq!(step(&copy, 1, "child").unwrap().step.state, StepState::Failed);
    assert_eq!(deliver(&mut copy), [(1, 2, 1)]);
}
