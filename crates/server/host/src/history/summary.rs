//! Converts an event to the form that a caller may see.

use bytes::Bytes;
use conclave_auth::Claims;
use conclave_proto::v1;
use conclave_proto::v1::document_change::Kind as PathChange;
use conclave_proto::v1::listed_event::Kind;
use conclave_room::read::EventContent;
use conclave_room::{ChangeKind, FileChange};
use conclave_types::DocumentPath;
use prost::Message;

use crate::events::files::forms;

/// Length of an [`v1::Excerpt`]. A page of 1,000 changes with two values each must fit into one response.
const EXCERPT_BYTES: usize = 512;

/// Returns `None` if the caller may not see the event. A change of an entry gets only its key.
pub fn summary(content: &EventContent, claims: &Claims) -> Option<Kind> {
    match content {
        EventContent::Entry(change) => claims
            .may_read_state_entry(change.key())
            .then(|| Kind::EntryChange(v1::EntryChangeSummary { key: change.key().to_string(), ..Default::default() })),
        EventContent::Message(message) => {
            let sent = v1::NewMessage::decode(message.clone()).ok()?;
            Some(Kind::Message(v1::MessageSummary { body: Some(excerpt(&sent.body)), r#type: sent.r#type }))
        }
        EventContent::Update { path, bytes } => claims.may_open_document(path).then(|| {
            Kind::DocumentUpdate(v1::DocumentUpdateSummary { document: path.to_string(), size_bytes: *bytes as u64 })
        }),
        EventContent::Path(ChangeKind::FileChanged(change)) => file_change(change, claims),
        EventContent::Path(ChangeKind::DocumentCreated { path, .. }) => path_change(None, Some(path), claims),
        EventContent::Path(ChangeKind::DocumentRenamed { from, to, .. }) => path_change(Some(from), Some(to), claims),
        EventContent::Path(ChangeKind::DocumentDeleted { path, .. }) => path_change(Some(path), None, claims),
        EventContent::Path(_) => None,
    }
}

/// Returns the key, path, queue or message type of an event, and the new path after a move.
pub fn subjects(kind: &Kind) -> [&str; 2] {
    match kind {
        Kind::Message(message) => [&message.r#type, ""],
        Kind::DocumentUpdate(update) => [&update.document, ""],
        Kind::DocumentChange(change) => [&change.document, &change.new_document],
        Kind::QueueWrite(write) => [&write.queue, ""],
        Kind::EntryChange(change) => [&change.key, ""],
        Kind::FileChange(change) => [&change.path, &change.new_path],
    }
}

pub fn excerpt(whole: &[u8]) -> v1::Excerpt {
    let head = Bytes::copy_from_slice(&whole[..whole.len().min(EXCERPT_BYTES)]);
    v1::Excerpt { head, size_bytes: whole.len() as u64 }
}

/// A caller that may see only one path of a renaming sees a creation or a deletion.
fn path_change(from: Option<&DocumentPath>, to: Option<&DocumentPath>, claims: &Claims) -> Option<Kind> {
    let shown = [from, to].map(|path| path.filter(|path| claims.may_open_document(path)).map(ToString::to_string));
    let (kind, document, new_document) = match shown {
        [Some(from), Some(to)] => (PathChange::Renamed, from, to),
        [Some(from), None] => (PathChange::Deleted, from, String::new()),
        [None, Some(to)] => (PathChange::Created, to, String::new()),
        [None, None] => return None,
    };
    Some(Kind::DocumentChange(v1::DocumentChange { kind: kind.into(), document, new_document }))
}

fn file_change(change: &FileChange, claims: &Claims) -> Option<Kind> {
    let mut forms = forms(change).into_iter();
    let (_, form) = forms.find(|(subject, _)| subject.suits(|path| claims.may_read_file(path.as_str())))?;
    match conclave_room_wire::files::change(&form) {
        v1::event::Kind::FileChange(change) => Some(Kind::FileChange(change)),
        _ => None,
    }
}
