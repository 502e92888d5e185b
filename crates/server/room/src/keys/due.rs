//! Builds the keys of the timer index (the due index), which lists all timers of a shard by deadline.

use std::ops::Range;

use conclave_types::{
    ContentId, DocumentNumber, FilePath, JobId, KeyPrefix, ProjectId, Revision, RoomNumber, RoomUid, SessionId, Slot,
    StreamPath, Timestamp,
};

use super::{CLASS_DUE, Keys, QueueNumber, escape, name, take, unescape};
use crate::TableError;
use crate::codec::damaged;

/// Work to do when a timer fires. Each variant is stored on disk as a numeric code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Due {
    /// One of a queue's timers fires.
    Queue(QueueTimer, RoomUid, QueueNumber),
    /// A session may have expired.
    Session(RoomUid, SessionId),
    /// The data of a deleted room has to be removed.
    Purge(RoomUid),
    /// Old messages of a room may have to be deleted, because they exceed the room's retention limits.
    Trim(RoomUid),
    /// State entries of a room may have expired.
    Entries(RoomUid),
    /// An upload may have expired, or the retired content of a file has to be removed.
    Content(RoomUid, ContentId),
    /// The Yjs clocks and versions of a deleted document have to be removed.
    Dropped(RoomUid, DocumentNumber),
    /// Timer for the expiry of request ids that are stored to detect retries. The bytes are the storage keys of the
    /// requests without their common prefix, one after another. Below feature level 4, a timer has one request.
    Request(Vec<u8>),
    /// Records of deleted or renamed documents may have expired. The bytes are the project and room name, encoded as in
    /// the keys of those records.
    Former(Vec<u8>),
    /// The record of a job has expired.
    Job(RoomUid, JobId),
    /// A stream, or the record of its deletion, may have expired.
    Stream(RoomUid, StreamPath),
    /// The pieces of a stream's former content have to be removed, from an offset on.
    Pieces(RoomUid, Revision, u64),
    /// This version of a file has to be deleted, because its item was discarded. Since feature level 5.
    Abandoned(RoomUid, ContentId, FilePath),
    /// The wait of this name has reached its deadline. Since feature level 5.
    Wait(RoomUid, JobId, String),
    /// A job that has ended still has open waits, which one command could not remove. Since feature level 5.
    FollowUp(RoomUid, JobId),
    /// The entry of the trash with this revision has expired. Since feature level 5, as are the next two.
    Trash(RoomUid, Revision),
    /// The project's trash in this shard may exceed its bound.
    TrimTrash(ProjectId),
    /// The documents of a withdrawn room have to be noted as former ones, from this number on.
    NoteDocuments(RoomUid, DocumentNumber),
    /// The entries and files under this held prefix have to be removed. Since feature level 5.
    EraseHeld(RoomUid, KeyPrefix),
}

/// The kinds of timer that a queue has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum QueueTimer {
    /// Timer that checks for expired leases.
    Leases,
    /// Records of acknowledgements may have expired.
    Acked,
    /// The delay of some items may have ended, which makes them ready for delivery.
    Delayed,
    /// Some items may have reached the end of their time to live.
    Expiry,
    /// Message ids that the queue remembers to detect duplicate sends may have expired.
    Deduplication,
}

impl QueueTimer {
    pub const ALL: [QueueTimer; 5] =
        [QueueTimer::Leases, QueueTimer::Acked, QueueTimer::Delayed, QueueTimer::Expiry, QueueTimer::Deduplication];

    fn kind(self) -> u8 {
        match self {
            QueueTimer::Leases => DUE_LEASES,
            QueueTimer::Acked => DUE_ACKED,
            QueueTimer::Delayed => DUE_DELAYED,
            QueueTimer::Expiry => DUE_EXPIRY,
            QueueTimer::Deduplication => DUE_DEDUPLICATION,
        }
    }
}

/// Placeholder for the room id in a timer's key. Used by timers that belong to a request id or a room name instead of a
/// room id.
const NO_ROOM: RoomUid = RoomUid { slot: Slot(0), number: RoomNumber(0) };

