//! Compares random sequences of writes with a map, and the totals with the stored records.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::tests::harness::delete_room;

const PATHS: [&str; 3] = ["a", "b", "c/d"];

/// Sends the parts of `text` backwards.
fn upload(shard: &mut Shard, path: &str, text: &str) -> ContentId {
    let id = shard.accepts(create(path));
    for offset in (0..text.len()).step_by(4).rev() {
        shard.accepts(part(path, id, offset as u64, &text[offset..text.len().min(offset + 4)]));
    }
    id
}

fn step(shard: &mut Shard, model: &mut BTreeMap<&str, String>, action: u8, at: usize, text: String) {
    let path = PATHS[at];
    let next = PATHS[(at + 1) % PATHS.len()];
    match action {
        0 => {
            shard.accepts(put(path, &text));
            model.insert(path, text);
        }
        1 => {
            let id = upload(shard, path, &text);
            shard.accepts(finish(path, id, text.len() as u64));
            model.insert(path, text);
        }
        2 => {
            upload(shard, path, &text);
        }
        3 => match model.remove(path) {
            Some(moved) => {
                shard.accepts(move_file(path, next));
                model.insert(next, moved);
            }
            None => shard.refuses(move_file(path, next), FileRefusal::NotFound),
        },
        4 => {
            shard.accepts(delete(path));
            model.remove(path);
        }
        _ => shard.fire_timers_after(GRACE / 2),
    }
}

proptest! {
    #[test]
    fn files_match_a_map_and_leave_nothing_when_their_room_is_deleted(
        steps in prop::collection::vec((0..6u8, 0..PATHS.len(), "[a-z]{0,11}"), 0..30),
    ) {
        let mut shard = Shard::with_room();
        let mut model = BTreeMap::new();
        for (action, at, text) in steps {
            step(&mut shard, &mut model, action, at, text);
            prop_assert_eq!(PATHS.map(|path| shard.text_of_file(path)), PATHS.map(|path| model.get(path).cloned()));
            let header = shard.files().header().unwrap();
            let stored = [Tag::File, Tag::Upload, Tag::FilePart].map(|tag| shard.count_records_with_tag(tag));
            prop_assert_eq!([header.files, header.uploads, header.parts], stored);
            let shard_bytes = read::shard_file_bytes(&shard.tables, SHARD).unwrap();
            prop_assert_eq!(header.embedded_bytes + header.retired_bytes, shard_bytes);
        }
        shard.accepts(delete_room());
        shard.advance();
        shard.assert_no_room_data_is_left();
    }
}
