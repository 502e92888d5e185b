//! Keeps a FIFO wait list for each queue. A waiter is a receive call or a delivery stream that waits for items. A
//! consumer that holds its maximum number of deliveries waits outside the list, until it holds fewer.
//!
//! The wait lists exist only in the leader's memory. After a leader change, the gateway retries the receive call. A
//! waiter joins the list before it checks the queue, so an item that is sent just after the check still causes a
//! wake-up. A wake-up reserves no item for the waiter. The woken waiter tries to lease items, and wakes the next waiter
//! if more items are ready.
//!
//! The proposer also *announces* a send to the first waiter, before the send is in the log. That waiter leases at once,
//! so the send and the lease share one log entry. An announcement is only a hint: the usual wake-up follows it.
//!
//! Invariants:
//!
//! - A wake-up is never lost. If a waiter leaves before it has found the queue empty, for example because its client
//!   disconnects, the waiter wakes the next waiter.
//! - A waiter that is woken and finds no item keeps its position in the list.

use std::collections::{BTreeMap, HashMap};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_types::{QueueName, RoomUid};
use parking_lot::Mutex;
use tokio::sync::futures::OwnedNotified;
use tokio::sync::{Notify, oneshot};

/// A queue's waiters, keyed by a ticket number that increases in order of arrival.
type Waiting = BTreeMap<u64, oneshot::Sender<Wakeup>>;

#[derive(Debug, Clone, Copy, Default)]
struct Wakeup {
    /// Number of items in the send that this wake-up announces; 0 for any other wake-up.
    announced_items: u64,
}

#[derive(Debug, Default)]
pub struct Waiters {
    queues: Mutex<HashMap<(RoomUid, QueueName), Waiting>>,
    next_ticket: AtomicU64,
    full: Mutex<HashMap<ConsumerId, Arc<Notify>>>,
    /// Two counts: the entries in all wait lists, and the existing [`WaitForFreeDeliverySlot`]s.
    counts: Counts,
}

#[derive(Debug, Default)]
struct Counts {
    places: AtomicU64,
    full: AtomicU64,
}

/// A consumer of a queue.
type ConsumerId = (RoomUid, QueueName, String);

