//! Defines the key layout of one shard's state.
//!
//! ```text
//! shard:u16 0x00 …                                           reserved for the Raft layer
//! shard:u16 0x01 slot:u16 esc(project) esc(room)             room directory → room number
//! shard:u16 0x02 slot:u16 room:u64 tag:u8 …                  data of one room → by tag
//! shard:u16 0x03 deadline:u64 slot:u16 room:u64 kind:u8 id…  due index → empty
//! shard:u16 0x04                                             shard header
//! shard:u16 0x05 esc(project) esc(participant) esc(id)       request id → outcome stored for retries
//! shard:u16 0x06 slot:u16 room:u64 document:u32 kind:u8 …    replica-local document data → by kind
//! shard:u16 0x07 slot:u16 esc(project) esc(room) esc(path) number:u64
//!                                                            former document of this path → its Yjs clients
//! shard:u16 0x08 slot:u16 esc(project) esc(room) number:u64  former document → time of removal, and path
//! shard:u16 0x08 slot:u16 esc(project) esc(room)             summary of the former documents
//! shard:u16 0x09                                             floor for the numbers of new rooms in the shard
//! shard:u16 0x09 slot:u16                                    floor for the numbers of new rooms in the slot
//! shard:u16 0x10                                             outbox header
//! shard:u16 0x10 0x01 number:u64                             event in the outbox
//! shard:u16 0x10 0x02 slot:u16 room:u64                      room with such events → its names, and their count
//! shard:u16 0x0c esc(project) esc(room)                      earlier lives of a room's name
//! shard:u16 0x0d 0x00 esc(project)                           size of a project's trash
//! shard:u16 0x0d 0x01 esc(project) time:u64 slot:u16 room:u64 revision:u64
//!                                                            entry of the trash, by its age → empty
//! shard:u16 0x0d 0x02 esc(project) esc(room) revision:u64 room:u64
//!                                                            room in the trash, by its name → empty
//! shard:u16 0x0a                                             size of the embedded content of all files
//! ```
//!
//! The next table lists the values of the `tag` byte (room data) and of the `kind` byte (replica-local document data).
//! Each value is shown with the key fields that follow that byte:
//!
//! ```text
//! 00  room header                              30  queue header        queue:u32
//! 01  room labels                              31  item                queue:u32 item:u64
//! 10  session             id                   32  ready item          queue:u32 priority:u8 item:u64
//! 14  stored outcomes     id sequence:u64      33  delayed until       queue:u32 item:u64
//! 20  document header     document:u32         34  in-flight item      queue:u32 item:u64
//! 21  document version    document:u32 revision:u64
//! 23  document clock      document:u32 client:u64
//! 25  document directory  esc(path)            35  delayed item        queue:u32 due:u64 item:u64
//! 26  document change     revision:u64         36  message id          queue:u32 esc(message id)
//! 27  document changes                         37  message id expiry   queue:u32 time:u64 esc(message id)
//! 28  dropped document    document:u32         38  item expiry         queue:u32 time:u64 item:u64
//!                                              39  waiting in group    queue:u32 esc(group) item:u64
//! 40  message log                              3a  group of items      queue:u32 esc(group)
//! 41  message             revision:u64         3b  acked items         queue:u32 block:u64
//!                                              3c  queue directory     esc(queue)
//!                                              3d  consumer            queue:u32 esc(consumer)
//!                                              3e  pack of items       queue:u32 item:u64 (its first)
//!                                              3f  bodies of a pack    queue:u32 item:u64
//! 50  state header, until it moves into the room header
//! 51  state entry         key                  53  change of an entry  revision:u64
//! 52  entry expiry        time:u64 key         54  large changed entry revision:u64
//!
//! 03  summary of commits                       04  commit              revision:u64 (its last)
//! 05  skipped revisions
//!
//! 70  number of secrets                        80  counts of room keys
//! 71  secret description  name                 81  room key            number:u32
//! 72  secret value        name                 82  scopes of room key  number:u32
//!
//! 90  header of files                          93  retired content     content:u64
//! 91  file                path                 94  change of a file    revision:u64
//! 92  upload              content:u64          95  part of a file      content:u64 index:u64
//!
//! a0  sizes of jobs and streams
//! a1  job                 job                  a3  stream              path
//! a2  result of a job     job step             a4  piece of a stream   content:u64 end offset:u64
//! a6  ended step          job step             a5  deleted stream      path
//! a7  open wait           job step
//! a8  signals of a job    job name             (job is esc(queue) item:u64)
//!
//! 88  entry of the trash  revision:u64         29  trashed document    document:u32
//! b1  size of the held prefixes                b2  held prefix         prefix
//!
//! kind 0  local header    kind 1  base chunk  index:u32    kind 2  update  revision:u64
//! kind 3  version archive chunk  upto:u64 index:u32
//! ```
//!
//! The keys with prefix 0x06 hold the same document content on every replica, but not the same bytes, because each
//! replica compacts documents on its own schedule. Applying a log entry must be deterministic, so it only appends
//! updates under that prefix, and never reads or deletes there. [`crate::local`] does the reading, compacting and
//! deleting.
//!
//! Fixed-size fields are big-endian, so byte order equals numeric order. The shard (its number plus one) comes first,
//! so that each shard is one key range. The room's hash slot comes next, so a shard split moves contiguous
//! ranges. Text comes last and is escaped: `00` becomes `00 FF`, and `00 00` ends the text. The key of one name is
//! therefore never a prefix of another name's key.
//!
//! All timers of a shard are in one index sorted by deadline (the due index), so the leader only watches its first key.
//! Item keys contain a queue's number instead of its name, which keeps the keys short and of fixed size.

