//! Checks the invariants that a shard's tables must satisfy after every log entry.

mod commits;
mod entries;
mod output;
mod queues;

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::limits::{FORMER_DOCUMENT_MS, MAX_AUTOMATIC_VERSIONS, MAX_SAVED_VERSIONS, MAX_VERSIONS_BYTES};
use conclave_types::{
    DocumentNumber, DocumentPath, QueueName, Revision, RoomNumber, RoomUid, SessionId, Slot, Timestamp,
};

use super::harness::SHARD;
use crate::codec::Record;
use crate::document::changes::{ChangeRecord, PathChangeSummary};
use crate::document::delete::DeletedDocumentMarker;
use crate::document::former::{Departure, Departures, MAX_PER_ROOM, RemovedDocumentClientIds};
use crate::document::version::VersionRecord;
use crate::document::{DocumentMetadata, YjsClientClock};
use crate::keys::{Due, Keys, QueueNumber, QueueTimer, Tag};
use crate::memory::MemoryTables;
use crate::message::{MessageLogSummary, MessageRecord};
use crate::queue::{Backlog, QueueStatus};
use crate::room::{RoomHeader, RoomState};
use crate::session::{SessionOutcomesInLogEntry, SessionRecord, StoredOutcomeRange};
use crate::state::ShardHeader;

use commits::StoredCommitRecords;
use entries::StoredKeyValueRecords;
use queues::QueueRecords;

type QueueId = (RoomUid, QueueNumber);

#[derive(Default)]
struct Seen {
    queues: BTreeMap<QueueId, QueueRecords>,
    queue_names: BTreeMap<(RoomUid, QueueName), QueueNumber>,
    sessions: BTreeMap<(RoomUid, SessionId), SessionRecord>,
    kept: BTreeMap<(RoomUid, SessionId), Vec<StoredOutcomeRange>>,
    due: BTreeSet<(Timestamp, Vec<u8>)>,
    rooms: BTreeSet<RoomUid>,
    active: BTreeMap<RoomUid, RoomHeader>,
    documents: BTreeMap<(RoomUid, DocumentNumber), DocumentMetadata>,
    paths: BTreeMap<(RoomUid, DocumentPath), DocumentNumber>,
    clocks: BTreeSet<(RoomUid, DocumentNumber)>,
    versions: BTreeMap<(RoomUid, DocumentNumber), Vec<(Revision, VersionRecord)>>,
    dropped: BTreeMap<(RoomUid, DocumentNumber), DeletedDocumentMarker>,
    changes: BTreeMap<RoomUid, PathChangeSummary>,
    changed: BTreeMap<RoomUid, Vec<(Revision, ChangeRecord)>>,
    logs: BTreeMap<RoomUid, MessageLogSummary>,
    messages: BTreeMap<RoomUid, Vec<(Revision, MessageRecord)>>,
    entries: BTreeMap<RoomUid, StoredKeyValueRecords>,
    commits: BTreeMap<RoomUid, StoredCommitRecords>,
    requests: usize,
    /// Keys of the records of deleted or renamed documents.
    former: BTreeSet<Vec<u8>>,
    /// Each room's summary record of its deleted and renamed documents. The map key is the encoded project and room
    /// name.
    departures: BTreeMap<Vec<u8>, Departures>,
    departed: BTreeMap<Vec<u8>, BTreeMap<u64, Departure>>,
}

