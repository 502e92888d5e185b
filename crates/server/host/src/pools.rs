//! Serves the queues of one name in many rooms, from the shards that this host leads.
//!
//! A [`pool`] exists only in memory, and only while it is used. Each led shard [`feed`]s it, and workers [`draw`] from it.
//! Its [`settings`] are in the cluster table, and may include [`limits`].

pub mod draw;
pub mod feed;
pub mod limits;
mod pace;
pub mod pool;
pub mod seat;
mod settings;
mod suspects;
mod turns;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_admission::Held;
use conclave_auth::{AccessibleRooms, Claims};
use conclave_cluster::{MetaClient, TableWatch};
use conclave_proto::v1::ErrorReason;
use conclave_types::{ParticipantName, ProjectId, QueueName};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use self::feed::Follower;
use self::limits::link::Dialer;
use self::limits::permits::Permits;
use self::pool::Pool;
use self::settings::Settings;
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

pub struct Pools {
    registry: Mutex<Registry>,
    table: TableWatch,
    dialer: Arc<Dialer>,
    /// Ends the links to keepers when the host stops.
    stopped: CancellationToken,
}

#[derive(Default)]
struct Registry {
    pools: BTreeMap<ProjectId, Vec<OpenPool>>,
    /// The permits of each queue name that has limits and an open pool, with the guard of their link.
    limited: BTreeMap<(ProjectId, QueueName), (Arc<Permits>, DropGuard)>,
    led: Vec<Arc<Led>>,
}

impl Pools {
    pub fn new(table: TableWatch, hosts: MetaClient) -> Pools {
        let dialer = Arc::new(Dialer::new(table.clone(), hosts));
        Pools { registry: Mutex::default(), table, dialer, stopped: CancellationToken::new() }
    }

    /// Passes changed settings on to the open pools. Drop the future when the host stops.
    pub async fn follow_settings(self: Arc<Self>) {
        let (mut table, _stopping) = (self.table.clone(), self.stopped.drop_guard_ref());
        while table.changed().await.is_ok() {
            let mut registry = self.registry.lock();
            for pool in Vec::from_iter(registry.pools.values().flatten().map(|open| open.pool.clone())) {
                self.check_settings(&mut registry, &pool);
            }
        }
    }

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
        let (pool, _waiting) = {
            let mut registry = self.registry.lock();
            let (pool, waiting) = self.find_or_begin(&mut registry, selection, claims, memory)?;
            self.check_settings(&mut registry, &pool);
            (pool, waiting)
        };
        pool.wait_for_scans().await;
        Ok(pool)
    }

    fn find_or_begin(
        self: &Arc<Self>,
        registry: &mut Registry,
        selection: Selection,
        claims: &Claims,
        memory: &HostMemory,
    ) -> Result<(Arc<Pool>, Arc<()>), Fault> {
        let pools = registry.pools.entry(selection.project.clone()).or_default();
        if let Some(open) = pools.iter_mut().find(|open| open.pool.selection == selection) {
            open.used = Instant::now();
            return Ok((open.pool.clone(), open.waiting.clone()));
        }
        let rooms = if feed::prefix(&claims.rooms).is_empty() { &selection.rooms } else { &claims.rooms };
        let opener = Opener { participant: claims.participant.clone(), rooms: rooms.clone() };
        if let Some(place) = pool_to_evict(pools, &opener)? {
            self.close(registry, &selection.project, place);
        }
        let held = memory.connections.of(claims).take_or_refuse(POOL_BYTES, ErrorReason::RecordLimit)?;
        let (pool, waiting) = (Arc::new(Pool::new(selection)), Arc::new(()));
        registry.led.iter().for_each(|led| feed::connect(led, pool.clone()));
        registry.pools.entry(pool.selection.project.clone()).or_default().push(OpenPool {
            pool: pool.clone(),
            opener,
            used: Instant::now(),
            waiting: waiting.clone(),
            _memory: held,
        });
        tokio::spawn(end_when_unused(Arc::downgrade(self), Arc::downgrade(&pool)));
        Ok((pool, waiting))
    }

    fn close(&self, registry: &mut Registry, project: &ProjectId, place: usize) {
        let Some(OpenPool { pool, .. }) = registry.pools.get_mut(project).map(|pools| pools.swap_remove(place)) else {
            return;
        };
        registry.pools.retain(|_, pools| !pools.is_empty());
        registry.led.iter().for_each(|led| feed::disconnect(led, &*pool));
        if pool.settings().limits.is_some() {
            self.configure(registry, project, &pool.selection.queue);
        }
    }

    fn check_settings(&self, registry: &mut Registry, pool: &Pool) {
        let Selection { project, queue, .. } = &pool.selection;
        if pool.settings() != self.settings(project, queue) {
            self.configure(registry, project, queue);
        }
    }

    fn settings(&self, project: &ProjectId, queue: &QueueName) -> Settings {
        Settings::read(self.table.borrow().as_deref(), project, queue)
    }

    /// Gives the open pools of a queue name their settings, and the permits that they share.
    fn configure(&self, Registry { pools, limited, led }: &mut Registry, project: &ProjectId, queue: &QueueName) {
        let (settings, key) = (self.settings(project, queue), (project.clone(), queue.clone()));
        let pools = pools.get(project).into_iter().flatten().map(|open| &open.pool);
        let pools: Vec<_> = pools.filter(|pool| pool.selection.queue == *queue).collect();
        if settings.limits.is_none() || pools.is_empty() {
            if let Some((permits, _link)) = limited.remove(&key) {
                led.iter().for_each(|led| feed::disconnect(led, &*permits));
            }
            return pools.iter().for_each(|pool| pool.configure(settings, None));
        }
        let (permits, _) = limited.entry(key).or_insert_with(|| {
            let (permits, ended) = (Arc::new(Permits::new(project.clone(), queue.clone())), self.stopped.child_token());
            led.iter().for_each(|led| feed::connect(led, permits.clone()));
            tokio::spawn(ended.clone().run_until_cancelled_owned(self.dialer.clone().keep_open(permits.clone())));
            (permits, ended.drop_guard())
        });
        permits.set_pools(pools.iter().copied().map(Arc::downgrade).collect());
        pools.iter().for_each(|pool| pool.configure(settings, Some(permits.clone())));
    }

    async fn lead(self: Arc<Self>, led: Arc<Led>) {
        {
            let mut registry = self.registry.lock();
            registry.followers().for_each(|follower| feed::connect(&led, follower));
            registry.led.push(led.clone());
        }
        led.leading.ended.run_until_cancelled(feed::run(&led)).await;
        let mut registry = self.registry.lock();
        registry.led.retain(|other| !Arc::ptr_eq(other, &led));
        registry.followers().for_each(|follower| feed::disconnect(&led, &*follower));
    }
}

impl Registry {
    fn followers(&self) -> impl Iterator<Item = Arc<dyn Follower>> {
        let pools = self.pools.values().flatten().map(|open| open.pool.clone() as Arc<dyn Follower>);
        pools.chain(self.limited.values().map(|(permits, _)| permits.clone() as Arc<dyn Follower>))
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
        let mut registry = all.registry.lock();
        let Some(siblings) = registry.pools.get(&pool.selection.project) else { return };
        let Some(place) = siblings.iter().position(|open| Arc::ptr_eq(&open.pool, &pool)) else { return };
        if siblings[place].used.elapsed() >= LINGER && siblings[place].is_unused() {
            return all.close(&mut registry, &pool.selection.project, place);
        }
    }
}