mod commits;
mod documents;
mod due;
mod entries;
mod files;
mod floors;
mod inline;
mod lives;
mod local;
mod messages;
mod outbox;
mod output;
mod queues;
mod room_keys;
mod secrets;
mod trash;

#[cfg(test)]
mod tests;

use std::ops::Range;

use conclave_types::{ParticipantName, ProjectId, RoomName, RoomUid, SessionId, ShardId, Slot};

use crate::TableError;
use crate::codec::damaged;

pub(crate) use due::{Due, QueueTimer};
pub(crate) use inline::Key;
use inline::extensible;
pub(crate) use queues::QueueNumber;

const CLASS_DIRECTORY: u8 = 0x01;
const CLASS_ROOM: u8 = 0x02;
const CLASS_DUE: u8 = 0x03;
const CLASS_SHARD: u8 = 0x04;
const CLASS_REQUEST: u8 = 0x05;
const CLASS_LOCAL: u8 = 0x06;
const CLASS_FORMER: u8 = 0x07;
const CLASS_DEPARTURE: u8 = 0x08;
const CLASS_FLOOR: u8 = 0x09;
const CLASS_OUTBOX: u8 = 0x10;
const CLASS_FILE_BYTES: u8 = 0x0a;
const CLASS_LIVES: u8 = 0x0c;
const CLASS_TRASH: u8 = 0x0d;

/// The byte in a room's storage key that gives the type of the record. The values are stored on disk, so the value of a
/// removed record type stays listed and is never reused. These values are reserved for future features: 02 for a change
/// index, 22 and 24 for documents, 42 for messages, and 60 for participants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Tag {
    Header = 0x00,
    Labels = 0x01,
    CommitSummary = 0x03,
    Commit = 0x04,
    SkippedRevisions = 0x05,
    Session = 0x10,
    StoredOutcomes = 0x14,
    DocumentMetadata = 0x20,
    DocumentVersion = 0x21,
    YjsClientClock = 0x23,
    DocumentDirectory = 0x25,
    DocumentChange = 0x26,
    PathChangeSummary = 0x27,
    DeletedDocumentMarker = 0x28,
    TrashedDocument = 0x29,
    QueueHeader = 0x30,
    Item = 0x31,
    Ready = 0x32,
    DelayedUntil = 0x33,
    InFlightRecord = 0x34,
    Delayed = 0x35,
    MessageIdRecord = 0x36,
    ForgetMessage = 0x37,
    Expiry = 0x38,
    Grouped = 0x39,
    ItemGroup = 0x3a,
    Acked = 0x3b,
    QueueDirectory = 0x3c,
    Consumer = 0x3d,
    Pack = 0x3e,
    Bodies = 0x3f,
    MessageLogSummary = 0x40,
    Message = 0x41,
    StateHeader = 0x50,
    Entry = 0x51,
    EntryExpiry = 0x52,
    EntryChange = 0x53,
    ChangedEntry = 0x54,
    SecretCount = 0x70,
    SecretDescription = 0x71,
    SecretValue = 0x72,
    RoomKeyCounts = 0x80,
    RoomKey = 0x81,
    RoomKeyScopes = 0x82,
    FilesHeader = 0x90,
    File = 0x91,
    Upload = 0x92,
    RetiredContent = 0x93,
    FileChange = 0x94,
    FilePart = 0x95,
    OutputSizes = 0xa0,
    Job = 0xa1,
    JobResult = 0xa2,
    Stream = 0xa3,
    StreamPiece = 0xa4,
    DeletedStream = 0xa5,
    JobStep = 0xa6,
    JobWait = 0xa7,
    JobSignals = 0xa8,
    HeldBytes = 0xb1,
    HeldPrefix = 0xb2,
    /// Precedes the parts of files, so that a backup knows their owners before it reaches them.
    Trash = 0x88,
}