impl Waiters {
    /// Adds a waiter to the end of a queue's wait list.
    pub fn join(&self, room: RoomUid, queue: &QueueName) -> WaitListEntry<'_> {
        let ticket = self.next_ticket.fetch_add(1, Ordering::Relaxed);
        let (woken, is_alone) = self.register(room, queue, ticket);
        self.counts.places.fetch_add(1, Ordering::Relaxed);
        let queue = queue.clone();
        WaitListEntry { waiters: self, room, queue, ticket, woken, is_alone, holds_wake: true, announced_items: 0 }
    }

    /// Inserts a waiter into the wait list at the position `ticket`. Returns the waiter's wake-up channel, and whether
    /// the list was empty before.
    fn register(&self, room: RoomUid, queue: &QueueName, ticket: u64) -> (oneshot::Receiver<Wakeup>, bool) {
        let (wake, woken) = oneshot::channel();
        let mut queues = self.queues.lock();
        let waiting = queues.entry((room, queue.clone())).or_default();
        let is_alone = waiting.is_empty();
        waiting.insert(ticket, wake);
        (woken, is_alone)
    }

    fn leave(&self, room: RoomUid, queue: &QueueName, ticket: u64) {
        let mut queues = self.queues.lock();
        let key = (room, queue.clone());
        let Some(waiting) = queues.get_mut(&key) else { return };
        waiting.remove(&ticket);
        if waiting.is_empty() {
            queues.remove(&key);
        }
    }

    /// Returns the number of waiters in a queue's wait list.
    pub fn waiting(&self, room: RoomUid, queue: &QueueName) -> usize {
        self.queues.lock().get(&(room, queue.clone())).map_or(0, BTreeMap::len)
    }

    /// Returns two counts, each summed over all queues. The first is the number of receive calls and streams that wait
    /// for items. The second is the number that wait because their consumer already holds its maximum number of
    /// deliveries.
    pub fn counts(&self) -> (u64, u64) {
        let of = |count: &AtomicU64| count.load(Ordering::Relaxed);
        (of(&self.counts.places), of(&self.counts.full))
    }

    /// Subscribes to a notification that is sent when one of the consumer's deliveries ends, for example by an ack.
    pub fn watch_for_free_delivery_slot(
        &self,
        room: RoomUid,
        queue: &QueueName,
        consumer: &str,
    ) -> WaitForFreeDeliverySlot<'_> {
        let id = (room, queue.clone(), consumer.to_owned());
        let notify = self.full.lock().entry(id.clone()).or_default().clone();
        self.counts.full.fetch_add(1, Ordering::Relaxed);
        WaitForFreeDeliverySlot {
            waiters: self,
            id,
            freed: Some(Box::pin(notify.clone().notified_owned())),
            notify: Some(notify),
        }
    }

    /// Wakes the receive calls and streams that are blocked because this consumer holds its maximum number of
    /// deliveries. Called after one of the consumer's deliveries ended.
    pub fn wake_consumer_with_free_delivery_slot(&self, room: RoomUid, queue: QueueName, consumer: String) {
        let full = self.full.lock();
        if !full.is_empty()
            && let Some(notify) = full.get(&(room, queue, consumer))
        {
            notify.notify_waiters();
        }
    }

    /// Wakes the first waiter in a queue's wait list.
    pub fn wake_first_waiter(&self, room: RoomUid, queue: &QueueName) {
        self.wake_waiter_with_minimum_ticket(room, queue, 0, Wakeup::default());
    }

    /// Tells the queue's first waiter that a send of `items` items is about to be proposed. Returns false if no waiter
    /// was told.
    pub fn announce_send(&self, room: RoomUid, queue: &QueueName, items: u64) -> bool {
        self.counts.places.load(Ordering::Relaxed) > 0
            && self.wake_waiter_with_minimum_ticket(room, queue, 0, Wakeup { announced_items: items })
    }

    /// Wakes the earliest waiter among those whose ticket is at least `lowest`. A ticket is a waiter's number in order
    /// of arrival. Returns false if there is no such waiter.
    fn wake_waiter_with_minimum_ticket(&self, room: RoomUid, queue: &QueueName, lowest: u64, wakeup: Wakeup) -> bool {
        let mut queues = self.queues.lock();
        let key = (room, queue.clone());
        let Some(waiting) = queues.get_mut(&key) else { return false };
        let mut is_woken = false;
        while !is_woken && let Some(ticket) = waiting.range(lowest..).next().map(|(ticket, _)| *ticket) {
            is_woken = waiting.remove(&ticket).is_some_and(|waiter| waiter.send(wakeup).is_ok());
        }
        if waiting.is_empty() {
            queues.remove(&key);
        }
        is_woken
    }

    /// Wakes the queue's consumers that wait because they hold their maximum number of deliveries. Called after the
    /// queue's limit on deliveries per consumer was raised.
    pub fn wake_consumers_at_delivery_limit(&self, room: RoomUid, queue: &QueueName) {
        self.wake_consumers_at_delivery_limit_in_matching_queues(|of, name| of == room && name == queue);
    }

    /// Wakes all waiters of a deleted queue.
    pub fn wake_all_waiters_of_queue(&self, room: RoomUid, queue: &QueueName) {
        self.wake_all_waiters_of_matching_queues(|of, name| of == room && name == queue);
    }

    /// Wakes all waiters of a deleted room.
    pub fn wake_all_waiters_of_room(&self, room: RoomUid) {
        self.wake_all_waiters_of_matching_queues(|of, _| of == room);
    }

    fn wake_all_waiters_of_matching_queues(&self, which: impl Fn(RoomUid, &QueueName) -> bool) {
        self.queues.lock().retain(|(room, queue), waiting| {
            let is_woken = which(*room, queue);
            if is_woken {
                for waiter in std::mem::take(waiting).into_values() {
                    // Ignore the error: a waiter that has left needs no wake-up.
                    let _ = waiter.send(Wakeup::default());
                }
            }
            !is_woken
        });
        self.wake_consumers_at_delivery_limit_in_matching_queues(which);
    }

    fn wake_consumers_at_delivery_limit_in_matching_queues(&self, which: impl Fn(RoomUid, &QueueName) -> bool) {
        let full = self.full.lock();
        full.iter().filter(|((room, queue, _), _)| which(*room, queue)).for_each(|(_, notify)| notify.notify_waiters());
    }
}

