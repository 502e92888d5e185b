//! Compares a backup that skips content with one that reads everything, after each step of the real state machine.

mod kinds;
mod stories;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::num::NonZeroU32;
use std::str::FromStr;

use conclave_room::backup::files::needed_objects;
use conclave_room::backup::shard_range;
use conclave_room::operation::{
    Advance, ChangeTrash, CreateRoom, CreateUpload, DeleteFile, DeleteRoom, DeleteUpload, FinishUpload,
    KeepFileVersion, MoveFile, PutEntry, PutFile, UpdateFileLimits, UploadPart,
};
use conclave_room::read::{self, FilesView};
use conclave_room::{
    Command, EntryWrite, File, FileCondition, FileContent, FilePart, FileWrite, Home, Operation, Origin, Outcome,
    PartBody, Stamp, TableReads, TrashChange, TrashTerms,
};
use conclave_storage::MemoryEngine;
use conclave_types::{ContentId, FeatureLevel, FilePath, Revision, Slot, Timestamp};
use xxhash_rust::xxh3::Xxh3;

use super::*;
use crate::manifest::Part;
use crate::tables::Tables;

const SHARD: ShardId = ShardId(0);
const ROOMS: [&str; 2] = ["attic", "lab"];
const FILE_PART_BYTES: u64 = 256 << 10;
const YEAR_MS: u64 = 366 * 86_400_000;
const KINDS_OF_STEP: u64 = 18;

struct Shard {
    engine: MemoryEngine,
    now_ms: u64,
    dice: u64,
    /// Every content is a slice of this.
    noise: Bytes,
    /// The index of the newest backup that skipped.
    index: Vec<Entry>,
    /// The bytes that all backups have read: those that skipped, and the full ones.
    read_bytes: [usize; 2],
    /// The kinds of command and timer right after which the backups were compared.
    played: BTreeSet<&'static str>,
    fired: BTreeSet<u8>,
}

impl Shard {
    fn new(seed: u64) -> Shard {
        let noise = (0..FILE_PART_BYTES / 4).flat_map(|number| xxh3_64(&number.to_le_bytes()).to_le_bytes()).collect();
        let (engine, index, read_bytes, played, fired) = Default::default();
        Shard { engine, now_ms: 1_000, dice: seed << 32, noise, index, read_bytes, played, fired }
    }

    fn roll(&mut self, sides: u64) -> u64 {
        self.dice += 1;
        xxh3_64(&self.dice.to_le_bytes()) % sides
    }

    fn data(&mut self, bytes: u64) -> Bytes {
        let start = self.roll(FILE_PART_BYTES);
        self.noise.slice(start as usize..(start + bytes) as usize)
    }

    fn apply(&mut self, operation: impl Into<Operation>) -> Outcome {
        self.apply_from(Origin::Host, operation.into())
    }

    fn apply_from(&mut self, origin: Origin, operation: Operation) -> Outcome {
        let tables = Tables(&self.engine);
        let stamp = Stamp { level: FeatureLevel::LATEST, ..Stamp::from(Timestamp(self.now_ms)) };
        let commands = vec![Command { origin, operation }];
        let (mut applied, writes) = conclave_room::apply(SHARD, stamp, commands, &tables).unwrap();
        tables.write(writes).unwrap();
        applied.outcomes.remove(0)
    }

    /// Applies a command that must succeed, and compares the backups.
    #[track_caller]
    fn play(&mut self, operation: impl Into<Operation>) -> Outcome {
        self.play_from(Origin::Host, operation)
    }

    #[track_caller]
    fn play_from(&mut self, origin: Origin, operation: impl Into<Operation>) -> Outcome {
        let operation = operation.into();
        self.played.insert(kinds::command_name(&operation));
        let outcome = self.apply_from(origin, operation);
        assert!(!matches!(outcome, Outcome::Refused(_) | Outcome::CommitRefused { .. }), "{outcome:?}");
        self.check();
        outcome
    }

