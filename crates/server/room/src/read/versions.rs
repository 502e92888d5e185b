//! Reads the versions of a document and its content at a version.

use bytes::Bytes;
use conclave_types::{DocumentNumber, ParticipantName, Revision, RoomUid, ShardId, Timestamp};

use super::{compacted_document, document_updates, local_header};
use crate::document::version;
use crate::keys::Keys;
use crate::local::past::past;
use crate::{TableError, TableReads};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionView {
    /// Identifier of the version: the room's revision at which the version was created.
    pub version: Revision,
    pub create_time: Timestamp,
    /// Time of the document's last change before this version.
    pub change_time: Timestamp,
    /// The participant that created the version, or `None` if the host created it automatically.
    pub author: Option<ParticipantName>,
    pub label: String,
    /// True if the host created the version automatically, without a user's request. Old automatic versions may be
    /// deleted.
    pub automatic: bool,
    /// Size of the document in bytes, as stored on the leader when the version was created.
    pub bytes: u64,
    /// Number of updates pushed before this version.
    pub updates: u64,
}

/// Content of a document at one revision. `base` is the result of an earlier compaction, if any, and `updates` are the
/// Yjs updates after that compaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DocumentContent {
    pub base: Option<Bytes>,
    pub updates: Vec<Bytes>,
}

/// All versions of a document, oldest first.
pub fn document_versions(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
) -> Result<Vec<VersionView>, TableError> {
    let known = version::versions(reads, &Keys::new(shard), room, number)?.into_iter();
    let view = |(version, record)| {
        let version::VersionRecord { create_time, change_time, author, label, automatic, bytes, updates } = record;
        VersionView { version, create_time, change_time, author, label, automatic, bytes, updates }
    };
    Ok(known.map(view).collect())
}

/// Returns the content of a document at one of its versions.
pub fn document_content_at_version(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
    version: Revision,
) -> Result<DocumentContent, TableError> {
    let from = local_header(reads, shard, room, number)?.map_or(Revision(0), |header| header.base_revision);
    let (base, updates) = if version >= from {
        let updates = document_updates(reads, shard, room, number, from, usize::MAX, usize::MAX)?.into_iter();
        let updates = updates.map(|stored| (stored.revision, stored.update)).collect();
        (compacted_document(reads, shard, room, number)?, updates)
    } else {
        let past = past(reads, &Keys::new(shard), room, number, version)?;
        (past.base, past.updates)
    };
    let until = updates.into_iter().take_while(|(revision, _): &(Revision, _)| *revision <= version);
    Ok(DocumentContent { base, updates: until.map(|(_, update)| update).collect() })
}
