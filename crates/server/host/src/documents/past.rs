//! Returns a document's content at a revision of its room.
//!
//! The content is exact while the updates after that revision are not compacted. Otherwise it is that of the newest
//! version up to the revision.

use conclave_proto::v1::{self, ErrorReason};
use conclave_types::{DocumentPath, Revision, RoomUid};

use super::describe::page_of_json;
use super::join::DocumentReader;
use super::lookup::find;
use super::pages::{Page, Part, Source, outdated};
use super::versions;
use crate::faults::Fault;
use crate::shard::Shard;

pub async fn describe(
    shard: &Shard,
    room: RoomUid,
    path: &DocumentPath,
    revision: Revision,
    request: &v1::DescribePastDocumentRequest,
) -> Result<v1::DescribePastDocumentResponse, Fault> {
    let part = Part::parse(request.page_bytes, &request.page_token)?;
    let found = find(shard, room, path)?.filter(|found| found.create_revision <= revision);
    let found = found.ok_or_else(|| Fault::document_not_found(path.as_str()))?;
    let whole = DocumentReader::of(shard, room, found.number);
    let header = whole.header()?;
    let nearest = if header.compacted_up_to_revision().min(header.document.revision) <= revision {
        None
    } else {
        let nearest = whole.versions()?.into_iter().rfind(|version| version.version <= revision);
        let message = format!("the document keeps no version up to revision {revision}; choose a later revision");
        Some(nearest.ok_or_else(|| Fault::new(ErrorReason::VersionNotFound, message))?)
    };
    let version = nearest.as_ref().map(|nearest| nearest.version);
    let revision = version.unwrap_or(revision);
    if part.revision().is_some_and(|first| first != revision) {
        return Err(outdated());
    }
    let source =
        Source { shard_id: whole.shard_id, room, document: found.number, version, revision, pointer: String::new() };
    let Page { json, next_page_token } = page_of_json(shard, whole, source, part).await?;
    let version = nearest.as_ref().map(versions::resource);
    Ok(v1::DescribePastDocumentResponse { json, version, revision: header.revision.0, next_page_token })
}
