//! Extends the leases of a queue's running jobs in batches.
//!
//! With one call for each job, a backlog would add load just when the cluster is slow, and so lose its leases.

use std::time::Duration;

use conclave_edge::Room;
use conclave_proto::v1::{DeliveryId, ExtendLeasesRequest, ack_deliveries_response};
use conclave_types::limits::MAX_BATCH_ITEMS;
use futures::future::join_all;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Number of extensions in the time of one lease, so that one may fail.
const EXTENSIONS_PER_LEASE: u32 = 3;

/// A lease that is extended until the receiver of `lost` is dropped.
pub(crate) struct Lease {
    pub id: DeliveryId,
    /// Signals that the lease has run out.
    pub lost: watch::Sender<()>,
}

/// Extends the leases that arrive at `added`, until that channel is closed.
pub(crate) async fn keep(room: &Room, queue: String, duration: Duration, mut added: mpsc::Receiver<Lease>) {
    let mut held: Vec<Lease> = Vec::new();
    let mut ticks = interval(duration / EXTENSIONS_PER_LEASE);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let is_due = tokio::select! {
            biased;
            count = added.recv_many(&mut held, usize::MAX) => if count == 0 { return } else { false },
            _ = ticks.tick() => true,
        };
        held.retain(|lease| !lease.lost.is_closed());
        if is_due {
            join_all(held.chunks(MAX_BATCH_ITEMS).map(|batch| extend(room, &queue, duration, batch))).await;
        }
    }
}

async fn extend(room: &Room, queue: &str, duration: Duration, batch: &[Lease]) {
    let deliveries = batch.iter().map(|lease| lease.id).collect();
    let lease = duration.try_into().ok();
    let request = ExtendLeasesRequest { parent: queue.into(), deliveries, lease, ..Default::default() };
    // `Room::call` would wait behind the calls of the jobs themselves.
    let Ok(client) = room.actor.client() else { return };
    let Ok(Ok(response)) = timeout(duration, client.call(request)).await else { return };
    for (lease, result) in batch.iter().zip(response.results) {
        if result == ack_deliveries_response::Result::Stale as i32 {
            lease.lost.send_replace(());
        }
    }
}
