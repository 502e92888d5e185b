//! Compares a backup that skips content with one that reads everything, after each step of the real state machine.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use conclave_room::backup::shard_range;
use conclave_room::operation::{
    Advance, CreateRoom, CreateUpload, DeleteFile, DeleteRoom, DeleteUpload, FinishUpload, KeepFileVersion, MoveFile,
    PutEntry, PutFile, UpdateFileLimits, UploadPart,
};
use conclave_room::read::{self, FilesView};
use conclave_room::{
    Command, EntryWrite, FileCondition, FilePart, FileWrite, Home, Operation, Origin, Outcome, PartBody, Stamp,
    TableReads,
};
use conclave_storage::MemoryEngine;
use conclave_types::{ContentId, FeatureLevel, Slot, Timestamp};
use xxhash_rust::xxh3::Xxh3;

use super::*;
use crate::manifest::Part;
use crate::tables::Tables;

const SHARD: ShardId = ShardId(0);
const ROOMS: [&str; 2] = ["attic", "lab"];
const FILE_PART_BYTES: u64 = 256 << 10;
const KINDS_OF_STEP: u64 = 14;

struct Shard {
    engine: MemoryEngine,
    now_ms: u64,
    dice: u64,
    /// Every content is a slice of this.
    noise: Bytes,
    /// The index of the newest backup that skipped.
    index: Vec<Entry>,
}

impl Shard {
    fn new(seed: u64) -> Shard {
        let noise = (0..FILE_PART_BYTES / 4).flat_map(|number| xxh3_64(&number.to_le_bytes()).to_le_bytes()).collect();
        Shard { engine: MemoryEngine::default(), now_ms: 1_000, dice: seed << 32, noise, index: Vec::new() }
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
        let tables = Tables(&self.engine);
        let stamp = Stamp { level: FeatureLevel::LATEST, ..Stamp::from(Timestamp(self.now_ms)) };
        let commands = vec![Command { origin: Origin::Host, operation: operation.into() }];
        let (mut applied, writes) = conclave_room::apply(SHARD, stamp, commands, &tables).unwrap();
        tables.write(writes).unwrap();
        applied.outcomes.remove(0)
    }

    /// Creates the room if it is absent.
    fn room(&mut self, name: &str) -> RoomUid {
        let (project, room) = ("default".parse().unwrap(), name.parse().unwrap());
        let (metadata, annotations) = Default::default();
        let create = CreateRoom { slot: Slot(1), project, room, metadata, annotations };
        self.apply(create.clone());
        read::find_room(&Tables(&self.engine), SHARD, create.slot, &create.project, &create.room).unwrap().unwrap()
    }

    fn put(&mut self, write: FileWrite, bytes: u64) -> Outcome {
        let data = self.data(bytes);
        let (crc32c, attributes, sha256) = (crc32c::crc32c(&data), Box::default(), String::new());
        self.apply(PutFile { write, attributes, data, crc32c, sha256, max_shard_bytes: u64::MAX })
    }

    fn fill(&mut self, room: RoomUid, files: u64) {
        (0..files).for_each(|number| drop(self.put(write(room, number), FILE_PART_BYTES)));
    }

    fn begin_upload(&mut self, write: FileWrite, home: Home) -> Outcome {
        let (attributes, part_bytes) = (Box::default(), NonZeroU32::new(FILE_PART_BYTES as u32).unwrap());
        let (total_bytes, ttl_ms, max_shard_bytes) = (None, 3_600_000, u64::MAX);
        self.apply(CreateUpload { write, attributes, home, part_bytes, total_bytes, ttl_ms, max_shard_bytes })
    }

    /// Applies one command of this kind. Returns `None` if the room has nothing to which it could apply.
    fn step(&mut self, kind: u64) -> Option<Outcome> {
        let name = ROOMS[self.roll(2) as usize];
        let room = self.room(name);
        let (target, other) = (write(room, self.roll(24)), write(room, self.roll(24)));
        let (file, uploads) = {
            let tables = Tables(&self.engine);
            let view = FilesView::open(&tables, SHARD, room).unwrap().unwrap();
            (view.file(&target.path).unwrap(), view.uploads(ContentId(0), 9).unwrap())
        };
        let upload = uploads.get(self.roll(uploads.len().max(1) as u64) as usize).cloned();
        Some(match kind {
            0 => self.put(target, FILE_PART_BYTES),
            1 => {
                let bytes = self.roll(3) * 9_000;
                self.put(target, bytes)
            }
            2 => self.begin_upload(target, Home::Embedded),
            3 => self.begin_upload(target, Home::Objects("store".into())),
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
                self.apply(DeleteFile { write: target });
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
            _ if self.roll(3) > 0 => return None,
            _ => {
                let outcome = self.apply(DeleteRoom { room, expected_etag: None, tokens_end: None });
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
        [few, all]
    }
}

fn write(room: RoomUid, number: u64) -> FileWrite {
    let (path, writer) = (format!("file-{number}").parse().unwrap(), "ada".parse().unwrap());
    FileWrite { room, path, writer, condition: FileCondition::Always }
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
fn backup_that_skips_equals_a_full_one_after_every_kind_of_step() {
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
            let [few, all] = shard.check();
            read_bytes = [read_bytes[0] + few, read_bytes[1] + all];
        }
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
        let Outcome::UploadCreated { upload, .. } = shard.begin_upload(write(room, 99), Home::Embedded) else {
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
