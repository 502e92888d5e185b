//! Takes a backup of a running cluster.
//!
//! ```text
//! tell the cluster ─► lock ─► snapshot ─► new parts and index ─► sync ─► manifest ─► record the success
//! ```
//! A failure leaves only parts without a manifest, which the next backup reuses and a prune deletes.

mod copy;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_cluster::{ClusterTable, MetaClient};
use conclave_edge::{Edge, Room, Transaction};
use conclave_objects::Objects;
use conclave_types::FeatureLevel;
use conclave_types::system::{EFFECTS_PURPOSE, HOLD_KEY, LAST_BACKUP_KEY, RUNNING_BACKUPS_PREFIX};
use futures::future::LocalBoxFuture;
use tokio_util::sync::CancellationToken;

use crate::lock::{LIFETIME_MS, Lock, RENEW_EVERY};
use crate::manifest::check_level;
use crate::progress::note;
use crate::snapshot::HostLost;
use crate::{Manifest, Repository};

const BACKUP_LEVEL: FeatureLevel = FeatureLevel(3);
/// Number of snapshots after which a backup gives up on hosts that keep failing.
const MAX_ATTEMPTS: u32 = 10;

/// The inputs of one backup.
pub struct Creation {
    pub repository: Repository,
    pub client: MetaClient,
    pub table: ClusterTable,
    pub edge: Edge,
    /// The cluster's object store for files.
    pub objects: Option<Objects>,
    /// Limit on reading from the hosts and from `objects`; not 0.
    pub bytes_per_second: u64,
    /// True to write the parts that the repository already has again, which repairs them.
    pub is_full: bool,
    pub accepts_missing_objects: bool,
    pub stop: CancellationToken,
}

impl Creation {
    pub fn run(&self) -> LocalBoxFuture<'_, Result<Manifest>> {
        Box::pin(async move {
            check_level(self.table.feature_level)?;
            ensure!(self.table.feature_level >= BACKUP_LEVEL, "backups need feature level 3: upgrade all hosts first");
            let room = self.edge.cluster_room(EFFECTS_PURPOSE);
            let running = format!("{RUNNING_BACKUPS_PREFIX}{:016x}", getrandom::u64()?);
            Box::pin(announce(&room, &running)).await.context("the cluster cannot record that a backup runs")?;
            let result = tokio::select! {
                result = Box::pin(self.write_under_lock(&room)) => result,
                never = Box::pin(keep_announcing(&room, &running)) => match never {},
            };
            let mut transaction = Transaction::default();
            transaction.delete(&running);
            if let Ok(backup) = &result {
                transaction.put(LAST_BACKUP_KEY, &backup.time_ms);
            }
            let recorded = Box::pin(transaction.commit(&room)).await;
            let backup = result.context("no backup was made")?;
            recorded
                .with_context(|| format!("backup {} is complete, but the cluster did not record it", backup.id()))?;
            Ok(backup)
        })
    }

    async fn write_under_lock(&self, room: &Room) -> Result<Manifest> {
        let Repository { store, .. } = &self.repository;
        self.repository.create_if_absent().await?;
        let expected_bytes = Box::pin(self.check_predecessor(room)).await?;
        let lock = Lock::new(store, "create")?;
        let work = async {
            let backup = self.copy_until_complete(expected_bytes).await?;
            store.sync("parts").await?;
            lock.check()?;
            self.repository.write(format!("backups/{}", backup.id()), serde_json::to_vec(&backup)?).await?;
            store.sync("backups").await.map(|()| backup)
        };
        lock.hold(&self.stop, Box::pin(work)).await
    }

    /// Keeps an empty new cluster and a drill from displacing the real backups. Returns the size of the last backup.
    async fn check_predecessor(&self, room: &Room) -> Result<u64> {
        for id in self.repository.ids().await?.iter().rev() {
            let Ok(last) = self.repository.manifest(id).await else { continue };
            let former = last.table()?;
            ensure!(
                former.secret == self.table.secret,
                "the repository holds the backups of another cluster, {}: give each cluster its own",
                former.cluster
            );
            ensure!(
                former.cluster == self.table.cluster || room.entry(HOLD_KEY).await?.is_none(),
                "this cluster is a restored copy: run `conclave backup allow-effects`, or use another repository"
            );
            return Ok(last.size_bytes);
        }
        Ok(0)
    }

    async fn copy_until_complete(&self, expected_bytes: u64) -> Result<Manifest> {
        let mut table = self.table.clone();
        let written = Default::default();
        let mut attempts = 1;
        loop {
            match Box::pin(copy::run(self, &mut table, expected_bytes, &written)).await {
                Err(error) if error.is::<HostLost>() && attempts < MAX_ATTEMPTS => {
                    note(&format!("notice: {error:#}; continuing with a new snapshot"));
                    attempts += 1;
                }
                result => return result,
            }
        }
    }
}

/// Stops the deletion of objects for a while. The first attempt of a cluster also arms the alert.
async fn announce(room: &Room, key: &str) -> Result<()> {
    let mut transaction = Transaction::default();
    transaction.put_with_ttl(key, &true, Duration::from_millis(LIFETIME_MS));
    if room.entry(LAST_BACKUP_KEY).await?.is_none() {
        transaction.put(LAST_BACKUP_KEY, &0);
    }
    Ok(transaction.commit(room).await.map(drop)?)
}

async fn keep_announcing(room: &Room, key: &str) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(RENEW_EVERY).await;
        // If an object is deleted because this keeps failing, the backup notices that it is missing.
        let _ = announce(room, key).await;
    }
}
