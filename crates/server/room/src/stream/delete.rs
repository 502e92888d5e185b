//! Deletes a stream on request or when it expires. The header goes at once, and a timer removes the pieces in steps.

use conclave_types::{Revision, RoomUid, StreamPath, Timestamp};

use super::{Stream, deleted};
use crate::advance::Budget;
use crate::keys::{Due, Keys};
use crate::output::Output;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, OutputRefusal, Refusal, TableError, TableReads, Tables};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteStream {
    pub room: RoomUid,
    pub path: StreamPath,
}

impl Apply for DeleteStream {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteStream { room, path } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let stream = Stream::find(state, room, &path)?.ok_or(OutputRefusal::StreamNotFound)?;
        Ok(Outcome::RoomUpdated { revision: delete(state, room, &path, stream)? })
    }
}

pub(crate) fn expire(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    path: &StreamPath,
    budget: &mut Budget,
) -> Result<(), TableError> {
    budget.spend(1);
    state.unschedule(deadline, &Due::Stream(room, path.clone()));
    let Some(mut stream) = Stream::find(state, room, path)? else {
        return deleted::forget(state, room, path).map(drop);
    };
    if stream.expire_time(state).is_some_and(|time| time <= state.clock()) {
        return delete(state, room, path, stream).map(drop);
    }
    stream.cancel_timer(state, room, path);
    stream.store(state, room, path);
    Ok(())
}

pub(crate) fn remove_pieces(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    (content, from): (Revision, u64),
    budget: &mut Budget,
) -> Result<(), TableError> {
    state.unschedule(deadline, &Due::Pieces(room, content, from));
    let (range, mut keys) = (state.keys.stream_pieces(room, content, from), Vec::new());
    for pair in state.overlay.scan(&range.start, &range.end) {
        let (key, piece) = pair?;
        keys.push(key.to_vec());
        budget.charge_item_to_budget(piece.len());
        if budget.left() == 0 {
            break;
        }
    }
    if let Some(last) = keys.last().filter(|_| budget.left() == 0) {
        state.schedule(state.clock(), &Due::Pieces(room, content, Keys::parse_trailing_number(last)?));
    }
    budget.spend(1);
    keys.into_iter().for_each(|key| state.overlay.delete(key));
    Ok(())
}

fn delete(state: &mut State<'_>, room: RoomUid, path: &StreamPath, mut stream: Stream) -> Result<Revision, TableError> {
    stream.leave_job(state, room, path)?;
    stream.cancel_timer(state, room, path);
    stream.discard_pieces(state, room);
    Output::Streams.release(state, room, stream.size())?;
    state.overlay.delete(state.keys.stream(room, path));
    stream.shift_past_lost_appends(state, room)?;
    deleted::remember(state, room, path, stream.end);
    state.emit(Effect::StreamChanged { room, path: path.clone() });
    state.next_revision(room)
}
