//! Hands each waiting request every snapshot that may change its condition, and no other.
//!
//! A watcher is either *parked* under the keys that its condition last read, or *busy* with a snapshot. A commit looks
//! only at the watchers under its own keys. While any watcher is busy, recent commits are kept, so that it can go
//! through those that it has missed.

use std::collections::{BTreeSet, HashMap, VecDeque};

use tokio::sync::oneshot;

use super::Live;
use crate::records::with_folders;
use crate::snapshot::{Reads, Snapshot};

/// Bounds of the kept commits. A watcher that falls further behind skips to the latest snapshot.
pub const MAX_KEPT_COMMITS: usize = 1_024;
const MAX_KEPT_BYTES: usize = 4 << 20;

/// The difference between a snapshot and the one before it.
#[derive(Default)]
pub struct Changes {
    pub keys: Vec<String>,
    /// Size of the records that only older snapshots hold.
    pub replaced_bytes: usize,
    /// True if anything may have changed.
    pub is_reload: bool,
}

#[derive(Default)]
pub struct Waits {
    watchers: usize,
    last_id: u64,
    parked: HashMap<u64, (Reads, oneshot::Sender<Snapshot>)>,
    parked_by_key: HashMap<String, BTreeSet<u64>>,
    /// The latest commits, without gaps.
    kept: VecDeque<(Snapshot, Changes)>,
    kept_bytes: usize,
}

impl Waits {
    pub fn publish(&mut self, snapshot: &Snapshot, changes: Changes) {
        let concerned: Vec<u64> = if changes.is_reload {
            self.parked.keys().copied().collect()
        } else {
            let keys: BTreeSet<_> = changes.keys.iter().flat_map(|key| with_folders(key)).collect();
            keys.into_iter().filter_map(|key| self.parked_by_key.get(key)).flatten().copied().collect()
        };
        for id in concerned {
            if let Some(tx) = self.unpark(id) {
                let _ = tx.send(snapshot.clone());
            }
        }
        if changes.is_reload {
            self.kept.clear();
            self.kept_bytes = 0;
        } else {
            self.kept_bytes += changes.replaced_bytes;
            self.kept.push_back((snapshot.clone(), changes));
            self.trim();
        }
    }

    fn trim(&mut self) {
        let max_commits = if self.watchers > self.parked.len() { MAX_KEPT_COMMITS } else { 0 };
        while (self.kept.len() > max_commits || self.kept_bytes > MAX_KEPT_BYTES)
            && let Some((_, changes)) = self.kept.pop_front()
        {
            self.kept_bytes -= changes.replaced_bytes;
        }
    }

    /// Returns the first snapshot after `position` that concerns `reads`.
    fn missed(&self, position: u64, reads: &Reads, latest: &Snapshot) -> Option<Snapshot> {
        let Some(first) = self.kept.len().checked_sub((latest.position - position) as usize) else {
            return Some(latest.clone());
        };
        let found = self.kept.range(first..).find(|(_, changes)| changes.keys.iter().any(|key| reads.covers(key)));
        found.map(|(snapshot, _)| snapshot.clone())
    }

    fn park(&mut self, id: u64, reads: Reads, tx: oneshot::Sender<Snapshot>) {
        for key in &reads.keys {
            self.parked_by_key.entry(key.clone()).or_default().insert(id);
        }
        self.parked.insert(id, (reads, tx));
        self.trim();
    }

    fn unpark(&mut self, id: u64) -> Option<oneshot::Sender<Snapshot>> {
        let (reads, tx) = self.parked.remove(&id)?;
        for key in &reads.keys {
            if let Some(ids) = self.parked_by_key.get_mut(key)
                && ids.remove(&id)
                && ids.is_empty()
            {
                self.parked_by_key.remove(key);
            }
        }
        Some(tx)
    }
}

/// One waiting request.
pub struct Watcher<'a> {
    live: &'a Live,
    id: u64,
}

impl<'a> Watcher<'a> {
    /// Starts watching. Take the first snapshot afterwards.
    pub fn new(live: &'a Live) -> Watcher<'a> {
        let waits = &mut live.state.lock().waits;
        waits.watchers += 1;
        waits.last_id += 1;
        Watcher { live, id: waits.last_id }
    }

    /// Returns the first snapshot after `position` that concerns `reads`. If `alarm` ends before there is one, returns
    /// the latest snapshot.
    pub async fn next(&self, position: u64, reads: Reads, alarm: impl Future<Output = ()>) -> Snapshot {
        let (tx, mut rx) = oneshot::channel();
        {
            let mut state = self.live.state.lock();
            if let Some(missed) = state.waits.missed(position, &reads, &state.latest) {
                return missed;
            }
            state.waits.park(self.id, reads, tx);
        }
        tokio::select! {
            biased;
            Ok(snapshot) = &mut rx => return snapshot,
            () = alarm => {}
        }
        let mut state = self.live.state.lock();
        state.waits.unpark(self.id);
        rx.try_recv().unwrap_or_else(|_| state.latest.clone())
    }
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        let waits = &mut self.live.state.lock().waits;
        waits.unpark(self.id);
        waits.watchers -= 1;
        waits.trim();
    }
}
