//! Tests that a shard is consistent after a restore has lost the parts of some content.

use super::*;
use crate::backup::salvage::{forget_content, recount};
use crate::tests::harness::SHARD;

#[test]
fn lost_content_takes_its_file_upload_and_former_version_with_it() {
    let mut shard = Shard::with_room();
    let former = shard.accepts(put("lost", "former"));
    shard.accepts(put("empty", ""));
    shard.accepts(put("lost", "present"));
    let upload = shard.accepts(create("upload"));
    shard.accepts(part("upload", upload, 0, "1234"));
    shard.accepts(put("kept", "whole"));
    for _attempt in 0..2 {
        shard.tables.write(forget_content(&shard.tables, SHARD, ROOM, &(former..=upload)).unwrap());
        shard.tables.write(recount(&shard.tables, SHARD).unwrap());
    }
    assert_eq!(
        ["lost", "empty", "kept"].map(|path| shard.text_of_file(path)),
        [None, Some("".into()), Some("whole".into())]
    );
    assert_eq!(shard.text_of_version("lost", former), None);
    shard.refuses(finish("upload", upload, 4), FileRefusal::UploadNotFound);
    shard.accepts(delete("empty"));
    shard.accepts(delete("kept"));
    shard.fire_timers_after(MINUTE);
    shard.assert_no_content_is_left();
}
