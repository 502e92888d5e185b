//! Fills a system room with archived records, and then gives the room its public name.
//!
//! ```text
//! 1 … archived revisions … │ skipped │ documents, and all later changes …
//! ```
//!
//! The leader has checked each record against the API's limits. This module refuses records that contradict each other,
//! so that no sequence of records can break an invariant.

use conclave_types::{DocumentPath, FeatureLevel, Revision, RoomKeyNumber, RoomName, RoomUid, Timestamp};

use super::{Archived, RoomSettings};
use crate::codec::{Record, damaged};
use crate::document::Document;
use crate::document::changes::PathChangeSummary;
use crate::document::version::VersionRecord;
use crate::operation::{CreateDocument, CreateVersion};
use crate::outbox::{self, OutboxChange};
use crate::room::floor::Floor;
use crate::room::{RoomNameAndLabels, label_bytes};
use crate::room_key::RoomKeyCounts;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{
    FilesHeader, Outcome, Refusal, SkippedRevisions, StateHeader, TableError, TableReads, Tables, VersionView, entry,
    file, job, message, queue, secret, stream,
};

/// Distance by which archived numbers may be ahead of the clock: 12 days. Later rooms in the slot start above these
/// numbers, so an archive must not choose them freely.
const MAX_LEAD: u64 = 1 << 40;
/// Allowance for the names and numbers of one record.
const RECORD_BYTES: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportRecords {
    pub room: RoomUid,
    pub records: Vec<Archived>,
    /// A name with the room's hash slot.
    pub publish_as: Option<RoomName>,
    pub max_shard_bytes: u64,
}

impl Apply for ImportRecords {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn payload_bytes(&self) -> usize {
        let bytes = |record: &Archived| match record {
            Archived::Room(room) => label_bytes(&room.metadata) + label_bytes(&room.annotations),
            Archived::Entry(key, entry) => key.as_bytes().len() + entry.value.len() + label_bytes(&entry.headers),
            Archived::Message(message) => message.message.len(),
            Archived::Item(_, item) => item.page_bytes(),
            Archived::File(path, file, data) => {
                path.as_bytes().len() + label_bytes(&file.attributes.metadata) + data.len()
            }
            Archived::Secret(name, _, value) => name.as_bytes().len() + value.0.len(),
            Archived::Version(path, _) | Archived::Document { path, .. } => path.as_bytes().len(),
            Archived::Job(_, job) => RECORD_BYTES + job.size() as usize,
            Archived::JobStep(_, name, _, value) => 2 * RECORD_BYTES + name.len() + value.len(),
            Archived::JobSignals(_, name, signals) => name.len() + signals.size() as usize,
            Archived::JobResult(_, step, result) => step.len() + result.len(),
            Archived::Stream(path, _) => RECORD_BYTES + path.as_bytes().len(),
            Archived::StreamData(path, data) => path.as_bytes().len() + data.len(),
            Archived::Queue(..) | Archived::MessageId(..) => 0,
        };
        self.records.iter().map(|record| RECORD_BYTES + bytes(record)).sum()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let ImportRecords { room, records, publish_as, max_shard_bytes } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        if !labels(state, room)?.name.is_system() {
            return Err(Refusal::RoomNotFound.into());
        }
        let skipped = SkippedRevisions::load(&state.overlay, &state.keys, room)?;
        let mut archived = Revision(1)..skipped.0.last().map_or(Revision(1), |range| range.start);
        for record in records {
            require(revision_of(&record).is_none_or(|revision| archived.contains(&revision)))?;
            match record {
                Archived::Room(settings) => archived.end = begin(state, room, *settings)?,
                Archived::Job(id, record) => job::import::job(state, room, &id, *record)?,
                Archived::JobStep(id, name, step, value) => job::import::step(state, (room, &id), name, *step, value)?,
                Archived::JobSignals(id, name, signals) => job::import::signals(state, (room, &id), &name, &signals)?,
                Archived::JobResult(id, step, result) => job::import::result(state, room, &id, &step, result)?,
                Archived::Stream(path, record) => stream::import::stream(state, room, &path, record)?,
                Archived::StreamData(path, data) => stream::import::data(state, room, &path, data)?,
                Archived::Entry(key, entry) => entry::import::entry(state, room, &key, entry)?,
                Archived::Message(message) => message::import::message(state, room, message)?,
                Archived::Queue(name, queue) => queue::import::queue(state, room, &name, queue)?,
                Archived::Item(name, item) => queue::import::item(state, room, &name, *item)?,
                Archived::MessageId(name, id) => queue::import::message_id(state, room, &name, &id)?,
                Archived::Version(path, view) => version(state, room, path, view)?,
                Archived::Document { path, create_time, update_time } => {
                    let mut document = document(state, room, &path)?;
                    document.header.create_time = create_time;
                    document.header.update_time = update_time;
                    state.set_document(room, document.number, Some(document.header));
                }
                Archived::File(path, file, data) => {
                    file::import::file(state, room, path, *file, data, max_shard_bytes)?
                }
                Archived::Secret(name, description, value) => {
                    secret::import::secret(state, room, name, &description, value)?
                }
            }
        }
        if let Some(name) = publish_as {
            publish(state, room, name)?;
        }
        Ok(Outcome::RoomUpdated { revision: state.revision(room)? })
    }
}

pub(crate) fn require(holds: bool) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(Refusal::ArchiveInconsistent) }
}

/// True if a room can have counted up to this number.
pub(crate) fn is_plausible(number: u64, now: Timestamp) -> bool {
    number < microseconds(now).saturating_add(MAX_LEAD)
}