const DUE_LEASES: u8 = 1;
const DUE_ACKED: u8 = 2;
const DUE_SESSION: u8 = 3;
const DUE_PURGE: u8 = 4;
const DUE_REQUEST: u8 = 5;
const DUE_TRIM: u8 = 6;
const DUE_DROPPED: u8 = 7;
const DUE_DELAYED: u8 = 8;
const DUE_EXPIRY: u8 = 9;
const DUE_DEDUPLICATION: u8 = 10;
const DUE_FORMER: u8 = 11;
const DUE_ENTRIES: u8 = 12;
const DUE_CONTENT: u8 = 13;
const DUE_JOB: u8 = 14;
const DUE_STREAM: u8 = 15;
const DUE_PIECES: u8 = 16;
const DUE_ABANDONED: u8 = 17;
const DUE_WAIT: u8 = 18;
const DUE_FOLLOW_UP: u8 = 19;
const DUE_TRASH: u8 = 20;
const DUE_TRIM_TRASH: u8 = 21;
const DUE_NOTE_DOCUMENTS: u8 = 22;
const DUE_ERASE_HELD: u8 = 23;

impl Due {
    /// Returns the room under which the index lists this timer.
    pub fn room(&self) -> RoomUid {
        self.kind_and_room().1
    }

    fn kind_and_room(&self) -> (u8, RoomUid) {
        match self {
            Due::Queue(timer, room, _) => (timer.kind(), *room),
            Due::Session(room, _) => (DUE_SESSION, *room),
            Due::Purge(room) => (DUE_PURGE, *room),
            Due::Trim(room) => (DUE_TRIM, *room),
            Due::Entries(room) => (DUE_ENTRIES, *room),
            Due::Content(room, _) => (DUE_CONTENT, *room),
            Due::Dropped(room, _) => (DUE_DROPPED, *room),
            Due::Job(room, _) => (DUE_JOB, *room),
            Due::Stream(room, _) => (DUE_STREAM, *room),
            Due::Pieces(room, ..) => (DUE_PIECES, *room),
            Due::Abandoned(room, ..) => (DUE_ABANDONED, *room),
            Due::Wait(room, ..) => (DUE_WAIT, *room),
            Due::FollowUp(room, _) => (DUE_FOLLOW_UP, *room),
            Due::Trash(room, _) => (DUE_TRASH, *room),
            Due::NoteDocuments(room, _) => (DUE_NOTE_DOCUMENTS, *room),
            Due::EraseHeld(room, _) => (DUE_ERASE_HELD, *room),
            Due::TrimTrash(_) => (DUE_TRIM_TRASH, NO_ROOM),
            Due::Request(_) => (DUE_REQUEST, NO_ROOM),
            Due::Former(_) => (DUE_FORMER, NO_ROOM),
        }
    }
}

impl Keys {
    pub fn due(&self, deadline: Timestamp, due: &Due) -> Vec<u8> {
        let (kind, room) = due.kind_and_room();
        let mut key = self.timer_prefix(deadline, room, if let Due::Request(ids) = due { ids.len() } else { 0 });
        key.push(kind);
        match due {
            Due::Queue(_, _, queue) => key.extend_from_slice(&queue.0.to_be_bytes()),
            Due::Session(_, session) => key.extend_from_slice(&session.0),
            Due::Dropped(_, document) | Due::NoteDocuments(_, document) => key.extend(document.0.to_be_bytes()),
            Due::Trash(_, revision) => key.extend_from_slice(&revision.0.to_be_bytes()),
            Due::EraseHeld(_, prefix) => key.extend_from_slice(prefix.as_bytes()),
            Due::TrimTrash(project) => key.extend_from_slice(project.as_bytes()),
            Due::Content(_, id) => key.extend_from_slice(&id.0.to_be_bytes()),
            Due::Job(_, job) | Due::FollowUp(_, job) => key.extend_from_slice(job.to_string().as_bytes()),
            Due::Wait(_, job, name) => {
                escape(job.to_string().as_bytes(), &mut key);
                key.extend_from_slice(name.as_bytes());
            }
            Due::Stream(_, path) => key.extend_from_slice(path.as_bytes()),
            Due::Pieces(_, content, from) => key.extend([content.0, *from].into_iter().flat_map(u64::to_be_bytes)),
            Due::Abandoned(_, id, path) => key.extend(id.0.to_be_bytes().iter().chain(path.as_bytes())),
            Due::Purge(_) | Due::Trim(_) | Due::Entries(_) => {}
            Due::Request(rest) | Due::Former(rest) => key.extend_from_slice(rest),
        }
        key
    }

    /// Returns the keys of a room's timers with the given deadline.
    pub fn timers_of_room(&self, deadline: Timestamp, room: RoomUid) -> Range<Vec<u8>> {
        let start = self.timer_prefix(deadline, room, 0);
        // No kind of timer has this code.
        let end = [&start[..], &[u8::MAX]].concat();
        start..end
    }

