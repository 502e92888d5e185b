//! Updates a room's metadata, annotations and message retention limits.

use conclave_types::RoomUid;

use super::{Labels, RoomNameAndLabels, label_bytes};
use crate::codec::{Record, damaged};
use crate::message;
use crate::outbox::{self, OutboxChange};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{MessageRetention, Outcome, Refusal};

/// Updates a room's metadata, annotations and message retention limits. A field that is `None` stays unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateRoom {
    pub room: RoomUid,
    pub metadata: Option<Labels>,
    pub annotations: Option<Labels>,
    pub retention: Option<MessageRetention>,
    /// If set, the update is refused unless the room's etag has this value. The etag is the revision of the room's last
    /// update.
    pub expected_etag: Option<u64>,
}

impl Apply for UpdateRoom {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn payload_bytes(&self) -> usize {
        self.metadata.iter().chain(&self.annotations).map(label_bytes).sum()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let UpdateRoom { room, metadata, annotations, retention, expected_etag } = self;
        let mut header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        if expected_etag.is_some_and(|etag| etag != header.etag) {
            return Err(Refusal::EtagMismatch.into());
        }
        let key = state.keys.room_labels_key(room);
        let mut labels: RoomNameAndLabels = load(&state.overlay, &key)?
            .ok_or_else(|| damaged(RoomNameAndLabels::NAME, "missing for a room that exists"))?;
        labels.metadata = metadata.unwrap_or(labels.metadata);
        labels.annotations = annotations.unwrap_or(labels.annotations);
        state.overlay.put(key, labels.encode());
        if let Some(retention) = retention {
            message::set_retention(state, room, retention)?;
        }

        header.revision = header.revision.next();
        header.etag = header.revision.0;
        header.update_time = state.clock();
        state.set_room(room, Some(header));
        outbox::record(state, room, OutboxChange::RoomUpdated)?;
        Ok(Outcome::RoomUpdated { revision: header.revision })
    }
}