    /// Fires the timers in such small steps that backups see their work half done.
    #[track_caller]
    fn fire_timers_after(&mut self, pause_ms: u64) {
        let end_ms = self.now_ms + pause_ms;
        while let Some((deadline_ms, kind)) = kinds::next_timer(&self.engine).filter(|(at_ms, _)| *at_ms <= end_ms) {
            self.now_ms = self.now_ms.max(deadline_ms);
            self.fired.insert(kind);
            self.play(Advance { limit: 2 });
        }
        self.now_ms = end_ms;
    }

    /// Creates the room if it is absent.
    fn room(&mut self, name: &str) -> RoomUid {
        let create = create_room(name);
        self.apply(create.clone());
        read::find_room(&Tables(&self.engine), SHARD, create.slot, &create.project, &create.room).unwrap().unwrap()
    }

    fn file(&self, FileWrite { room, path, .. }: &FileWrite) -> Option<File> {
        FilesView::open(&Tables(&self.engine), SHARD, *room).unwrap().unwrap().file(path).unwrap()
    }

    fn put(&mut self, write: FileWrite, bytes: u64) -> Outcome {
        let put = self.put_command(write, bytes);
        self.apply(put)
    }

    fn put_command(&mut self, write: FileWrite, bytes: u64) -> PutFile {
        let data = self.data(bytes);
        let (crc32c, attributes, sha256) = (crc32c::crc32c(&data), Box::default(), String::new());
        PutFile { write, attributes, data, crc32c, sha256, max_shard_bytes: u64::MAX }
    }

    fn fill(&mut self, room: RoomUid, files: u64) {
        (0..files).for_each(|number| drop(self.put(write(room, number), FILE_PART_BYTES)));
    }

    /// Begins an upload, and gives it one part.
    fn upload(&mut self, write: FileWrite, bytes: u64) -> FileContent {
        let room = write.room;
        let Outcome::UploadCreated { upload, .. } = self.play(create_upload(write, Home::Embedded)) else {
            panic!("no upload")
        };
        let part = FilePart::embedded(self.data(bytes));
        let content = FileContent { size_bytes: bytes, crc32c: part.crc32c, ..upload.received };
        self.play(UploadPart { room, path: upload.path, id: content.id, offset: 0, part, max_shard_bytes: u64::MAX });
        content
    }

