//! Tests the prefixes that the trash holds for table servers.

use std::collections::BTreeMap;

use conclave_types::KeyPrefix;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::operation::{AddToTrash, ChangeTrash, TakeFromTrash};
use crate::tests::archives::export;
use crate::tests::harness::{limit_state_bytes, put_entry};
use crate::{FileQuota, Held, HeldKind, TrashChange, TrashTerms};

const GONE: Outcome = Outcome::Refused(Refusal::TrashEntryNotFound);

impl Shard {
    /// Stores a file and `entries` entries, all of which contain [`secret`].
    fn store_database(&mut self, id: usize, entries: usize) {
        self.accepts(put(&format!("log/{id}/file"), &secret(id)));
        for index in 0..entries {
            self.accepts(put_entry(&format!("log/{id}/{index}"), secret(id)));
        }
    }

    fn size_of_database(&self, id: usize) -> u64 {
        let (mut total, mut from) = (0, Some(Vec::new()));
        while let Some(key) = from {
            from = read::measure_prefix(&self.tables, (SHARD, ROOM), &prefix(id), &key, &mut total).unwrap();
        }
        total
    }

    /// Returns the revision of the entry.
    fn discard(&mut self, id: usize, period_ms: Option<u64>) -> Revision {
        let (owner, path, branch) = ("lab".parse().unwrap(), id.to_string(), String::new());
        let held = Held { prefix: prefix(id), owner, kind: HeldKind::Table, path, branch, payload: Bytes::new() };
        let (deleter, wall_time) = ("ann".parse().unwrap(), Timestamp(self.now));
        let terms = |period_ms| TrashTerms { deleter, wall_time, period_ms, max_bytes: u64::MAX, size_bytes: 0 };
        let trash = period_ms.map(terms).map(Box::new);
        self.accepts(AddToTrash { room: ROOM, held: held.into(), size_bytes: self.size_of_database(id), trash });
        Revision(self.revision())
    }

    fn take_back(&mut self, revision: Revision) -> Outcome {
        self.run(Operation::from(TakeFromTrash { room: ROOM, revision }))
    }

    /// True if any stored value, such as a past change, contains the database's content.
    fn has_trace_of(&self, id: usize) -> bool {
        self.tables.dump().values().any(|value| String::from_utf8_lossy(value).contains(&secret(id)))
    }

    fn counted_bytes(&self) -> u64 {
        read::room_size(&self.tables, SHARD, ROOM).unwrap().total()
    }
}

fn prefix(id: usize) -> KeyPrefix {
    format!("log/{id}/").parse().unwrap()
}

fn secret(id: usize) -> String {
    format!("<secret {id}>")
}

#[test]
fn large_prefix_is_measured_and_erased_in_steps_and_never_counts_or_is_exported() {
    let mut shard = Shard::with_room();
    shard.store_database(1, 1_100);
    assert_eq!(shard.size_of_database(1), shard.counted_bytes());
    shard.store_database(10, 1);
    let kept = shard.size_of_database(10);
    shard.discard(1, None);
    shard.run(crate::tests::harness::advance(1));
    assert!(shard.has_trace_of(1) && shard.counted_bytes() <= kept);
    assert!(!format!("{:?}", export(&shard)).contains(&secret(1)));
    shard.advance();
    assert!(!shard.has_trace_of(1) && shard.counted_bytes() == kept);
    assert_eq!([Tag::HeldBytes, Tag::HeldPrefix].map(|tag| shard.count_records_with_tag(tag)), [0, 0]);
}

#[test]
fn deleting_frees_the_limits_of_the_room_and_a_return_must_fit_them() {
    let mut shard = Shard::with_room();
    shard.store_database(1, 1);
    let (file_bytes, state_bytes) = (secret(1).len() as u64, shard.state_header().bytes);
    shard.accepts(UpdateFileLimits { max_embedded_bytes: Some(file_bytes), ..NO_LIMITS });
    shard.accepts(limit_state_bytes(state_bytes));
    let full = FileRefusal::Full { quota: FileQuota::EmbeddedBytes, limit: file_bytes };
    shard.refuses(put("log/2/file", &secret(2)), full);
    let first = shard.discard(1, Some(MINUTE));
    shard.store_database(2, 1);
    assert_eq!(shard.take_back(first), Outcome::Refused(Refusal::File(full)));
    shard.discard(2, Some(MINUTE));
    assert!(matches!(shard.take_back(first), Outcome::RoomUpdated { .. }));
    assert_eq!(shard.take_back(first), GONE);
}

#[test]
fn objects_stay_as_long_as_the_entry() {
    let mut shard = Shard::with_room();
    let id = shard.accepts(CreateUpload { home: Home::of("s3".into()), ..create("log/1/file") });
    let object = FilePart { crc32c: 1, body: PartBody::Object { name: "0".into(), size_bytes: 4 } };
    shard.accepts(UploadPart { part: object, ..part("log/1/file", id, 0, "") });
    shard.accepts(finish("log/1/file", id, 4));
    shard.discard(1, Some(10 * MINUTE));
    shard.fire_timers_after(10 * MINUTE - 1);
    assert!(cleanup::released(&shard).is_empty());
    shard.fire_timers_after(1);
    assert_eq!(cleanup::released(&shard), [crate::object_prefix(ROOM, id)]);
    shard.assert_no_content_is_left();
}

proptest! {
    #[test]
    fn data_stays_exactly_as_long_as_it_is_in_use_or_in_the_trash(steps in vec((0..7_u8, 0..4_usize), 1..40)) {
        let mut shard = Shard::with_room();
        // The sizes of the databases in use; the id, size, revision and deadline of each entry.
        let (mut live, mut trash) = (BTreeMap::new(), Vec::new());
        for (step, (action, choice)) in steps.into_iter().enumerate() {
            let entry = (!trash.is_empty() && matches!(action, 3 | 4)).then(|| trash.remove(choice % trash.len()));
            match (action, entry, live.keys().copied().nth(choice % live.len().max(1))) {
                (0 | 1, ..) => {
                    shard.store_database(step, choice);
                    live.insert(step, shard.size_of_database(step));
                }
                (2, _, Some(id)) => {
                    let revision = shard.discard(id, Some(2 * MINUTE));
                    trash.push((id, live.remove(&id).unwrap(), revision, shard.now + 2 * MINUTE));
                }
                (3, Some((id, size, revision, deadline)), _) => {
                    // The timers have not run yet.
                    shard.wait(choice as u64 / 2 * MINUTE);
                    prop_assert_eq!(shard.take_back(revision) == GONE, deadline <= shard.now);
                    live.extend((deadline > shard.now).then_some((id, size)));
                }
                (4, Some((_, _, revision, _)), _) => {
                    shard.accepts(ChangeTrash { room: ROOM, revision, change: TrashChange::Purge });
                }
                (5, ..) => shard.wait(MINUTE),
                // Another replica takes over.
                _ => shard.warm = crate::Warm::default(),
            }
            shard.advance();
            trash.retain(|(.., deadline)| *deadline > shard.now);
            prop_assert_eq!(shard.counted_bytes(), live.values().sum::<u64>());
            let exported = format!("{:?}", export(&shard));
            for id in 0..=step {
                let size = live.get(&id).copied().or(trash.iter().find(|entry| entry.0 == id).map(|entry| entry.1));
                prop_assert_eq!((shard.has_trace_of(id), shard.size_of_database(id)), (size.is_some(), size.unwrap_or(0)));
                prop_assert_eq!(exported.contains(&secret(id)), live.contains_key(&id));
            }
        }
    }
}