/// Builds the storage keys of one shard.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Keys {
    shard: ShardId,
}

impl Keys {
    pub fn new(shard: ShardId) -> Self {
        Keys { shard }
    }

    pub fn shard_id(&self) -> ShardId {
        self.shard
    }

    fn class(&self, class: u8, capacity: usize) -> Vec<u8> {
        extensible(&self.inline_class(class), capacity)
    }

    pub fn shard(&self) -> Vec<u8> {
        self.inline_shard().to_vec()
    }

    pub fn directory(&self, slot: Slot, project: &ProjectId, room: &RoomName) -> Vec<u8> {
        let mut key = self.project_rooms_prefix(slot, project);
        escape(room.as_bytes(), &mut key);
        key
    }

    /// Returns the key prefix of the records that list a project's rooms in one hash slot.
    pub fn project_rooms_prefix(&self, slot: Slot, project: &ProjectId) -> Vec<u8> {
        let mut key = self.prefix_of_rooms_in_slot(slot);
        escape(project.as_bytes(), &mut key);
        key
    }

    pub fn prefix_of_rooms_in_slot(&self, slot: Slot) -> Vec<u8> {
        let mut key = self.class(CLASS_DIRECTORY, 2 + 2 * 66);
        key.extend_from_slice(&slot.0.to_be_bytes());
        key
    }

    pub fn is_in_directory(&self, key: &[u8]) -> bool {
        self.strip(key, CLASS_DIRECTORY).is_some()
    }

    pub fn room_directory_end_key(&self) -> Vec<u8> {
        self.class(CLASS_DIRECTORY + 1, 0)
    }

    pub fn parse_room_directory_key(&self, key: &[u8]) -> Result<(Slot, ProjectId, RoomName), TableError> {
        let broken = || damaged("room directory", "key");
        let mut rest = self.strip(key, CLASS_DIRECTORY).ok_or_else(broken)?;
        let slot = Slot(u16::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        let project = unescape(&mut rest).and_then(name).ok_or_else(broken)?;
        let room = unescape(&mut rest).and_then(name).ok_or_else(broken)?;
        if rest.is_empty() { Ok((slot, project, room)) } else { Err(broken()) }
    }

    fn room(&self, room: RoomUid, tag: Tag, capacity: usize) -> Vec<u8> {
        extensible(&self.inline_room(room, tag), capacity)
    }

    pub fn room_header_key(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::Header, 0)
    }

    pub fn parse_room_header_key(&self, key: &[u8]) -> Option<RoomUid> {
        let mut rest = self.strip(key, CLASS_ROOM)?;
        let slot = Slot(u16::from_be_bytes(take(&mut rest)?));
        let number = conclave_types::RoomNumber(u64::from_be_bytes(take(&mut rest)?));
        (rest == [Tag::Header as u8]).then_some(RoomUid { slot, number })
    }

