//! Checks whether a consumer could lease items from a queue now. The leader checks this first, to avoid writing a log
//! entry that leases nothing.

use conclave_room::read;
use conclave_room::{QueueState, QueueView, Refusal};
use conclave_room_wire::refusal::refused;
use conclave_types::{QueueName, RoomUid};

use crate::faults::Fault;
use crate::shard::{Shard, broken};

/// A consumer that wants to lease items from a queue.
#[derive(Debug, Clone)]
pub struct ConsumerAskingForItems {
    pub room: RoomUid,
    pub queue: QueueName,
    pub consumer: String,
    /// True for at-most-once delivery, which removes items instead of leasing them.
    pub take: bool,
    /// Maximum number of deliveries that the consumer may hold; 0 for no limit.
    pub window: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// Items may be available. This value is also returned if the queue does not exist, so that the caller goes on to
    /// propose a command that leases items. That command creates the queue or fails with "not found".
    Some {
        ready: u64,
    },
    Nothing,
    /// The only ready items are suspected of crashing their consumer, and this consumer may not receive such items now.
    OnlySuspects,
    /// The consumer holds its maximum number of deliveries.
    ConsumerIsFull,
}

impl Availability {
    /// Counts the items of an announced send as ready. A lease that is proposed now follows that send in the log.
    pub fn with_announced_items(self, items: u64) -> Availability {
        match self {
            Availability::Nothing if items > 0 => Availability::Some { ready: items },
            other => other,
        }
    }
}

impl ConsumerAskingForItems {
    pub fn availability(&self, shard: &Shard) -> Result<Availability, Fault> {
        let (tables, shard_id) = (shard.tables(), shard.id());
        let Some(view) = read::queue(&tables, shard_id, self.room, &self.queue).map_err(broken)? else {
            return Ok(Availability::Some { ready: 0 });
        };
        if self.take {
            return Ok(match view.settings.state {
                QueueState::Active if view.ready > 0 => Availability::Some { ready: view.ready },
                QueueState::Active if view.suspects > 0 => Availability::OnlySuspects,
                QueueState::Active | QueueState::Paused | QueueState::Closed => Availability::Nothing,
            });
        }
        let bounds = [self.window, view.settings.max_in_flight_per_consumer];
        if let Some(bound) = bounds.into_iter().filter(|bound| *bound > 0).min() {
            let held = read::held_by(&tables, shard_id, self.room, &self.queue, &self.consumer).map_err(broken)?;
            if held >= u64::from(bound) {
                return Ok(Availability::ConsumerIsFull);
            }
        }
        if !view.can_deliver() {
            return Ok(Availability::Nothing);
        }
        let suspects = if self.may_receive_suspect(shard, &view)? { view.suspects } else { 0 };
        Ok(match view.ready + suspects {
            0 => Availability::OnlySuspects,
            ready => Availability::Some { ready },
        })
    }

    fn may_receive_suspect(&self, shard: &Shard, view: &QueueView) -> Result<bool, Fault> {
        if view.suspects == 0 {
            return Ok(false);
        }
        let (tables, shard_id, is_stream) = (shard.tables(), shard.id(), self.window > 0);
        read::may_receive_suspect(&tables, shard_id, self.room, &self.queue, &self.consumer, is_stream).map_err(broken)
    }

    /// Fails if the room was deleted. A consumer must check this before it waits for items, because nothing wakes a
    /// consumer that starts to wait after the deletion.
    pub fn check_room_exists(&self, shard: &Shard) -> Result<(), Fault> {
        let revision = read::revision(&shard.tables(), shard.id(), self.room).map_err(broken)?;
        revision.map(drop).ok_or_else(|| refused(Refusal::RoomNotFound))
    }
}
