//! What leasing from a queue could bring to one of its consumers: a look before a command is proposed for nothing.

use conclave_room::read;
use conclave_room::{QueueState, QueueView, Refusal};
use conclave_room_wire::refusal::refused;
use conclave_types::{QueueName, RoomUid};

use crate::faults::Fault;
use crate::shard::{Shard, broken};

/// Who would take.
#[derive(Debug, Clone)]
pub struct Taker {
    pub room: RoomUid,
    pub queue: QueueName,
    pub consumer: String,
    /// At most once: nothing is leased.
    pub take: bool,
    /// Most that it holds; 0 for no such bound.
    pub window: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outlook {
    /// Perhaps something. Or the queue is missing: a lease makes it or says so.
    Some {
        ready: u64,
    },
    Nothing,
    /// Only suspects, which the consumer may not receive now.
    OnlySuspects,
    /// The consumer holds as much as it may.
    ConsumerIsFull,
}

impl Taker {
    pub fn outlook(&self, shard: &Shard) -> Result<Outlook, Fault> {
        let (tables, group) = (shard.tables(), shard.group_id());
        let Some(view) = read::queue(&tables, group, self.room, &self.queue).map_err(broken)? else {
            return Ok(Outlook::Some { ready: 0 });
        };
        if self.take {
            return Ok(match view.settings.state {
                QueueState::Active if view.ready > 0 => Outlook::Some { ready: view.ready },
                QueueState::Active if view.suspects > 0 => Outlook::OnlySuspects,
                QueueState::Active | QueueState::Paused | QueueState::Closed => Outlook::Nothing,
            });
        }
        let bounds = [self.window, view.settings.max_in_flight_per_consumer];
        if let Some(bound) = bounds.into_iter().filter(|bound| *bound > 0).min() {
            let held = read::held_by(&tables, group, self.room, &self.queue, &self.consumer).map_err(broken)?;
            if held >= u64::from(bound) {
                return Ok(Outlook::ConsumerIsFull);
            }
        }
        if !view.hands_out() {
            return Ok(Outlook::Nothing);
        }
        let suspects = if self.may_receive_suspect(shard, &view)? { view.suspects } else { 0 };
        Ok(match view.ready + suspects {
            0 => Outlook::OnlySuspects,
            ready => Outlook::Some { ready },
        })
    }

    fn may_receive_suspect(&self, shard: &Shard, view: &QueueView) -> Result<bool, Fault> {
        if view.suspects == 0 {
            return Ok(false);
        }
        let (tables, group, is_stream) = (shard.tables(), shard.group_id(), self.window > 0);
        read::may_receive_suspect(&tables, group, self.room, &self.queue, &self.consumer, is_stream).map_err(broken)
    }

    /// A fault once the room is deleted. Who waits there has to ask: nothing more will come.
    pub fn room_is_there(&self, shard: &Shard) -> Result<(), Fault> {
        let revision = read::revision(&shard.tables(), shard.group_id(), self.room).map_err(broken)?;
        revision.map(drop).ok_or_else(|| refused(Refusal::RoomNotFound))
    }
}
