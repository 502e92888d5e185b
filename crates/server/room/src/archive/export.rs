//! Reads all data of a room from a snapshot, in steps of bounded size.

use bytes::Bytes;
use conclave_types::file::FILE_PART_BYTES;
use conclave_types::job::MAX_APPEND_BYTES;
use conclave_types::{ContentId, DocumentPath, FilePath, Revision, RoomUid, ShardId};

use super::{Archived, ArchivedMessage, RoomSettings};
use crate::codec::{Record, damaged};
use crate::document::DocumentMetadata;
use crate::keys::{Keys, Tag, smallest_greater_key};
use crate::message::{MessageLogSummary, MessageRecord};
use crate::read::{self, FilesView, StreamView};
use crate::room_key::RoomKeyCounts;
use crate::state::load;
use crate::trash::held::{held_bytes, held_prefix_len};
use crate::{
    DocumentContent, Entry, File, FileContent, FilePart, FilesHeader, Home, PartBody, SkippedRevisions, StateHeader,
    TableError, TableReads,
};

/// Size of the pieces of a large file: whole parts in both homes.
pub const PIECE_BYTES: u64 = 2 << 20;

/// The tags whose keys an export visits, in order.
const VISITED: [Tag; 13] = [
    Tag::Header,
    // Files come early, because the objects of a replaced file are removed while the snapshot still names them.
    Tag::File,
    Tag::Entry,
    Tag::Message,
    Tag::QueueHeader,
    Tag::MessageIdRecord,
    Tag::DocumentMetadata,
    Tag::SecretDescription,
    Tag::Job,
    Tag::JobResult,
    Tag::JobSignals,
    Tag::JobWait,
    Tag::Stream,
];

/// The result of a step.
#[derive(Debug)]
pub enum Exported {
    Record(Archived),
    /// The whole content of the version or document whose record follows.
    Content(DocumentPath, DocumentContent),
    /// The parts that overlap the piece at `offset`, each with its own offset.
    Piece {
        path: FilePath,
        content: FileContent,
        offset: u64,
        parts: Vec<(u64, FilePart)>,
    },
}

/// The position of an export. All its steps must read the same snapshot.
#[derive(Debug)]
pub struct Cursor {
    pub(super) keys: Keys,
    pub(super) room: RoomUid,
    /// Index into [`VISITED`].
    tag: usize,
    /// Lowest key that is not finished.
    from: Vec<u8>,
    /// Position within the queue, document or file under that key.
    pub(super) position: u64,
    has_held_prefixes: bool,
}

/// Some data, and the next position if the key is not finished.
pub(super) type Step = (Vec<Exported>, Option<u64>);

impl Cursor {
    pub fn new(shard: ShardId, room: RoomUid) -> Cursor {
        Cursor { keys: Keys::new(shard), room, tag: 0, from: Vec::new(), position: 0, has_held_prefixes: false }
    }

    /// Returns the next data, which may be empty, or `None` at the end.
    pub fn step(&mut self, reads: &dyn TableReads) -> Result<Option<Vec<Exported>>, TableError> {
        let Some(&tag) = VISITED.get(self.tag) else { return Ok(None) };
        let range = self.keys.room_key_range_with_tag(self.room, tag);
        let from = if self.from.is_empty() { &range.start } else { &self.from };
        let Some((key, value)) = reads.scan(from, &range.end).next().transpose()? else {
            self.tag += 1;
            self.from.clear();
            return Ok(Some(Vec::new()));
        };
        if let Some(end) = self.end_of_held_prefix(reads, tag, &key)? {
            self.from = end;
            return Ok(Some(Vec::new()));
        }
        let (exported, position) = self.read(reads, tag, &key, value)?;
        self.from = if position.is_some() { key.to_vec() } else { smallest_greater_key(key.to_vec()) };
        self.position = position.unwrap_or(0);
        Ok(Some(exported))
    }