    pub fn room_labels_key(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::Labels, 0)
    }

    /// Returns the key range of all data of a room except its header.
    pub fn room_data_key_range(&self, room: RoomUid) -> Range<Vec<u8>> {
        let mut end = self.room(room, Tag::Header, 1);
        end.pop();
        end.push(0xff);
        self.room(room, Tag::Labels, 0)..end
    }

    pub fn session(&self, room: RoomUid, session: SessionId) -> Vec<u8> {
        self.inline_session(room, Tag::Session, session).to_vec()
    }

    /// Returns the key of the record that holds the outcomes of a session's commands in one log entry, kept to answer
    /// retries. `first` is the lowest sequence number of those commands.
    pub fn stored_outcomes_key(&self, room: RoomUid, session: SessionId, first: u64) -> Vec<u8> {
        let mut key = extensible(&self.inline_session(room, Tag::StoredOutcomes, session), 8);
        key.extend_from_slice(&first.to_be_bytes());
        key
    }

    /// Returns the range of a room's storage keys for one kind of record, which `tag` identifies.
    pub fn room_key_range_with_tag(&self, room: RoomUid, tag: Tag) -> Range<Vec<u8>> {
        let from = self.room(room, tag, 0);
        let mut to = from.clone();
        if let Some(last) = to.last_mut() {
            *last += 1;
        }
        from..to
    }

    /// Splits a key in [`Self::room_data_key_range`] into its tag and the bytes after the tag.
    pub fn split_room_data_key<'k>(&self, key: &'k [u8]) -> Result<(u8, &'k [u8]), TableError> {
        match self.strip(key, CLASS_ROOM) {
            Some(rest) if rest.len() > 10 => Ok((rest[10], &rest[11..])),
            _ => Err(damaged("room data", "key")),
        }
    }

    /// Returns the bytes that identify a request within its shard.
    pub fn request_id(project: &ProjectId, participant: &ParticipantName, request_id: &[u8]) -> Vec<u8> {
        let mut id = Vec::with_capacity(project.as_bytes().len() + participant.as_bytes().len() + request_id.len() + 6);
        Keys::append_request_id(project, participant, request_id, &mut id);
        id
    }

    pub fn append_request_id(project: &ProjectId, participant: &ParticipantName, request_id: &[u8], ids: &mut Vec<u8>) {
        [project.as_bytes(), participant.as_bytes(), request_id].into_iter().for_each(|part| escape(part, ids));
    }

    /// Splits the results of [`Self::request_id`] that were joined into `ids`.
    pub fn split_request_ids(mut ids: &[u8]) -> Result<Vec<&[u8]>, TableError> {
        let mut split = Vec::new();
        while !ids.is_empty() {
            let from = ids;
            for part in ["project", "participant", "request id"] {
                unescape(&mut ids).ok_or_else(|| damaged("timer of requests", part))?;
            }
            split.push(&from[..from.len() - ids.len()]);
        }
        Ok(split)
    }

    pub fn request(&self, request: &[u8]) -> Vec<u8> {
        let mut key = self.class(CLASS_REQUEST, request.len());
        key.extend_from_slice(request);
        key
    }

    pub fn requests_end_key(&self) -> Vec<u8> {
        self.class(CLASS_REQUEST + 1, 0)
    }

    fn strip<'k>(&self, key: &'k [u8], class: u8) -> Option<&'k [u8]> {
        key.strip_prefix(&self.shard.key_prefix())?.strip_prefix(&[class])
    }
}

/// Returns the smallest key greater than `key`, by appending a zero byte. Incrementing the number at the end of `key`
/// instead could overflow.
pub(crate) fn smallest_greater_key(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (head, tail) = rest.split_first_chunk::<N>()?;
    *rest = tail;
    Some(*head)
}

fn name<T: std::str::FromStr>(bytes: Vec<u8>) -> Option<T> {
    std::str::from_utf8(&bytes).ok()?.parse().ok()
}

fn escape(bytes: &[u8], key: &mut Vec<u8>) {
    for byte in bytes {
        key.push(*byte);
        if *byte == 0 {
            key.push(0xff);
        }
    }
    key.extend_from_slice(&[0, 0]);
}

/// Reads one escaped string from the front of `rest`. Returns `None` if the string is malformed.
pub(crate) fn unescape(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        match take::<1>(rest)? {
            [0] => match take::<1>(rest)? {
                [0] => return Some(bytes),
                [0xff] => bytes.push(0),
                _ => return None,
            },
            [byte] => bytes.push(byte),
        }
    }
}

/// Parses the escaped name at the end of a storage key that belongs to a room.
fn parse_trailing_name<T: std::str::FromStr>(keys: &Keys, key: &[u8]) -> Result<Option<T>, TableError> {
    let (_, mut rest) = keys.split_room_data_key(key)?;
    let text = unescape(&mut rest).and_then(name);
    Ok(text.filter(|_| rest.is_empty()))
}
