//! Jobs and streams.

use conclave_types::{JobAttempt, JobId, Revision, Timestamp};
use proptest::prelude::*;

use super::audit::audit;
use super::harness::*;
use super::replay::queue_operation_strategy;
use crate::codec::Record;
use crate::keys::{Keys, Tag};
use crate::operation::{AppendToStream, CancelJob, CloseStream, DeleteStream, UpdateJob};
use crate::read::{self, StreamView};
use crate::stream::deleted::KEPT_MS;
use crate::{Conclusion, ItemOptions, Job, Operation, Outcome, StepChange, Stream};

pub(super) fn id(item: u64) -> JobId {
    JobId { queue: queue(), item }
}

pub(super) fn attempt(item: u64, number: u32) -> JobAttempt {
    JobAttempt { job: id(item), number }
}

pub(super) fn submit() -> Operation {
    send_with_same_options(&["body"], || ItemOptions {
        keep_result_ms: Some(MINUTE),
        ttl_ms: Some(MINUTE),
        ..Default::default()
    })
}

pub(super) fn append(path: &str, data: &'static str, writer: Option<JobAttempt>) -> AppendToStream {
    let (path, content_type, data) = (path.parse().unwrap(), "text/plain".into(), data.into());
    AppendToStream { room: ROOM, path, content_type, data, writer, restart: false, if_end: None, ttl_ms: None }
}

pub(super) fn store(attempt: JobAttempt, step: &str) -> Operation {
    let (progress, result) = (Some("half".into()), Some("42".into()));
    UpdateJob { room: ROOM, attempt, progress, result, step: step.into(), change: StepChange::default() }.into()
}

pub(super) fn cancel_job(item: u64, forget: bool) -> Operation {
    CancelJob { room: ROOM, job: id(item), if_sender: None, forget }.into()
}

pub(super) fn view(shard: &Shard) -> Option<StreamView<'_>> {
    StreamView::open(&shard.tables, SHARD, ROOM, &"a".parse().unwrap()).unwrap()
}

pub(super) fn leftovers(shard: &Shard) -> usize {
    let is_output =
        |key: &&Vec<u8>| key[2] == 2 && Keys::new(SHARD).split_room_data_key(key).unwrap().0 > Tag::OutputSizes as u8;
    shard.tables.dump().keys().filter(is_output).count()
}

pub(super) fn output_operation() -> impl Strategy<Value = Operation> {
    let fence = || (1..5u64, prop::sample::select(vec![1, 1, 1, 2])).prop_map(|(item, number)| attempt(item, number));
    let path = || prop::sample::select(vec!["a", "b", "c"]);
    let writer = move || prop::option::weighted(0.8, fence());
    prop_oneof![
        3 => Just(submit()),
        3 => (1..4u32).prop_map(lease),
        1 => fence().prop_map(|fence| ack(&[(fence.job.item, fence.number)])),
        6 => (path(), writer(), any::<bool>(), 1..3_000u64).prop_map(|(path, writer, restart, ttl)| {
            AppendToStream { restart, ttl_ms: Some(ttl), ..append(path, "abc", writer) }.into()
        }),
        1 => (path(), writer()).prop_map(|(path, writer)| {
            CloseStream { room: ROOM, path: path.parse().unwrap(), error: String::new(), writer }.into()
        }),
        1 => path().prop_map(|path| DeleteStream { room: ROOM, path: path.parse().unwrap() }.into()),
        3 => (fence(), any::<bool>()).prop_map(|(fence, is_step)| store(fence, if is_step { "step" } else { "" })),
        2 => (1..6u64, any::<bool>()).prop_map(|(item, forget)| cancel_job(item, forget)),
    ]
}

proptest! {
    #[test]
    fn records_agree_and_leave_nothing_behind(
        steps in prop::collection::vec((prop_oneof![
            6 => output_operation(),
            4 => super::waits::wait_operation(),
            3 => queue_operation_strategy(),
            1 => Just(send(&["a", "b", "c"])),
            1 => (1..4u32).prop_map(advance),
        ], 0..300u64), 1..50),
        is_deleted: bool,
    ) {
        let mut shard = Shard::with_room();
        for (operation, wait) in steps {
            shard.wait(wait);
            shard.run(operation);
            audit(&shard.tables);
        }
        if is_deleted {
            shard.run(delete_room());
        }
        // Dead letters keep the records of their jobs.
        for queue in read::list_queues(&shard.tables, SHARD, ROOM, None, 99).unwrap() {
            let cancel = |item| CancelJob { room: ROOM, job: JobId { queue: queue.name.clone(), item }, if_sender: None, forget: false };
            shard.entry((1..400).map(|item| Operation::from(cancel(item)).into()).collect());
        }
        for _ in 0..4 {
            shard.advance();
            prop_assert!(!is_deleted || shard.next_due().is_none());
            shard.wait(KEPT_MS);
        }
        prop_assert_eq!(leftovers(&shard), 0);
    }
}

