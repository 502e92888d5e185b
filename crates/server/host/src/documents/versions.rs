//! Creates, lists, deletes, reads and compares document versions.

use std::sync::Arc;

use conclave_document::compare::TextChange;
use conclave_document::{Comparison, State, compare};
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_room::operation::{CreateVersion, DeleteVersion};
use conclave_room::{DocumentContent, Operation, Refusal, VersionView, read};
use conclave_room_wire::refusal::refused;
use conclave_types::limits::{MAX_UNARY_BYTES, MAX_VERSION_LABEL_BYTES};
use conclave_types::{DocumentPath, Revision, RoomUid};
use prost::Message;

use super::describe::unrendered;
use super::join::DocumentReader;
use super::lookup::find;
use crate::faults::Fault;
use crate::fields;
use crate::shard::{Shard, broken};

/// Builds the operation that saves a version of a document. The version holds the content that the document has when
/// the operation is applied. The size recorded for the version is measured now, so it may differ from the size of that
/// content.
pub fn build_create_version_operation(
    shard: &Shard,
    room: RoomUid,
    path: DocumentPath,
    request: v1::CreateDocumentVersionRequest,
) -> Result<Operation, Fault> {
    let label = request.label;
    if label.len() > MAX_VERSION_LABEL_BYTES {
        return Err(Fault::too_large("label", MAX_VERSION_LABEL_BYTES, label.len()));
    }
    if label.contains(char::is_control) {
        return Err(Fault::field_invalid("label", "must not have control characters"));
    }
    let bytes = match find(shard, room, &path)? {
        Some(document) => DocumentReader::of(shard, room, document.number).header()?.bytes(),
        // The document was not found, but do not fail here. The state machine decides whether the document is really
        // missing when it applies the operation.
        None => 0,
    };
    Ok(Operation::CreateVersion(CreateVersion { room, path, label, automatic: false, bytes }))
}

pub fn build_delete_version_operation(room: RoomUid, path: DocumentPath, version: u64) -> Result<Operation, Fault> {
    let version = required("version", version)?;
    Ok(Operation::DeleteVersion(DeleteVersion { room, path, version }))
}

/// Returns one page of a document's versions, newest first. The page token is the last version listed.
pub async fn list(
    shard: &Shard,
    room: RoomUid,
    path: &DocumentPath,
    request: v1::ListDocumentVersionsRequest,
) -> Result<v1::ListDocumentVersionsResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let size = fields::page_size(request.page_size)?;
    let before = match request.page_token.as_str() {
        "" => u64::MAX,
        token => token.parse().map_err(|_| Fault::field_invalid("page_token", "is not one that a list returned"))?,
    };
    let whole = whole(shard, room, path)?;
    let mut versions = whole.versions()?;
    versions.retain(|version| version.version.0 < before);
    let more = versions.len() > size;
    let listed: Vec<_> = versions.iter().rev().take(size).map(resource).collect();
    let next_page_token = listed.last().filter(|_| more).map(|last| last.version.to_string()).unwrap_or_default();
    Ok(v1::ListDocumentVersionsResponse { versions: listed, next_page_token, revision: whole.header()?.revision.0 })
}

pub(super) fn resource(version: &VersionView) -> v1::DocumentVersion {
    v1::DocumentVersion {
        version: version.version.0,
        create_time: Some(timestamp(version.create_time)),
        change_time: Some(timestamp(version.change_time)),
        author: version.author.as_ref().map(ToString::to_string).unwrap_or_default(),
        label: version.label.clone(),
        automatic: version.automatic,
        size_bytes: version.bytes,
    }
}