    fn timer_prefix(&self, deadline: Timestamp, room: RoomUid, more_bytes: usize) -> Vec<u8> {
        let mut key = self.class(CLASS_DUE, 40 + more_bytes);
        key.extend_from_slice(&deadline.0.to_be_bytes());
        key.extend_from_slice(&room.slot.0.to_be_bytes());
        key.extend_from_slice(&room.number.0.to_be_bytes());
        key
    }

    /// Returns the lowest possible key of a timer with the given deadline.
    pub fn lowest_timer_key_for_deadline(&self, deadline: Timestamp) -> Vec<u8> {
        let mut key = self.class(CLASS_DUE, 40);
        key.extend_from_slice(&deadline.0.to_be_bytes());
        key
    }

    /// Returns the deadline if `key` is that of a timer.
    pub fn timer_deadline(&self, key: &[u8]) -> Option<Timestamp> {
        take(&mut self.strip(key, CLASS_DUE)?).map(|deadline| Timestamp(u64::from_be_bytes(deadline)))
    }

    pub fn timer_index_end_key(&self) -> Vec<u8> {
        self.class(CLASS_DUE + 1, 0)
    }

    pub fn parse_timer_key(&self, key: &[u8]) -> Result<(Timestamp, Due), TableError> {
        let broken = || damaged("due index", "key");
        let mut rest = self.strip(key, CLASS_DUE).ok_or_else(broken)?;
        let deadline = Timestamp(u64::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        let slot = Slot(u16::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        let number = RoomNumber(u64::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        let room = RoomUid { slot, number };
        let [kind] = take(&mut rest).ok_or_else(broken)?;
        let due = match kind {
            DUE_SESSION => Due::Session(room, SessionId(take(&mut rest).ok_or_else(broken)?)),
            DUE_PURGE => Due::Purge(room),
            DUE_TRIM => Due::Trim(room),
            DUE_ENTRIES => Due::Entries(room),
            DUE_CONTENT => Due::Content(room, ContentId(u64::from_be_bytes(take(&mut rest).ok_or_else(broken)?))),
            DUE_DROPPED => Due::Dropped(room, DocumentNumber(u32::from_be_bytes(take(&mut rest).ok_or_else(broken)?))),
            DUE_JOB => Due::Job(room, name(std::mem::take(&mut rest).to_vec()).ok_or_else(broken)?),
            DUE_FOLLOW_UP => Due::FollowUp(room, name(std::mem::take(&mut rest).to_vec()).ok_or_else(broken)?),
            DUE_WAIT => {
                let job = unescape(&mut rest).and_then(name).ok_or_else(broken)?;
                Due::Wait(room, job, name(std::mem::take(&mut rest).to_vec()).ok_or_else(broken)?)
            }
            DUE_STREAM => Due::Stream(room, name(std::mem::take(&mut rest).to_vec()).ok_or_else(broken)?),
            DUE_PIECES => {
                let mut number = || take(&mut rest).map(u64::from_be_bytes).ok_or_else(broken);
                Due::Pieces(room, Revision(number()?), number()?)
            }
            DUE_ABANDONED => {
                let id = ContentId(u64::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
                Due::Abandoned(room, id, name(std::mem::take(&mut rest).to_vec()).ok_or_else(broken)?)
            }
            DUE_TRASH => Due::Trash(room, Revision(u64::from_be_bytes(take(&mut rest).ok_or_else(broken)?))),
            DUE_ERASE_HELD => Due::EraseHeld(room, name(std::mem::take(&mut rest).to_vec()).ok_or_else(broken)?),
            DUE_TRIM_TRASH => Due::TrimTrash(name(std::mem::take(&mut rest).to_vec()).ok_or_else(broken)?),
            DUE_NOTE_DOCUMENTS => {
                Due::NoteDocuments(room, DocumentNumber(u32::from_be_bytes(take(&mut rest).ok_or_else(broken)?)))
            }
            DUE_REQUEST => Due::Request(std::mem::take(&mut rest).to_vec()),
            DUE_FORMER => Due::Former(std::mem::take(&mut rest).to_vec()),
            kind => {
                let timer = QueueTimer::ALL.into_iter().find(|timer| timer.kind() == kind);
                let timer = timer.ok_or_else(|| damaged("due index", "unknown kind"))?;
                Due::Queue(timer, room, QueueNumber(u32::from_be_bytes(take(&mut rest).ok_or_else(broken)?)))
            }
        };
        if rest.is_empty() { Ok((deadline, due)) } else { Err(broken()) }
    }
}
