//! Keeps the items that have seen several workers die apart, so that the one at fault takes no other along.

use std::sync::Arc;

use conclave_room::operation::NackDeliveries;
use conclave_room::{Command, DeliveredItem, Origin, read};
use conclave_types::{DeliveryId, QueueName};

use super::feed::Room;

/// Number of leases in a row that a suspect has lost.
const LOST_LEASES: usize = 3;
/// Time after which a suspect tries again to find a worker that has none.
const RETRY_MS: u64 = 1_000;

/// The suspects that one worker holds on this host.
pub struct Suspects {
    queue: QueueName,
    held: Vec<(Arc<Room>, DeliveryId)>,
}

impl Suspects {
    pub fn new(queue: QueueName) -> Suspects {
        Suspects { queue, held: Vec::new() }
    }

    pub fn is_any_held(&mut self) -> bool {
        self.held.retain(|(room, id)| !room.led.leading.ended.is_cancelled() && is_suspect(room, &self.queue, *id));
        !self.held.is_empty()
    }

    pub fn note(&mut self, room: &Arc<Room>, held: &[DeliveredItem]) {
        let suspects = held.iter().filter(|item| is_suspect(room, &self.queue, item.delivery));
        self.held.extend(suspects.map(|item| (room.clone(), item.delivery)));
    }

    /// Takes out the suspects that the worker must not get. The future releases them, which costs no attempt.
    pub fn sift(
        &mut self,
        room: &Arc<Room>,
        leased: &mut Vec<DeliveredItem>,
        allows_one: bool,
    ) -> impl Future<Output = ()> + use<> {
        let mut deliveries: Vec<_> =
            leased.iter().map(|item| item.delivery).filter(|id| is_suspect(room, &self.queue, *id)).collect();
        if allows_one && self.held.is_empty() && !deliveries.is_empty() {
            self.held.push((room.clone(), deliveries.remove(0)));
        }
        leased.retain(|item| !deliveries.contains(&item.delivery));
        let (room, queue, delay_ms) = (room.clone(), self.queue.clone(), Some(RETRY_MS));
        async move {
            if !deliveries.is_empty() {
                let nack = NackDeliveries {
                    room: room.uid,
                    queue,
                    deliveries,
                    delay_ms,
                    reject: false,
                    release: true,
                    spare: false,
                    reason: String::new(),
                };
                let command = Command { origin: Origin::Host, operation: nack.into() };
                // If this fails, the next leader sends the deliveries.
                let _ = room.led.leading.proposer.propose_when_queue_has_space(command).await;
            }
        }
    }
}

fn is_suspect(room: &Room, queue: &QueueName, id: DeliveryId) -> bool {
    let shard = &room.led.shard;
    id.attempt as usize > LOST_LEASES
        && read::lost_leases(&shard.tables(), shard.id(), room.uid, queue, id).is_ok_and(|lost| lost >= LOST_LEASES)
}
