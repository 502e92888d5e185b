//! Tests the time of a room's last activity, which orders listings.

use conclave_types::{FeatureLevel, Timestamp};

use super::harness::*;
use crate::{Batch, Command, Stamp, Warm, read};

const DAY: u64 = 24 * 60 * MINUTE;

impl Shard {
    fn activity(&self) -> Option<u64> {
        read::activity_time(&self.tables, SHARD, ROOM).unwrap().map(|Timestamp(ms)| ms)
    }
}

fn writes() -> [Command; 4] {
    let operations = [put_entry("a", "1"), send(&["a"]), post("a"), push("notes", &[(1, 0, 1)])];
    let mut number = 0;
    operations.map(|operation| {
        number += 1;
        request(&number.to_string(), operation)
    })
}

#[test]
fn each_write_of_a_participant_is_an_activity() {
    let mut shard = Shard::with_room();
    shard.run(attach(0, 1, false));
    // The two frames are applied as one run of sends.
    let run_of_sends = vec![frame(1, 0, send(&["a"])), frame(2, 0, send(&["b"]))];
    for entry in writes().into_iter().map(|write| vec![write]).chain([run_of_sends]) {
        shard.wait(7);
        shard.entry(entry);
        assert_eq!(shard.activity(), Some(shard.now));
    }
}

#[test]
fn expiry_attaching_and_a_refused_write_are_no_activity() {
    let mut shard = Shard::with_room();
    shard.run(request("1", with_ttl_ms(MINUTE, put_entry("a", "1"))));
    let revision = shard.revision();
    shard.wait(2 * MINUTE);
    shard.advance();
    shard.run(attach(0, 1, false));
    shard.run(request("2", commit([put_entry("b", "no number"), add_to_entry("b", 1)])));
    assert_eq!((shard.activity(), shard.revision()), (Some(START), revision + 1));
}

#[test]
fn noting_the_activity_reads_and_writes_no_more_than_feature_level_4_does() {
    let cost = |level, write: Command| {
        // The size of a stored time is that of today's.
        let mut shard = Shard { now: 1_800_000_000_000, level: FeatureLevel(level), ..Shard::new() };
        shard.run(create_room("room"));
        shard.wait(300 * DAY);
        let mut batch = Batch::new(SHARD, &shard.tables, Warm::default()).unwrap();
        batch.apply(Stamp { level: shard.level, ..stamp(shard.now) }, vec![write.clone()]).unwrap();
        let sizes = batch.finish().0.into_iter().map(|(key, value)| (key, value.map(|value| value.len())));
        let header = sizes.filter(|(key, _)| read::parse_room_header_key(SHARD, key) == Some(ROOM)).collect::<Vec<_>>();
        let reads = shard.count_reads_of_command(write.clone());
        shard.run(write);
        assert_eq!((shard.activity().is_some(), header.len()), (level == 5, 1));
        (reads, header)
    };
    for write in writes() {
        assert_eq!(cost(5, write.clone()), cost(4, write));
    }
}
