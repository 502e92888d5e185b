//! Lets one process at a time create or remove a container.
//!
//! A container that has not started, and whose lease is free, was left behind by a process that died.
//!
//! A lease also expires while its holder is paused or the hosts are away. A container's folders must outlast that, so
//! the processes of a Docker engine first take a [`MachineLock`].

mod machine_lock;

use std::time::Duration;

use conclave_edge::{Room, Transaction, refusal};
use conclave_proto::status::ApiError;
use futures::future::BoxFuture;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use self::machine_lock::MachineLock;
use crate::Result;
use crate::engine::Engine;
use crate::name::Name;

const PREFIX: &str = "leases/";
const DURATION: Duration = Duration::from_secs(6);
const RENEW_AFTER: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);
/// Longest wait for a lease, and longest work under one. Both may include the pull of a large image.
const TIME_LIMIT: Duration = Duration::from_secs(30 * 60);

/// Waits for the container's lease, and does `work` while it holds it.
pub async fn hold<T>(engine: &Engine, name: &Name, work: BoxFuture<'_, Result<T>>) -> Result<T> {
    let mut lease = Lease { room: engine.records(&name.project), key: key(name), revision: 0 };
    let acquire = async {
        let lock = MachineLock::take(engine, name).await?;
        Box::pin(lease.acquire()).await.map(|()| lock)
    };
    let _lock = timeout(TIME_LIMIT, Box::pin(acquire)).await.map_err(|_| refusal(ApiError::overloaded(DURATION)))??;
    let finished = Notify::new();
    let mut keeping = Box::pin(lease.keep_until(&finished));
    let result = tokio::select! {
        result = timeout(TIME_LIMIT, work) => result,
        () = &mut keeping => return Err(refusal(ApiError::outcome_unknown())),
    };
    finished.notify_one();
    keeping.await;
    result.map_err(|_| refusal(ApiError::outcome_unknown()))?
}

/// Returns the project's containers whose present leases are older than that of `name`.
pub async fn older_than(engine: &Engine, name: &Name) -> Result<Vec<Name>> {
    let mut leases = Box::pin(engine.records(&name.project).list(PREFIX, true, usize::MAX)).await?;
    leases.sort_by_key(|lease| lease.create_revision);
    let names = leases.iter().filter_map(|lease| lease.key.split_once('/'));
    let older = names.take_while(|(room, id)| *room != name.room || *id != name.id);
    Ok(older.map(|(room, id)| Name { project: name.project.clone(), room: room.into(), id: id.into() }).collect())
}

fn key(name: &Name) -> String {
    format!("{PREFIX}{}/{}", name.room, name.id)
}

struct Lease {
    room: Room,
    key: String,
    revision: u64,
}

impl Lease {
    async fn acquire(&mut self) -> Result<()> {
        while !self.replace(0).await? {
            while self.room.entry(&self.key).await?.is_some() {
                sleep(POLL).await;
            }
        }
        Ok(())
    }

    /// Renews the lease, and releases it at the end. Returns early if another process has taken it.
    async fn keep_until(mut self, finished: &Notify) {
        while timeout(RENEW_AFTER, finished.notified()).await.is_err() {
            if self.replace(self.revision).await == Ok(false) && self.replace(0).await == Ok(false) {
                return;
            }
        }
        let mut transaction = Transaction::default();
        transaction.require(&self.key, self.revision);
        transaction.delete(&self.key);
        // After a failure, the lease expires.
        let _ = transaction.commit(&self.room).await;
    }

    /// Writes the lease if its entry has this revision.
    async fn replace(&mut self, revision: u64) -> Result<bool> {
        let mut transaction = Transaction::default();
        transaction.require(&self.key, revision);
        transaction.put_with_ttl(&self.key, &true, DURATION);
        let Some(committed) = Box::pin(transaction.commit(&self.room)).await? else { return Ok(false) };
        self.revision = committed.last_change_under(PREFIX);
        Ok(true)
    }
}
