//! Serves the hosts of a limited pool from its ledger, for as long as this host leads the pool's home shard.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_cluster::TableWatch;
use conclave_proto::internal::v1::shard_permits::Kind;
use conclave_proto::internal::v1::{ExchangePermitsRequest, ExchangePermitsResponse};
use conclave_types::{ProjectId, QueueName};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};

use super::home;
use super::ledger::{Ledger, LinkNumber};
use crate::faults::Fault;
use crate::pools::settings::Settings;
use crate::serving::Serving;
use crate::shard::Shard;

/// Longest time between two responses. Before such a response, the keeper confirms that it still leads.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(1);

pub type PoolName = (ProjectId, QueueName);
pub type Responses = mpsc::Sender<Result<ExchangePermitsResponse, Status>>;

/// The keepers of one led shard. Each lasts while a host has a link to it.
#[derive(Default)]
pub struct Keepers(Mutex<BTreeMap<PoolName, Weak<Mutex<Keeper>>>>);

struct Keeper {
    ledger: Ledger,
    outboxes: BTreeMap<LinkNumber, Outbox>,
    last_link: LinkNumber,
}

#[derive(Default)]
struct Outbox {
    response: ExchangePermitsResponse,
    is_due: bool,
    wake: Arc<Notify>,
}

/// The keeper's end of one host's stream.
struct Link {
    keeper: Arc<Mutex<Keeper>>,
    number: LinkNumber,
    wake: Arc<Notify>,
    pool: PoolName,
}

/// Fails unless this host leads the pool's home shard. The future serves the stream.
pub async fn accept(
    serving: &Serving,
    pool: PoolName,
    requests: Streaming<ExchangePermitsRequest>,
    responses: Responses,
) -> Result<impl Future<Output = ()> + use<>, Fault> {
    let shard_count = serving.shard_count()?;
    let shard = serving.shard(home(&pool.0, &pool.1, shard_count))?;
    let leading = shard.leading()?;
    shard.read_barrier().await?;
    let (link, table) = (leading.pools.keepers.link(pool, shard_count), serving.table.clone());
    Ok(async move {
        leading.ended.run_until_cancelled(link.serve(&shard, table, requests, responses)).await;
    })
}

impl Keepers {
    fn link(&self, pool: PoolName, shard_count: u16) -> Link {
        let mut keepers = self.0.lock();
        keepers.retain(|_, keeper| keeper.strong_count() > 0);
        let keeper = keepers.get(&pool).and_then(Weak::upgrade).unwrap_or_else(|| {
            Arc::new(Mutex::new(Keeper { ledger: Ledger::new(shard_count), outboxes: BTreeMap::new(), last_link: 0 }))
        });
        keepers.insert(pool.clone(), Arc::downgrade(&keeper));
        let Keeper { outboxes, last_link, .. } = &mut *keeper.lock();
        *last_link += 1;
        let (number, wake) = (*last_link, Arc::<Notify>::default());
        outboxes.insert(number, Outbox { is_due: true, wake: wake.clone(), ..Default::default() });
        Link { keeper: keeper.clone(), number, wake, pool }
    }
}

impl Link {
    /// Returns when the host has gone, or the leadership cannot be confirmed. The host then looks for the keeper again.
    async fn serve(
        &self,
        shard: &Shard,
        mut table: TableWatch,
        mut requests: Streaming<ExchangePermitsRequest>,
        responses: Responses,
    ) -> Option<()> {
        let mut heartbeat = Instant::now() + HEARTBEAT;
        self.read_limits(&mut table);
        loop {
            let (response, next_grant) = self.grant();
            if let Some(response) = response {
                responses.send(Ok(response)).await.ok()?;
            }
            tokio::select! {
                biased;
                changed = table.changed() => {
                    changed.ok()?;
                    self.read_limits(&mut table);
                }
                () = sleep_until(heartbeat) => {
                    shard.read_barrier().await.ok()?;
                    heartbeat = Instant::now() + HEARTBEAT;
                    self.keeper.lock().outboxes.get_mut(&self.number)?.is_due = true;
                }
                request = requests.message() => {
                    let request = request.ok()??;
                    if request.shards.iter().any(|report| report.kind() == Kind::Whole) {
                        shard.read_barrier().await.ok()?;
                    }
                    self.handle(request);
                }
                () = self.wake.notified() => {}
                () = sleep_until(next_grant.unwrap_or(heartbeat)) => {}
            }
        }
    }

    fn read_limits(&self, table: &mut TableWatch) {
        let (mut keeper, (project, queue)) = (self.keeper.lock(), &self.pool);
        keeper.ledger.set_limits(Settings::read(table.borrow_and_update().as_deref(), project, queue).limits);
    }

    fn handle(&self, request: ExchangePermitsRequest) {
        let Keeper { ledger, outboxes, .. } = &mut *self.keeper.lock();
        let outbox = outboxes.entry(self.number).or_default();
        for report in request.shards {
            if report.kind() == Kind::Whole {
                // The ledger forgets these grants, so the host must not get them.
                outbox.response.grants.retain(|grant| grant.shard != report.shard);
            }
            outbox.is_due |= report.rooms.iter().any(|room| room.wanted > 0);
            ledger.report(self.number, report, Instant::now());
        }
        outbox.response.handled = request.number;
    }

    /// Grants permits to all hosts. Returns this link's response, if one is due, and the time to grant again.
    fn grant(&self) -> (Option<ExchangePermitsResponse>, Option<Instant>) {
        let (Keeper { ledger, outboxes, .. }, now) = (&mut *self.keeper.lock(), Instant::now());
        for (link, grant) in ledger.grant(now) {
            let outbox = outboxes.entry(link).or_default();
            outbox.response.grants.push(grant);
            if !std::mem::replace(&mut outbox.is_due, true) && link != self.number {
                outbox.wake.notify_one();
            }
        }
        let Outbox { response, is_due, .. } = outboxes.entry(self.number).or_default();
        let response = std::mem::take(is_due).then(|| ExchangePermitsResponse {
            handled: response.handled,
            grants: std::mem::take(&mut response.grants),
        });
        (response, ledger.next_grant(now))
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        let mut keeper = self.keeper.lock();
        keeper.ledger.close(self.number);
        keeper.outboxes.remove(&self.number);
    }
}