pub(super) fn audit(tables: &MemoryTables) {
    let keys = Keys::new(SHARD);
    let mut seen = look(tables, &keys);
    let header = ShardHeader::load(tables, &keys).unwrap();
    let seen_clock = header.clock;
    let headers = seen.queues.values().filter_map(|tables| tables.header.as_ref());
    let backlog = headers.fold(Backlog::NONE, |sum, header| sum.after(Backlog::NONE, Backlog::of(header)));
    assert_eq!(header.backlog, backlog);
    for (queue, tables) in seen.queues.iter_mut().filter(|((room, _), _)| seen.active.contains_key(room)) {
        tables.audit(&keys, *queue, seen_clock);
    }
    for (room, header) in &seen.active {
        output::audit(tables, &keys, *room);
        audit_queues(&seen, *room, header);
        audit_documents(&seen, *room, header);
        audit_message_log(&seen, *room, header, seen_clock);
        if let Some(commits) = seen.commits.get(room) {
            commits.audit(header.revision);
        }
        if let Some(entries) = seen.entries.get(room) {
            entries.audit(tables, &keys, *room, header.revision, seen_clock);
        }
    }
    for (id, record) in &seen.sessions {
        if seen.active.contains_key(&id.0) {
            assert_eq!(seen.kept.get(id).unwrap_or(&Vec::new()), &record.kept, "stored outcomes of {id:?}");
        }
        assert!(record.acknowledged <= record.last);
    }
    let is_orphan = |id: &&(RoomUid, SessionId)| seen.active.contains_key(&id.0) && !seen.sessions.contains_key(*id);
    assert_eq!(seen.kept.keys().find(is_orphan), None, "stored outcomes without a session");
    audit_timers(&seen, &keys, header.due_from);
    audit_deleted_and_renamed_documents(&seen, &keys, header.clock);
}

/// Checks that the index of timer deadlines holds exactly the timers that the stored records refer to.
fn audit_timers(seen: &Seen, keys: &Keys, due_from: Timestamp) {
    let mut owned: BTreeSet<(Timestamp, Vec<u8>)> = BTreeSet::new();
    let mut own = |deadline, due: Due| assert!(owned.insert((deadline, keys.due(deadline, &due))));
    for ((room, queue), tables) in &seen.queues {
        // If the room is being deleted, the queue's header record and timers may already be removed.
        for (timer, at) in tables.header.iter().flat_map(|header| QueueTimer::ALL.into_iter().zip(header.timers)) {
            at.into_iter().for_each(|at| own(at, Due::Queue(timer, *room, *queue)));
        }
    }
    for ((room, session), record) in &seen.sessions {
        own(record.due, Due::Session(*room, *session));
    }
    for ((room, document), dropped) in &seen.dropped {
        own(dropped.due, Due::Dropped(*room, *document));
    }
    for (names, departures) in &seen.departures {
        own(departures.due, Due::Former(names.clone()));
    }
    for (room, log) in &seen.logs {
        log.due.into_iter().for_each(|at| own(at, Due::Trim(*room)));
    }
    for (room, entries) in &seen.entries {
        entries.header.timer.into_iter().for_each(|timer| own(timer.deadline, Due::Entries(*room)));
    }
    for entry in &owned {
        let (_, due) = keys.parse_timer_key(&entry.1).unwrap();
        if let Due::Queue(_, room, _)
        | Due::Session(room, _)
        | Due::Trim(room)
        | Due::Entries(room)
        | Due::Dropped(room, _) = due
        {
            // Every timer that a record refers to must exist. The exception is a room that is being deleted, whose
            // timers may be removed before their records.
            assert!(seen.due.contains(entry) || !seen.active.contains_key(&room), "nobody looks after {due:?}");
        } else {
            assert!(seen.due.contains(entry), "nobody looks after {due:?}");
        }
    }
    let mut requests = 0;
    for (deadline, key) in &seen.due {
        assert!(*deadline >= due_from, "a due entry before the head hint");
        let (_, due) = keys.parse_timer_key(key).unwrap();
        match due {
            Due::Request(ids) => requests += Keys::split_request_ids(&ids).unwrap().len(),
            Due::Pieces(..) | Due::TrimTrash(_) | Due::NoteDocuments(..) => {}
            Due::Trash(room, _) => assert!(seen.rooms.contains(&room)),
            Due::FollowUp(room, _) | Due::Wait(room, ..) => assert!(seen.rooms.contains(&room)),
            Due::Purge(room) | Due::Job(room, _) | Due::Stream(room, _) => assert!(seen.rooms.contains(&room)),
            _ => assert!(owned.contains(&(*deadline, key.clone())), "a due entry without an owner: {due:?}"),
        }
    }
    assert_eq!(requests, seen.requests);
}

