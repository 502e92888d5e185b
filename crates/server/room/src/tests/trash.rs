//! Tests of the trash in the state machine. Those of rights, listings and several shards run on the test cluster.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use conclave_types::{ContentId, DocumentNumber, ProjectId, Revision, RoomNumber, RoomUid, Timestamp, YjsClient};
use proptest::prelude::*;

use super::harness::*;
use crate::backup::{self, salvage};
use crate::keys::Keys;
use crate::operation::{
    ChangeTrash, CreateUpload, DeleteDocument, DeleteFile, DeleteRoom, FinishUpload, LockRoom, PutFile,
    UpdateFileLimits,
};
use crate::read::{self, FilesView, Trashed};
use crate::{
    Command, FileCondition, FileQuota, FileRefusal, FileWrite, Home, Jump, Operation, Outcome, Refusal, TableError,
    TableReads, TrashChange, TrashTerms, local,
};

const PERIOD: u64 = 60 * MINUTE;
const SECOND_ROOM: RoomUid = RoomUid { slot: SLOT, number: RoomNumber(2) };
const GONE: Outcome = Outcome::Refused(Refusal::TrashEntryNotFound);

fn write(room: RoomUid, path: &str) -> FileWrite {
    FileWrite { room, path: path.parse().unwrap(), writer: "ann".parse().unwrap(), condition: FileCondition::Always }
}

fn put(room: RoomUid, path: &str, bytes: usize) -> Operation {
    let (write, data) = (write(room, path), vec![7; bytes].into());
    PutFile { write, attributes: Box::default(), data, crc32c: 0, sha256: String::new(), max_shard_bytes: u64::MAX }
        .into()
}

fn restore(room: RoomUid, revision: Revision) -> Operation {
    let change = TrashChange::Restore { participant: "bob".parse().unwrap(), new_path: None };
    ChangeTrash { room, revision, change }.into()
}

fn erase(room: RoomUid, revision: Revision) -> Operation {
    ChangeTrash { room, revision, change: TrashChange::Purge }.into()
}

impl Shard {
    fn terms(&self, max_bytes: u64) -> Option<Box<TrashTerms>> {
        let (deleter, wall_time) = ("ann".parse().unwrap(), Timestamp(self.now));
        Some(Box::new(TrashTerms { deleter, wall_time, period_ms: PERIOD, max_bytes, size_bytes: 0 }))
    }

    #[track_caller]
    fn deletes(&mut self, operation: impl Into<Operation>) -> Revision {
        match self.run(operation.into()) {
            Outcome::RoomDeleted { revision }
            | Outcome::DocumentDeleted { revision }
            | Outcome::FileDeleted { revision, deleted: true } => revision,
            other => panic!("{other:?}"),
        }
    }

    fn trash_room(&mut self, room: RoomUid) -> Revision {
        self.deletes(DeleteRoom { trash: self.terms(u64::MAX), ..DeleteRoom::erasing(room) })
    }

    fn trash_file(&mut self, path: &str, max_bytes: u64) -> Revision {
        self.deletes(DeleteFile { write: write(ROOM, path), trash: self.terms(max_bytes) })
    }

    fn project_of_rooms(&self) -> ProjectId {
        let Operation::CreateRoom(create) = create_room("room") else { unreachable!() };
        create.project
    }

    fn trashed(&self) -> Vec<Trashed> {
        read::oldest_trash(&self.tables, SHARD, &self.project_of_rooms(), None).unwrap().map(Result::unwrap).collect()
    }

    fn released_objects(&self) -> usize {
        let is_release = |value: &&bytes::Bytes| value.windows(15).any(|part| part == b"object.released");
        self.tables.dump().values().filter(is_release).count()
    }

    fn sweep_documents(&mut self) {
        self.apply_replica_local_writes(local::sweep(&self.tables, SHARD, None, usize::MAX).unwrap().0);
    }

    fn has_document_content(&self) -> bool {
        let range = Keys::new(SHARD).all_replica_local_keys();
        self.tables.scan(&range.start, &range.end).next().is_some()
    }

    fn put_object(&mut self, path: &str) {
        let create = CreateUpload {
            write: write(ROOM, path),
            attributes: Box::default(),
            home: Home::Objects("store".into()),
            part_bytes: NonZeroU32::MIN,
            total_bytes: None,
            ttl_ms: MINUTE,
            max_shard_bytes: u64::MAX,
        };
        let Outcome::UploadCreated { upload, .. } = self.run(Operation::from(create)) else { panic!("no upload") };
        let (write, id) = (write(ROOM, path), upload.received.id);
        self.run(Operation::from(FinishUpload { write, id, size_bytes: 0, crc32c: None, sha256: String::new() }));
    }
}

