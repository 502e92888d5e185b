//! Cancels a job. A leased item loses its lease, which fences every later write of its worker.

use conclave_types::{JobId, ParticipantName, RoomUid};

use super::Job;
use crate::queue::ack::held;
use crate::queue::{Item, Queue};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{CancelResult, Outcome, OutputRefusal, Refusal, TableError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CancelJob {
    pub room: RoomUid,
    pub job: JobId,
    /// Set if the caller may cancel only its own jobs.
    pub if_sender: Option<ParticipantName>,
    /// True to delete the job's record too.
    pub forget: bool,
}

impl Apply for CancelJob {
    fn target(&self) -> Target<'_> {
        Target::Job(self.room, &self.job)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let CancelJob { room, job: id, if_sender, forget } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let (sender, result) = match cancel_item(state, room, &id)? {
            Some(item) => (item.sender, CancelResult::Cancelled),
            None => {
                let ended = Job::find(state, room, &id)?.filter(|job| !job.is_expired_at(state.clock()));
                (ended.ok_or(OutputRefusal::JobNotFound)?.sender, CancelResult::Gone)
            }
        };
        if if_sender.is_some_and(|caller| caller != sender) {
            return Err(OutputRefusal::JobNotFound.into());
        }
        if forget && let Some(mut job) = Job::find(state, room, &id)? {
            job.flow.dead_letter = None;
            job.expire_at(state, room, &id, state.clock());
            state.next_revision(room)?;
        }
        Ok(Outcome::ItemsCancelled { results: vec![result], revision: state.revision(room)? })
    }
}

/// Removes an item in any state, and returns it. Returns `None` if it is gone.
pub(super) fn cancel_item(state: &mut State<'_>, room: RoomUid, id: &JobId) -> Result<Option<Item>, TableError> {
    let Some(number) = state.queue_number(room, &id.queue)? else { return Ok(None) };
    let mut queue = Queue::open(state, room, number)?;
    if id.item > queue.header.last_item {
        return Ok(None);
    }
    if let Some(held) = held(state, &queue, id.item)? {
        let history = queue.end_lease(state, id.item, held)?.history;
        queue.count_withdrawal(state);
        queue.mark_item_ready(state, id.item, queue.item(state, id.item)?.priority, &history)?;
    }
    queue.move_undelivered_item_to_own_record(state, id.item)?;
    let item = queue.find_item(state, id.item)?;
    queue.store_without_increasing_revision(state);
    if item.is_some() {
        Queue::open(state, room, number)?.cancel_items(state, &[id.item])?;
    }
    Ok(item)
}
