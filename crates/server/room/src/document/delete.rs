//! Deletes a document. The path is free immediately, and a new document at that path gets a new number.
//!
//! A document may have many versions, and a Yjs clock for every client that ever wrote to it. A timer deletes the
//! versions and clocks in batches, one batch each time the due timers run (an `Advance` command). A separate record
//! stores the timer's deadline, so that the timer can be found and cancelled if the whole room is deleted. Each replica
//! removes its own copy of the document's content independently ([`crate::local::sweep`]).

use conclave_types::{DocumentNumber, DocumentPath, Revision, RoomUid, Timestamp};

use super::changes::{self, PathChange};
use super::{Document, former};
use crate::advance::Budget;
use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::Due;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, Refusal, TableError, TableReads, Tables, TrashTerms};

/// Maximum number of a deleted document's records (Yjs clocks and saved versions) that one `Advance` command removes.
/// An `Advance` runs the due timers, and usually may change 512 records. This limit leaves a quarter of those for other
/// timers.
const STEP_KEYS: usize = 384;

/// Record that marks a deleted document until all of its Yjs clocks and saved versions are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DeletedDocumentMarker {
    /// Deadline of the timer that runs the next cleanup step.
    pub due: Timestamp,
}

impl Record for DeletedDocumentMarker {
    const NAME: &'static str = "dropped document";

    fn write(&self, writer: &mut Writer) {
        writer.time(self.due);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(DeletedDocumentMarker { due: reader.time()? })
    }
}

/// Deletes a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteDocument {
    pub room: RoomUid,
    pub path: DocumentPath,
    /// `None` erases the document.
    pub trash: Option<Box<TrashTerms>>,
    /// The revision that the document must have.
    pub if_revision: Option<Revision>,
}

impl Apply for DeleteDocument {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.path.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteDocument { room, path, trash, if_revision } = self;
        let found = Document::find(state, room, &path)?;
        let document = found.number;
        let present = found.header.revision;
        if if_revision.is_some_and(|required| required != present) {
            return Err(Refusal::DocumentDiffers { revision: present }.into());
        }
        former::remember(state, room, document, &path)?;
        let revision = state.next_revision(room)?;
        state.set_document_number(room, path.clone(), None);
        state.set_document(room, document, None);
        if let Some(mut header) = state.room(room)? {
            header.live_documents = header.live_documents.saturating_sub(1);
            state.set_room(room, Some(header));
        }
        changes::record(state, room, revision, document, PathChange::Deleted { path })?;
        match trash {
            Some(terms) => super::trash::insert(state, found, revision, &terms)?,
            None => remove_content(state, room, document),
        }
        Ok(Outcome::DocumentDeleted { revision })
    }
}

/// Begins the removal of a deleted document's clocks, versions and content.
pub(super) fn remove_content(state: &mut State<'_>, room: RoomUid, document: DocumentNumber) {
    schedule_document_cleanup(state, room, document, state.clock());
    state.emit(Effect::DocumentDropped { room, document });
}

fn schedule_document_cleanup(state: &mut State<'_>, room: RoomUid, document: DocumentNumber, due: Timestamp) {
    state.schedule(due, &Due::Dropped(room, document));
    state.overlay.put(state.keys.deleted_document_marker_key(room, document), DeletedDocumentMarker { due }.encode());
}

/// Removes the stored Yjs clocks and saved versions of a deleted document, as many as `budget` allows.
pub(crate) fn delete_batch_of_clocks_and_versions(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    document: DocumentNumber,
    budget: &mut Budget,
) -> Result<(), TableError> {
    let record = state.keys.deleted_document_marker_key(room, document);
    match load::<DeletedDocumentMarker>(&state.overlay, &record)? {
        Some(dropped) if dropped.due == deadline => {}
        _ => return Err(damaged(DeletedDocumentMarker::NAME, "missing, or due at another time")),
    }
    state.unschedule(deadline, &Due::Dropped(room, document));

    let (clocks, versions) = (state.keys.document_clocks(room, document), state.keys.document_versions(room, document));
    let most = budget.left().min(STEP_KEYS);
    let mut to_delete = Vec::new();
    let pairs =
        state.overlay.scan(&clocks.start, &clocks.end).chain(state.overlay.scan(&versions.start, &versions.end));
    for pair in pairs.take(most + 1) {
        to_delete.push(pair?.0);
    }
    let is_last = to_delete.len() <= most;
    to_delete.truncate(most);
    budget.spend(to_delete.len().max(1));
    to_delete.into_iter().for_each(|key| state.overlay.delete(key.into()));
    if is_last {
        state.overlay.delete(record);
    } else {
        schedule_document_cleanup(state, room, document, state.clock());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_encoding_is_stable() {
        let dropped = DeletedDocumentMarker { due: Timestamp(300) };
        assert_eq!(&dropped.encode()[..], [1, 0xac, 2]);
        assert_eq!(DeletedDocumentMarker::decode(dropped.encode()), Ok(dropped));
    }
}
