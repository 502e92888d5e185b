//! Wakes the watchers of a listing when one of its rooms is created, changed or deleted on this host.
//!
//! A watcher learns only that something may have changed, and its gateway then lists again. The watcher registers
//! before that listing, so each change is either in the listing or wakes the watcher.
//! Without watchers a write costs nothing here; with them, one lookup in memory for each changed room of a batch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use conclave_auth::Claims;
use conclave_room::read::find_room;
use conclave_types::{ProjectId, RoomUid, ShardId};
use parking_lot::RwLock;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::index::NameChange;
use crate::faults::Fault;
use crate::serving::Serving;
use crate::shard::broken;

/// Maximum number of rooms for which one watcher registers. Beyond it, any change in a shard wakes the watcher.
const MAX_WATCHED_ROOMS: usize = 1_024;
/// Minimum time between two wake-ups of a watcher.
const PAUSE: Duration = Duration::from_millis(200);

/// The watchers of one host.
#[derive(Default)]
pub struct RoomWatchers {
    /// The number in the key is that of the registration.
    registered: RwLock<BTreeMap<(Subject, u64), Arc<Notify>>>,
    next_number: AtomicU64,
    registrations: AtomicUsize,
    /// Cancelled when the host stops serving.
    pub closing: CancellationToken,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Room(RoomUid),
    Shard(ShardId),
    /// Rooms that take or give up a name with this prefix.
    Names(ProjectId, Box<str>),
}

/// One stream's watch of the rooms with a prefix.
pub struct Watcher {
    serving: Arc<Serving>,
    claims: Arc<Claims>,
    /// `None` if the token covers no room with the requested prefix.
    prefix: Option<Box<str>>,
    wake: Arc<Notify>,
    leadership: watch::Receiver<()>,
    registration: Option<Registration>,
}

/// Removes its subjects when it is dropped.
struct Registration {
    watchers: Arc<RoomWatchers>,
    number: u64,
    wake: Arc<Notify>,
    subjects: Vec<Subject>,
}

impl RoomWatchers {
    pub fn new(closing: CancellationToken) -> Self {
        RoomWatchers { closing, ..Default::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.registrations.load(Ordering::SeqCst) == 0
    }

    /// Takes the written changes of a batch of log entries.
    pub fn wake(&self, shard: ShardId, rooms: &[RoomUid], names: &[NameChange]) {
        if (rooms.is_empty() && names.is_empty()) || self.is_empty() {
            return;
        }
        let prefixes = names.iter().flat_map(|NameChange { project, name, .. }| {
            (0..=name.as_str().len()).map(|end| Subject::Names(project.clone(), name.as_str()[..end].into()))
        });
        let registered = self.registered.read();
        for subject in rooms.iter().copied().map(Subject::Room).chain([Subject::Shard(shard)]).chain(prefixes) {
            registered.range((subject.clone(), 0)..=(subject, u64::MAX)).for_each(|(_, wake)| wake.notify_one());
        }
    }
}

impl Watcher {
    pub fn new(serving: Arc<Serving>, claims: Arc<Claims>, name_prefix: &str) -> Watcher {
        let prefix = super::ordered::covered_prefix(&claims.rooms, name_prefix).map(Into::into);
        let leadership = serving.leadership_changed.subscribe();
        Watcher { serving, claims, prefix, wake: Arc::default(), leadership, registration: None }
    }

    /// Returns at once the first time, and then after a change of a watched room or of the shards that the host leads.
    pub async fn changed(&mut self) -> Result<(), Fault> {
        if self.registration.is_some() {
            let change = async {
                tokio::time::sleep(PAUSE).await;
                tokio::select! {
                    biased;
                    () = self.wake.notified() => {}
                    // The host owns the sender, so the wait cannot fail.
                    _ = self.leadership.changed() => {}
                }
            };
            self.serving.room_watchers.closing.run_until_cancelled(change).await.ok_or_else(Fault::draining)?;
        }
        self.registration = Some(self.register().await?);
        Ok(())
    }

    async fn register(&self) -> Result<Registration, Fault> {
        let mut registration = Registration::new(self.serving.room_watchers.clone(), self.wake.clone());
        let (project, Some(prefix)) = (&self.claims.project, &self.prefix) else { return Ok(registration) };
        // This comes first, so that a room that the index does not have yet wakes the watcher.
        registration.add(Subject::Names(project.clone(), prefix.clone()));
        let shards: Vec<_> = self.serving.shards.read().values().cloned().collect();
        for shard in shards {
            let Ok(leading) = shard.leading() else { continue };
            let free = MAX_WATCHED_ROOMS.saturating_sub(registration.subjects.len());
            let names = leading.room_names.of(&shard, project).await?.first(prefix, "", free + 1);
            if names.len() > free {
                registration.add(Subject::Shard(shard.id()));
                continue;
            }
            for name in names {
                let slot = conclave_placement::slot(project, &name);
                if let Some(room) = find_room(&shard.tables(), shard.id(), slot, project, &name).map_err(broken)? {
                    registration.add(Subject::Room(room));
                }
            }
        }
        Ok(registration)
    }
}

impl Registration {
    fn new(watchers: Arc<RoomWatchers>, wake: Arc<Notify>) -> Self {
        watchers.registrations.fetch_add(1, Ordering::SeqCst);
        let number = watchers.next_number.fetch_add(1, Ordering::Relaxed);
        Registration { watchers, number, wake, subjects: Vec::new() }
    }

    fn add(&mut self, subject: Subject) {
        self.watchers.registered.write().insert((subject.clone(), self.number), self.wake.clone());
        self.subjects.push(subject);
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut registered = self.watchers.registered.write();
        for subject in self.subjects.drain(..) {
            registered.remove(&(subject, self.number));
        }
        self.watchers.registrations.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot};
    use futures::FutureExt;

    use super::*;

    #[test]
    fn only_a_registered_room_shard_or_prefix_wakes_a_watcher() {
        let room = |number| RoomUid { slot: Slot(1), number: RoomNumber(number) };
        let name = |project: &str, name: &str| {
            [NameChange { project: project.parse().unwrap(), name: name.parse().unwrap(), is_taken: true }]
        };
        let (watchers, wake) = (Arc::new(RoomWatchers::default()), Arc::new(Notify::new()));
        let mut registration = Registration::new(watchers.clone(), wake.clone());
        registration.add(Subject::Room(room(1)));
        registration.add(Subject::Shard(ShardId(9)));
        registration.add(Subject::Names("shop".parse().unwrap(), "ada".into()));
        let wakes = |shard, rooms: &[RoomUid], names: &[NameChange]| {
            watchers.wake(ShardId(shard), rooms, names);
            wake.notified().now_or_never().is_some()
        };
        assert!(wakes(0, &[room(1)], &[]) && wakes(9, &[room(2)], &[]));
        assert!(wakes(0, &[], &name("shop", "ada")) && wakes(0, &[], &name("shop", "ada-7")));
        assert!(!wakes(0, &[room(2)], &name("shop", "ad")) && !wakes(0, &[], &name("lab", "ada")));
        drop(registration);
        assert!(watchers.is_empty() && watchers.registered.read().is_empty());
    }
}
