//! Reads the headers, Yjs clocks and paths of documents. Also reads their content, which each replica stores and
//! compacts by itself.

use bytes::{Bytes, BytesMut};
use conclave_types::{
    Clocks, DocumentNumber, DocumentPath, ParticipantName, Revision, RoomUid, SessionId, ShardId, Timestamp,
    UpdateClocks, YjsClient,
};

use super::named;
use crate::codec::{Record, damaged};
use crate::document::changes::{ChangeRecord, PathChange, PathChangeSummary};
use crate::document::former::{FIRST_IDENTIFYING_CLIENT, RemovedDocumentClientIds};
use crate::document::{DocumentMetadata, YjsClientClock};
use crate::keys::Keys;
use crate::local::{CHUNK_BYTES, DocumentCompactionState, UpdateRecord};
use crate::room::RoomNameAndLabels;
use crate::state::load;
use crate::{ChangeKind, Pairs, TableError, TableReads};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DocumentView {
    pub number: DocumentNumber,
    pub path: DocumentPath,
    pub create_time: Timestamp,
    pub update_time: Timestamp,
    pub create_revision: Revision,
    /// Revision of the last update or rename.
    pub revision: Revision,
    /// Number of updates pushed so far. `bytes` is their total size.
    pub updates: u64,
    pub bytes: u64,
}

impl DocumentView {
    fn of(number: DocumentNumber, header: DocumentMetadata) -> Self {
        let DocumentMetadata { path, create_time, update_time, create_revision, revision, updates, bytes } = header;
        DocumentView { number, path, create_time, update_time, create_revision, revision, updates, bytes }
    }
}

/// An update as it was pushed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredUpdate {
    pub revision: Revision,
    pub time: Timestamp,
    pub author: ParticipantName,
    /// The session that pushed the update, if any.
    pub session: Option<SessionId>,
    pub clocks: UpdateClocks,
    pub update: Bytes,
}

/// Stored creation, rename or deletion of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredDocumentChange {
    pub revision: Revision,
    pub time: Timestamp,
    pub participant: Option<ParticipantName>,
    pub session: Option<SessionId>,
    pub kind: ChangeKind,
}

/// The document at a path, if there is one.
pub fn document(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    path: &DocumentPath,
) -> Result<Option<DocumentView>, TableError> {
    let keys = Keys::new(shard);
    let number: Option<DocumentNumber> = load(reads, &keys.document_path_index_key(room, path))?;
    let Some(number) = number else { return Ok(None) };
    let header = named(reads, &keys, room, &keys.document_header_key(room, number))?;
    Ok(header.map(|header| DocumentView::of(number, header)))
}

/// Returns the document with this number, or `None` if it was deleted.
pub fn document_by_number(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
) -> Result<Option<DocumentView>, TableError> {
    let header: Option<DocumentMetadata> = load(reads, &Keys::new(shard).document_header_key(room, number))?;
    Ok(header.map(|header| DocumentView::of(number, header)))
}

/// Returns up to `limit` documents of a room in path order, starting after the path `after`.
pub fn list_documents(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    after: Option<DocumentPath>,
    limit: usize,
) -> Result<Vec<DocumentView>, TableError> {
    list_documents_under(reads, shard, room, "", after, limit)
}

/// Like [`list_documents`], for the paths that start with `prefix`.
pub fn list_documents_under(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    prefix: &str,
    after: Option<DocumentPath>,
    limit: usize,
) -> Result<Vec<DocumentView>, TableError> {
    let keys = Keys::new(shard);
    let all = keys.documents_under(room, prefix);
    let from = after.as_ref().map(|path| keys.document_path_index_key(room, path)).unwrap_or_default();
    let from = from.clamp(all.start, all.end.clone());
    let mut documents = Vec::new();
    for pair in reads.scan(&from, &all.end) {
        if documents.len() >= limit {
            break;
        }
        let (key, value) = pair?;
        if after.as_ref() != Some(&keys.parse_document_path(&key)?) {
            let number = DocumentNumber::decode(value)?;
            let header = named(reads, &keys, room, &keys.document_header_key(room, number))?;
            documents.extend(header.map(|header| DocumentView::of(number, header)));
        }
    }
    Ok(documents)
}

