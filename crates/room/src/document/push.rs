//! Appends an update to a document.
//!
//! The leader extracts the Yjs clocks from the update before proposing it. Each replica compares them with the
//! document's clocks when it applies the entry. So even a stale or concurrent leader cannot append an update that
//! leaves a gap in the clocks. A client's update is appended once, and a resend is recognised as a duplicate. An update
//! that deletes content is the exception: deletions add no clocks, so a resend is appended again. That is harmless,
//! because merging an update twice changes nothing.

use bytes::Bytes;
use conclave_types::{DocumentNumber, DocumentPath, Fit, ParticipantName, RoomUid, UpdateClocks};

use super::Document;
use crate::codec::Record;
use crate::local::UpdateRecord;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{ChangeKind, Outcome, Refusal, TableError};

/// Appends a validated update, unless the update depends on clocks that the document lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushUpdate {
    pub room: RoomUid,
    pub path: DocumentPath,
    pub create: bool,
    pub author: ParticipantName,
    /// Clocks that the leader's validator extracted from the update. Apply never parses the update itself.
    pub clocks: UpdateClocks,
    pub update: Bytes,
}

impl Apply for PushUpdate {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        // Count eight bytes per number: (client, from, to) for an added range, and (client, clock) for a required
        // clock.
        let clocks = self.clocks.added.len() * 24 + self.clocks.required.len() * 16;
        self.path.as_bytes().len() + self.update.len() + clocks
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        state.attribute_command_to(&self.author);
        let document = match self.create {
            true => Document::find_or_begin(state, self.room, &self.path)?,
            false => Document::find(state, self.room, &self.path)?,
        };
        let (room, number) = (self.room, document.number);
        match self.clocks.fit(|client| state.document_clock(room, number, client))? {
            Fit::Gap => Err(Refusal::NeedSync.into()),
            // An empty update with `create` still creates the document.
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
