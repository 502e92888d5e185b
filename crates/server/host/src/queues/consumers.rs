//! Tracks the leader's open delivery streams, one per consumer. A consumer's new stream ends its previous stream, so
//! that two streams never get the same deliveries.
//!
//! ```text
//! begun ──previous stream stops leasing──► exclusive ──► closed, or superseded by a newer stream
//! ```

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_types::{ParticipantName, QueueName, RoomUid};
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio_util::sync::CancellationToken;

/// Identifies a consumer. Two participants that use the same name are different consumers and never get each other's
/// deliveries.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ConsumerId {
    pub room: RoomUid,
    pub queue: QueueName,
    pub participant: ParticipantName,
    pub name: String,
}

#[derive(Debug, Default)]
pub struct Consumers {
    open: Mutex<HashMap<ConsumerId, Open>>,
    next_number: AtomicU64,
}

/// The newest stream of a consumer.
#[derive(Debug)]
struct Open {
    number: u64,
    /// Name of the stream, chosen by the gateway or session that opened the stream.
    stream: String,
    superseded: CancellationToken,
    /// Lock that a stream holds while it may lease items for this consumer. It keeps an old and a new stream from
    /// leasing at the same time.
    taking: Arc<tokio::sync::Mutex<()>>,
}

/// Marks a delivery stream as the current stream of its queue consumer. A newer stream of the consumer can register
/// even while this value exists. The newer stream waits only while this stream holds the lock for leasing items, which
/// [`ConsumerStreamRegistration::alone`] returns.
#[derive(Debug)]
pub struct ConsumerStreamRegistration {
    consumers: Arc<Consumers>,
    id: ConsumerId,
    number: u64,
    taking: Arc<tokio::sync::Mutex<()>>,
    /// Cancelled once a newer stream of the consumer has begun.
    pub superseded: CancellationToken,
}

impl Consumers {
    /// Registers a consumer's new stream of deliveries, and ends that consumer's previous stream.
    pub fn begin(self: &Arc<Self>, id: ConsumerId, stream: &str) -> ConsumerStreamRegistration {
        self.register(&mut self.open.lock(), id, stream)
    }

    /// Ends the stream of a disconnected client, and registers a placeholder stream for the same consumer. While the
    /// caller holds the placeholder's `alone` lock, any new stream of the consumer must wait. Returns `None` if the
    /// consumer already has a newer stream.
    pub fn replace(self: &Arc<Self>, id: ConsumerId, stream: &str) -> Option<ConsumerStreamRegistration> {
        let mut open = self.open.lock();
        let is_newest = open.get(&id).is_none_or(|newest| newest.stream == stream);
        is_newest.then(|| self.register(&mut open, id, stream))
    }

    /// Returns the names of a queue's consumers that have an open stream.
    pub fn names(&self, room: RoomUid, queue: &QueueName) -> BTreeSet<String> {
        let open = self.open.lock();
        open.keys().filter(|id| id.room == room && id.queue == *queue).map(|id| id.name.clone()).collect()
    }

    fn register(
        self: &Arc<Self>,
        open: &mut HashMap<ConsumerId, Open>,
        id: ConsumerId,
        stream: &str,
    ) -> ConsumerStreamRegistration {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let superseded = CancellationToken::new();
        let newest = |taking| Open { number, stream: stream.to_owned(), superseded: superseded.clone(), taking };
        let taking = match open.entry(id.clone()) {
            Entry::Vacant(place) => place.insert(newest(Arc::default())).taking.clone(),
            Entry::Occupied(mut place) => {
                let taking = place.get().taking.clone();
                place.insert(newest(taking.clone())).superseded.cancel();
                taking
            }
        };
        ConsumerStreamRegistration { consumers: self.clone(), id, number, taking, superseded }
    }
}

impl ConsumerStreamRegistration {
    /// Waits until the consumer's previous stream has stopped leasing items. This stream may lease items while it holds
    /// the returned guard.
    pub async fn alone(&self) -> OwnedMutexGuard<()> {
        self.taking.clone().lock_owned().await
    }
}

impl Drop for ConsumerStreamRegistration {
    fn drop(&mut self) {
        let mut open = self.consumers.open.lock();
        if open.get(&self.id).is_some_and(|newest| newest.number == self.number) {
            open.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot};
    use futures::FutureExt;

    use super::*;

    fn id(participant: &str, name: &str) -> ConsumerId {
        ConsumerId {
            room: RoomUid { slot: Slot(1), number: RoomNumber(1) },
            queue: "jobs".parse().expect("a valid name"),
            participant: participant.parse().expect("a valid name"),
            name: name.to_owned(),
        }
    }

    #[test]
    fn new_stream_of_a_consumer_ends_the_old_stream_and_waits_until_the_old_one_stops_leasing() {
        let consumers = Arc::<Consumers>::default();
        let first = consumers.begin(id("ada", "worker"), "1");
        let takes = first.alone().now_or_never().expect("nobody was before");
        let others = [consumers.begin(id("ada", "another"), "2"), consumers.begin(id("bob", "worker"), "3")];
        assert!(!first.superseded.is_cancelled());
        let second = consumers.begin(id("ada", "worker"), "4");
        assert!(first.superseded.is_cancelled());
        assert!(second.alone().now_or_never().is_none());
        drop(first);
        let third = consumers.begin(id("ada", "worker"), "5");
        assert!(second.superseded.is_cancelled(), "the first was not its newest any more when it left");
        drop(takes);
        assert!(third.alone().now_or_never().is_some());
        assert!(others.iter().all(|other| !other.superseded.is_cancelled()));
        drop((second, third, others));
        assert!(consumers.open.lock().is_empty(), "nothing is kept for who is gone");
    }

    #[test]
    fn disconnect_ends_only_the_named_stream_and_a_new_stream_waits_for_the_disconnect() {
        let consumers = Arc::<Consumers>::default();
        let first = consumers.begin(id("ada", "worker"), "first");
        assert!(consumers.replace(id("ada", "worker"), "another").is_none());
        assert!(!first.superseded.is_cancelled());
        let placeholder = consumers.replace(id("ada", "worker"), "first").expect("it is the newest stream");
        assert!(first.superseded.is_cancelled());
        let guard = placeholder.alone().now_or_never().expect("no stream holds the guard");
        let second = consumers.begin(id("ada", "worker"), "second");
        assert!(second.alone().now_or_never().is_none(), "the placeholder holds the guard");
        drop((guard, placeholder, first));
        assert!(second.alone().now_or_never().is_some());
        drop(second);
        assert!(consumers.replace(id("ada", "worker"), "second").is_some(), "no stream is open");
    }
}