/// Returns the documents that were created, updated or renamed after a revision, ordered by their last change. Scans
/// all documents of the room.
pub fn documents_changed_after_revision(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    after: Revision,
) -> Result<Vec<DocumentView>, TableError> {
    let keys = Keys::new(shard);
    let headers = keys.document_header_key_range(room);
    let mut changed = Vec::new();
    for pair in reads.scan(&headers.start, &headers.end) {
        let (key, value) = pair?;
        let header = DocumentMetadata::decode(value)?;
        if header.revision > after {
            changed.push(DocumentView::of(keys.parse_document_number(&key)?, header));
        }
    }
    changed.sort_by_key(|document| document.revision);
    Ok(changed)
}

/// Returns a document's state vector: the clock of each Yjs client.
pub fn document_clocks(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
) -> Result<Clocks, TableError> {
    let range = Keys::new(shard).document_clocks(room, number);
    let clocks = reads.scan(&range.start, &range.end).map(|pair| {
        let (key, value) = pair?;
        Ok((Keys::parse_yjs_client_id_from_clock_key(&key)?, YjsClientClock::decode(value)?.0))
    });
    clocks.collect()
}

/// Returns a document's clock for one Yjs client, or 0 for an unknown client.
pub fn document_clock(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
    client: YjsClient,
) -> Result<u64, TableError> {
    let clock: Option<YjsClientClock> = load(reads, &Keys::new(shard).document_clock(room, number, client))?;
    Ok(clock.map_or(0, |clock| clock.0))
}

