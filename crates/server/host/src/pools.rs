//! Serves the queues of one name in many rooms, from the shards that this host leads.
//!
//! A [`pool`] exists only in memory, and only while it is used. Each led shard [`feed`]s it, and workers [`draw`] from it.

pub mod draw;
pub mod feed;
mod pace;
pub mod pool;
pub mod seat;
mod suspects;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_auth::AccessibleRooms;
use conclave_proto::v1::ErrorReason;
use conclave_types::{ProjectId, QueueName};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::pool::Pool;
use crate::faults::Fault;
use crate::shard::leadership::LeaderState;
use crate::shard::{LeaderTask, Shard};

/// Time for which an unused pool is kept, so that an autoscaler's next call needs no scan.
const LINGER: Duration = Duration::from_secs(90);
/// Each change of a queue is passed to all pools with its name.
const MAX_POOLS_OF_PROJECT: usize = 256;

/// The queues that belong to a pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    pub project: ProjectId,
    pub queue: QueueName,
    pub rooms: AccessibleRooms,
}

/// One period in which this host leads a shard.
pub struct Led {
    pub shard: Arc<Shard>,
    pub leading: Arc<LeaderState>,
}

#[derive(Default)]
pub struct Pools(Mutex<Registry>);

#[derive(Default)]
struct Registry {
    /// Each with the time of its last use.
    pools: BTreeMap<ProjectId, Vec<(Arc<Pool>, Instant)>>,
    led: Vec<Arc<Led>>,
}

impl Pools {
    pub fn leader_task(self: Arc<Self>) -> LeaderTask {
        Box::new(move |shard, leading| Box::pin(self.clone().lead(Arc::new(Led { shard, leading }))))
    }

    /// Returns a pool, once it knows the queues of all led shards.
    pub async fn open(self: &Arc<Self>, selection: Selection) -> Result<Arc<Pool>, Fault> {
        let pool = self.find_or_begin(selection)?;
        pool.wait_for_scans().await;
        Ok(pool)
    }

    fn find_or_begin(self: &Arc<Self>, selection: Selection) -> Result<Arc<Pool>, Fault> {
        let Registry { pools, led } = &mut *self.0.lock();
        let pools = pools.entry(selection.project.clone()).or_default();
        if let Some((pool, used)) = pools.iter_mut().find(|(pool, _)| pool.selection == selection) {
            *used = Instant::now();
            return Ok(pool.clone());
        }
        if pools.len() >= MAX_POOLS_OF_PROJECT {
            // Otherwise a token that only reads backlogs could keep the project's workers out.
            let without_workers = pools.iter().enumerate().filter(|(_, (pool, _))| !pool.has_workers());
            let (place, _) = without_workers.min_by_key(|(_, (_, used))| *used).ok_or_else(too_many_pools)?;
            let (evicted, _) = pools.swap_remove(place);
            led.iter().for_each(|led| feed::disconnect(led, &evicted));
        }
        let pool = Arc::new(Pool::new(selection));
        led.iter().for_each(|led| feed::connect(led, &pool));
        pools.push((pool.clone(), Instant::now()));
        tokio::spawn(end_when_unused(Arc::downgrade(self), Arc::downgrade(&pool)));
        Ok(pool)
    }

    async fn lead(self: Arc<Self>, led: Arc<Led>) {
        {
            let mut registry = self.0.lock();
            registry.pools.values().flatten().for_each(|(pool, _)| feed::connect(&led, pool));
            registry.led.push(led.clone());
        }
        led.leading.ended.run_until_cancelled(feed::run(&led)).await;
        let mut registry = self.0.lock();
        registry.led.retain(|other| !Arc::ptr_eq(other, &led));
        registry.pools.values().flatten().for_each(|(pool, _)| feed::disconnect(&led, pool));
    }
}

fn too_many_pools() -> Fault {
    let message = "the project's workers use too many pools: let them share queue names and patterns of rooms";
    Fault::new(ErrorReason::RecordLimit, message).with("limit", MAX_POOLS_OF_PROJECT)
}

async fn end_when_unused(all: Weak<Pools>, pool: Weak<Pool>) {
    loop {
        tokio::time::sleep(LINGER).await;
        let Some((all, pool)) = all.upgrade().zip(pool.upgrade()) else { return };
        let Registry { pools, led } = &mut *all.0.lock();
        let Some(siblings) = pools.get_mut(&pool.selection.project) else { return };
        let Some(place) = siblings.iter().position(|(other, _)| Arc::ptr_eq(other, &pool)) else { return };
        if siblings[place].1.elapsed() >= LINGER && !pool.has_workers() {
            siblings.swap_remove(place);
            pools.retain(|_, pools| !pools.is_empty());
            return led.iter().for_each(|led| feed::disconnect(led, &pool));
        }
    }
}