    /// If the key is that of an entry or file that the trash holds, returns the end of all keys with its prefix.
    fn end_of_held_prefix(
        &mut self,
        reads: &dyn TableReads,
        tag: Tag,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, TableError> {
        if tag == Tag::Header {
            self.has_held_prefixes = held_bytes(reads, &self.keys, self.room)? > 0;
        }
        if !self.has_held_prefixes || !matches!(tag, Tag::Entry | Tag::File) {
            return Ok(None);
        }
        let name = self.keys.split_room_data_key(key)?.1;
        let len = held_prefix_len(reads, &self.keys, self.room, name)?;
        // UTF-8 never contains this byte.
        Ok(len.map(|len| [&key[..key.len() - name.len() + len], &[0xff]].concat()))
    }

    /// Decides for every tag how its data reaches an archive. A tag that gets code here also belongs in [`VISITED`].
    fn read(&self, reads: &dyn TableReads, tag: Tag, key: &[u8], value: Bytes) -> Result<Step, TableError> {
        let record = match tag {
            Tag::Header => Some(self.settings(reads)?),
            Tag::Entry => {
                Some(Archived::Entry(self.keys.parse_entry_key_from_storage_key(key)?, Entry::decode(value)?))
            }
            Tag::Message => {
                let MessageRecord { time, sender, message, .. } = MessageRecord::decode(value)?;
                let revision = Keys::parse_trailing_revision(key)?;
                Some(Archived::Message(ArchivedMessage { revision, time, sender, message }))
            }
            Tag::SecretDescription => {
                let name = self.keys.parse_secret_name(key)?;
                let secret = read::secret(reads, self.keys.shard_id(), self.room, &name)?;
                secret.map(|(description, value)| Archived::Secret(name, description, value))
            }
            Tag::Job | Tag::JobResult | Tag::JobSignals | Tag::JobWait => self.part_of_job(reads, tag, key, value)?,
            Tag::Stream => return self.stream(reads, key),
            Tag::MessageIdRecord => self.message_id(reads, key, value)?,
            Tag::QueueHeader => return self.queue(reads, key, value),
            Tag::DocumentMetadata => return self.document(reads, key, value),
            Tag::File => return self.file(reads, key, value),
            // Read together with one of the tags above.
            Tag::Labels | Tag::SkippedRevisions | Tag::MessageLogSummary | Tag::StateHeader | Tag::FilesHeader => None,
            Tag::Item | Tag::Pack | Tag::Bodies | Tag::Ready | Tag::InFlightRecord | Tag::Delayed => None,
            Tag::DocumentVersion | Tag::SecretValue | Tag::FilePart | Tag::RoomKeyCounts | Tag::StreamPiece => None,
            Tag::JobStep => None,
            // Indexes and counters, which an import computes.
            Tag::QueueDirectory | Tag::DelayedUntil | Tag::ForgetMessage | Tag::Expiry | Tag::Grouped => None,
            Tag::OutputSizes | Tag::DeletedStream => None,
            Tag::ItemGroup | Tag::DocumentDirectory | Tag::YjsClientClock | Tag::EntryExpiry | Tag::SecretCount => None,
            // Past changes. Watchers of the new room get a gap instead.
            Tag::CommitSummary | Tag::Commit | Tag::DocumentChange | Tag::PathChangeSummary => None,
            Tag::EntryChange | Tag::ChangedEntry | Tag::FileChange => None,
            // Unfinished work of the original's clients, and data that is already deleted.
            Tag::Session | Tag::StoredOutcomes | Tag::Consumer | Tag::Acked | Tag::Upload => None,
            Tag::DeletedDocumentMarker | Tag::RetiredContent | Tag::Trash | Tag::TrashedDocument => None,
            Tag::HeldBytes | Tag::HeldPrefix => None,
            // Credentials, which are signed for the original's uid.
            Tag::RoomKey | Tag::RoomKeyScopes => None,
        };
        Ok((record.into_iter().map(Exported::Record).collect(), None))
    }

    fn settings(&self, reads: &dyn TableReads) -> Result<Archived, TableError> {
        let room = read::room(reads, self.keys.shard_id(), self.room)?.ok_or_else(|| damaged("room", "missing"))?;
        let log: MessageLogSummary = load(reads, &self.keys.message_log(self.room))?.unwrap_or_default();
        let state = StateHeader::load(reads, &self.keys, self.room)?.unwrap_or_default();
        let keys: RoomKeyCounts = load(reads, &self.keys.key_of_room_key_counts(self.room))?.unwrap_or_default();
        Ok(Archived::Room(Box::new(RoomSettings {
            revision: room.revision,
            skipped: SkippedRevisions::load(reads, &self.keys, self.room)?.0,
            metadata: room.metadata,
            annotations: room.annotations,
            retention: room.retention,
            state_limits: state.limits,
            file_limits: FilesHeader::load(reads, &self.keys, self.room)?.limits,
            trimmed_messages: log.trimmed_count.unwrap_or(0),
            trimmed_to: log.trimmed_to,
            last_key: keys.created,
        })))
    }

    /// Reads the stream's record at position 0, and otherwise the data from the offset `position - 1` on.
    fn stream(&self, reads: &dyn TableReads, key: &[u8]) -> Result<Step, TableError> {
        let path = self.keys.parse_stream(key)?;
        let view = StreamView::open(reads, self.keys.shard_id(), self.room, &path)?
            .ok_or_else(|| damaged("stream", "missing"))?;
        let (next, record) = match self.position.checked_sub(1) {
            None => (view.stream.start, Archived::Stream(path, view.stream.clone())),
            Some(offset) => {
                let (data, _) = view.read(offset, MAX_APPEND_BYTES / 4)?;
                (offset + data.len() as u64, Archived::StreamData(path, data.into()))
            }
        };
        Ok((vec![Exported::Record(record)], (next < view.stream.end).then_some(next + 1)))
    }

    /// Reads the version with the index `position`, or after the last version the present document.
    fn document(&self, reads: &dyn TableReads, key: &[u8], value: Bytes) -> Result<Step, TableError> {
        let DocumentMetadata { path, create_time, update_time, .. } = DocumentMetadata::decode(value)?;
        let number = self.keys.parse_document_number(key)?;
        let versions = read::document_versions(reads, self.keys.shard_id(), self.room, number)?;
        let (revision, record, next) = match versions.into_iter().nth(self.position as usize) {
            Some(version) => (version.version, Archived::Version(path.clone(), version), Some(self.position + 1)),
            None => (Revision(u64::MAX), Archived::Document { path: path.clone(), create_time, update_time }, None),
        };
        let content = read::document_content_at_version(reads, self.keys.shard_id(), self.room, number, revision)?;
        Ok((vec![Exported::Content(path, content), Exported::Record(record)], next))
    }

    /// Reads the piece at the offset `position`, or after the last piece the file's record.
    fn file(&self, reads: &dyn TableReads, key: &[u8], value: Bytes) -> Result<Step, TableError> {
        let path = self.keys.parse_file_path(key)?;
        let mut file = File::decode(value)?;
        let view =
            FilesView::open(reads, self.keys.shard_id(), self.room)?.ok_or_else(|| damaged("room", "missing"))?;
        let offset = self.position;
        let mut parts = view.parts(&file.content, offset..offset + PIECE_BYTES)?;
        let is_small = file.content.home == Home::Embedded && file.content.size_bytes <= FILE_PART_BYTES.into();
        if !is_small && !parts.is_empty() {
            let piece = Exported::Piece { path, content: file.content, offset, parts };
            return Ok((vec![piece], Some(offset + PIECE_BYTES)));
        }
        let data = match parts.pop() {
            Some((_, FilePart { body: PartBody::Embedded(data), .. })) => data,
            _ => Bytes::new(),
        };
        file.content.id = ContentId(0);
        Ok((vec![Exported::Record(Archived::File(path, Box::new(file), data))], None))
    }
}
