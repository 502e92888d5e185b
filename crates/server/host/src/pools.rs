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

use conclave_admission::Held;
use conclave_auth::{AccessibleRooms, Claims};
use conclave_proto::v1::ErrorReason;
use conclave_types::{ParticipantName, ProjectId, QueueName};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::pool::Pool;
use crate::faults::Fault;
use crate::memory::HostMemory;
use crate::shard::leadership::LeaderState;
use crate::shard::{LeaderTask, Shard};

/// Time for which an unused pool is kept, so that an autoscaler's next call needs no scan.
const LINGER: Duration = Duration::from_secs(90);
/// Number of pools of one [`Opener`]. Each pool scans its rooms, and follows their queues.
const MAX_POOLS_OF_OPENER: usize = 256;
/// Number of a project's pools that are kept without a worker.
const MAX_UNUSED_POOLS: usize = 256;
/// Memory that a pool takes for its place in the led shards, and for its first rooms.
const POOL_BYTES: usize = 16 << 10;

/// The queues that belong to a pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    pub project: ProjectId,
    pub queue: QueueName,
    pub rooms: AccessibleRooms,
}

/// The caller against whose limit a pool counts. A user with a token for some rooms thus displaces nobody else, and a
/// token for all rooms can serve each room through a pool of its own.
#[derive(PartialEq, Eq)]
struct Opener {
    participant: ParticipantName,
    /// The rooms of the token, or those of the pool if the token covers the whole project.
    rooms: AccessibleRooms,
}

struct OpenPool {
    pool: Arc<Pool>,
    opener: Opener,
    used: Instant,
    /// Each call that waits for the pool's scans has a clone.
    waiting: Arc<()>,
    _memory: Held,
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
    pools: BTreeMap<ProjectId, Vec<OpenPool>>,
    led: Vec<Arc<Led>>,
}

impl Pools {
    pub fn leader_task(self: Arc<Self>) -> LeaderTask {
        Box::new(move |shard, leading| Box::pin(self.clone().lead(Arc::new(Led { shard, leading }))))
    }

    /// Returns a pool, once it knows the queues of all led shards.
    pub async fn open(
        self: &Arc<Self>,
        selection: Selection,
        claims: &Claims,
        memory: &HostMemory,
    ) -> Result<Arc<Pool>, Fault> {
        let (pool, _waiting) = self.find_or_begin(selection, claims, memory)?;
        pool.wait_for_scans().await;
        Ok(pool)
    }

    fn find_or_begin(
        self: &Arc<Self>,
        selection: Selection,
        claims: &Claims,
        memory: &HostMemory,
    ) -> Result<(Arc<Pool>, Arc<()>), Fault> {
        let Registry { pools, led } = &mut *self.0.lock();
        let pools = pools.entry(selection.project.clone()).or_default();
        if let Some(open) = pools.iter_mut().find(|open| open.pool.selection == selection) {
            open.used = Instant::now();
            return Ok((open.pool.clone(), open.waiting.clone()));
        }
        let rooms = if feed::prefix(&claims.rooms).is_empty() { &selection.rooms } else { &claims.rooms };
        let opener = Opener { participant: claims.participant.clone(), rooms: rooms.clone() };
        if let Some(place) = pool_to_evict(pools, &opener)? {
            let evicted = pools.swap_remove(place);
            led.iter().for_each(|led| feed::disconnect(led, &evicted.pool));
        }
        let held = memory.connections.of(claims).take_or_refuse(POOL_BYTES, ErrorReason::RecordLimit)?;
        let (pool, waiting) = (Arc::new(Pool::new(selection)), Arc::new(()));
        led.iter().for_each(|led| feed::connect(led, &pool));
        pools.push(OpenPool {
            pool: pool.clone(),
            opener,
            used: Instant::now(),
            waiting: waiting.clone(),
            _memory: held,
        });
        tokio::spawn(end_when_unused(Arc::downgrade(self), Arc::downgrade(&pool)));
        Ok((pool, waiting))
    }

    async fn lead(self: Arc<Self>, led: Arc<Led>) {
        {
            let mut registry = self.0.lock();
            registry.pools.values().flatten().for_each(|open| feed::connect(&led, &open.pool));
            registry.led.push(led.clone());
        }
        led.leading.ended.run_until_cancelled(feed::run(&led)).await;
        let mut registry = self.0.lock();
        registry.led.retain(|other| !Arc::ptr_eq(other, &led));
        registry.pools.values().flatten().for_each(|open| feed::disconnect(&led, &open.pool));
    }
}

impl OpenPool {
    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.waiting) == 1 && !self.pool.has_workers()
    }
}

/// Returns the place of the unused pool that must make room for a new one, if a limit is reached.
fn pool_to_evict(pools: &[OpenPool], opener: &Opener) -> Result<Option<usize>, Fault> {
    let mut unused: Vec<_> = pools.iter().enumerate().filter(|(_, open)| open.is_unused()).collect();
    if pools.iter().filter(|open| open.opener == *opener).count() >= MAX_POOLS_OF_OPENER {
        unused.retain(|(_, open)| open.opener == *opener);
        if unused.is_empty() {
            return Err(too_many_pools(opener));
        }
    } else if unused.len() < MAX_UNUSED_POOLS {
        return Ok(None);
    }
    Ok(unused.into_iter().min_by_key(|(_, open)| open.used).map(|(place, _)| place))
}

fn too_many_pools(Opener { participant, .. }: &Opener) -> Fault {
    let message = format!("{participant} uses too many pools in these rooms: let its workers share queue names");
    Fault::new(ErrorReason::RecordLimit, message).with("limit", MAX_POOLS_OF_OPENER)
}

async fn end_when_unused(all: Weak<Pools>, pool: Weak<Pool>) {
    loop {
        tokio::time::sleep(LINGER).await;
        let Some((all, pool)) = all.upgrade().zip(pool.upgrade()) else { return };
        let Registry { pools, led } = &mut *all.0.lock();
        let Some(siblings) = pools.get_mut(&pool.selection.project) else { return };
        let Some(place) = siblings.iter().position(|open| Arc::ptr_eq(&open.pool, &pool)) else { return };
        if siblings[place].used.elapsed() >= LINGER && siblings[place].is_unused() {
            siblings.swap_remove(place);
            pools.retain(|_, pools| !pools.is_empty());
            return led.iter().for_each(|led| feed::disconnect(led, &pool));
        }
    }
}
