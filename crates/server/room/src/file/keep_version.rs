//! Postpones the removal of a retired version. The leader proposes this while a download reads that version.

use conclave_types::{ContentId, RoomUid};

use super::retired::Retired;
use crate::keys::Due;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FilesHeader, Outcome};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeepFileVersion {
    pub room: RoomUid,
    pub id: ContentId,
}

impl Apply for KeepFileVersion {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let KeepFileVersion { room, id } = self;
        FilesHeader::update(state, room, |state, header| {
            if let Some(retired) = load::<Retired>(&state.overlay, &state.keys.retired_content(room, id))?
                && let Some(due) = retired.extended_deadline(state.clock(), header.limits.download_grace_ms)
            {
                state.unschedule(retired.due, &Due::Content(room, id));
                Retired { due, ..retired }.store(state, room, id);
            }
            Ok(Outcome::Advanced { more: false })
        })
    }
}