/// Checks that each deleted or renamed document has both of its records: one keyed by path and one keyed by number.
fn audit_deleted_and_renamed_documents(seen: &Seen, keys: &Keys, clock: Timestamp) {
    assert!(seen.departures.keys().eq(seen.departed.keys()), "departures without a summary, or a summary of none");
    let mut former = BTreeSet::new();
    for (names, departed) in &seen.departed {
        let Departures { count, last, from, due } = seen.departures[names];
        assert!(count == departed.len() as u64 && count <= MAX_PER_ROOM);
        assert!(departed.keys().all(|number| (from..=last).contains(number)));
        assert!(departed.values().is_sorted_by_key(|departure| departure.time));
        let first = departed.values().next().unwrap().time.plus_ms(FORMER_DOCUMENT_MS);
        assert!(due <= first.max(clock), "the oldest is remembered for too long");
        former.extend(
            departed.iter().map(|(number, left)| keys.removed_document_client_ids_key(names, &left.path, *number)),
        );
    }
    assert_eq!(former, seen.former);
}

/// Checks that each of the room's queues, unless it is deleted, has exactly one name, and that the room allocated the
/// queue's number.
fn audit_queues(seen: &Seen, room: RoomUid, header: &RoomHeader) {
    let of_room = |((of, number), tables): (&QueueId, &QueueRecords)| {
        let queue = tables.header.as_ref().filter(|queue| *of == room && queue.standing != QueueStatus::Deleted)?;
        Some((queue.name.clone(), *number))
    };
    let queues: BTreeMap<QueueName, QueueNumber> = seen.queues.iter().filter_map(of_room).collect();
    let names = seen.queue_names.iter().filter(|((of, _), _)| *of == room);
    assert_eq!(queues, names.map(|((_, name), number)| (name.clone(), *number)).collect());
    assert!(queues.values().all(|number| (1..=header.queues).contains(&number.0)));
    let headers =
        seen.queues.iter().filter(|((of, _), _)| *of == room).filter_map(|(_, tables)| tables.header.as_ref());
    let count = |standing| headers.clone().filter(|queue| queue.standing == standing).count();
    assert_eq!(header.live_queues as usize, count(QueueStatus::Counted));
    assert_eq!(header.deleted_queues as usize, count(QueueStatus::Deleted));
    for queue in headers {
        // A redriven item is sent again without a new number.
        let before = queue.last_item.saturating_sub(queue.totals.sent);
        assert!(before <= header.last_item, "{} begins with an item that no queue before it had", queue.name);
        assert!(queue.revision <= queue.changed && queue.changed <= header.revision, "revisions of {}", queue.name);
    }
}

fn audit_documents(seen: &Seen, room: RoomUid, header: &RoomHeader) {
    let documents: BTreeMap<_, _> = seen
        .documents
        .iter()
        .filter(|((of, _), _)| *of == room)
        .map(|((_, number), header)| (*number, header))
        .collect();
    let paths: BTreeMap<_, _> =
        seen.paths.iter().filter(|((of, _), _)| *of == room).map(|((_, path), number)| (*number, path)).collect();
    assert_eq!(documents.iter().map(|(number, header)| (*number, &header.path)).collect::<BTreeMap<_, _>>(), paths);
    assert_eq!(seen.paths.keys().filter(|(of, _)| *of == room).count(), paths.len(), "one path a document");
    assert_eq!(header.live_documents as usize, documents.len());
    assert!(documents.keys().all(|number| (1..=header.documents).contains(&number.0)));
    assert!(documents.values().all(|document| document.create_revision <= document.revision));
    assert!(documents.values().all(|document| document.revision <= header.revision));
    for clock in seen.clocks.iter().filter(|(of, _)| *of == room) {
        assert!(documents.contains_key(&clock.1) != seen.dropped.contains_key(clock), "clocks of {clock:?}");
    }
    for (document, versions) in seen.versions.iter().filter(|((of, _), _)| *of == room) {
        let Some(of) = documents.get(&document.1) else {
            assert!(seen.dropped.contains_key(document), "versions of {document:?}");
            continue;
        };
        assert!(versions.iter().all(|(version, _)| *version > of.create_revision && *version <= header.revision));
        assert!(versions.iter().all(|(_, version)| version.updates <= of.updates));
        assert!(versions.iter().map(|(_, version)| version.bytes).sum::<u64>() <= MAX_VERSIONS_BYTES);
        let saved = versions.iter().filter(|(_, version)| !version.automatic).count();
        assert!(saved <= MAX_SAVED_VERSIONS && versions.len() - saved <= MAX_AUTOMATIC_VERSIONS);
    }
    let changes = seen.changes.get(&room).copied().unwrap_or_default();
    let changed = seen.changed.get(&room).map_or(&[][..], |changed| changed);
    assert_eq!(changes.count, changed.len() as u64);
    assert!(changed.iter().all(|(revision, _)| *revision > changes.trimmed_to && *revision <= header.revision));
}

