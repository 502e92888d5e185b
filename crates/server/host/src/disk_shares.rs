//! Finds the projects that a filling disk refuses before it reaches its reserve, so that small projects can go on.
//!
//! Each host decides about its own disk, from the sizes of the projects in all its replicas. A leader asks the host of
//! its group's fullest disk. Neither happens while the disks have space, or in a cluster with one project.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{MetaClient, TableWatch};
use conclave_proto::internal::v1::LargeProjects;
use conclave_raft::{Group, VoterDisk};
use conclave_room::read;
use conclave_storage::{DiskSpace, Engine};
use conclave_types::{ProjectId, ShardId};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::faults::Fault;
use crate::shard::tables::SnapshotTables;
use crate::shard::{HeldShards, broken};
use crate::workers::Blocking;

/// The margin is at least the size of the disk divided by this number.
const MARGIN_DIVISOR: u64 = 20;
/// Space that a stored byte is assumed to take until RocksDB has compacted it.
const DISK_BYTES_PER_BYTE: u64 = 4;
/// Least time between two measurements, and between two questions to other hosts.
const PAUSE: Duration = Duration::from_millis(250);
/// A pause lasts at least this many times as long as the measurement before it.
const PAUSE_FACTOR: u32 = 10;
/// Number of rooms that are measured at once.
const STEP_ROOMS: usize = 256;
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Time for which the writes to a shard share one verdict.
const VERDICT_LIFE: Duration = Duration::from_millis(50);

type Sizes = BTreeMap<ProjectId, u64>;

pub struct DiskShares {
    own_address: String,
    engine: Arc<dyn Engine>,
    table: TableWatch,
    /// The last measurement of this host's replicas.
    sizes: Mutex<Sizes>,
    must_measure: Notify,
    /// The last answers of other hosts, by their addresses.
    answers: Mutex<BTreeMap<Arc<str>, LargeProjects>>,
    unasked: Mutex<BTreeSet<Arc<str>>>,
    must_ask: Notify,
}

/// A filling disk, and the projects that it refuses.
pub struct Verdict {
    /// The host's [`DiskShares::public_name`].
    host: String,
    space: DiskSpace,
    large: LargeProjects,
}

/// A shard's last verdict, with its time.
#[derive(Default)]
pub struct RecentVerdict(Mutex<Option<(Instant, Option<Arc<Verdict>>)>>);

impl DiskShares {
    pub fn new(own_address: String, engine: Arc<dyn Engine>, table: TableWatch) -> DiskShares {
        DiskShares {
            own_address,
            engine,
            table,
            sizes: Mutex::default(),
            must_measure: Notify::new(),
            answers: Mutex::default(),
            unasked: Mutex::default(),
            must_ask: Notify::new(),
        }
    }

    /// Returns the projects that this host's disk refuses, if any, and has the sizes measured again.
    pub fn large_projects(&self) -> Option<LargeProjects> {
        let table = self.table.borrow().clone().filter(|table| table.projects.len() > 1)?;
        let mut sizes = self.sizes.lock();
        let Some(space) = self.engine.disk_space().filter(|space| is_watched(*space)) else {
            sizes.clear();
            return None;
        };
        self.must_measure.notify_one();
        let share_bytes = share_bytes(space, sizes.values().sum(), table.projects.len())?;
        // Deleting a project needs writes, and the cluster's own rooms belong to no tenant.
        let is_tenant = |project: &ProjectId| table.projects.contains(project) && !table.access.of(project).deleting;
        let large = sizes.iter().filter(|(project, bytes)| **bytes > share_bytes && is_tenant(project));
        let stored_bytes: BTreeMap<_, _> = large.map(|(project, bytes)| (project.to_string(), *bytes)).collect();
        (!stored_bytes.is_empty()).then_some(LargeProjects { share_bytes, stored_bytes })
    }

    /// Returns the verdict of the fullest disk among a group's voters, if that disk refuses projects.
    pub fn verdict(&self, group: &Group, recent: &RecentVerdict) -> Option<Arc<Verdict>> {
        let (mut recent, now) = (recent.0.lock(), Instant::now());
        recent.take_if(|(time, _)| now >= *time + VERDICT_LIFE);
        recent.get_or_insert_with(|| (now, self.new_verdict(group).map(Arc::new))).1.clone()
    }

    /// Returns the node id of a disk's host. Tenants read it in errors, and must not learn the host's address.
    pub fn public_name(&self, disk: &VoterDisk) -> String {
        let table = self.table.borrow();
        let node = table.iter().flat_map(|table| table.nodes_not_removed()).find(|node| *node.address == *disk.host);
        node.map_or_else(|| "unknown".into(), |node| node.node.to_string())
    }

    /// Measures and asks whenever a call has needed the result. Sets no timer otherwise.
    pub async fn run(self: Arc<Self>, shards: HeldShards, hosts: MetaClient, blocking: Blocking) {
        tokio::join!(self.keep_measuring(shards, blocking), self.keep_asking(hosts));
    }

    fn new_verdict(&self, group: &Group) -> Option<Verdict> {
        let has_tenants = self.table.borrow().as_ref().is_some_and(|table| table.projects.len() > 1);
        let disk = group.fullest_disk().filter(|disk| has_tenants && is_watched(disk.space))?;
        let large = if *disk.host == *self.own_address {
            self.large_projects()
        } else {
            self.unasked.lock().insert(disk.host.clone());
            self.must_ask.notify_one();
            self.answers.lock().get(&disk.host).cloned()
        };
        let large = large.filter(|_| disk.space.spare_bytes() < margin_bytes(disk.space))?;
        Some(Verdict { host: self.public_name(&disk), space: disk.space, large })
    }