    /// Applies one command of this kind. Returns `None` if the room has nothing to which it could apply.
    fn step(&mut self, kind: u64) -> Option<Outcome> {
        let name = ROOMS[self.roll(2) as usize];
        let room = self.room(name);
        let (target, other) = (write(room, self.roll(24)), write(room, self.roll(24)));
        let file = self.file(&target);
        let uploads =
            FilesView::open(&Tables(&self.engine), SHARD, room).unwrap().unwrap().uploads(ContentId(0), 9).unwrap();
        let upload = uploads.get(self.roll(uploads.len().max(1) as u64) as usize).cloned();
        let trashed = read::oldest_trash(&Tables(&self.engine), SHARD, &"default".parse().unwrap(), None)
            .unwrap()
            .find_map(|found| found.map(|found| (found.room == room).then_some(found.revision)).unwrap());
        Some(match kind {
            0 => self.put(target, FILE_PART_BYTES),
            1 => {
                let bytes = self.roll(3) * 9_000;
                self.put(target, bytes)
            }
            2 => self.apply(create_upload(target, Home::Embedded)),
            3 => self.apply(create_upload(target, Home::Objects("store".into()))),
            4 | 5 => {
                let conclave_room::Upload { path, received, .. } = upload?;
                let offset = received.size_bytes + (kind - 4) * self.roll(2) * FILE_PART_BYTES;
                let object = PartBody::Object { name: offset.to_string(), size_bytes: received.part_bytes };
                let part = match received.home {
                    Home::Embedded => FilePart::embedded(self.data(FILE_PART_BYTES)),
                    Home::Objects(_) => FilePart { crc32c: 1, body: object },
                };
                self.apply(UploadPart { room, path, id: received.id, offset, part, max_shard_bytes: u64::MAX })
            }
            6 => {
                let conclave_room::Upload { path, received, .. } = upload?;
                let (write, id, size_bytes) = (FileWrite { path, ..target }, received.id, received.size_bytes);
                self.apply(FinishUpload { write, id, size_bytes, crc32c: None, sha256: String::new() })
            }
            7 => upload.map(|upload| self.apply(DeleteUpload { room, path: upload.path, id: upload.received.id }))?,
            8 => self.apply(MoveFile { write: target, to: other.path, overwrite: true }),
            9 => {
                self.apply(DeleteFile { write: target, trash: None });
                self.apply(KeepFileVersion { room, id: file?.content.id })
            }
            10 => {
                let ((max_files, max_embedded_bytes, max_object_bytes), grace) = (Default::default(), self.roll(9_000));
                let download_grace_ms = Some(grace);
                self.apply(UpdateFileLimits {
                    room,
                    max_files,
                    max_embedded_bytes,
                    max_object_bytes,
                    download_grace_ms,
                })
            }
            11 => {
                let (key, writer) = ("key".parse().unwrap(), target.writer);
                let write = EntryWrite { room, key, writer, condition: None, return_previous: false };
                let (value, headers) = (self.data(SHARED_PART_BYTES), Default::default());
                self.apply(PutEntry { write, value, headers, ttl_ms: Some(60_000), keeps_expiry: false })
            }
            // A small limit leaves the timers' work half done.
            12 => {
                self.now_ms += self.roll(1_000_000);
                let limit = 1 << self.roll(6);
                self.apply(Advance { limit })
            }
            // The period may be 0, and the bound may evict older entries.
            13 | 14 => {
                let trash = trash(self.roll(9) * 1_000_000, (2 + self.roll(9)) * FILE_PART_BYTES);
                self.apply(DeleteFile { write: target, trash })
            }
            15 => self.apply(restore(room, trashed?, Some(write(room, 24 + self.dice % 99).path))),
            16 => self.apply(ChangeTrash { room, revision: trashed?, change: TrashChange::Purge }),
            _ if self.roll(3) > 0 => return None,
            _ => {
                let outcome = self.apply(DeleteRoom::erasing(room));
                self.check();
                let room = self.room(name);
                self.fill(room, 16);
                outcome
            }
        })
    }

    /// Returns the index, whose parts are named after their records, and the number of bytes that were read.
    fn back_up(&self, spans: &HashMap<Bytes, Span>) -> (Vec<Entry>, usize) {
        let (tables, keys) = (Tables(&self.engine), shard_range(SHARD));
        let mut cutter = Cutter::new(SHARD, spans);
        let (mut after, mut read_bytes) = (Some(Bytes::new()), 0);
        while let Some(key) = after {
            let from = [&key[..], &[0]].concat().max(keys.start.clone());
            let (mut page, full_at) = (Vec::new(), read_bytes + FILE_PART_BYTES as usize);
            let mut pairs = tables.scan(&from, &keys.end);
            while read_bytes < full_at
                && let Some((key, value)) = pairs.next().transpose().unwrap()
            {
                read_bytes += key.len() + value.len();
                page.push(BackupRecord { key, value });
            }
            after = cutter.push_page(page).unwrap();
        }
        (cutter.pieces.into_iter().map(entry).collect(), read_bytes)
    }

    /// Takes both kinds of backup, and returns the bytes that each has read.
    #[track_caller]
    fn check(&mut self) -> [usize; 2] {
        let mut spans = Spans::default();
        self.index.iter().for_each(|entry| spans.add(Some(entry)).unwrap());
        let [(skipping, few), (full, all)] = [spans.by_first, HashMap::new()].map(|spans| self.back_up(&spans));
        for (left, right) in skipping.iter().zip(&full) {
            let [left, right] = [left, right].map(|entry| serde_json::to_string(entry).unwrap());
            assert_eq!(left, right, "after the roll {:x}", self.dice);
        }
        assert_eq!(skipping.len(), full.len());
        self.index = skipping;
        self.read_bytes = [self.read_bytes[0] + few, self.read_bytes[1] + all];
        [few, all]
    }
}

