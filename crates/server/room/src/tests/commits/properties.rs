//! Property tests: a random commit must have the same effect as its writes applied one by one, and a follower must
//! reach the same state as the leader.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::{assert_refused, preparation, prepared_room};
use crate::keys::{Keys, Tag};
use crate::operation::Commit;
use crate::tests::audit::audit;
use crate::tests::entry_model::state_operation;
use crate::tests::harness::*;
use crate::{
    Batch, Command, DeliveryResult, Effect, ItemOptions, Operation, Origin, Outcome, Overflow, Refusal, SettingsPatch,
    Warm,
};

/// Generates a write of a kind that a commit may contain. The test's room accepts many of these writes and refuses the
/// others.
fn write() -> impl Strategy<Value = Operation> {
    let options = select(vec![ItemOptions::default(), priority(9), ttl(300), group("g"), message("id")]);
    let queue = select(vec!["jobs", "jobs", "jobs.dead", "other"]);
    let deliveries = || vec((1..8u64, select(vec![1, 1, 1, 2])), 1..3);
    prop_oneof![
        6 => state_operation().prop_filter("a write that commits allow", Commit::allows),
        4 => (queue, 1..4usize, options).prop_map(|(queue, count, options)| {
            on(queue, send_with_same_options(&vec!["body"; count], || options.clone()))
        }),
        2 => deliveries().prop_map(|of| ack(&of)),
        1 => (deliveries(), prop::option::of(0..500u64)).prop_map(|(of, delay_ms)| nack(&of, delay_ms)),
        1 => deliveries().prop_map(|of| reject(&of)),
        1 => Just(post("m")),
        2 => (select(vec!["notes", "other"]), 1..3u64, select(vec![0, 0, 2]))
            .prop_map(|(document, client, from)| push(document, &[(client, from, from + 2)])),
    ]
}

/// Generates an operation that cannot be part of a commit. Such an operation can change the room in a way that affects
/// the outcomes of later writes.
fn operation_not_allowed_in_commits() -> impl Strategy<Value = Operation> {
    let dropping = SettingsPatch { max_items: Some(6), overflow: Some(Overflow::DropOldest), ..Default::default() };
    select(vec![lease(3), advance(10_000), configure(dropping), set_max_kept_changes(3), delete_document("notes")])
}

/// Generates a sequence of operations. It first creates a room and fills it with fixed test data. Random commits and
/// other operations follow.
pub fn history_with_commits() -> impl Strategy<Value = Vec<Operation>> {
    let operation = prop_oneof![4 => vec(write(), 1..5).prop_map(commit), 1 => operation_not_allowed_in_commits()];
    vec(operation, 1..20).prop_map(|rest| [create_room("room")].into_iter().chain(preparation()).chain(rest).collect())
}

/// Returns the refusal, if any, that a write would cause inside a commit. `outcome` is the result of applying the same
/// write on its own.
fn expected_refusal_inside_commit(outcome: &Outcome) -> Option<Refusal> {
    match outcome {
        Outcome::Refused(refusal) => Some(*refusal),
        Outcome::Settled { results, .. } => (0..).zip(results).find_map(|(index, result)| match result {
            DeliveryResult::Done => None,
            DeliveryResult::AlreadyDone => Some(Refusal::DeliveryAlreadyDone { index }),
            DeliveryResult::Stale => Some(Refusal::DeliveryStale { index }),
        }),
        _ => None,
    }
}

fn copy_without_cache(shard: &Shard) -> Shard {
    Shard { tables: shard.tables.clone(), warm: Warm::default(), now: shard.now, level: shard.level }
}

/// Applies the candidate writes one by one, and returns those that succeed. Whenever a candidate fails, also asserts
/// that a commit containing it is refused. That commit holds the earlier successful candidates, followed by the failing
/// one.
fn select_successful_writes(shard: &mut Shard, candidates: Vec<Operation>) -> Vec<Operation> {
    let (mut one_by_one, mut successful) = (copy_without_cache(shard), Vec::new());
    for candidate in candidates {
        let mut trial = copy_without_cache(&one_by_one);
        if let Some(refusal) = expected_refusal_inside_commit(&trial.run(candidate.clone())) {
            let writes = successful.iter().cloned().chain([candidate]);
            assert_refused(shard, commit(writes), commit_refused_at_write(successful.len() as u32, refusal));
        } else {
            one_by_one = trial;
            successful.push(candidate);
        }
    }
    successful
}

/// Asserts that a commit has the same outcomes, effects and stored bytes as its writes have when they run as separate
/// commands. Only the events' `commit_revision` and the records that describe the commit itself may differ.
fn assert_commit_equals_separate_writes(shard: &mut Shard, writes: Vec<Operation>) {
    let by_ann = |operation| Command { origin: Origin::Call { participant: "ann".parse().unwrap() }, operation };
    let (before, mut separate) = (shard.revision(), copy_without_cache(shard));
    let mut expected = separate.entry(writes.iter().cloned().map(by_ann).collect());
    let last = separate.revision();
    expected.outcomes = vec![committed(if last > before { before + 1 } else { 0 }, last, expected.outcomes)];
    for effect in &mut expected.effects {
        if let Effect::Changed(change) = effect {
            change.commit_revision.0 = if last > before + 1 { last } else { 0 };
        }
    }
    assert_eq!(shard.entry(vec![by_ann(commit(writes))]), expected);

    let is_commit_tag = |(tag, _): (u8, &[u8])| tag == Tag::CommitSummary as u8 || tag == Tag::Commit as u8;
    let [mut stored, mut expected] = [&shard.tables, &separate.tables].map(|tables| tables.dump());
    for dump in [&mut stored, &mut expected] {
        dump.retain(|key, _| !Keys::new(SHARD).split_room_data_key(key).is_ok_and(is_commit_tag));
    }
    assert_eq!(stored, expected);
}

/// Makes the participant `ann` the author of `write`, if it writes a key-value entry. All writes of a commit must come
/// from one participant.
fn set_entry_writer_to_ann(write: Operation) -> Operation {
    match write {
        Operation::PutEntry(_) | Operation::AddToEntry(_) | Operation::DeleteEntry(_) => written_by("ann", write),
        _ => write,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]
    #[test]
    fn commit_either_equals_its_writes_applied_one_by_one_or_changes_nothing(
        rounds in vec((vec(write().prop_map(set_entry_writer_to_ann), 1..12), operation_not_allowed_in_commits(), 0..400u64), 1..5),
    ) {
        let mut shard = prepared_room();
        for (candidates, other, wait) in rounds {
            let writes = select_successful_writes(&mut shard, candidates);
            assert_commit_equals_separate_writes(&mut shard, writes);
            audit(&shard.tables);
            shard.wait(wait);
            shard.run(other);
        }
    }

    #[test]
    fn follower_stores_the_same_bytes_for_commits_as_the_leader(operations in history_with_commits()) {
        let (mut leader, mut follower) = (Shard::new(), Shard::new().tables);
        for (sequence, operation) in (0..).zip(operations) {
            // Wrap each operation in a request with an id, or in a session frame. Both forms make the leader and the
            // follower also store the operation's outcome for retries.
            let command =
                if sequence % 2 == 0 { request(&sequence.to_string(), operation) } else { frame(sequence, 0, operation) };
            leader.wait(50);
            let mut batch = Batch::new(SHARD, &follower, Warm::default()).unwrap();
            batch.follow(stamp(leader.now), vec![command.clone()]).unwrap();
            follower.write(batch.finish().0);
            leader.run(command);
            prop_assert_eq!(&leader.tables, &follower);
        }
    }
}