    async fn keep_measuring(&self, shards: HeldShards, blocking: Blocking) {
        loop {
            self.must_measure.notified().await;
            let (began, mut sizes) = (Instant::now(), Sizes::new());
            let held: Vec<ShardId> = shards.read().keys().copied().collect();
            for shard in held {
                // The error is logged, and the other shards still count.
                let _ = self.measure(shard, blocking, &mut sizes).await;
            }
            *self.sizes.lock() = sizes;
            sleep(PAUSE.max(began.elapsed() * PAUSE_FACTOR)).await;
        }
    }

    async fn measure(&self, shard: ShardId, blocking: Blocking, sizes: &mut Sizes) -> Result<(), Fault> {
        let mut after = None;
        loop {
            let tables = SnapshotTables(self.engine.clone().snapshot());
            let step = move || {
                let rooms = read::directory_entries(&tables, shard, after, STEP_ROOMS)?.into_iter();
                rooms.map(|room| read::size_in_store(&tables, shard, &room).map(|bytes| (room, bytes))).collect()
            };
            let measured: Result<Vec<_>, _> = blocking.run(step).await.map_err(|_| Fault::internal("measuring"))?;
            let measured = measured.map_err(broken)?;
            measured.iter().for_each(|((_, project, _), bytes)| *sizes.entry(project.clone()).or_default() += bytes);
            let Some((last, _)) = measured.into_iter().nth(STEP_ROOMS - 1) else { return Ok(()) };
            after = Some(last);
        }
    }

    async fn keep_asking(&self, hosts: MetaClient) {
        loop {
            self.must_ask.notified().await;
            let unasked = std::mem::take(&mut *self.unasked.lock());
            join_all(unasked.into_iter().map(|host| self.ask(&hosts, host))).await;
            sleep(PAUSE).await;
        }
    }

    /// Keeps the last answer of a host that gives none. Its disk stops counting once it is silent towards Raft too.
    async fn ask(&self, hosts: &MetaClient, host: Arc<str>) {
        let Ok(Ok(status)) = timeout(ANSWER_WITHIN, hosts.host_status(&host)).await else { return };
        match status.large_projects {
            Some(large) => self.answers.lock().insert(host, large),
            None => self.answers.lock().remove(&host),
        };
    }
}

impl Verdict {
    /// Fails with `DISK_FULL` if the disk refuses `project`.
    pub fn check(&self, project: &ProjectId) -> Result<(), Fault> {
        let Verdict { host, space, large } = self;
        let Some(stored) = large.stored_bytes.get(project.as_str()) else { return Ok(()) };
        let message = format!(
            "project {project} stores more than its share of the filling disk of host {host} ({} MiB; the share is {} \
             MiB): delete data of the project, or enlarge the disk",
            stored.div_ceil(1 << 20),
            large.share_bytes >> 20
        );
        let fault = Fault { message, ..Fault::disk_full(host, space.reserve_bytes, space.free_bytes) };
        Err(fault.with("project", project).with("limit", large.share_bytes).with("actual", stored))
    }

    /// True in the first half of the margin, in which a refused project may still finish the work that it has begun.
    pub fn lets_work_finish(&self) -> bool {
        self.space.spare_bytes() >= margin_bytes(self.space) / 2
    }
}

/// Returns the space above the reserve that is kept for small projects. On a small disk, it is a quarter of the space
/// that data can use.
pub fn margin_bytes(DiskSpace { total_bytes, reserve_bytes, .. }: DiskSpace) -> u64 {
    reserve_bytes.max(total_bytes / MARGIN_DIVISOR).min(total_bytes.saturating_sub(reserve_bytes) / 4)
}

/// True from a margin before the margin on, so that the sizes are known in time.
fn is_watched(space: DiskSpace) -> bool {
    space.reserve_bytes > 0 && space.spare_bytes() < 2 * margin_bytes(space)
}

/// Returns the size above which a project is refused, or `None` outside the margin.
///
/// That is an equal share of all that the disk can hold, but no less than what still fits. As that shrinks, the largest
/// projects are therefore refused first.
fn share_bytes(space: DiskSpace, stored_bytes: u64, projects: usize) -> Option<u64> {
    let fitting = space.spare_bytes() / DISK_BYTES_PER_BYTE;
    (space.spare_bytes() < margin_bytes(space)).then(|| fitting.max((stored_bytes + fitting) / projects as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_begins_in_the_margin_and_shrinks_to_an_equal_one() {
        // Rows: size of the disk, its spare space, stored bytes, projects, and the share.
        let rows = [
            (100_000, 5_000, 90_000, 2, None),
            (100_000, 4_000, 90_000, 2, Some(45_500)),
            (100_000, 4_000, 90_000, 1_000, Some(1_000)),
            (100_000, 400, 90_000, 1_000, Some(100)),
            (100_000, 0, 90_000, 1_000, Some(90)),
            (40_000, 2_999, 0, 2, Some(749)),
            (7_000, 1_000, 3_000, 2, None),
        ];
        for (total_bytes, spare, stored, projects, share) in rows {
            let space = DiskSpace { total_bytes, free_bytes: 3_000 + spare, reserve_bytes: 3_000 };
            assert_eq!(share_bytes(space, stored, projects), share, "{space:?}");
        }
    }
}
