//! Returns a document's content as JSON, and lists a room's documents.

use std::sync::Arc;
use std::time::Duration;

use conclave_auth::Claims;
use conclave_document::{DocumentError, Resident};
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_room::{DocumentView, read};
use conclave_types::{DocumentNumber, DocumentPath, Revision, RoomName, RoomUid};
use tokio::time::timeout;

use super::join::{DocumentReader, Header, unreadable};
use super::lookup::find;
use super::pages::{Page, Part, Source, outdated};
use super::versions;
use crate::faults::Fault;
use crate::fields;
use crate::shard::{Shard, broken};

/// Number of documents that `ListDocuments` reads from storage at a time while it fills a page.
const LIST_STEP: usize = 1_000;
/// Time that a pointer read waits for the loaded document before it loads its own. A change holds the document until
/// its outcome is known, which takes long on a leader that has lost its majority.
const MAX_LEASE_WAIT: Duration = Duration::from_millis(500);

/// Returns a document, or one value in it, as JSON. The content is either the current one or that of a saved version.
/// Generating JSON needs a loaded document, so the work runs on the worker pool.
pub async fn describe(
    shard: &Arc<Shard>,
    room: RoomUid,
    room_name: &RoomName,
    path: DocumentPath,
    request: v1::DescribeDocumentRequest,
) -> Result<v1::DescribeDocumentResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let part = Part::parse(request.page_bytes, &request.page_token)?;
    if !request.pointer.is_empty() && !request.pointer.starts_with('/') {
        return Err(Fault::field_invalid("pointer", "is no JSON Pointer: it begins with /"));
    }
    let found = find(shard, room, &path)?.ok_or_else(|| Fault::document_not_found(path.as_str()))?;
    let version = versions::optional(request.version);
    let is_present_value = !request.pointer.is_empty() && version.is_none() && part.revision().is_none();
    let rendered = match is_present_value {
        true => {
            let pointer = request.pointer.clone();
            with_resident(shard, room, found.number, move |resident| json(resident, &pointer)).await?
        }
        false => None,
    };
    let whole = DocumentReader::of(shard, room, found.number);
    let (header, json) = match rendered {
        Some((header, json)) => (header, Some(json)),
        None => (whole.header()?, None),
    };
    let source = Source {
        shard_id: whole.shard_id,
        room: whole.room,
        document: whole.document,
        version,
        revision: part.revision().unwrap_or(header.document.revision),
        pointer: request.pointer,
    };
    let Page { json, next_page_token } = match json {
        Some(json) => cut(shard, source, json, part)?,
        None => page_of_json(shard, whole, source, part).await?,
    };
    let (document, revision) = (Some(resource(room_name, &header.document)), header.revision.0);
    Ok(v1::DescribeDocumentResponse { document, json, revision, next_page_token })
}

/// Reads from a document that stays loaded. Returns `None` if other requests hold that too long.
pub(super) async fn with_resident<T: Send + 'static>(
    shard: &Arc<Shard>,
    room: RoomUid,
    document: DocumentNumber,
    read: impl FnOnce(&Resident) -> Result<T, Fault> + Send + 'static,
) -> Result<Option<(Header, T)>, Fault> {
    let leasing = shard.workers().residents().lease(shard.leading()?.term, room, document);
    let Ok(lease) = timeout(MAX_LEASE_WAIT, leasing).await else { return Ok(None) };
    let (_, header, read) = lease.run(shard, None, move |resident, _| read(resident)).await?;
    Ok(Some((header, read)))
}

pub(super) async fn page_of_json(
    shard: &Shard,
    whole: DocumentReader,
    source: Source,
    part: Part,
) -> Result<Page, Fault> {
    let json = match shard.workers().paged_json_cache().find(&source) {
        Some(json) => json,
        None => {
            let (bytes, wanted) = (whole.size_at_saved_version(source.version)?, source.clone());
            let rendering = move || json(&load(&whole, wanted.version, wanted.revision)?, &wanted.pointer);
            shard.workers().load(bytes, rendering).await??
        }
    };
    cut(shard, source, json, part)
}

