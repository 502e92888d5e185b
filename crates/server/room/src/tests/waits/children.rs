use conclave_types::job::{MAX_CHILD_DEPTH, MAX_OPEN_WAITS};

use super::*;
use crate::tests::output::{cancel_job, leftovers, store};
use crate::{Conclusion, StepSource};

/// Returns a shard whose job 1 is parked for its child, job 2, which is in its first attempt.
fn parked_for(child: SpawnJob) -> Shard {
    let mut shard = running();
    play(&mut shard, [child.into(), park(attempt(1, 1), &["child"]), lease(1)]);
    shard
}

#[test]
fn every_end_of_a_child_wakes_its_parent_in_the_same_command() {
    let waiting = |then: Operation| vec![nack(&[(2, 1)], Some(MINUTE)), then];
    for (ends, state, value) in [
        (vec![commit([store(attempt(2, 1), ""), ack(&[(2, 1)])])], StepState::Complete, "42"),
        (vec![ack(&[(2, 1)])], StepState::Complete, ""),
        (vec![reject(&[(2, 1)])], StepState::Failed, ""),
        (vec![cancel_job(2, true)], StepState::Cancelled, ""),
        (waiting(cancel(&[2])), StepState::Cancelled, ""),
        (waiting(purge(1)), StepState::Failed, ""),
        (vec![nack(&[(2, 1)], None), move_items(Some("other"), 1)], StepState::Failed, ""),
        (vec![nack(&[(2, 1)], None), take(1)], StepState::Failed, ""),
    ] {
        let mut shard = parked_for(spawn(attempt(1, 1), "child"));
        ends.iter().for_each(|end| play(&mut shard, [end.clone()]));
        let ended = step(&shard, 1, "child").unwrap();
        assert_eq!((ended.step.state, ended.value), (state, value.into()), "{ends:?}");
        assert_eq!(deliver(&mut shard), [(1, 2, 1)], "{ends:?}");
    }
}

#[test]
fn child_that_expires_wakes_its_parent() {
    let options = ItemOptions { ttl_ms: Some(10), ..kept_for_a_minute() };
    let mut shard = parked_for(SpawnJob { options, ..spawn(attempt(1, 1), "child") });
    play(&mut shard, [nack(&[(2, 1)], Some(MINUTE))]);
    shard.wait(10);
    shard.advance();
    let error = "the item has expired".into();
    assert_eq!(step(&shard, 1, "child").unwrap().step.source, StepSource::Child { id: id(2), error });
    assert_eq!(deliver(&mut shard), [(1, 2, 1)]);
}

#[test]
fn parent_that_may_not_read_the_queue_sees_only_a_rejection() {
    for (sees_error, end, expected) in [
        (true, nack(&[(2, 1)], None), "not now"),
        (false, nack(&[(2, 1)], None), Conclusion::HIDDEN_ERROR),
        (false, reject(&[(2, 1)]), "no use"),
    ] {
        let mut shard = parked_for(SpawnJob { sees_error, ..spawn(attempt(1, 1), "child") });
        play(&mut shard, [configure(crate::SettingsPatch { max_attempts: Some(1), ..Default::default() }), end]);
        assert_eq!(
            step(&shard, 1, "child").unwrap().step.source,
            StepSource::Child { id: id(2), error: expected.into() }
        );
    }
}

#[test]
fn repeated_spawn_returns_the_first_child() {
    let mut shard = running();
    for _ in 0..2 {
        let outcome = shard.run(Operation::from(spawn(attempt(1, 1), "child")));
        assert!(matches!(&outcome, Outcome::JobSpawned { child, .. } if *child == id(2)), "{outcome:?}");
    }
    assert_eq!(shard.sizes(), (1, 1));
}

#[test]
fn cancellation_reaches_running_children_and_grandchildren_but_completion_does_not() {
    for (end, expected) in [(cancel_job(1, false), Some(Conclusion::Cancelled)), (ack(&[(1, 1)]), None)] {
        let mut shard = running();
        play(
            &mut shard,
            [spawn(attempt(1, 1), "child").into(), lease(1), spawn(attempt(2, 1), "grandchild").into(), end],
        );
        assert_eq!([2, 3].map(|item| job(&shard, item).unwrap().conclusion), [expected.clone(), expected]);
        assert_eq!(job(&shard, 1).unwrap().flow.open_waits, 0);
    }
}

#[test]
fn large_family_is_cancelled_in_bounded_commands_and_leaves_nothing() {
    let mut shard = running();
    let brood =
        |item| (0..MAX_OPEN_WAITS).map(move |n| Operation::from(spawn(attempt(item, 1), &n.to_string())).into());
    shard.entry(brood(1).collect());
    assert_refused(&mut shard, spawn(attempt(1, 1), "more"), OutputRefusal::TooManyOpenWaits);
    shard.lease(1);
    shard.entry(brood(2).collect());
    shard.run(cancel_job(1, false));
    assert_eq!(shard.sizes(), (976, 0));
    shard.advance();
    assert_eq!(shard.sizes(), (0, 0));
    shard.wait(MINUTE);
    shard.advance();
    assert_eq!(leftovers(&shard), 0);
}

#[test]
fn children_without_end_are_refused() {
    let mut shard = running();
    let deepest = u64::from(MAX_CHILD_DEPTH) + 1;
    (1..deepest).for_each(|item| play(&mut shard, [spawn(attempt(item, 1), "child").into(), lease(1)]));
    assert_refused(&mut shard, spawn(attempt(deepest, 1), "child"), OutputRefusal::ChildTooDeep);
}

#[test]
fn parked_job_blocks_its_group_so_no_descendant_may_join_it() {
    let mut shard = Shard::with_room();
    play(&mut shard, [send_with_same_options(&["parent", "next"], || group("g")), lease(1)]);
    let in_group = |item| SpawnJob {
        options: ItemOptions { group: Some("g".into()), ..kept_for_a_minute() },
        ..spawn(attempt(item, 1), "kid")
    };
    assert_refused(&mut shard, in_group(1), OutputRefusal::ChildInGroupOfAncestor);
    play(&mut shard, [spawn(attempt(1, 1), "child").into(), park(attempt(1, 1), &["child"])]);
    assert_eq!(deliver(&mut shard), [(3, 1, 0)]);
    assert_refused(&mut shard, in_group(3), OutputRefusal::ChildInGroupOfAncestor);
    play(&mut shard, [SpawnJob { queue: "other".parse().unwrap(), ..in_group(3) }.into()]);
}
