//! Erases entries of the trash before they make a disk or a shard refuse writes.
//!
//! The project with the largest trash loses its oldest entries first, so one project cannot flush out another's.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use conclave_room::operation::ChangeTrash;
use conclave_room::read::{self, Trashed};
use conclave_room::{Command, Origin, TableError, TableReads, TrashChange};
use conclave_types::{ProjectId, ShardId};
use futures::future::join_all;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::disk_shares::margin_bytes;
use crate::serving::Serving;
use crate::shard::tables::SnapshotTables;
use crate::shard::{Shard, broken};
use crate::workers::Blocking;

const PAUSE: Duration = Duration::from_secs(1);
/// A pause lasts at least this many times as long as the search before it.
const PAUSE_FACTOR: u32 = 4;
/// Number of entries that one round erases.
const MAX_ENTRIES: usize = 4_096;
/// Time that RocksDB may need to free the space of erased entries. Erasing more meanwhile would empty the trash.
const DISK_LAG: Duration = Duration::from_secs(30);
/// The same for a shard's count of file bytes, and for a disk that already refuses writes.
const SHORT_LAG: Duration = Duration::from_secs(3);

/// Returns the bytes that erasing an entry frees.
type Gain = fn(&Trashed, &dyn TableReads, ShardId) -> Result<u64, TableError>;

/// The bytes that were erased lately, with their times.
#[derive(Default)]
struct Erased(VecDeque<(Instant, u64)>);

/// Runs until the host stops.
pub async fn run(serving: Arc<Serving>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        let (mut for_disks, mut for_shards) = (Erased::default(), BTreeMap::<ShardId, Erased>::new());
        let mut took = Duration::ZERO;
        loop {
            sleep(PAUSE.max(took * PAUSE_FACTOR)).await;
            let began = Instant::now();
            let led: Vec<_> = serving.shards.read().values().filter(|shard| shard.is_led_here()).cloned().collect();
            relieve_disks(&led, &mut for_disks, blocking).await;
            for shard in led {
                // The last quarter is for the writes until the next round.
                let lacking = shard.led_file_bytes().saturating_sub(shard.max_file_bytes() / 4 * 3);
                if lacking > 0 {
                    let erased = for_shards.entry(shard.id()).or_default();
                    let lacking = lacking.saturating_sub(erased.within(SHORT_LAG));
                    erased.add(erase(vec![shard], lacking, Trashed::embedded_bytes, blocking).await);
                }
            }
            took = began.elapsed();
        }
    })
    .await;
}

async fn relieve_disks(led: &[Arc<Shard>], erased: &mut Erased, blocking: Blocking) {
    let (mut shards, mut lacking, mut lag) = (Vec::new(), 0, DISK_LAG);
    for shard in led {
        let Some(space) = shard.group().fullest_disk().map(|disk| disk.space) else { continue };
        let wanted = space.reserve_bytes.saturating_add(margin_bytes(space));
        if space.free_bytes < wanted {
            shards.push(shard.clone());
            lacking = lacking.max(wanted - space.free_bytes);
            lag = if space.is_below_reserve() { SHORT_LAG } else { lag };
        }
    }
    let lacking = lacking.saturating_sub(erased.within(lag));
    erased.add(erase(shards, lacking, Trashed::disk_bytes, blocking).await);
}

/// Erases entries that free about `bytes`. Returns what they free.
async fn erase(shards: Vec<Arc<Shard>>, bytes: u64, gain: Gain, blocking: Blocking) -> u64 {
    if bytes == 0 {
        return 0;
    }
    let views: Vec<_> = shards.iter().map(|shard| (shard.id(), shard.snapshot_tables())).collect();
    let Ok(chosen) = blocking.run(move || choose(&views, bytes, gain)).await else { return 0 };
    let chosen = chosen.map_err(broken).unwrap_or_default();
    let freed = chosen.iter().map(|victim| victim.gain).sum();
    if freed > 0 {
        info!(entries = chosen.len(), bytes = freed, "erasing the oldest entries of the trash to make space");
    }
    join_all(chosen.into_iter().map(|Victim { shard, trashed: Trashed { room, revision, .. }, .. }| {
        let (leading, operation) =
            (shards[shard].leading(), ChangeTrash { room, revision, change: TrashChange::Purge });
        let command = Command { origin: Origin::Host, operation: operation.into() };
        // After a failure, the next leader goes on.
        async move { leading.ok()?.proposer.propose_when_queue_has_space(command).await.ok() }
    }))
    .await;
    freed
}

struct Victim {
    /// Index of the shard.
    shard: usize,
    trashed: Trashed,
    gain: u64,
}

fn choose(views: &[(ShardId, SnapshotTables)], bytes: u64, gain: Gain) -> Result<Vec<Victim>, TableError> {
    let mut sizes = BTreeMap::<ProjectId, u64>::new();
    for (shard, tables) in views {
        for (project, bytes) in read::trash_bytes_by_project(tables, *shard)? {
            *sizes.entry(project).or_default() += bytes;
        }
    }
    let (mut candidates, mut chosen, mut freed) = (BTreeMap::new(), Vec::new(), 0);
    while freed < bytes && chosen.len() < MAX_ENTRIES {
        let Some((project, size)) = sizes.iter_mut().max_by_key(|(_, size)| **size) else { break };
        let project = project.clone();
        if !candidates.contains_key(&project) {
            candidates.insert(project.clone(), oldest(views, &project, bytes, gain)?.into_iter());
        }
        match candidates.get_mut(&project).and_then(Iterator::next) {
            Some(victim) => {
                *size = size.saturating_sub(victim.trashed.entry.counted_bytes());
                freed += victim.gain;
                chosen.push(victim);
            }
            None => drop(sizes.remove(&project)),
        }
    }
    Ok(chosen)
}

/// Returns the oldest entries of a project that free anything, as many as one round can need.
fn oldest(
    views: &[(ShardId, SnapshotTables)],
    project: &ProjectId,
    bytes: u64,
    gain: Gain,
) -> Result<Vec<Victim>, TableError> {
    let mut victims = Vec::new();
    for (shard, (id, tables)) in views.iter().enumerate() {
        let (mut entries, mut freed, before) = (read::oldest_trash(tables, *id, project, None)?, 0, victims.len());
        while freed < bytes
            && victims.len() < before + MAX_ENTRIES
            && let Some(trashed) = entries.next().transpose()?
        {
            let gain = gain(&trashed, tables, *id)?;
            freed += gain;
            victims.extend((gain > 0).then_some(Victim { shard, trashed, gain }));
        }
        victims.sort_by_key(|victim| victim.trashed.position());
        victims.truncate(MAX_ENTRIES);
    }
    Ok(victims)
}

impl Erased {
    fn add(&mut self, bytes: u64) {
        self.0.extend((bytes > 0).then(|| (Instant::now(), bytes)));
    }

    fn within(&mut self, lag: Duration) -> u64 {
        self.0.retain(|(time, _)| time.elapsed() < lag);
        self.0.iter().map(|(_, bytes)| bytes).sum()
    }
}