fn name<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

fn write(room: RoomUid, number: u64) -> FileWrite {
    FileWrite { room, path: name(&format!("file-{number}")), writer: name("ada"), condition: FileCondition::Always }
}

fn create_room(room: &str) -> CreateRoom {
    let (metadata, annotations) = Default::default();
    CreateRoom { slot: Slot(1), project: name("default"), room: name(room), metadata, annotations }
}

fn trash(period_ms: u64, max_bytes: u64) -> Option<Box<TrashTerms>> {
    Some(Box::new(TrashTerms { deleter: name("ada"), wall_time: Timestamp(1), period_ms, max_bytes, size_bytes: 0 }))
}

fn restore(room: RoomUid, revision: Revision, new_path: Option<FilePath>) -> ChangeTrash {
    ChangeTrash { room, revision, change: TrashChange::Restore { participant: name("ada"), new_path } }
}

fn create_upload(write: FileWrite, home: Home) -> CreateUpload {
    let (attributes, part_bytes) = (Box::default(), NonZeroU32::new(FILE_PART_BYTES as u32).unwrap());
    let (total_bytes, ttl_ms, max_shard_bytes) = (None, 3_600_000, u64::MAX);
    CreateUpload { write, attributes, home, part_bytes, total_bytes, ttl_ms, max_shard_bytes }
}

fn entry(piece: Piece) -> Entry {
    match piece {
        Piece::Known(entry) => entry,
        Piece::Object { key, .. } => Entry::MissingObject { key },
        Piece::Records { shard, records, settled, .. } => {
            let mut hash = Xxh3::new();
            for BackupRecord { key, value } in &records {
                // A record of content begins with its checksum.
                let is_content = content_of(shard, key).is_some();
                hash.update(key);
                hash.update(if is_content { &value[..value.len().min(64)] } else { value });
            }
            let [first, last] = [0, records.len() - 1].map(|index| hex::encode(&records[index].key));
            let part = Part { id: hash.digest().to_string(), stored_bytes: None, spare: None };
            Entry::Records { shard: shard.0, first, last, part, settled }
        }
    }
}

#[test]
fn backup_that_skips_equals_a_full_one_after_every_kind_of_command_and_timer() {
    let mut shard = Shard::new(0);
    shard.play(create_room("lab"));
    let room = shard.room("lab");
    for number in 0..24 {
        let put = shard.put_command(write(room, number), FILE_PART_BYTES);
        shard.play(put);
    }
    for (number, story) in stories::STORIES.iter().enumerate() {
        shard.read_bytes = [0, 0];
        story(&mut shard, room);
        let [few, all] = shard.read_bytes;
        assert!(few < all / 10 * 9, "story {number} skipped too little to prove anything: it read {few} of {all}");
    }
    let commands = Vec::from_iter(kinds::COMMANDS.iter().filter(|name| !shard.played.contains(*name)));
    let timers = Vec::from_iter(kinds::timers().difference(&shard.fired).copied());
    assert!(commands.is_empty(), "no story plays the commands {commands:?}");
    assert!(timers.is_empty(), "no story fires the timers with the codes {timers:?} of `keys/due.rs`");
}

#[test]
fn backup_that_skips_equals_a_full_one_after_random_changes_of_files() {
    let mut applied = BTreeSet::new();
    let mut read_bytes = [0, 0];
    for seed in 0..4 {
        let mut shard = Shard::new(seed);
        for name in ROOMS {
            let room = shard.room(name);
            shard.fill(room, 24);
        }
        for _ in 0..100 {
            // Backups also lie several steps apart.
            for _ in 0..=shard.roll(seed + 1) {
                let kind = shard.roll(KINDS_OF_STEP);
                let outcome = shard.step(kind).filter(|outcome| !matches!(outcome, Outcome::Refused(_)));
                applied.extend(outcome.map(|_| kind));
            }
            shard.check();
        }
        read_bytes = [0, 1].map(|kind| read_bytes[kind] + shard.read_bytes[kind]);
    }
    assert_eq!(applied, (0..KINDS_OF_STEP).collect());
    assert!(read_bytes[0] < read_bytes[1] / 10 * 9, "too little was skipped to prove anything: {read_bytes:?}");
}

