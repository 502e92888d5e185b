//! Tests uploads in parts.

use super::*;
use crate::UploadMismatch::{self, Checksum, Offset, PartContent, PartSize, TotalSize};
use crate::tests::harness::request;

fn mismatch(mismatch: UploadMismatch, received_bytes: u64) -> FileRefusal {
    FileRefusal::UploadMismatch { mismatch, received_bytes }
}

#[test]
fn parts_may_arrive_in_any_order_and_twice() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(create("a"));
    let rows = [(8, "89", 0, false), (0, "0123", 4, false), (8, "89", 4, true), (4, "4567", 10, false)];
    for (offset, data, received_bytes, duplicate) in rows {
        let outcome = shard.run(Operation::from(part("a", id, offset, data)));
        assert_eq!(outcome, Outcome::PartStored { revision: Revision(1), received_bytes, duplicate });
    }
    assert_eq!(shard.text_of_file("a"), None);
    assert_eq!(shard.accepts(finish("a", id, 10)), id);
    assert_eq!(shard.text_of_file("a").unwrap(), "0123456789");
    shard.refuses(part("a", id, 0, "late"), FileRefusal::UploadNotFound);
}

#[test]
fn upload_that_ends_early_makes_no_file() {
    let mut shard = Shard::with_room();
    let announced = shard.accepts(CreateUpload { total_bytes: Some(8), ..create("a") });
    let open = shard.accepts(create("a"));
    for id in [announced, open] {
        shard.accepts(part("a", id, 0, "0123"));
        shard.refuses(finish("a", id, 8), mismatch(TotalSize, 4));
    }
    shard.refuses(finish("a", announced, 4), mismatch(TotalSize, 4));
    shard.refuses(part("a", announced, 4, "45"), mismatch(PartSize, 4));
    shard.refuses(FinishUpload { crc32c: Some(1), ..finish("a", open, 4) }, mismatch(Checksum, 4));
    shard.accepts(part("a", open, 8, "89ab"));
    shard.refuses(finish("a", open, 4), mismatch(TotalSize, 4));
}

#[test]
fn part_that_does_not_fit_the_upload_is_refused() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(create("a"));
    shard.accepts(part("a", id, 4, "45"));
    let rows = [
        (1, "1234", Offset),
        (256, "1234", Offset),
        (u64::MAX - 3, "1234", Offset),
        (0, "01234", PartSize),
        (0, "01", PartSize),
        (8, "89ab", PartSize),
        (4, "xx", PartContent),
    ];
    for (offset, data, expected) in rows {
        shard.refuses(part("a", id, offset, data), mismatch(expected, 0));
    }
    shard.refuses(part("other", id, 0, "0123"), FileRefusal::UploadNotFound);
    let elsewhere = shard.accepts(CreateUpload { home: Home::of("s3".into()), ..create("a") });
    shard.refuses(part("a", elsewhere, 0, "0123"), mismatch(UploadMismatch::Home, 0));
}

#[test]
fn condition_of_an_upload_is_checked_again_at_its_end() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(CreateUpload { write: write_if("a", ABSENT), ..create("a") });
    shard.accepts(put("a", "rival"));
    shard.refuses(finish("a", id, 0), FileRefusal::Differs { revision: Revision(2) });
}

#[test]
fn each_part_postpones_the_deadline() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(create("a"));
    for offset in [0, 4, 8] {
        shard.fire_timers_after(MINUTE - 1);
        shard.accepts(part("a", id, offset, "1234"));
    }
    shard.fire_timers_after(MINUTE);
    shard.refuses(finish("a", id, 12), FileRefusal::UploadNotFound);
    shard.assert_no_content_is_left();
}

#[test]
fn retries_get_their_first_outcomes() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(create("a"));
    let steps: [Operation; 6] = [
        create("b").into(),
        part("a", id, 0, "12").into(),
        finish("a", id, 3).into(),
        finish("a", id, 2).into(),
        move_file("a", "c").into(),
        delete("c").into(),
    ];
    let commands = || steps.iter().enumerate().map(|(index, step)| request(&index.to_string(), step.clone())).collect();
    let first = shard.entry(commands()).outcomes;
    assert_eq!(shard.entry(commands()).outcomes, first);
    assert_eq!(shard.revision(), 4);
}
