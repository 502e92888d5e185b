//! Restores a document to an earlier version by pushing ordinary Yjs updates.
//!
//! The leader generates these updates in the same way as for other server-side edits ([`super::change`]). It uses its
//! own Yjs client id, and makes one edit per document at a time. The leader first saves the current content as a
//! version, so that the restore can be undone.
//!
//! A restore that exceeds the update size limit is pushed in parts, and concurrent readers may see a partial result. If
//! leadership is lost between two parts, retrying the request completes the restore. The retry compares the current
//! content with the version to find the remaining work. Only the last part carries the request id, so the id is
//! recorded as done only when the restore is complete.

use std::sync::Arc;

use bytes::Bytes;
use conclave_auth::Claims;
use conclave_document::{RestoreError, restore as restored, split_allowing_large_elements};
use conclave_proto::time::timestamp_from_protobuf;
use conclave_proto::v1;
use conclave_proto::v1::Consistency;
use conclave_proto::v1::restore_document_request::Target;
use conclave_room::operation::CreateVersion;
use conclave_room::{Command, DocumentView, Operation, Origin, Outcome, Refusal, VersionView, read};
use conclave_room_wire::refusal::refused;
use conclave_types::limits::{MAX_DOCUMENT_BYTES, UPDATE_PART_BYTES};
use conclave_types::{DocumentPath, Revision, RoomUid, Timestamp, YjsClient};

use super::PushRequest;
use super::change::client;
use super::describe::unrendered;
use super::join::{DocumentReader, unreadable};
use super::lookup::find;
use super::versions::{optional, state};
use crate::faults::{self, Fault};
use crate::fields;
use crate::shard::leadership::LeaderState;
use crate::shard::offset::Offset;
use crate::shard::{Shard, broken};

/// The version or time to which a document is restored.
enum RestoreTarget {
    Version(Revision),
    AsOf(Timestamp),
}

impl RestoreTarget {
    fn of(target: Option<Target>) -> Result<RestoreTarget, Fault> {
        match target {
            Some(Target::Version(version)) => {
                let version = optional(version).ok_or_else(|| Fault::field_invalid("version", "is missing"))?;
                Ok(RestoreTarget::Version(version))
            }
            Some(Target::Time(time)) => {
                let time =
                    timestamp_from_protobuf(&time).ok_or_else(|| Fault::field_invalid("time", "is no moment"))?;
                Ok(RestoreTarget::AsOf(time))
            }
            None => Err(Fault::field_invalid("target", "is missing: name a version or a time")),
        }
    }

    /// Returns the version to restore, or `None` if the document has not changed since the requested time.
    fn find(
        &self,
        document: &DocumentView,
        versions: &[VersionView],
        offset: Offset,
    ) -> Result<Option<Revision>, Fault> {
        let found = match self {
            RestoreTarget::AsOf(time) if offset.to_wall(document.update_time) <= *time => return Ok(None),
            RestoreTarget::AsOf(time) => {
                versions.iter().rev().find(|version| offset.to_wall(version.change_time) <= *time)
            }
            RestoreTarget::Version(wanted) => versions.iter().find(|version| version.version == *wanted),
        };
        found.map(|found| Some(found.version)).ok_or_else(|| refused(Refusal::VersionNotFound))
    }
}

/// Context of one restore request: the caller and the document.
struct RestoreContext<'a> {
    shard: &'a Arc<Shard>,
    leading: &'a LeaderState,
    claims: &'a Claims,
    room: RoomUid,
    path: DocumentPath,
    request_id: Option<Bytes>,
    if_revision: Option<Revision>,
}

pub async fn restore(
    shard: &Arc<Shard>,
    leading: &LeaderState,
    claims: &Claims,
    room: RoomUid,
    path: DocumentPath,
    request: v1::RestoreDocumentRequest,
) -> Result<v1::RestoreDocumentResponse, Fault> {
    let (wanted, request_id) = (RestoreTarget::of(request.target)?, fields::request_id(&request.request_id)?);
    let mut writer = leading.documents.writer(room, &path).lock_owned().await;
    shard.wait_for_read_consistency(Consistency::Linearizable.into()).await?;
    let if_revision = optional(request.if_revision);
    let restoring = RestoreContext { shard, leading, claims, room, path, request_id, if_revision };
    if let Some(response) = restoring.first_result_if_retry()? {
        return Ok(response);
    }
    let found = find(shard, room, &restoring.path)?;
    let document = found.ok_or_else(|| Fault::document_not_found(restoring.path.as_str()))?;
    let client = client(&mut writer, document.number)?;
    // Take the leader's Yjs client id for this document out of the cache while the restore runs. Put the id back only
    // if all updates of the restore were applied. After a failure, the leader must not reuse the id.
    let used = writer.take();
    let response = restoring.run(&document, &wanted, client).await?;
    *writer = used;
    Ok(response)
}

