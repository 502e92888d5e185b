//! Moves a document's header into the trash and out of it. Its clocks, versions and content stay under its number.

use conclave_types::{DocumentNumber, DocumentPath, Revision, RoomUid};

use super::changes::{self, PathChange};
use super::delete::remove_content;
use super::{Document, DocumentMetadata};
use crate::state::State;
use crate::transaction::ApplyError;
use crate::trash::TrashedDocument;
use crate::{Effect, Refusal, TableError, Tables, TrashContent, TrashTerms, trash};

pub(super) fn insert(
    state: &mut State<'_>,
    Document { room, number, header, .. }: Document,
    revision: Revision,
    terms: &TrashTerms,
) -> Result<(), TableError> {
    state.overlay.put(state.keys.trashed_document(room, number), bytes::Bytes::new());
    let content = TrashContent::Document(TrashedDocument { number, header });
    trash::insert(state, room, revision, content, terms.size_bytes, terms)
}

pub(crate) fn restore(
    state: &mut State<'_>,
    room: RoomUid,
    TrashedDocument { number, header }: TrashedDocument,
    new_path: Option<DocumentPath>,
) -> Result<(), ApplyError> {
    let path = new_path.unwrap_or_else(|| header.path.clone());
    if !Document::find_or_prepare_new(state, room, &path)?.is_new {
        return Err(Refusal::DocumentExists.into());
    }
    let revision = state.next_revision(room)?;
    state.overlay.delete(state.keys.trashed_document(room, number));
    state.set_document_number(room, path.clone(), Some(number));
    state.set_document(room, number, Some(DocumentMetadata { path: path.clone(), revision, ..header }));
    if let Some(mut header) = state.room(room)? {
        header.live_documents += 1;
        state.set_room(room, Some(header));
    }
    changes::record(state, room, revision, number, PathChange::Created { path: path.clone() })?;
    state.emit(Effect::DocumentRestored { room, path });
    Ok(())
}

pub(crate) fn erase(state: &mut State<'_>, room: RoomUid, number: DocumentNumber) {
    state.overlay.delete(state.keys.trashed_document(room, number));
    remove_content(state, room, number);
}
