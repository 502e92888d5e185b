//! Takes a backup of a running cluster.
//!
//! ```text
//! tell the cluster ─► lock ─► snapshot ─► new parts and index ─► sync ─► manifest ─► Object Lock ─► record the success
//! ```
//! A failure leaves only parts without a manifest, which the next backup reuses and a prune deletes.
//! A backup that lacks a group is *partial*, and is not recorded as a success.

mod copy;
mod locking;
mod predecessor;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_cluster::{ClusterTable, MetaClient};
use conclave_edge::{Edge, Room, Transaction};
use conclave_objects::Objects;
use conclave_types::FeatureLevel;
use conclave_types::system::{EFFECTS_PURPOSE, LAST_BACKUP_KEY, RUNNING_BACKUPS_PREFIX, SUCCESSOR_KEY};
use futures::future::LocalBoxFuture;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::lock::{LIFETIME_MS, Lock, RENEW_EVERY};
use crate::manifest::check_level;
use crate::progress::note;
use crate::repository::MANIFESTS;
use crate::snapshot::HostLost;
use crate::store::Store;
use crate::verify::{self, Share};
use crate::{Manifest, Repository};
use locking::Locking;
use predecessor::Predecessor;

const BACKUP_LEVEL: FeatureLevel = FeatureLevel(3);
/// Number of snapshots after which a backup gives up on hosts that keep failing.
const MAX_ATTEMPTS: u32 = 10;
/// The default of [`Creation::patience`].
pub const LEADER_PATIENCE: Duration = Duration::from_secs(60);
/// Time to wait for the room that records backups, if its shard may be down.
const RECORD_WITHIN: Duration = Duration::from_secs(5);
/// Time for which the cluster remembers that a folder has held its backups.
const PLACE_REMEMBERED_FOR: Duration = Duration::from_hours(365 * 24);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The remedy that goes with a new partial backup.
pub const AFTER_PARTIAL: &str = "see `conclave status`, and take another backup once all groups serve";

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
    /// True to read all records and to write the parts that the repository already has again, which repairs them.
    pub is_full: bool,
    pub accepts_missing_objects: bool,
    /// True to start again where the cluster's backups have vanished.
    pub starts_anew: bool,
    /// The parts that are read, and repaired if need be, before the backup counts as good.
    pub verified: Option<Share>,
    /// Time to wait until every group has a leader. Afterwards the backup is partial.
    pub patience: Duration,
    pub stop: CancellationToken,
}

/// Lets the next backup of `cluster` continue a repository of the cluster from which it was made.
pub async fn allow_succession(edge: &Edge, cluster: conclave_types::ClusterUuid) -> Result<()> {
    let mut transaction = Transaction::default();
    transaction.put(SUCCESSOR_KEY, &cluster.to_string());
    Ok(Box::pin(transaction.commit(&edge.cluster_room(EFFECTS_PURPOSE))).await.map(drop)?)
}