impl RestoreContext<'_> {
    /// Returns the first attempt's stored result if this request is a retry. Called before all other steps of a
    /// restore. Other clients may have edited the document since the first attempt, and a retry must not revert their
    /// edits.
    fn first_result_if_retry(&self) -> Result<Option<v1::RestoreDocumentResponse>, Fault> {
        let Some(request_id) = &self.request_id else { return Ok(None) };
        let (tables, shard_id) = (self.shard.tables(), self.shard.id());
        let request = (&self.claims.project, &self.claims.participant, &request_id[..]);
        match read::stored_outcome_of_push(&tables, shard_id, request, self.room, &self.path).map_err(broken)? {
            Some(Outcome::Pushed { revision }) => {
                let versions = match find(self.shard, self.room, &self.path)? {
                    Some(document) => DocumentReader::of(self.shard, self.room, document.number).versions()?,
                    None => Vec::new(),
                };
                let previous = versions.iter().rev().find(|version| version.version < revision);
                let previous_version = previous.map_or(0, |previous| previous.version.0);
                Ok(Some(v1::RestoreDocumentResponse { revision: revision.0, previous_version }))
            }
            Some(Outcome::Refused(refusal)) => Err(refused(refusal)),
            Some(other) => Err(faults::unexpected_outcome("restore_document", &other)),
            None => Ok(None),
        }
    }

    async fn run(
        &self,
        document: &DocumentView,
        wanted: &RestoreTarget,
        client: YjsClient,
    ) -> Result<v1::RestoreDocumentResponse, Fault> {
        let whole = DocumentReader::of(self.shard, self.room, document.number);
        // The restore undoes only what this snapshot holds, so a later edit needs no condition: it is kept.
        let header = whole.header()?;
        if self.if_revision.is_some_and(|required| required != header.document.revision) {
            return Err(refused(Refusal::DocumentDiffers { revision: header.document.revision }));
        }
        let same = v1::RestoreDocumentResponse { revision: document.revision.0, previous_version: 0 };
        let Some(version) = wanted.find(document, &whole.versions()?, self.leading.time.offset())? else {
            return Ok(same);
        };
        let held = header.bytes();
        let loaded = held + whole.size_at_saved_version(Some(version))?;
        let parts = self.shard.workers().load(loaded, move || parts(&whole, version, client)).await??;
        let added = parts.iter().map(|part| part.len() as u64).sum::<u64>();
        if held + added > MAX_DOCUMENT_BYTES {
            return Err(Fault::document_too_large(MAX_DOCUMENT_BYTES, held + added));
        }
        let Some((last, others)) = parts.split_last() else { return Ok(same) };

        // Check only once, so that a filling disk does not stop the restore halfway.
        self.shard.check_disk_space()?;
        let previous_version = self.save(held).await?.0;
        for part in others {
            self.push(part.clone(), self.call()).await?;
        }
        let origin = match &self.request_id {
            Some(request_id) => Origin::Request {
                project: self.claims.project.clone(),
                participant: self.claims.participant.clone(),
                request_id: request_id.clone(),
            },
            None => self.call(),
        };
        let revision = self.push(last.clone(), origin).await?.0;
        Ok(v1::RestoreDocumentResponse { revision, previous_version })
    }

    fn call(&self) -> Origin {
        Origin::Call { participant: self.claims.participant.clone() }
    }

    /// Saves the document's current content as a version, unless it is already saved as one.
    async fn save(&self, bytes: u64) -> Result<Revision, Fault> {
        let (room, path, label) = (self.room, self.path.clone(), String::new());
        let operation = Operation::CreateVersion(CreateVersion { room, path, label, automatic: true, bytes });
        match self.propose(operation, self.call()).await? {
            Outcome::VersionCreated { revision } => Ok(revision),
            other => Err(faults::unexpected_outcome("restore_document", &other)),
        }
    }

    async fn push(&self, update: Bytes, origin: Origin) -> Result<Revision, Fault> {
        let (path, author) = (self.path.clone(), self.claims.participant.clone());
        let request = PushRequest { room: self.room, path, create: Some(false), author, update };
        let admitted = self.leading.documents.admit(self.shard, request).await;
        let (operation, pushing) = admitted?;
        let outcome = self.propose(operation, origin).await?;
        pushing.settled(&outcome);
        match outcome {
            Outcome::Pushed { revision } => Ok(revision),
            other => Err(faults::unexpected_outcome("restore_document", &other)),
        }
    }

    async fn propose(&self, operation: Operation, origin: Origin) -> Result<Outcome, Fault> {
        match self.leading.proposer.propose_when_queue_has_space(Command { origin, operation }).await {
            Ok(Outcome::Refused(refusal)) => Err(refused(refusal)),
            Ok(outcome) => Ok(outcome),
            Err(unproposed) => Err(self.shard.unproposed(unproposed)),
        }
    }
}

/// Returns the updates that restore the document to `version`, in the order in which they must be pushed. Returns no
/// updates if the content already matches the version.
fn parts(whole: &DocumentReader, version: Revision, client: YjsClient) -> Result<Vec<Bytes>, Fault> {
    let (present, past) = (whole.content_at_saved_version(None)?, whole.content_at_saved_version(Some(version))?);
    let update = restored(state(&present), state(&past), client);
    let update = update.map_err(|RestoreError::Document(reason)| unrendered(reason))?;
    let Some(update) = update else { return Ok(Vec::new()) };
    split_allowing_large_elements(&update, UPDATE_PART_BYTES).map_err(|reason| unreadable(&reason))
}