/// A wait until a consumer holds fewer deliveries than its limit. The wait catches every notification from the moment
/// this value is created, even one that is sent before `freed` is called.
pub struct WaitForFreeDeliverySlot<'a> {
    waiters: &'a Waiters,
    id: ConsumerId,
    freed: Option<Pin<Box<OwnedNotified>>>,
    notify: Option<Arc<Notify>>,
}

impl WaitForFreeDeliverySlot<'_> {
    pub async fn freed(&mut self) {
        if let Some(freed) = &mut self.freed {
            freed.await;
        }
    }
}

impl Drop for WaitForFreeDeliverySlot<'_> {
    fn drop(&mut self) {
        self.waiters.counts.full.fetch_sub(1, Ordering::Relaxed);
        (self.freed, self.notify) = (None, None);
        let mut full = self.waiters.full.lock();
        // Remove the consumer's entry from the map if no other call or stream waits on the entry.
        if full.get(&self.id).is_some_and(|notify| Arc::strong_count(notify) == 1) {
            full.remove(&self.id);
        }
    }
}

/// A waiter's entry in a wait list. Dropping the entry removes the waiter from the list, and wakes the next waiter if
/// items may still be ready.
#[derive(Debug)]
pub struct WaitListEntry<'a> {
    waiters: &'a Waiters,
    room: RoomUid,
    queue: QueueName,
    ticket: u64,
    woken: oneshot::Receiver<Wakeup>,
    /// True if the wait list was empty when this waiter joined. Otherwise this waiter need not check the queue until it
    /// is woken, because an earlier waiter will find any items that are ready.
    pub is_alone: bool,
    /// True if dropping this wait list entry must wake the next waiter. That is the case while the queue still has
    /// ready items. It is also the case while this waiter has not checked the queue since it joined the list or was
    /// last woken.
    holds_wake: bool,
    /// Number of items in the send that the last wake-up announced.
    announced_items: u64,
}

impl WaitListEntry<'_> {
    /// Waits for a wake-up, which removes this waiter from the queue's wait list. Then rejoins the list at the same
    /// position. Cancel-safe: no wake-up is lost.
    pub async fn woken(&mut self) {
        // An error would mean that the channel's sender was dropped without sending, which should never happen. Treat
        // the error as a wake-up, which only makes this waiter check the queue once more.
        self.announced_items = (&mut self.woken).await.unwrap_or_default().announced_items;
        self.rejoin();
    }

    /// Takes a wake-up that has arrived, so that dropping this entry does not pass it on. The caller must check the
    /// queue afterwards.
    pub fn take_pending_wakeup(&mut self) {
        if self.woken.try_recv().is_ok() {
            self.rejoin();
        }
    }

    fn rejoin(&mut self) {
        self.holds_wake = true;
        (self.woken, _) = self.waiters.register(self.room, &self.queue, self.ticket);
    }

    /// Returns the number of items that the last wake-up announced, and resets the number to 0.
    pub fn take_announced_items(&mut self) -> u64 {
        std::mem::take(&mut self.announced_items)
    }

    /// Records that this waiter found the queue empty, so that dropping this entry does not wake the next waiter.
    pub fn record_queue_found_empty(&mut self) {
        self.holds_wake = false;
    }

    /// Wakes the next waiter if this waiter was woken but cannot take the ready items. This waiter keeps its position
    /// in the list.
    pub fn forward_wakeup(&mut self) {
        if std::mem::take(&mut self.holds_wake) {
            self.waiters.wake_waiter_with_minimum_ticket(self.room, &self.queue, self.ticket + 1, Wakeup::default());
        }
    }

    /// Records that more items are ready, so that dropping this entry wakes the next waiter.
    pub fn wake_next_waiter_on_drop(&mut self) {
        self.holds_wake = true;
    }
}

impl Drop for WaitListEntry<'_> {
    fn drop(&mut self) {
        // Close the wake-up channel first, so that no wake-up is lost. If a wake-up was sent before the close,
        // `try_recv` below finds it and passes it on. If a wake-up is sent after the close, the send fails and the
        // sender wakes the next waiter instead.
        self.woken.close();
        self.waiters.counts.places.fetch_sub(1, Ordering::Relaxed);
        self.waiters.leave(self.room, &self.queue, self.ticket);
        if self.holds_wake || self.woken.try_recv().is_ok() {
            self.waiters.wake_first_waiter(self.room, &self.queue);
        }
    }
}

#[cfg(test)]
mod tests;