#[test]
fn deleting_and_restoring_a_room_read_no_more_for_a_large_one() {
    let reads = [1, 500].map(|files| {
        let mut shard = Shard::with_room();
        (0..files).for_each(|number| drop(shard.run(put(ROOM, &number.to_string(), 100))));
        let delete = Operation::from(DeleteRoom { trash: shard.terms(u64::MAX), ..DeleteRoom::erasing(ROOM) });
        let deleting = shard.count_reads_of_command(delete);
        let revision = shard.trash_room(ROOM);
        (deleting, shard.count_reads_of_command(restore(ROOM, revision)))
    });
    assert_eq!(reads[0], reads[1]);
}

#[test]
fn room_in_the_trash_refuses_commands_while_its_timers_run_on() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.lease(1);
    shard.run(with_ttl_ms(MINUTE, put_entry("brief", "1")));
    shard.run(with_ttl_ms(30 * MINUTE, put_entry("long", "1")));
    let revision = shard.trash_room(ROOM);
    shard.wait(10 * MINUTE);
    // The write follows the timers in one log entry.
    let outcomes = shard.entry(vec![advance(512).into(), put_entry("late", "1").into()]).outcomes;
    assert_eq!(outcomes[1], Outcome::Refused(Refusal::RoomNotFound));
    shard.wait(10 * MINUTE);
    shard.advance();
    assert_eq!(read::revision(&shard.tables, SHARD, ROOM), Ok(None));
    assert_eq!(read::backlog(&shard.tables, SHARD), Ok(Default::default()));

    assert_eq!(wakes(shard.entry(vec![restore(ROOM, revision).into()]).effects), [queue().to_string()]);
    assert_eq!((shard.sizes(), shard.entry_keys("")), ((1, 0), vec!["long".to_owned()]));
    super::audit::audit(&shard.tables);
    shard.wait(11 * MINUTE);
    shard.advance();
    assert_eq!(shard.state_header().bytes, 0);
}

#[test]
fn restored_room_repeats_no_revision_or_item_number_of_its_successor() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    let revision = shard.trash_room(ROOM);
    shard.run(create_room("room"));
    let Operation::SendItems(mut items) = send(&["b", "c", "d"]) else { unreachable!() };
    items.room = SECOND_ROOM;
    let Outcome::Sent { first_item, revision: seen, .. } = shard.run(Operation::from(items)) else {
        panic!("not sent")
    };
    assert_eq!(shard.run(restore(ROOM, revision)), Outcome::Refused(Refusal::RoomExists));
    let last = shard.trash_room(SECOND_ROOM);

    assert_eq!(shard.run(restore(ROOM, revision)), Outcome::RoomUpdated { revision: last.next() });
    assert_eq!(shard.run(send(&["e"])), sent(first_item + 3, last.0 + 2));
    let skipped = read::skipped_revisions(&shard.tables, SHARD, ROOM).unwrap();
    assert!(skipped.contains(seen) && !skipped.contains(Revision(2)));
    assert_eq!(ids(&shard.lease(9)), [(1, 1), (first_item + 3, 1)]);
}

#[test]
fn recovery_moves_the_numbers_of_a_room_in_the_trash() {
    let mut shard = Shard::with_room();
    let revision = shard.trash_room(ROOM);
    let mut writes = Vec::new();
    let jump = Jump::at(Timestamp(1_800_000_000_000)).unwrap();
    let store = |part| {
        writes.push(part);
        Ok::<(), TableError>(())
    };
    jump.apply(&shard.tables, SHARD, store).unwrap();
    writes.into_iter().for_each(|part| shard.tables.write(part));
    assert!(read::room(&shard.tables, SHARD, ROOM).unwrap().unwrap().revision.0 >= 1_800_000_000_000_000);
    shard.warm = Default::default();
    assert!(matches!(shard.run(restore(ROOM, revision)), Outcome::RoomUpdated { .. }));
}

#[test]
fn document_keeps_its_content_in_the_trash_and_loses_it_with_its_entry() {
    let mut shard = Shard::with_room();
    shard.run(push("a", &[(5_000, 0, 3)]));
    let trash = |shard: &mut Shard| {
        shard.deletes(DeleteDocument { room: ROOM, path: path("a"), trash: shard.terms(u64::MAX), if_revision: None })
    };
    let revision = trash(&mut shard);
    let of_room = shard.trash_room(ROOM);
    shard.advance();
    shard.sweep_documents();
    assert_eq!(shard.run(restore(ROOM, revision)), Outcome::Refused(Refusal::RoomNotFound));
    shard.run(restore(ROOM, of_room));
    shard.run(restore(ROOM, revision));
    assert_eq!(read::document_clock(&shard.tables, SHARD, ROOM, DocumentNumber(1), YjsClient(5_000)), Ok(3));
    assert!(shard.document("a").is_some() && shard.has_document_content());
    super::audit::audit(&shard.tables);

    let revision = trash(&mut shard);
    shard.run(erase(ROOM, revision));
    shard.sweep_documents();
    assert!(!shard.has_document_content());
}