/// True if the client's state vector `copy` comes from a document that used to be at this path. That earlier document
/// may have been renamed, deleted, or deleted with its room. Always false if `copy` shares a Yjs client id with the
/// document now at this path. Client ids below 1,000 are ignored: many documents may use the same small ids, so these
/// do not identify a document.
pub fn is_copy_of_former_document(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    path: &DocumentPath,
    copy: &Clocks,
) -> Result<bool, TableError> {
    let keys = Keys::new(shard);
    let clients = || copy.range(FIRST_IDENTIFYING_CLIENT..).map(|(client, _)| *client);
    if let Some(number) = load(reads, &keys.document_path_index_key(room, path))? {
        for client in clients() {
            if document_clock(reads, shard, room, number, client)? > 0 {
                return Ok(false);
            }
        }
    }
    for pair in records_of_documents_formerly_at_path(reads, &keys, room, path)? {
        let former = RemovedDocumentClientIds::decode(pair?.1)?;
        if clients().any(|client| former.clients.binary_search(&client).is_ok()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// True if the document at `path` is not the one that was there at revision `up_to`, the last revision that a watching
/// client saw. Always false unless the room has a record of a document that was deleted from `path` or renamed away
/// from it.
///
/// The room keeps a limited history of document creations, renames and deletions. This function ignores changes that
/// are no longer in that history.
pub fn watched_document_was_replaced(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    path: &DocumentPath,
    up_to: Revision,
) -> Result<bool, TableError> {
    let (keys, present) = (Keys::new(shard), document(reads, shard, room, path)?);
    // A document's revision changes on every rename. So if the revision is at most `up_to`, the document has not been
    // renamed since then, and was already at this path at `up_to`.
    if present.as_ref().is_some_and(|present| present.revision <= up_to) {
        return Ok(false);
    }
    if records_of_documents_formerly_at_path(reads, &keys, room, path)?.next().transpose()?.is_none() {
        return Ok(false);
    }
    let Some(present) = present.filter(|present| present.create_revision <= up_to) else { return Ok(true) };
    let remembered_from = up_to.max(newest_trimmed_document_change_revision(reads, shard, room)?);
    let range = keys.later_path_changes_key_range(room, remembered_from);
    for pair in reads.scan(&range.start, &range.end) {
        let ChangeRecord { document, change, .. } = ChangeRecord::decode(pair?.1)?;
        // Find the first creation, rename or deletion at this path after revision `up_to`. If that change brought a
        // document to the path, the path was empty at `up_to`. If that change took a document away, the path held that
        // document at `up_to`.
        match &change {
            PathChange::Created { path: to } | PathChange::Renamed { to, .. } if to == path => return Ok(true),
            PathChange::Deleted { path: from } | PathChange::Renamed { from, .. } if from == path => {
                return Ok(document != present.number);
            }
            _ => {}
        }
    }
    Ok(false)
}

/// Returns the records of documents formerly at a path, including those from earlier rooms of the same name.
fn records_of_documents_formerly_at_path<'a>(
    reads: &'a (impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    path: &DocumentPath,
) -> Result<Pairs<'a>, TableError> {
    let Some(labels): Option<RoomNameAndLabels> = load(reads, &keys.room_labels_key(room))? else {
        return Ok(Box::new(std::iter::empty()));
    };
    let names = Keys::removed_documents_key_prefix(room.slot, &labels.project, &labels.name);
    let range = keys.removed_documents_key_range(&names, path, 0);
    Ok(reads.scan(&range.start, &range.end))
}

/// Returns this replica's stored updates after revision `after`, oldest first, up to `limit` and `max_bytes`. Returns
/// at least one update if any exists. The document's [`local_header`] holds a revision `kept_from`, and compaction may
/// have removed the updates up to that revision. If `after` is below `kept_from`, the result may therefore have a gap.
pub fn document_updates(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
    after: Revision,
    limit: usize,
    max_bytes: usize,
) -> Result<Vec<StoredUpdate>, TableError> {
    let range = Keys::new(shard).key_range_of_later_updates(room, number, after);
    let (mut updates, mut read) = (Vec::new(), 0usize);
    for pair in reads.scan(&range.start, &range.end).take(limit.max(1)) {
        let (key, value) = pair?;
        read = read.saturating_add(value.len());
        if read > max_bytes && !updates.is_empty() {
            break;
        }
        let UpdateRecord { time, author, session, clocks, update } = UpdateRecord::decode(value)?;
        updates.push(StoredUpdate {
            revision: Keys::parse_trailing_revision(&key)?,
            time,
            author,
            session,
            clocks,
            update,
        });
    }
    Ok(updates)
}

/// Returns this replica's record of a document's last compaction, or `None` before the first compaction.
pub fn local_header(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
) -> Result<Option<DocumentCompactionState>, TableError> {
    load(reads, &Keys::new(shard).local_header(room, number))
}

/// Returns the single Yjs update into which compaction merged a document's older updates, or `None` before the first
/// document compaction.
pub fn compacted_document(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
) -> Result<Option<Bytes>, TableError> {
    let Some(header) = local_header(reads, shard, room, number)? else { return Ok(None) };
    // Any other chunks of the document belong to a compaction that has not finished.
    let chunks = u32::try_from(header.base_bytes.div_ceil(CHUNK_BYTES as u64)).unwrap_or(u32::MAX);
    let first = header.location.first_chunk();
    let key = |index| Keys::new(shard).compacted_document_chunk_key(room, number, index);
    let mut base = BytesMut::new();
    for pair in reads.scan(&key(first), &key(first.saturating_add(chunks))) {
        base.extend_from_slice(&pair?.1);
    }
    if base.len() as u64 != header.base_bytes {
        return Err(damaged("document base", "not as long as its header says"));
    }
    Ok(Some(base.freeze()))
}

/// Returns up to `limit` document creations, renames and deletions after a revision, oldest first. Changes up to the
/// revision that [`newest_trimmed_document_change_revision`] returns are no longer stored.
pub fn document_changes(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    after: Revision,
    limit: usize,
) -> Result<Vec<StoredDocumentChange>, TableError> {
    let after = after.max(newest_trimmed_document_change_revision(reads, shard, room)?);
    let range = Keys::new(shard).later_path_changes_key_range(room, after);
    let changes = reads.scan(&range.start, &range.end).take(limit).map(|pair| {
        let (key, value) = pair?;
        let ChangeRecord { time, participant, session, document, change } = ChangeRecord::decode(value)?;
        let (revision, kind) = (Keys::parse_trailing_revision(&key)?, change.of(document));
        Ok(StoredDocumentChange { revision, time, participant, session, kind })
    });
    changes.collect()
}

/// Returns the revision of the newest document creation, rename or deletion that the room has dropped from its limited
/// history. Returns 0 if the room has dropped none.
pub fn newest_trimmed_document_change_revision(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
) -> Result<Revision, TableError> {
    let changes: Option<PathChangeSummary> = load(reads, &Keys::new(shard).document_changes(room))?;
    Ok(changes.unwrap_or_default().trimmed_to)
}
