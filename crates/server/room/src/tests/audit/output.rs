//! Checks that jobs, their items, their streams, their timers and the room's sizes agree.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{JobId, RoomUid};

use crate::codec::Record;
use crate::keys::{Due, Keys, Tag};
use crate::memory::MemoryTables;
use crate::output::OutputSizes;
use crate::queue::{Item, QueueHeader};
use crate::tests::harness::SHARD;
use crate::{Job, Signals, Step, StepState, Stream, read};

pub fn audit(tables: &MemoryTables, keys: &Keys, room: RoomUid) {
    let (dump, sizes_key) = (tables.dump(), keys.output_sizes(room));
    let all = |tag: Tag| {
        let prefix = [&sizes_key[..sizes_key.len() - 1], &[tag as u8]].concat();
        dump.range(prefix.clone()..)
            .take_while(move |(key, _)| key.starts_with(&prefix))
            .map(|(key, value)| (key, value.clone()))
    };
    let rest = |key: &[u8]| keys.split_room_data_key(key).unwrap().1.to_vec();
    let jobs: BTreeMap<_, _> =
        all(Tag::Job).map(|(key, job)| (keys.parse_job(key).unwrap().0, Job::decode(job).unwrap())).collect();
    let streams: Vec<_> =
        all(Tag::Stream).map(|(key, one)| (keys.parse_stream(key).unwrap(), Stream::decode(one).unwrap())).collect();
    let queues: BTreeMap<_, _> =
        all(Tag::QueueHeader).map(|(key, queue)| (rest(key), QueueHeader::decode(queue).unwrap().name)).collect();

    let id_of_item =
        |key: &[u8]| JobId { queue: queues[&rest(key)[..4]].clone(), item: Keys::parse_trailing_number(key).unwrap() };
    let tracked = all(Tag::Item)
        .filter(|(_, item)| Item::decode(item.clone()).unwrap().is_tracked)
        .map(|(key, _)| id_of_item(key));
    let running = jobs.iter().filter(|(_, job)| job.conclusion.is_none()).map(|(id, _)| id.clone());
    assert_eq!(BTreeSet::from_iter(tracked), running.collect(), "a job runs as long as its item exists");

    let unended = jobs.iter().filter(|(_, job)| job.conclusion.is_none());
    let listed = unended.flat_map(|(id, job)| job.streams.iter().map(move |path| (id, path)));
    let open = streams.iter().filter(|(_, stream)| stream.conclusion.is_none());
    assert_eq!(
        BTreeSet::from_iter(listed),
        open.filter_map(|(path, stream)| Some((&stream.writer.as_ref()?.job, path))).collect()
    );

    let mut sizes = OutputSizes::default();
    for (id, job) in &jobs {
        sizes.jobs += 256 + job.progress.as_ref().map_or(0, |progress| progress.len() as u64);
        sizes.jobs += job.flow.awaited().concat().len() as u64;
        let has_timer =
            job.expire_time.is_some_and(|time| dump.contains_key(&keys.due(time, &Due::Job(room, id.clone()))));
        assert_eq!(has_timer, job.conclusion.is_some() && job.flow.dead_letter.is_none());
        if let Some(letter) = &job.flow.dead_letter {
            let (_, item) = all(Tag::Item).find(|(key, _)| id_of_item(key) == *letter).expect("the dead letter");
            let item = Item::decode(item).unwrap();
            assert!(item.keeps_job && item.origin_job().as_ref() == Some(id));
        }
    }
    let mut counts: BTreeMap<JobId, (u32, u32, u32)> = jobs.keys().map(|id| (id.clone(), (0, 0, 0))).collect();
    for (key, wait) in all(Tag::JobWait) {
        let ((id, name), wait) = (keys.parse_job(key).unwrap(), Step::decode(wait).unwrap());
        assert!(matches!(wait.state, StepState::Open { .. }) && !dump.contains_key(&keys.job_result(room, &id, &name)));
        assert!(
            wait.deadline().is_none_or(|time| dump.contains_key(&keys.due(time, &Due::Wait(room, id.clone(), name))))
        );
        counts.get_mut(&id).unwrap().0 += 1;
        sizes.jobs += 256;
    }
    for (key, signals) in all(Tag::JobSignals) {
        let (signals, count) =
            (Signals::decode(signals).unwrap().0, counts.get_mut(&keys.parse_job(key).unwrap().0).unwrap());
        count.1 += 1;
        count.2 += signals.len() as u32;
        sizes.jobs += 256 + signals.iter().map(|signal| 256 + signal.value.len() as u64).sum::<u64>();
    }
    for (id, Job { flow, .. }) in &jobs {
        assert_eq!(counts[id], (flow.open_waits, flow.signal_names, flow.kept_signals));
    }
    for (key, step) in all(Tag::JobStep) {
        let (id, name) = keys.parse_job(key).unwrap();
        assert!((1..=jobs[&id].flow.last_step).contains(&Step::decode(step).unwrap().number));
        assert!(dump.contains_key(&keys.job_result(room, &id, &name)), "an ended step has a value");
    }
    for (key, result) in all(Tag::JobResult) {
        sizes.jobs += 256 + result.len() as u64;
        assert!(jobs.contains_key(&keys.parse_job(key).unwrap().0));
    }
    for (path, stream) in streams {
        let (data, _) = read::StreamView::open(tables, SHARD, room, &path)
            .unwrap()
            .unwrap()
            .read(stream.start, usize::MAX)
            .unwrap();
        assert_eq!(data.len() as u64, stream.end - stream.start);
        sizes.streams += data.len().max(1).next_multiple_of(1024) as u64;
        let has_timer = stream.timer.is_some_and(|time| dump.contains_key(&keys.due(time, &Due::Stream(room, path))));
        let is_held_by_job = stream.writer.is_some() && stream.conclusion.is_none();
        assert_eq!(has_timer, stream.timer.is_some());
        assert!(has_timer == stream.ttl_ms.is_some() || (is_held_by_job && !has_timer));
    }
    assert_eq!(
        dump.get(&sizes_key).map(|stored| OutputSizes::decode(stored.clone()).unwrap()).unwrap_or_default(),
        sizes
    );
}