#[test]
fn copy_of_a_document_in_a_trashed_room_is_recognised_in_its_successor() {
    let mut shard = Shard::with_room();
    (0..100).for_each(|number| drop(shard.run(push(&number.to_string(), &[(5_000 + number, 0, 3)]))));
    let revision = shard.trash_room(ROOM);
    shard.advance();
    shard.run(create_room("room"));
    let copy = [(YjsClient(5_099), 3)].into();
    assert_eq!(read::is_copy_of_former_document(&shard.tables, SHARD, SECOND_ROOM, &path("99"), &copy), Ok(true));
    shard.trash_room(SECOND_ROOM);
    shard.run(restore(ROOM, revision));
    assert_eq!(read::is_copy_of_former_document(&shard.tables, SHARD, ROOM, &path("99"), &copy), Ok(false));
}

#[test]
fn objects_are_released_only_at_the_end_of_their_entry_or_room() {
    let mut shard = Shard::with_room();
    ["purged", "inside", "live"].into_iter().for_each(|path| shard.put_object(path));
    let revision = shard.trash_file("purged", u64::MAX);
    shard.trash_file("inside", u64::MAX);
    let of_room = shard.trash_room(ROOM);
    shard.wait(PERIOD / 2);
    let counts = [advance(512), erase(ROOM, revision), erase(ROOM, of_room)].map(|operation| {
        shard.run(operation);
        shard.advance();
        shard.released_objects()
    });
    assert_eq!((counts, shard.trashed()), ([0, 1, 3], Vec::new()));
}

#[test]
fn entry_that_has_expired_stays_gone_although_its_timer_has_not_fired() {
    let mut shard = Shard::with_room();
    shard.run(put(ROOM, "a", 1));
    let revision = shard.trash_file("a", u64::MAX);
    shard.wait(PERIOD);
    assert_eq!(shard.run(restore(ROOM, revision)), GONE);
}

#[test]
fn file_frees_its_quota_in_the_trash_and_needs_it_to_return() {
    let mut shard = Shard::with_room();
    let limits = UpdateFileLimits {
        room: ROOM,
        max_files: None,
        max_embedded_bytes: Some(10),
        max_object_bytes: None,
        download_grace_ms: None,
    };
    shard.run(Operation::from(limits));
    shard.run(put(ROOM, "a", 10));
    let revision = shard.trash_file("a", u64::MAX);
    assert!(matches!(shard.run(put(ROOM, "b", 10)), Outcome::FileWritten { .. }));
    let full = FileRefusal::Full { quota: FileQuota::EmbeddedBytes, limit: 10 };
    assert_eq!(shard.run(restore(ROOM, revision)), Outcome::Refused(Refusal::File(full)));
    shard.trash_file("b", u64::MAX);
    let outcomes = shard.entry(vec![restore(ROOM, revision).into(), restore(ROOM, revision).into()]).outcomes;
    assert!(matches!(outcomes[..], [Outcome::RoomUpdated { .. }, GONE]), "{outcomes:?}");
}

#[test]
fn bound_erases_the_oldest_entries_but_never_the_newest() {
    let mut shard = Shard::with_room();
    let sizes = [2_000, 2_001, 2_002, 9_000, 10].map(|bytes| {
        shard.run(put(ROOM, "a", bytes));
        shard.trash_file("a", 5_000);
        shard.advance();
        shard.trashed().iter().map(|trashed| trashed.entry.size_bytes).collect::<Vec<_>>()
    });
    assert_eq!(sizes, [vec![2_000], vec![2_000, 2_001], vec![2_001, 2_002], vec![9_000], vec![10]]);
    assert_eq!(read::shard_file_bytes(&shard.tables, SHARD), Ok(10));
}

#[test]
fn file_that_is_erased_in_the_command_that_ends_its_grace_time_is_removed_once() {
    let mut shard = Shard::with_room();
    for path in ["a", "b"] {
        shard.run(put(ROOM, path, 2_000));
        shard.trash_file(path, 3_000);
    }
    shard.wait(2 * MINUTE);
    shard.advance();
    assert_eq!(read::shard_file_bytes(&shard.tables, SHARD), Ok(2_000));
}

