//! The gateway's copy of a room: its latest snapshot, its unwritten marks and its waits.

#[cfg(test)]
mod tests;
mod upkeep;
mod waits;

use std::mem::take;
use std::sync::Arc;

use conclave_edge::{Change, Mirror, View};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::presence::Presence;
use crate::records::{PRESENCE, ROOM, ROOT, key};
use crate::snapshot::{RecordMap, Snapshot};
pub use waits::Watcher;
use waits::{Changes, Waits};

/// The mirror's view, which hands a snapshot to [`Live`] after each commit.
#[derive(Default)]
pub struct Records {
    records: RecordMap,
    is_partial: bool,
    changes: Changes,
}

impl View for Records {
    type Local = Live;

    const PREFIX: &'static str = ROOT;
    const MARKER: &'static str = ROOM;

    fn apply(&mut self, key: &str, change: Change<'_>) {
        self.changes.keys.push(key.into());
        self.changes.replaced_bytes += key.len() + self.records.get(key).map_or(0, |old| old.len());
        match change {
            Change::Written(entry) => self.records.insert_mut(key.into(), entry.value[..].into()),
            Change::Omitted(_) | Change::Removed => {
                self.records.remove_mut(key);
                self.is_partial |= matches!(change, Change::Omitted(_));
            }
        }
    }

    fn committed(&mut self, live: &Live, revision: u64) {
        let mut state = live.state.lock();
        state.latest.records = self.records.clone();
        state.latest.is_partial = self.is_partial;
        state.latest.revision = revision;
        state.publish(take(&mut self.changes));
    }

    fn loaded(&mut self, live: &Live, revision: u64) {
        self.changes = Changes { is_reload: true, ..Changes::default() };
        if revision == 0 {
            // A new room with the same name numbers its keys and messages from the start.
            live.state.lock().latest.marks = Default::default();
        }
        self.committed(live, revision);
    }

    async fn upkeep(mirror: &Arc<Mirror<Self>>) {
        tokio::join!(Box::pin(upkeep::write_marks(mirror)), Box::pin(upkeep::count_other_messages(mirror)));
    }
}

#[derive(Default)]
pub struct Live {
    state: Mutex<State>,
    has_marks: Notify,
    /// Held by the room's one long read, so that one room cannot occupy all threads for long jobs.
    pub long_read: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct State {
    latest: Snapshot,
    waits: Waits,
}

impl State {
    fn publish(&mut self, changes: Changes) {
        self.latest.position += 1;
        self.waits.publish(&self.latest, changes);
    }
}

impl Live {
    pub fn snapshot(&self) -> Snapshot {
        self.state.lock().latest.clone()
    }

    /// Changes the presence of the agent that joined with `agent_key`, and returns it. This gateway shows the change at
    /// once, and writes it soon.
    pub fn mark(&self, id: &str, agent_key: u64, change: impl FnOnce(&mut Presence)) -> Presence {
        let key = key(PRESENCE, id);
        let mut state = self.state.lock();
        let stored = state.latest.records.get(&key).and_then(|json| serde_json::from_slice(json).ok());
        let known = [stored, state.latest.marks.get(id).cloned()].into_iter().flatten();
        let before = known.fold(Presence { key: agent_key, ..Presence::default() }, Presence::merge);
        let mut after = before.clone();
        if before.key == agent_key {
            change(&mut after);
        }
        if after != before {
            state.latest.marks.insert_mut(id.into(), after.clone());
            state.publish(Changes { keys: vec![key], ..Changes::default() });
            self.has_marks.notify_one();
        }
        after
    }

    /// Drops a mark that was written, unless it has changed since.
    fn forget_mark(&self, id: &str, written: &Presence) {
        let marks = &mut self.state.lock().latest.marks;
        if marks.get(id) == Some(written) {
            marks.remove_mut(id);
        }
    }
}