#[test]
fn every_way_out_of_the_queue_ends_job_and_stream_and_fences_the_worker() {
    let failed = || Conclusion::Failed("the job has failed".into());
    let waiting = |then: Operation| vec![nack(&[(1, 1)], None), then];
    for (steps, expected) in [
        (vec![ack(&[(1, 1)])], Conclusion::Complete),
        (vec![cancel_job(1, false)], Conclusion::Cancelled),
        (waiting(cancel(&[1])), Conclusion::Cancelled),
        (vec![reject(&[(1, 1)])], failed()),
        (waiting(purge(9)), failed()),
        (waiting(move_items(Some("other"), 9)), failed()),
    ] {
        for send in [submit(), send(&["packed", "packed"])] {
            let mut shard = Shard::with_room();
            let write = || Operation::from(append("a", "abc", Some(attempt(1, 1))));
            shard.entry([send, lease(2), write()].into_iter().chain(steps.clone()).map(Into::into).collect());
            assert_eq!(view(&shard).unwrap().stream.conclusion, Some(expected.clone()), "{steps:?}");
            for late in [write(), store(attempt(1, 1), ""), commit([post("late"), ack(&[(1, 1)])])] {
                let revision = shard.revision();
                shard.run(late);
                assert_eq!(shard.revision(), revision);
            }
            audit(&shard.tables);
        }
    }
}

#[test]
fn step_outlasts_its_attempt_but_a_result_does_not() {
    let mut shard = Shard::with_room();
    let first = [submit(), lease(1), store(attempt(1, 1), "step"), store(attempt(1, 1), ""), nack(&[(1, 1)], None)];
    shard.entry(first.into_iter().chain([lease(1), ack(&[(1, 2)])]).map(Into::into).collect());
    assert_eq!(read::job_step(&shard.tables, SHARD, (ROOM, &id(1)), "step").unwrap().unwrap().value, "42");
    assert_eq!(read::job_result(&shard.tables, SHARD, ROOM, &id(1)).unwrap(), None);
}

#[test]
fn stream_is_complete_only_if_the_acknowledged_attempt_has_opened_it() {
    for is_opened in [false, true] {
        let mut shard = Shard::with_room();
        let write = |data, number| Operation::from(append("a", data, Some(attempt(1, number))));
        let first = [submit(), lease(1), write("half", 1), nack(&[(1, 1)], None), lease(1)];
        let second = is_opened.then(|| write("", 2)).into_iter().chain([ack(&[(1, 2)])]);
        shard.entry(first.into_iter().chain(second).map(Into::into).collect());
        assert_eq!(view(&shard).unwrap().stream.conclusion.unwrap() == Conclusion::Complete, is_opened);
    }
}

#[test]
fn stream_starts_beyond_the_end_of_one_that_was_deleted_within_a_day() {
    let mut shard = Shard::with_room();
    for (wait, start) in [(0, 0), (KEPT_MS - 1, 4), (KEPT_MS - 1, 8), (KEPT_MS, 0)] {
        shard.wait(wait);
        shard.advance();
        shard.run(Operation::from(append("a", "abc", None)));
        let created = view(&shard).unwrap();
        assert_eq!((created.stream.start, created.read(start, 9).unwrap().0), (start, b"abc".to_vec()));
        shard.run(Operation::from(DeleteStream { room: ROOM, path: "a".parse().unwrap() }));
    }
}

#[test]
fn reader_resumes_at_any_revision_at_a_small_cost() {
    let mut shard = Shard::with_room();
    let appends = (0..1_000).flat_map(|_| ["a", "b"]).map(|path| Operation::from(append(path, "abc", None)).into());
    for outcome in shard.entry(appends.collect()).outcomes {
        let Outcome::Appended { revision, end, .. } = outcome else { panic!("{outcome:?}") };
        let cost = shard.count_pairs_read(|tables| {
            let view = StreamView::open(tables, SHARD, ROOM, &"a".parse().unwrap()).unwrap().unwrap();
            assert_eq!(view.end_at(revision).unwrap(), end);
        });
        assert!(cost < 15, "{cost}");
    }
    shard.run(Operation::from(DeleteStream { room: ROOM, path: "b".parse().unwrap() }));
    assert!(shard.advance() > 1);
    assert_eq!(leftovers(&shard), 1_002);
}

#[test]
fn stream_expires_after_its_last_change() {
    let mut shard = Shard::with_room();
    for (ttl_ms, wait, is_kept) in [(Some(1_000), 999, true), (None, 999, true), (None, 1_000, false)] {
        shard.run(Operation::from(AppendToStream { ttl_ms, ..append("a", "abc", None) }));
        shard.wait(wait);
        shard.advance();
        assert_eq!(view(&shard).is_some(), is_kept);
    }
}

#[test]
fn records_keep_their_bytes() {
    let conclusion = Some(Conclusion::Failed("e".into()));
    let (progress, streams, expire_time) = (Some("p".into()), ["s".parse().unwrap()].into(), Some(Timestamp(3)));
    let job =
        Job { progress, result_attempt: 2, streams, conclusion, expire_time, ..Job::new("a".parse().unwrap(), 1) };
    let stream = Stream {
        content_type: "t".into(),
        content: Revision(1),
        start: 2,
        end: 3,
        writer: Some(attempt(4, 5)),
        ttl_ms: Some(6),
        ..Stream::default()
    };
    assert_eq!(
        [job.encode(), stream.encode()].map(|bytes| format!("{bytes:x}")),
        ["010161010101700201017303016504", "0101740102030001046a6f6273040506000000"]
    );
    assert_eq!((Job::decode(job.encode()).unwrap(), Stream::decode(stream.encode()).unwrap()), (job, stream));
}