/// Returns a number that no counter of the original has reached yet, as in a [jump](crate::jump).
fn microseconds(now: Timestamp) -> u64 {
    now.0.saturating_mul(1_000)
}

fn revision_of(record: &Archived) -> Option<Revision> {
    match record {
        Archived::Entry(_, entry) => Some(entry.revision),
        Archived::Message(message) => Some(message.revision),
        Archived::Item(_, item) => Some(item.revision),
        Archived::File(_, file, _) => Some(file.revision),
        Archived::Secret(_, description, _) => Some(description.version),
        Archived::Room(_)
        | Archived::Queue(..)
        | Archived::MessageId(..)
        | Archived::Job(..)
        | Archived::JobResult(..)
        | Archived::JobStep(..)
        | Archived::JobSignals(..)
        | Archived::Stream(..)
        | Archived::StreamData(..)
        | Archived::Version(..)
        | Archived::Document { .. } => None,
    }
}

/// Applies the settings to a room that was never changed. Returns the first skipped revision.
fn begin(state: &mut State<'_>, room: RoomUid, settings: RoomSettings) -> Result<Revision, ApplyError> {
    let mut header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
    require(header.etag == header.revision.0 && is_plausible(settings.revision.0, state.clock()))?;
    require(settings.trimmed_messages <= settings.trimmed_to.0 && settings.trimmed_to <= settings.revision)?;
    require(settings.skipped.iter().all(|range| range.start < range.end && range.end <= settings.revision))?;
    let first_skipped = settings.revision.next();
    let start = Revision(microseconds(state.clock())).max(first_skipped).max(header.revision).next();
    header.revision = start;
    state.set_room(room, Some(header));
    let skipped = settings.skipped.iter().cloned().fold(SkippedRevisions::default(), SkippedRevisions::with);
    state.overlay.put(state.keys.skipped_revisions(room), skipped.with(first_skipped..start).encode());

    require(settings.last_key <= RoomKeyNumber::MAX.0)?;
    let mut keys = RoomKeyCounts::default();
    keys.created = settings.last_key;
    state.overlay.put(state.keys.key_of_room_key_counts(room), keys.encode());
    message::import::log(state, room, &settings)?;
    state.set_state_header(
        room,
        StateHeader { limits: settings.state_limits, trimmed_to: start, ..StateHeader::default() },
    )?;
    state.set_path_change_summary(room, PathChangeSummary { count: 0, trimmed_to: start });
    let files = FilesHeader::load(&state.overlay, &state.keys, room)?;
    let files = FilesHeader { limits: settings.file_limits, trimmed_to: start, ..files };
    state.overlay.put(state.keys.files_header(room), files.encode());
    let labels =
        RoomNameAndLabels { metadata: settings.metadata, annotations: settings.annotations, ..labels(state, room)? };
    state.overlay.put(state.keys.room_labels_key(room), labels.encode());
    Ok(first_skipped)
}

fn document(state: &mut State<'_>, room: RoomUid, path: &DocumentPath) -> Result<Document, ApplyError> {
    CreateDocument { room, path: path.clone() }.apply(state)?;
    Document::find(state, room, path)
}

fn version(state: &mut State<'_>, room: RoomUid, path: DocumentPath, view: VersionView) -> Result<(), ApplyError> {
    let VersionView { create_time, change_time, author, label, automatic, bytes, .. } = view;
    let number = document(state, room, &path)?.number;
    let revision = state.revision(room)?.next();
    let key = state.keys.document_version(room, number, revision);
    CreateVersion { room, path, label, automatic, bytes }.apply(state)?;
    // An automatic version without a change is not created.
    if let Some(created) = load::<VersionRecord>(&state.overlay, &key)? {
        state.overlay.put(key, VersionRecord { create_time, change_time, author, ..created }.encode());
    }
    Ok(())
}

fn publish(state: &mut State<'_>, room: RoomUid, name: RoomName) -> Result<(), ApplyError> {
    let labels = labels(state, room)?;
    let entry = state.keys.directory(room.slot, &labels.project, &name);
    if state.overlay.get(&entry)?.is_some() {
        return Err(Refusal::RoomExists.into());
    }
    state.overlay.delete(state.keys.directory(room.slot, &labels.project, &labels.name));
    state.overlay.put(entry, room.number.encode());
    state.overlay.put(state.keys.room_labels_key(room), RoomNameAndLabels { name, ..labels }.encode());

    let mut header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
    // A room with this name may have come and gone during the import.
    let floor = Floor::of_slot(state, room.slot)?;
    if floor.revision > header.revision {
        let skipped = SkippedRevisions::load(&state.overlay, &state.keys, room)?;
        let skipped = skipped.with(header.revision.next()..floor.revision.next());
        state.overlay.put(state.keys.skipped_revisions(room), skipped.encode());
    }
    header.revision = header.revision.max(floor.revision).next();
    header.etag = header.revision.0;
    header.update_time = state.clock();
    // At level 4, the header has the highest number of an imported job.
    let of_jobs = if state.level >= FeatureLevel(4) { header.last_item } else { 0 };
    header.last_item = microseconds(state.clock()).max(floor.item).max(of_jobs).max(state.highest_item_number(room)?);
    state.set_room(room, Some(header));
    queue::import::skip_item_numbers(state, room, &header)?;
    Ok(outbox::record(state, room, OutboxChange::RoomCreated)?)
}

fn labels(state: &State<'_>, room: RoomUid) -> Result<RoomNameAndLabels, TableError> {
    load(&state.overlay, &state.keys.room_labels_key(room))?
        .ok_or_else(|| damaged(RoomNameAndLabels::NAME, "missing for a room that exists"))
}