/// Returns the differences between two versions, or between a version and the current content.
pub async fn diff(
    shard: &Arc<Shard>,
    room: RoomUid,
    path: &DocumentPath,
    request: v1::DiffDocumentRequest,
) -> Result<v1::DiffDocumentResponse, Fault> {
    let from = required("from_version", request.from_version)?;
    let to = optional(request.to_version);
    shard.wait_for_read_consistency(request.consistency).await?;
    let whole = whole(shard, room, path)?;
    let bytes = whole.size_at_saved_version(Some(from))? + whole.size_at_saved_version(to)?;
    let revision = whole.header()?.revision.0;
    let compared = shard.workers().load(bytes, move || {
        let (from, to) = (whole.content_at_saved_version(Some(from))?, whole.content_at_saved_version(to)?);
        compare(state(&from), state(&to)).map_err(unrendered)
    });
    let response = differences(compared.await??, revision);
    match response.encoded_len() {
        ..=MAX_UNARY_BYTES => Ok(response),
        bytes => {
            let fault = Fault::too_large("diff", MAX_UNARY_BYTES, bytes);
            let message = format!("{}; read both versions with DescribeDocument and compare them", fault.message);
            Err(Fault { message, ..fault })
        }
    }
}

fn differences(Comparison { texts, patch }: Comparison, revision: u64) -> v1::DiffDocumentResponse {
    let change = |TextChange { at, deleted, inserted }: TextChange| v1::TextChange { position: at, deleted, inserted };
    let text = |(root, changes): (String, Vec<TextChange>)| v1::TextDiff {
        root,
        changes: changes.into_iter().map(change).collect(),
    };
    let texts = texts.into_iter().map(text).collect();
    v1::DiffDocumentResponse { texts, patch: serde_json::Value::from(patch).to_string(), revision }
}

/// Converts a request's version number, in which 0 means no version.
pub fn optional(version: u64) -> Option<Revision> {
    (version != 0).then_some(Revision(version))
}

fn required(field: &str, version: u64) -> Result<Revision, Fault> {
    optional(version).ok_or_else(|| Fault::field_invalid(field, "is missing"))
}

pub fn state(content: &DocumentContent) -> State<'_> {
    State { base: content.base.as_deref(), tail: &content.updates }
}

fn whole(shard: &Shard, room: RoomUid, path: &DocumentPath) -> Result<DocumentReader, Fault> {
    let found = find(shard, room, path)?.ok_or_else(|| Fault::document_not_found(path.as_str()))?;
    Ok(DocumentReader::of(shard, room, found.number))
}

impl DocumentReader {
    /// All versions, oldest first.
    pub fn versions(&self) -> Result<Vec<VersionView>, Fault> {
        read::document_versions(&self.tables(), self.shard_id, self.room, self.document).map_err(broken)
    }

    /// Returns the document's size at `version`, or its current size for `None`.
    pub fn size_at_saved_version(&self, version: Option<Revision>) -> Result<u64, Fault> {
        let Some(version) = version else { return Ok(self.header()?.bytes()) };
        let found = self.versions()?.into_iter().find(|found| found.version == version);
        Ok(found.ok_or_else(|| refused(Refusal::VersionNotFound))?.bytes)
    }

    /// Returns the document's content at an existing version, or its current content for `None`.
    pub fn content_at_saved_version(&self, version: Option<Revision>) -> Result<DocumentContent, Fault> {
        match version {
            Some(version) => {
                read::document_content_at_version(&self.tables(), self.shard_id, self.room, self.document, version)
                    .map_err(broken)
            }
            None => {
                let (base, updates) = self.content(&self.header()?)?;
                Ok(DocumentContent { base, updates: updates.into_iter().map(|stored| stored.update).collect() })
            }
        }
    }

    /// Returns the document's content at `revision`, as a compacted state and the updates after it. Returns `None` if
    /// this replica has not reached `revision`, or if the compacted state already includes updates newer than
    /// `revision`.
    pub fn content_at_room_revision(&self, revision: Revision) -> Result<Option<DocumentContent>, Fault> {
        let header = self.header()?;
        let has_changed = header.document.revision > revision;
        if header.revision < revision || has_changed && header.compacted_up_to_revision() > revision {
            return Ok(None);
        }
        let (base, updates) = self.content(&header)?;
        let updates = updates.into_iter().filter(|stored| stored.revision <= revision);
        Ok(Some(DocumentContent { base, updates: updates.map(|stored| stored.update).collect() }))
    }
}
