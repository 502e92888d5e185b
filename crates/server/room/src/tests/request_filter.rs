use std::collections::BTreeMap;

use conclave_types::limits::REQUEST_ID_EXPIRY_MS;
use proptest::prelude::*;

use super::harness::*;
use crate::keys::Keys;
use crate::{Batch, Command, Outcome, RequestFilter, Warm};

fn numbered(id: usize) -> Command {
    request(&format!("r{id}"), send(&["a"]))
}

/// Returns a shard that stores the ids below `count`, ten to a timer.
fn shard_with_ids(count: usize) -> Shard {
    let mut shard = Shard::with_room();
    for first in (0..count).step_by(10) {
        shard.entry((first..first + 10).map(numbered).collect());
        shard.wait(1);
    }
    shard
}

/// Returns the share of 10,000 new ids that the filter cannot rule out.
fn share_of_new_ids_that_are_read(shard: &mut Shard) -> f64 {
    let (keys, filter) = (Keys::new(SHARD), &mut shard.warm.requests);
    let is_read = |id: &u32| filter.may_contain(&shard.tables, &keys, Default::default(), &id.to_be_bytes()).unwrap();
    (0..10_000).filter(is_read).count() as f64 / 10_000.0
}

#[test]
fn few_new_ids_are_read_from_the_store_also_after_a_restart() {
    let mut shard = shard_with_ids(20_000);
    assert!(share_of_new_ids_that_are_read(&mut shard) < 0.05);
    assert!(shard.warm.requests.bytes() <= 3 * 20_000);
    shard.warm = Warm::default();
    assert!(share_of_new_ids_that_are_read(&mut shard) < 0.05);
}

#[test]
fn retries_are_recognised_while_the_filter_fills_and_afterwards() {
    let mut shard = shard_with_ids(2_000);
    shard.warm = Warm::default();
    for id in (0..2_000).rev().step_by(7) {
        assert_eq!(shard.run(numbered(id)), sent(id as u64 + 1, id as u64 + 2));
    }
}

#[test]
fn ids_are_forgotten_when_they_are_deleted_and_not_when_they_are_due() {
    let mut shard = shard_with_ids(2_000);
    let before = shard.warm.requests.bytes();
    shard.wait(2 * REQUEST_ID_EXPIRY_MS);
    shard.run(numbered(2_000));
    shard.run(advance(10));
    assert_eq!(shard.run(numbered(1_999)), sent(2_000, 2_001));
    shard.advance();
    assert!((1..before).contains(&shard.warm.requests.bytes()), "only the newest generation is left");
    shard.wait(REQUEST_ID_EXPIRY_MS);
    shard.advance();
    assert_eq!(shard.warm.requests.bytes(), 0);
}

#[test]
fn check_catches_the_filter_of_an_earlier_state_without_a_retry() {
    let (behind, ahead) = (shard_with_ids(10), shard_with_ids(100));
    let mut warm = Warm::default();
    warm.requests = behind.warm.requests;
    let mut batch = Batch::new(SHARD, &ahead.tables, warm).unwrap();
    let error = batch.apply(stamp(ahead.now), vec![request("r50-new", send(&["a"]))]).unwrap_err();
    assert!(error.0.contains("lacks a stored id"), "{error}");
}

#[derive(Debug, Clone)]
enum Step {
    Requests(Vec<usize>),
    Wait(u64),
    Advance(u32),
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => prop::collection::vec(0..400usize, 1..40).prop_map(Step::Requests),
        2 => (0..REQUEST_ID_EXPIRY_MS / 2).prop_map(Step::Wait),
        2 => (1..100u32).prop_map(Step::Advance),
        1 => Just(Step::Restart),
    ]
}

proptest! {
    /// The model is the store itself: a request gets its earlier outcome exactly if its id is still stored.
    #[test]
    fn request_runs_again_only_if_its_id_is_deleted(steps in prop::collection::vec(step(), 1..120)) {
        let (mut shard, mut outcomes) = (Shard::with_room(), BTreeMap::<usize, Outcome>::new());
        let (project, participant) = ("project".parse().unwrap(), "ann".parse().unwrap());
        for step in steps {
            match step {
                Step::Requests(ids) => {
                    outcomes.retain(|id, _| {
                        let id = format!("r{id}");
                        crate::read::has_stored_outcome(&shard.tables, SHARD, (&project, &participant, id.as_bytes())).unwrap()
                    });
                    let applied = shard.entry(ids.iter().copied().map(numbered).collect());
                    for (id, outcome) in ids.into_iter().zip(applied.outcomes) {
                        prop_assert_eq!(&*outcomes.entry(id).or_insert(outcome.clone()), &outcome);
                    }
                }
                Step::Wait(ms) => shard.wait(ms),
                Step::Advance(limit) => _ = shard.run(advance(limit)),
                Step::Restart => shard.warm.requests = RequestFilter::default(),
            }
        }
    }
}
