//! Creates a room. Room numbers increase and are never reused, so a room recreated under an old name is a different
//! room. Its revisions start above those of the old room ([`super::floor`]).

use conclave_types::{ProjectId, Revision, RoomName, RoomNumber, RoomUid, Slot};

use super::floor::Floor;
use super::{Labels, RoomHeader, RoomNameAndLabels, RoomState, label_bytes};
use crate::codec::Record;
use crate::outbox::{self, OutboxChange};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal, SkippedRevisions, TableReads};

/// Creates a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateRoom {
    pub slot: Slot,
    pub project: ProjectId,
    pub room: RoomName,
    pub metadata: Labels,
    pub annotations: Labels,
}

impl Apply for CreateRoom {
    fn target(&self) -> Target<'_> {
        Target::NewRoom(self.slot, &self.room)
    }

    fn payload_bytes(&self) -> usize {
        label_bytes(&self.metadata) + label_bytes(&self.annotations)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let CreateRoom { slot, project, room: name, metadata, annotations } = self;
        let entry = state.keys.directory(slot, &project, &name);
        if state.overlay.get(&entry)?.is_some() {
            return Err(Refusal::RoomExists.into());
        }
        let room = RoomUid { slot, number: RoomNumber(state.allocate_room_number()) };
        let floor = Floor::of_slot(state, slot)?;
        let (revision, now) = (floor.revision.next(), state.clock());
        if revision > Revision(1) {
            let skipped = SkippedRevisions::default().with(Revision(1)..revision);
            state.overlay.put(state.keys.skipped_revisions(room), skipped.encode());
        }
        let header = RoomHeader {
            state: RoomState::Active,
            is_locked: false,
            revision,
            etag: revision.0,
            create_time: now,
            update_time: now,
            activity_time: None,
            queues: 0,
            live_queues: 0,
            deleted_queues: 0,
            last_item: floor.item,
            documents: 0,
            live_documents: 0,
            state_header: None,
        };
        let labels = RoomNameAndLabels { project, name, metadata, annotations };
        state.overlay.put(entry, room.number.encode());
        state.overlay.put(state.keys.room_labels_key(room), labels.encode());
        state.set_room(room, Some(header));
        outbox::record(state, room, OutboxChange::RoomCreated)?;
        Ok(Outcome::RoomCreated { room, revision })
    }
}
