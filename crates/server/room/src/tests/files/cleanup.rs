//! Tests how long content stays readable, and that it is removed afterwards.

use conclave_types::file::MAX_RETIRED_MS;

use super::*;
use crate::object_prefix;
use crate::operation::KeepFileVersion;
use crate::tests::harness::{advance, delete_room};

#[test]
fn download_keeps_its_version_through_a_move_and_a_replacement() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(put("a", "first"));
    shard.accepts(move_file("a", "b"));
    shard.accepts(put("b", "second"));
    shard.fire_timers_after(GRACE - 1);
    assert_eq!(["a", "b"].map(|path| shard.text_of_version(path, id).unwrap()), ["first"; 2]);
    assert_eq!(shard.text_of_version("c", id), None, "an etag is no permission for another path");
    shard.fire_timers_after(1);
    assert_eq!(shard.text_of_version("b", id), None);
    assert_eq!(shard.count_records_with_tag(Tag::FilePart), 1);
}

#[test]
fn reader_postpones_a_removal_only_for_a_limited_time() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(put("a", "first"));
    shard.accepts(delete("a"));
    for _ in 0..MAX_RETIRED_MS / (GRACE / 2) {
        assert!(shard.text_of_version("a", id).is_some());
        shard.accepts(KeepFileVersion { room: ROOM, id });
        shard.fire_timers_after(GRACE / 2);
    }
    shard.assert_no_content_is_left();
}

#[test]
fn thousand_interrupted_uploads_and_deletions_leave_no_part() {
    let mut shard = Shard::with_room();
    for number in 0..1_000 {
        let path = number.to_string();
        let id = shard.accepts(create(&path));
        shard.accepts(part(&path, id, number % 3 * 4, "1234"));
        shard.accepts(put(&path, "x"));
        shard.accepts(delete(&path));
    }
    assert_eq!(shard.count_records_with_tag(Tag::FilePart), 2_000);
    shard.fire_timers_after(MINUTE);
    shard.assert_no_content_is_left();
}

#[test]
fn large_file_is_finished_and_removed_without_reading_its_parts() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(create("a"));
    for index in 0..1_200 {
        shard.accepts(part("a", id, index * 4, "1234"));
    }
    assert!(shard.count_reads_of_command(Operation::from(finish("a", id, 4_800))) < 20);
    shard.accepts(finish("a", id, 4_800));
    shard.accepts(delete("a"));
    shard.wait(GRACE);
    assert!(shard.count_reads_of_command(advance(512)) < 20);
    assert_eq!(shard.advance(), 3);
    shard.assert_no_content_is_left();
}

#[test]
fn objects_are_released_once_however_their_content_ends() {
    let mut shard = Shard::with_room();
    let paths = ["aborted", "expired", "deleted", "retired", "moved", "unfinished"];
    let ids = paths.map(|path| {
        let ttl_ms = if path == "expired" { 1 } else { 9 * MINUTE };
        let id = shard.accepts(CreateUpload { home: Home::of("s3".into()), ttl_ms, ..create(path) });
        let object = FilePart { crc32c: 1, body: PartBody::Object { name: "0".into(), size_bytes: 4 } };
        shard.accepts(UploadPart { part: object, ..part(path, id, 0, "") });
        id
    });
    for (path, id) in paths[2..5].iter().zip(&ids[2..5]) {
        shard.accepts(finish(path, *id, 4));
    }
    let prefixes = ids.map(|id| object_prefix(ROOM, id));
    shard.accepts(abort("aborted", ids[0]));
    shard.accepts(delete("deleted"));
    shard.accepts(move_file("moved", "once"));
    shard.fire_timers_after(GRACE);
    assert_eq!(released(&shard), prefixes[..3]);
    assert_eq!(shard.files().header().unwrap().object_bytes, 12);

    shard.accepts(delete("retired"));
    shard.accepts(move_file("once", "twice"));
    shard.accepts(delete_room());
    shard.advance();
    assert_eq!(released(&shard), prefixes);
    assert_eq!(shard.next_due(), None);
}

pub(super) fn released(shard: &Shard) -> Vec<String> {
    let events = (1..).map_while(|number| read::outbox_event(&shard.tables, SHARD, number).unwrap());
    let mut keys: Vec<_> = events.filter_map(|mut event| event.data.remove("key")).collect();
    keys.sort();
    keys
}