fn audit_message_log(seen: &Seen, room: RoomUid, header: &RoomHeader, clock: Timestamp) {
    let log = seen.logs.get(&room).copied().unwrap_or_default();
    let messages = seen.messages.get(&room).map_or(&[][..], |messages| messages);
    let bytes: u64 = messages.iter().map(|(_, record)| record.message.len() as u64).sum();
    assert_eq!((log.count, log.bytes), (messages.len() as u64, bytes));
    assert!(messages.iter().all(|(revision, _)| *revision > log.trimmed_to && *revision <= log.last));
    assert!(log.trimmed_to <= log.last && log.last <= header.revision);
    let mut numbered = messages.iter().zip(log.trimmed_count.unwrap_or(0) + 1..);
    assert!(numbered.all(|((_, record), position)| record.number.is_none_or(|number| number == position)));
    if let Some((_, oldest)) = messages.first() {
        assert_eq!(log.oldest, oldest.time);
    }
    let is_too_long = log.count > log.retention.max_messages || log.bytes > log.retention.max_bytes;
    let ends = log.retention.max_age_ms.filter(|_| log.count > 0).map(|age| log.oldest.plus_ms(age));
    assert_eq!(log.due.is_some(), is_too_long || ends.is_some(), "a log is due when something exceeds, or will");
    assert!(!is_too_long || log.due <= Some(clock.plus_ms(1_000)), "too long for too long");
}

fn look(tables: &MemoryTables, keys: &Keys) -> Seen {
    let mut seen = Seen::default();
    for (key, value) in tables.dump() {
        match key[2] {
            1 => {
                let (slot, _, _) = keys.parse_room_directory_key(&key).unwrap();
                seen.rooms.insert(RoomUid { slot, number: RoomNumber::decode(value).unwrap() });
            }
            2 => collect_room_record(&mut seen, keys, &key, value),
            3 => {
                seen.due.insert((keys.parse_timer_key(&key).unwrap().0, key));
            }
            4 | 6 | 9 | 0x0d => {}
            5 => seen.requests += 1,
            7 => {
                RemovedDocumentClientIds::decode(value).unwrap();
                seen.former.insert(key);
            }
            8 => collect_removed_document_record(&mut seen, &key[3..], value),
            0x0c => drop(crate::RoomLives::decode(value).unwrap()),
            class => panic!("unknown class {class}"),
        }
    }
    seen
}

