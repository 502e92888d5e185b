//! Reads all watched state entries at one revision, one part at a time.
//!
//! The parts come from one snapshot of the store. While that snapshot is open, RocksDB cannot drop overwritten data.
//! The host therefore releases the snapshot if the watcher stops reading or reads for too long. The watcher then starts
//! over with a new snapshot.

use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_proto::events::EventBatch;
use conclave_proto::v1;
use conclave_room::read::ReadLimits;
use conclave_room_wire::entries;
use conclave_storage::EngineView;
use conclave_types::{EntryKey, KeySelector, Revision};
use futures::FutureExt;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::events::feed::element::{ELEMENT_BYTES, ELEMENT_EVENTS};
use crate::events::feed::place::SubscriptionContext;
use crate::faults::Fault;
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;
use crate::state::reads;

/// The RocksDB snapshot is released if the watcher reads nothing from it for this long.
const IDLE_LIMIT: Duration = Duration::from_secs(60);
/// Longest time for which the store's snapshot is kept open. This is long enough for a watcher to read 1 GiB of entries
/// at 300 KB/s.
const TOTAL_LIMIT: Duration = Duration::from_secs(60 * 60);

/// A RocksDB snapshot and the time at which it will be released; `None` after the release.
type Held = Mutex<Option<(Arc<dyn EngineView>, Instant)>>;

pub struct Snapshot {
    held: Arc<Held>,
    /// Dropping this guard cancels the timer task that releases the RocksDB snapshot in `held` after a timeout.
    _stop_timer: DropGuard,
    begun: Instant,
    revision: Revision,
    parts_read: u32,
    /// The key after which the next part starts; `None` before the first part and after the last.
    continue_after: Option<EntryKey>,
}

impl Snapshot {
    pub fn begin(at: &SubscriptionContext) -> Result<Snapshot, Fault> {
        let tables = at.shard.snapshot_tables();
        let revision = reads::view(at.room_on_leader(), &tables)?.revision;
        let held = Arc::new(Mutex::new(Some((tables.0, Instant::now() + IDLE_LIMIT))));
        let stop_timer = CancellationToken::new();
        let timer = stop_timer.clone().run_until_cancelled_owned(release_snapshot_when_idle(Arc::downgrade(&held)));
        at.shard.spawn_until_stopped(timer.map(drop));
        Ok(Snapshot {
            held,
            _stop_timer: stop_timer.drop_guard(),
            begun: Instant::now(),
            revision,
            parts_read: 0,
            continue_after: None,
        })
    }

    pub fn revision(&self) -> Revision {
        self.revision
    }

    pub fn is_complete(&self) -> bool {
        self.parts_read > 0 && self.continue_after.is_none()
    }

    /// Reads the next page of the watched entries from the store's snapshot, and returns the page as an event. Returns
    /// `None` if that snapshot has already been released.
    pub fn next_part(&mut self, at: &SubscriptionContext, selector: &KeySelector) -> Result<Option<EventBatch>, Fault> {
        let tables = {
            let mut held = self.held.lock();
            let Some((view, release_at)) = held.as_mut() else { return Ok(None) };
            *release_at = (Instant::now() + IDLE_LIMIT).min(self.begun + TOTAL_LIMIT);
            SnapshotTables(view.clone())
        };
        let limits = ReadLimits { count: ELEMENT_EVENTS, bytes: ELEMENT_BYTES };
        let page = reads::view(at.room_on_leader(), &tables)?
            .entries(selector, self.continue_after.as_ref(), limits)
            .map_err(broken)?;
        let part = v1::EntrySnapshot {
            entries: page.entries.into_iter().map(|(key, entry)| entries::entry(&key, entry)).collect(),
            part: self.parts_read,
            more: page.continue_after.is_some(),
        };
        self.parts_read += 1;
        self.continue_after = page.continue_after;
        let kind = Some(v1::event::Kind::EntrySnapshot(part));
        Ok(Some(EventBatch::of(&[v1::Event { revision: self.revision.0, kind, ..Default::default() }])))
    }
}

async fn release_snapshot_when_idle(held: Weak<Held>) {
    let release_if_due = || {
        let held = held.upgrade()?;
        let mut held = held.lock();
        held.take_if(|(_, release_at)| *release_at <= Instant::now());
        held.as_ref().map(|(_, release_at)| *release_at)
    };
    while let Some(release_at) = release_if_due() {
        sleep_until(release_at).await;
    }
}

#[cfg(test)]
mod tests {
    use conclave_storage::{Engine, MemoryEngine};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn store_snapshot_is_released_after_the_idle_limit_and_each_read_restarts_the_timer() {
        let start = Instant::now();
        let held = Arc::new(Mutex::new(Some((Arc::new(MemoryEngine::default()).snapshot(), start + IDLE_LIMIT))));
        let read_later = async {
            tokio::time::advance(IDLE_LIMIT / 2).await;
            held.lock().as_mut().expect("it is still held").1 = Instant::now() + IDLE_LIMIT;
        };
        tokio::join!(release_snapshot_when_idle(Arc::downgrade(&held)), read_later);
        assert!(held.lock().is_none());
        assert_eq!(start.elapsed(), IDLE_LIMIT / 2 + IDLE_LIMIT);
    }
}