fn cut(shard: &Shard, source: Source, json: Arc<str>, part: Part) -> Result<Page, Fault> {
    let page = part.cut(&json, source.revision)?;
    shard.workers().paged_json_cache().follow(source, json, &page);
    Ok(page)
}

/// Loads a saved version of a document, or else its content at a revision of the room.
pub(super) fn load(whole: &DocumentReader, version: Option<Revision>, revision: Revision) -> Result<Resident, Fault> {
    let content = match version {
        Some(_) => whole.content_at_saved_version(version)?,
        None => whole.content_at_room_revision(revision)?.ok_or_else(outdated)?,
    };
    Resident::load(content.base.as_deref(), &content.updates, None).map_err(unrendered)
}

fn json(document: &Resident, pointer: &str) -> Result<Arc<str>, Fault> {
    let value = document.json(pointer).map_err(unrendered)?;
    let value = value.ok_or_else(|| Fault::field_invalid("pointer", "names nothing that is there"))?;
    Ok(value.to_string().into())
}

/// Returns the error for a document that could not be loaded, shown or compared.
pub(super) fn unrendered(reason: DocumentError) -> Fault {
    match reason {
        DocumentError::TooManyFormats { limit_bytes, bytes } => {
            Fault { message: reason.to_string(), ..Fault::too_large("formats", limit_bytes, bytes) }
        }
        DocumentError::TooDeep { limit } => {
            Fault::new(v1::ErrorReason::TooLarge, reason.to_string()).with("field", "depth").with("limit", limit)
        }
        _ => unreadable(&reason),
    }
}

/// Returns one page of the documents that the caller may open. Other documents are skipped, so the function may have to
/// scan all documents of the room to fill one page. The page token never reveals the path of a skipped document.
pub async fn list(
    shard: &Shard,
    room: RoomUid,
    room_name: &RoomName,
    claims: &Claims,
    request: v1::ListDocumentsRequest,
) -> Result<v1::ListDocumentsResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let size = fields::page_size(request.page_size)?;
    let prefix: conclave_types::KeyPrefix = request.prefix.parse()?;
    let mut after = match request.page_token.as_str() {
        "" => None,
        token => Some(
            token
                .parse::<DocumentPath>()
                .map_err(|_| Fault::field_invalid("page_token", "is not one that a list returned"))?,
        ),
    };
    let view = shard.snapshot();
    let tables = crate::shard::tables::EngineTables(&*view);
    let mut listed = Vec::new();
    loop {
        let step =
            read::list_documents_under(&tables, shard.id(), room, prefix.as_str(), after, LIST_STEP).map_err(broken)?;
        let is_last = step.len() < LIST_STEP;
        after = step.last().map(|document| document.path.clone());
        listed.extend(step.into_iter().filter(|document| claims.may_open_document(&document.path)));
        if is_last || listed.len() > size {
            break;
        }
    }
    let more = listed.len() > size;
    listed.truncate(size);
    let next_page_token = match listed.last() {
        Some(last) if more => last.path.to_string(),
        _ => String::new(),
    };
    let documents = listed.iter().map(|document| resource(room_name, document)).collect();
    let revision = read::revision(&tables, shard.id(), room).map_err(broken)?.unwrap_or_default().0;
    Ok(v1::ListDocumentsResponse { documents, next_page_token, revision })
}

fn resource(room: &RoomName, document: &DocumentView) -> v1::Document {
    v1::Document {
        name: format!("rooms/{room}/documents/{}", document.path),
        create_time: Some(timestamp(document.create_time)),
        update_time: Some(timestamp(document.update_time)),
        revision: document.revision.0,
        update_count: document.updates,
        update_bytes: document.bytes,
        etag: document.etag().to_string(),
    }
}