#[test]
fn unchanged_files_cost_two_pages_whatever_their_size() {
    let mut shard = Shard::new(0);
    let room = shard.room("lab");
    shard.fill(room, 100);
    let [first, all] = shard.check();
    assert!(first == all && all > 100 * FILE_PART_BYTES as usize);
    assert!(shard.check()[0] <= 2 * FILE_PART_BYTES as usize);
}

#[test]
fn content_of_an_upload_that_began_before_the_saved_files_is_read() {
    let mut shard = Shard::new(0);
    let room = shard.room("lab");
    let mut parts = Vec::new();
    for number in 0..20 {
        let Outcome::UploadCreated { upload, .. } = shard.apply(create_upload(write(room, 99), Home::Embedded)) else {
            panic!("no upload")
        };
        let (path, id, part) = (upload.path, upload.received.id, FilePart::embedded(shard.data(9)));
        parts.push(UploadPart { room, path, id, offset: 0, part, max_shard_bytes: u64::MAX });
        shard.put(write(room, number), FILE_PART_BYTES);
    }
    for part in parts {
        shard.check();
        assert!(matches!(shard.apply(part), Outcome::PartStored { .. }));
    }
}

#[test]
fn content_in_the_trash_is_skipped_too() {
    let mut shard = Shard::new(0);
    let room = shard.room("lab");
    shard.fill(room, 100);
    shard.check();
    for number in 40..60 {
        shard.apply(DeleteFile { write: write(room, number), trash: trash(YEAR_MS, u64::MAX) });
    }
    assert!(shard.check()[0] <= 2 * FILE_PART_BYTES as usize);
    shard.apply(DeleteRoom { trash: trash(YEAR_MS, u64::MAX), ..DeleteRoom::erasing(room) });
    assert!(shard.check()[0] <= 2 * FILE_PART_BYTES as usize);
}

#[test]
fn objects_in_the_trash_are_saved_and_needed_until_they_are_purged() {
    let mut shard = Shard::new(0);
    let room = shard.room("lab");
    let create = create_upload(write(room, 0), Home::Objects("store".into()));
    let Outcome::UploadCreated { upload, .. } = shard.play(create) else { panic!("no upload") };
    let (id, part) =
        (upload.received.id, FilePart { crc32c: 1, body: PartBody::Object { name: "0".into(), size_bytes: 9 } });
    shard.play(UploadPart { room, path: upload.path, id, offset: 0, part, max_shard_bytes: u64::MAX });
    shard.play(FinishUpload { write: write(room, 0), id, size_bytes: 9, crc32c: None, sha256: String::new() });
    let saved_and_needed = |shard: &Shard| {
        let saved = shard.index.iter().filter(|entry| matches!(entry, Entry::MissingObject { .. })).count();
        [saved, needed_objects(&Tables(&shard.engine), SHARD, room).unwrap().len()]
    };
    shard.play(DeleteFile { write: write(room, 0), trash: trash(YEAR_MS, u64::MAX) });
    assert_eq!(saved_and_needed(&shard), [1, 1]);
    let delete = DeleteRoom { trash: trash(YEAR_MS, u64::MAX), ..DeleteRoom::erasing(room) };
    let Outcome::RoomDeleted { revision } = shard.play(delete) else { panic!("not deleted") };
    assert_eq!(saved_and_needed(&shard), [1, 1]);
    assert!(shard.index.iter().any(|entry| matches!(entry, Entry::TrashedRoom { .. })));
    shard.play(ChangeTrash { room, revision, change: TrashChange::Purge });
    assert_eq!(saved_and_needed(&shard), [0, 0]);
}
