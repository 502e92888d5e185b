//! Checks that jobs, their items, their streams, their timers and the room's sizes agree.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{JobId, RoomUid};

use crate::codec::Record;
use crate::keys::{Due, Keys, Tag};
use crate::memory::MemoryTables;
use crate::output::OutputSizes;
use crate::queue::{Item, QueueHeader};
use crate::tests::harness::SHARD;
use crate::{Job, Stream, read};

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

    let id =
        |key: &[u8]| JobId { queue: queues[&rest(key)[..4]].clone(), item: Keys::parse_trailing_number(key).unwrap() };
    let tracked =
        all(Tag::Item).filter(|(_, item)| Item::decode(item.clone()).unwrap().is_tracked).map(|(key, _)| id(key));
    let running = jobs.iter().filter(|(_, job)| job.conclusion.is_none()).map(|(id, _)| id.clone());
    assert_eq!(BTreeSet::from_iter(tracked), running.collect(), "a job runs as long as its item exists");

    let listed = jobs.iter().flat_map(|(id, job)| job.streams.iter().map(move |path| (id, path)));
    let open = streams.iter().filter(|(_, stream)| stream.conclusion.is_none());
    assert_eq!(
        BTreeSet::from_iter(listed),
        open.filter_map(|(path, stream)| Some((&stream.writer.as_ref()?.job, path))).collect()
    );

    let mut sizes = OutputSizes::default();
    for (id, job) in &jobs {
        sizes.jobs += 256 + job.progress.as_ref().map_or(0, |progress| progress.len() as u64);
        let has_timer =
            job.expire_time.is_some_and(|time| dump.contains_key(&keys.due(time, &Due::Job(room, id.clone()))));
        assert_eq!(has_timer, job.conclusion.is_some());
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
        assert_eq!(
            stream.timer.is_some_and(|time| dump.contains_key(&keys.due(time, &Due::Stream(room, path)))),
            stream.ttl_ms.is_some()
        );
    }
    assert_eq!(
        dump.get(&sizes_key).map(|stored| OutputSizes::decode(stored.clone()).unwrap()).unwrap_or_default(),
        sizes
    );
}
