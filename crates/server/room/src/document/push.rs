//! Appends an update to a document.
//!
//! The leader extracts the Yjs clocks from the update before proposing the update. When a replica applies the log
//! entry, the replica compares the update's clocks with the document's clocks. Because the check runs at apply time,
//! even a stale leader cannot append an update whose predecessors are missing.
//!
//! The same comparison detects a resent update, which is not appended again. An update that deletes content is the
//! exception: Yjs deletions do not advance clocks, so a resent deletion is appended again. The duplicate is harmless,
//! because merging an update twice changes nothing.

use bytes::Bytes;
use conclave_types::{DocumentNumber, DocumentPath, Fit, ParticipantName, RoomUid, UpdateClocks};

use super::Document;
use crate::codec::Record;
use crate::local::UpdateRecord;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{ChangeKind, Outcome, Refusal, TableError};

/// Appends a validated Yjs update to a document. Refused if the update depends on earlier updates that the document
/// lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushUpdate {
    pub room: RoomUid,
    pub path: DocumentPath,
    pub create: bool,
    pub author: ParticipantName,
    /// Yjs clocks that the leader extracted while validating the update. The state machine never parses the update
    /// itself.
    pub clocks: UpdateClocks,
    pub update: Bytes,
}

impl Apply for PushUpdate {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        // Each number counts as eight bytes. An added range has three numbers (client, from, to), and a required clock
        // has two (client, clock).
        let clocks = self.clocks.added.len() * 24 + self.clocks.required.len() * 16;
        self.path.as_bytes().len() + self.update.len() + clocks
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        state.attribute_command_to(&self.author);
        let document = match self.create {
            true => Document::find_or_prepare_new(state, self.room, &self.path)?,
            false => Document::find(state, self.room, &self.path)?,
        };
        let (room, number) = (self.room, document.number);
        match self.clocks.fit(|client| state.document_clock(room, number, client))? {
            Fit::Gap => Err(Refusal::NeedSync.into()),
            // The update adds nothing, but `create` is set and the document is new, so store the empty document.
            Fit::Known if document.is_new => Ok(Outcome::Pushed { revision: document.store(state)? }),
            Fit::Known => Ok(Outcome::Pushed { revision: document.header.revision }),
            Fit::New => Ok(self.append(state, document)?),
        }
    }
}

impl PushUpdate {
    fn append(self, state: &mut State<'_>, mut document: Document) -> Result<Outcome, TableError> {
        let PushUpdate { room, path, author, clocks, update, .. } = self;
        let number = document.number;
        document.header.updates += 1;
        document.header.bytes += update.len() as u64;
        let revision = document.store(state)?;
        merge(state, room, number, &clocks)?;

        let record = UpdateRecord { time: state.clock(), author, session: state.actor().session, clocks, update };
        state.overlay.put(state.keys.update(room, number, revision), record.encode());
        let kind = ChangeKind::DocumentUpdated { document: number, path, update: record.update };
        state.emit_change(room, revision, kind);
        Ok(Outcome::Pushed { revision })
    }
}

fn merge(
    state: &mut State<'_>,
    room: RoomUid,
    number: DocumentNumber,
    clocks: &UpdateClocks,
) -> Result<(), TableError> {
    for added in &clocks.added {
        if state.document_clock(room, number, added.client)? < added.to {
            state.set_document_clock(room, number, added.client, added.to);
        }
    }
    Ok(())
}