fn collect_room_record(seen: &mut Seen, keys: &Keys, key: &[u8], value: bytes::Bytes) {
    let room = RoomUid {
        slot: Slot(u16::from_be_bytes(key[3..5].try_into().unwrap())),
        number: RoomNumber(u64::from_be_bytes(key[5..13].try_into().unwrap())),
    };
    let (tag, rest) = keys.split_room_data_key(key).unwrap();
    seen.rooms.insert(room);
    if tag == Tag::Header as u8 {
        let header = RoomHeader::decode(value).unwrap();
        if let Some(joined) = header.state_header {
            seen.entries.entry(room).or_default().header = joined;
        }
        if header.state == RoomState::Active {
            seen.active.insert(room, header);
        }
    } else if tag == Tag::CommitSummary as u8 || tag == Tag::Commit as u8 {
        seen.commits.entry(room).or_default().collect_record(tag, key, value);
    } else if (0x20..0x30).contains(&tag) {
        collect_document_record(seen, keys, room, key, value);
    } else if tag == Tag::MessageLogSummary as u8 {
        seen.logs.insert(room, MessageLogSummary::decode(value).unwrap());
    } else if tag == Tag::Message as u8 {
        let revision = Keys::parse_trailing_revision(key).unwrap();
        seen.messages.entry(room).or_default().push((revision, MessageRecord::decode(value).unwrap()));
    } else if tag == Tag::QueueDirectory as u8 {
        let name = keys.queue_name_from_key(key).unwrap();
        seen.queue_names.insert((room, name), QueueNumber::decode(value).unwrap());
    } else if tag == Tag::Session as u8 {
        let id = SessionId(rest.try_into().unwrap());
        seen.sessions.insert((room, id), SessionRecord::decode(value).unwrap());
    } else if tag == Tag::StoredOutcomes as u8 {
        let id = SessionId(rest[..16].try_into().unwrap());
        let outcomes = SessionOutcomesInLogEntry::decode(value).unwrap();
        assert_eq!(rest[16..], outcomes.first().0.to_be_bytes());
        seen.kept.entry((room, id)).or_default().push(outcomes.range());
    } else if (0x50..0x60).contains(&tag) {
        seen.entries.entry(room).or_default().collect_record(keys, key, value);
    } else if (0x30..0x40).contains(&tag) {
        let queue = (room, QueueNumber(u32::from_be_bytes(rest[..4].try_into().unwrap())));
        let known = seen.queues.entry(queue).or_default().collect_queue_record(keys, queue, key, value);
        assert!(known, "unknown tag {tag}");
    }
}

/// Adds one stored record about deleted or renamed documents to `seen`. These records have key class 8. Each room has
/// one summary record, keyed by project and room name. The key of every other record is the summary's key followed by a
/// number.
fn collect_removed_document_record(seen: &mut Seen, rest: &[u8], value: bytes::Bytes) {
    // Decide whether this key belongs to a summary record or to a numbered record. A room's summary sorts before its
    // numbered records, and no encoded room name is a prefix of another. So a key that starts with the last summary's
    // key belongs to a numbered record of that room. Any other key belongs to the next room's summary.
    match seen.departures.last_key_value().filter(|(names, _)| rest.starts_with(names)) {
        Some((names, _)) => {
            let departed = seen.departed.entry(names.clone()).or_default();
            departed.insert(Keys::parse_trailing_number(rest).unwrap(), Departure::decode(value).unwrap());
        }
        None => {
            seen.departures.insert(rest.to_vec(), Departures::decode(value).unwrap());
        }
    }
}

fn collect_document_record(seen: &mut Seen, keys: &Keys, room: RoomUid, key: &[u8], value: bytes::Bytes) {
    let (tag, rest) = keys.split_room_data_key(key).unwrap();
    let number = || DocumentNumber(u32::from_be_bytes(rest[..4].try_into().unwrap()));
    if tag == Tag::DocumentMetadata as u8 {
        seen.documents.insert((room, number()), DocumentMetadata::decode(value).unwrap());
    } else if tag == Tag::YjsClientClock as u8 {
        assert!(YjsClientClock::decode(value).unwrap().0 > 0);
        seen.clocks.insert((room, number()));
    } else if tag == Tag::DocumentVersion as u8 {
        let version = (Keys::parse_trailing_revision(key).unwrap(), VersionRecord::decode(value).unwrap());
        seen.versions.entry((room, number())).or_default().push(version);
    } else if tag == Tag::DocumentDirectory as u8 {
        let path = keys.parse_document_path(key).unwrap();
        seen.paths.insert((room, path), DocumentNumber::decode(value).unwrap());
    } else if tag == Tag::DocumentChange as u8 {
        let revision = Keys::parse_trailing_revision(key).unwrap();
        seen.changed.entry(room).or_default().push((revision, ChangeRecord::decode(value).unwrap()));
    } else if tag == Tag::PathChangeSummary as u8 {
        seen.changes.insert(room, PathChangeSummary::decode(value).unwrap());
    } else if tag == Tag::DeletedDocumentMarker as u8 {
        seen.dropped.insert((room, number()), DeletedDocumentMarker::decode(value).unwrap());
    } else {
        panic!("unknown tag {tag}");
    }
}