#[test]
fn locked_room_is_deleted_only_with_its_project() {
    let mut shard = Shard::with_room();
    shard.run(Operation::from(LockRoom { room: ROOM, is_locked: true }));
    assert_eq!(shard.run(delete_room()), Outcome::Refused(Refusal::RoomLocked));
    shard.deletes(DeleteRoom { ignores_lock: true, ..DeleteRoom::erasing(ROOM) });
}

#[test]
fn salvage_forgets_the_entries_of_lost_rooms_and_of_lost_content() {
    let mut shard = Shard::with_room();
    shard.run(put(ROOM, "a", 1));
    let revision = shard.trash_file("a", u64::MAX);
    shard.trash_room(ROOM);
    shard.run(create_room("room"));
    shard.trash_room(SECOND_ROOM);
    let purges = salvage::purges_of_lost_trash(&shard.tables, SHARD, ROOM, &[ContentId(0)..=ContentId(u64::MAX)]);
    assert_eq!(purges, Ok(vec![erase(ROOM, revision)]));

    let [lost, _] = backup::own_ranges(SHARD, ROOM);
    shard
        .tables
        .write(shard.tables.dump().into_keys().filter(|key| lost.contains(key)).map(|key| (key, None)).collect());
    shard.tables.write(salvage::forget_rooms(&shard.tables, SHARD, &BTreeSet::from([ROOM])).unwrap());
    shard.warm = Default::default();
    let [left] = &shard.trashed()[..] else { panic!("one entry is left") };
    shard.run(erase(left.room, left.revision));
    assert!(shard.tables.dump().keys().all(|key| key[2] != 0x0d));
}

fn random_operation(shard: &Shard, (kind, choice): (u8, usize)) -> Operation {
    let room = read::directory_entries(&shard.tables, SHARD, None, 1).unwrap().pop();
    let room =
        room.and_then(|(slot, project, name)| read::find_room(&shard.tables, SHARD, slot, &project, &name).unwrap());
    let (room, name, trashed) = (room.unwrap_or(ROOM), ["a", "b", "a/b"][choice % 3], shard.trashed());
    let (entry, trash) = (trashed.get(choice % trashed.len().max(1)), shard.terms(6_000).filter(|_| choice % 7 != 0));
    match (kind, entry) {
        (0, _) => create_room("room"),
        (1, _) => DeleteRoom { trash, ..DeleteRoom::erasing(room) }.into(),
        (2 | 3, _) => put(room, name, choice * 10),
        (4 | 5, _) => DeleteFile { write: write(room, name), trash }.into(),
        (6, _) => crate::operation::CreateDocument { room, path: path(name) }.into(),
        (7, _) => DeleteDocument { room, path: path(name), trash, if_revision: None }.into(),
        (8 | 9, Some(entry)) => restore(entry.room, entry.revision),
        (11, _) => {
            let Operation::SendItems(items) = send_with_same_options(&["a"], || ttl(PERIOD / 4)) else {
                unreachable!()
            };
            crate::operation::SendItems { room, ..items }.into()
        }
        (10, Some(entry)) => erase(entry.room, entry.revision),
        _ => advance(choice as u32),
    }
}

proptest! {
    #[test]
    fn totals_match_the_entries_and_nothing_outlasts_the_period(
        entries in prop::collection::vec((prop::collection::vec((0..14_u8, 0..256_usize), 1..4), 0..PERIOD / 8), 1..80),
    ) {
        let (mut shard, mut cold) = (Shard::with_room(), Shard::with_room());
        for (operations, pause_ms) in entries {
            let commands: Vec<Command> = operations.into_iter().map(|one| random_operation(&shard, one).into()).collect();
            cold.warm = Default::default();
            for replica in [&mut shard, &mut cold] {
                replica.entry(commands.clone());
                replica.wait(pause_ms);
            }
            let counted = shard.trashed().iter().map(|trashed| trashed.entry.counted_bytes()).sum();
            prop_assert_eq!(read::trash_bytes(&shard.tables, SHARD, &shard.project_of_rooms()), Ok(counted));
        }
        prop_assert_eq!(shard.tables.dump(), cold.tables.dump());
        shard.wait(PERIOD);
        shard.advance();
        for room in backup::rooms(&shard.tables, SHARD).unwrap() {
            let header = FilesView::open(&shard.tables, SHARD, room).unwrap().expect("an active room").header().unwrap();
            prop_assert_eq!((header.retired_bytes, header.trashed_bytes), (0, 0));
            shard.deletes(DeleteRoom::erasing(room));
        }
        shard.advance();
        prop_assert_eq!(read::backlog(&shard.tables, SHARD), Ok(Default::default()));
        prop_assert!(shard.tables.dump().keys().all(|key| matches!(key[2], 4 | 9)), "{:?}", shard.tables.dump());
    }
}