impl Creation {
    /// Also succeeds with a partial backup: see [`Manifest::check_whole`].
    pub fn run(&self) -> LocalBoxFuture<'_, Result<Manifest>> {
        Box::pin(async move {
            check_level(self.table.feature_level)?;
            ensure!(self.table.feature_level >= BACKUP_LEVEL, "backups need feature level 3: upgrade all hosts first");
            let room = self.edge.cluster_room(EFFECTS_PURPOSE);
            let running = format!("{RUNNING_BACKUPS_PREFIX}{:016x}", getrandom::u64()?);
            let is_announced = matches!(timeout(RECORD_WITHIN, Box::pin(announce(&room, &running))).await, Ok(Ok(())));
            if !is_announced {
                note("notice: the cluster cannot record that a backup runs; going on");
            }
            let result = tokio::select! {
                result = Box::pin(self.write(&room)) => result,
                never = Box::pin(keep_announcing(&room, &running, is_announced)) => match never {},
            };
            let mut transaction = Transaction::default();
            transaction.delete(&running);
            if let Ok(backup) = &result {
                transaction.delete(SUCCESSOR_KEY);
                if !backup.is_partial() {
                    transaction.put(LAST_BACKUP_KEY, &backup.time_ms);
                    transaction.put_with_ttl(&self.place_key(), &backup.id(), PLACE_REMEMBERED_FOR);
                    let unrecorded =
                        || format!("backup {} is complete, but the cluster did not record it", backup.id());
                    Box::pin(transaction.commit(&room)).await.with_context(unrecorded)?;
                    return result;
                }
            }
            // If this fails, the announcement expires by itself.
            let _ = timeout(RECORD_WITHIN, Box::pin(transaction.commit(&room))).await;
            result
        })
    }

    async fn write(&self, room: &Room) -> Result<Manifest> {
        let (backup, locking) = Box::pin(self.write_under_lock(room)).await.context("no backup was made")?;
        let locked = self.stop.run_until_cancelled(Box::pin(locking.finish(&self.repository, &backup))).await;
        let unlocked = || format!("backup {} is complete, but some of its parts are not locked as long", backup.id());
        locked.context("interrupted").flatten().with_context(unlocked)?;
        Ok(backup)
    }

    async fn write_under_lock(&self, room: &Room) -> Result<(Manifest, Locking)> {
        let Repository { store, .. } = &self.repository;
        let prepare = async {
            Box::pin(self.check_not_vanished(room)).await?;
            self.repository.prepare().await?;
            Predecessor::read(self, room).await
        };
        let predecessor = self.stop.run_until_cancelled(Box::pin(prepare)).await.context("interrupted")??;
        let lock = Lock::new(store, "create")?;
        let work = async {
            let locking = Box::pin(Locking::find(&self.repository, &lock.file())).await?;
            let backup = self.copy_until_complete(&predecessor, locking).await?;
            store.sync("parts").await?;
            Box::pin(self.check(&backup)).await?;
            lock.check()?;
            for folder in MANIFESTS {
                self.repository.write(format!("{folder}/{}", backup.id()), serde_json::to_vec(&backup)?).await?;
                store.sync(folder).await?;
            }
            Ok((backup, locking))
        };
        lock.hold(&self.stop, Box::pin(work)).await
    }

    /// Keeps the empty folder of an unmounted disk from becoming a second repository.
    async fn check_not_vanished(&self, room: &Room) -> Result<()> {
        let Store::Folder(folder) = &self.repository.store else { return Ok(()) };
        if self.starts_anew || Repository::is_in(folder) {
            return Ok(());
        }
        // The room is down if its shard is, which must not prevent a partial backup.
        let Ok(Ok(Some(last))) = timeout(RECORD_WITHIN, Box::pin(room.get::<String>(&self.place_key()))).await else {
            return Ok(());
        };
        let remedy = "mount its disk, or start again with `conclave backup create --new-repository`";
        bail!("{} held the backup {}, and holds no repository now: {remedy}", folder.display(), last.value)
    }

    /// Returns the key under which this cluster remembers its newest backup at the repository's place.
    fn place_key(&self) -> String {
        let place = match &self.repository.store {
            Store::Folder(folder) => std::path::absolute(folder).unwrap_or_default(),
            Store::Objects(..) | Store::Past(_) => PathBuf::new(),
        };
        format!("backup/places/{}/{:08x}", self.table.cluster, crc32c::crc32c(place.as_os_str().as_encoded_bytes()))
    }

    async fn check(&self, backup: &Manifest) -> Result<()> {
        if self.verified.is_none() && backup.missing_objects == 0 {
            return Ok(());
        }
        let found = verify::parts(&self.repository, backup, self.verified).await?;
        ensure!(found.problems.is_empty(), "the repository does not return what was written: {}", found.summary());
        if !found.losses.is_empty() {
            found.losses.iter().for_each(|loss| note(&format!("lost: {loss}")));
            let remedy = "check --object-store, replace or delete the files, or add --accept-missing-objects";
            ensure!(
                self.accepts_missing_objects,
                "objects are missing or damaged in the object store ({}): {remedy}",
                found.summary()
            );
        }
        Ok(())
    }

    async fn copy_until_complete(&self, predecessor: &Predecessor, locking: Locking) -> Result<Manifest> {
        let mut table = self.table.clone();
        let written = Default::default();
        let mut attempts = 1;
        loop {
            match Box::pin(copy::run(self, &mut table, predecessor, locking, &written)).await {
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

async fn keep_announcing(room: &Room, key: &str, mut is_announced: bool) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(if is_announced { RENEW_EVERY } else { RETRY_PAUSE }).await;
        // Workers delete no object while they cannot read this room. If one is deleted all the same, the backup notices
        // that it is missing.
        is_announced = announce(room, key).await.is_ok();
    }
}
