//! Tells pools about the queues of one led shard: by one scan of the project's rooms, and then after each change.
//!
//! Changes are noted before the scan begins, so none is missed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use conclave_auth::AccessibleRooms;
use conclave_room::{Change, ChangeKind, Effect, QueueView, RoomRecord, Warm, read};
use conclave_types::{ProjectId, QueueName, RoomName, RoomUid};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::limits::keeper::Keepers;
use super::turns::group_of;
use super::{Led, Selection};
use crate::faults::Fault;
use crate::shard::broken;

/// Number of rooms that are read before changes and other tasks get a turn.
const SCAN_STEP: usize = 64;
/// Number of remembered rooms at which all are forgotten.
const MAX_KNOWN_ROOMS: usize = 1_024;

/// Follows the queues of a selection: a pool, or the permits of a limited one.
pub trait Follower: Send + Sync {
    fn selection(&self) -> &Selection;

    fn add_shard(&self, led: &Arc<Led>);

    fn mark_scanned(&self, led: &Arc<Led>);

    fn remove_shard(&self, led: &Arc<Led>);

    /// Takes a queue that has items.
    fn update(&self, room: &Arc<Room>, view: QueueView);

    fn remove(&self, led: &Led, room: RoomUid);
}

#[derive(Default)]
pub struct PoolFeed {
    pub keepers: Keepers,
    fed: Mutex<Fed>,
    wake: Notify,
}

#[derive(Default)]
struct Fed {
    pools: BTreeMap<QueueName, BTreeMap<ProjectId, PoolsByPrefix>>,
    /// No list is empty.
    unscanned: BTreeMap<ProjectId, VecDeque<Arc<dyn Follower>>>,
    /// The changed queues, each as apply last left it, or `None` if it must be read.
    changed: BTreeMap<(RoomUid, QueueName), Option<QueueView>>,
    /// True if a room may have got another project since the reader last looked.
    has_lost_room: bool,
}

/// Pools by their [`prefix`], so that a change costs nothing for the pools of other rooms.
#[derive(Default)]
struct PoolsByPrefix(BTreeMap<String, Vec<Arc<dyn Follower>>>);

/// A room of a led shard.
pub struct Room {
    pub led: Arc<Led>,
    pub uid: RoomUid,
    pub project: ProjectId,
    pub name: RoomName,
    /// The application's id, from which the libraries have derived the name.
    pub id: String,
    pub group: Option<Arc<str>>,
}

impl PoolFeed {
    /// Takes the effects of a batch of log entries, and the records that the batch has left.
    pub fn note(&self, effects: &[Effect], warm: &Warm) {
        let Fed { pools, changed, has_lost_room, .. } = &mut *self.fed.lock();
        *has_lost_room |= effects.iter().any(|effect| matches!(effect, Effect::RoomDeleted { .. }));
        if pools.is_empty() {
            return;
        }
        for effect in effects {
            match effect {
                Effect::QueueReady { room, queue }
                | Effect::QueueDeleted { room, queue }
                | Effect::Changed(Change { room, kind: ChangeKind::QueueChanged { queue, .. }, .. })
                    if pools.contains_key(queue) =>
                {
                    changed.insert((*room, queue.clone()), warm.queue(*room, queue));
                }
                Effect::RoomDeleted { room } => {
                    changed.extend(pools.keys().map(|queue| ((*room, queue.clone()), None)))
                }
                _ => {}
            }
        }
        if !changed.is_empty() {
            self.wake.notify_one();
        }
    }

    pub fn read_again(&self, room: RoomUid, queue: &QueueName) {
        self.fed.lock().changed.entry((room, queue.clone())).or_default();
        self.wake.notify_one();
    }
}

impl Fed {
    /// Takes the next pool to scan, from the project that follows `last`.
    fn next_unscanned(&mut self, last: Option<&ProjectId>) -> Option<Arc<dyn Follower>> {
        let later = self.unscanned.keys().find(|project| Some(*project) > last);
        let project = later.or(self.unscanned.keys().next())?.clone();
        let pool = self.unscanned.get_mut(&project)?.pop_front();
        self.unscanned.retain(|_, pools| !pools.is_empty());
        pool
    }
}

impl PoolsByPrefix {
    /// Returns the pools that may include the room.
    fn of(&self, room: &RoomName) -> Vec<Arc<dyn Follower>> {
        let name = room.as_str();
        (0..=name.len()).filter_map(|end| self.0.get(name.get(..end)?)).flatten().cloned().collect()
    }
}

/// Returns the start that the names of all these rooms share. It is empty for the rooms of a whole project.
pub fn prefix(rooms: &AccessibleRooms) -> &str {
    match rooms {
        AccessibleRooms::All | AccessibleRooms::System => "",
        AccessibleRooms::One(room) => room.as_str(),
        AccessibleRooms::Matching { prefix, .. } => prefix,
    }
}

pub fn connect(led: &Arc<Led>, pool: Arc<dyn Follower>) {
    pool.add_shard(led);
    let mut fed = led.leading.pools.fed.lock();
    let projects = fed.pools.entry(pool.selection().queue.clone()).or_default();
    let (project, prefix) = (&pool.selection().project, prefix(&pool.selection().rooms));
    projects.entry(project.clone()).or_default().0.entry(prefix.to_owned()).or_default().push(pool.clone());
    let unscanned = fed.unscanned.entry(project.clone()).or_default();
    // The workers of a whole project do not wait for the pools of its users.
    if prefix.is_empty() {
        unscanned.push_front(pool)
    } else {
        unscanned.push_back(pool)
    }
    led.leading.pools.wake.notify_one();
}

pub fn disconnect(led: &Arc<Led>, pool: &dyn Follower) {
    pool.remove_shard(led);
    let mut fed = led.leading.pools.fed.lock();
    fed.unscanned
        .entry(pool.selection().project.clone())
        .or_default()
        .retain(|other| !std::ptr::addr_eq(&**other, pool));
    fed.unscanned.retain(|_, pools| !pools.is_empty());
    let projects = fed.pools.entry(pool.selection().queue.clone()).or_default();
    let PoolsByPrefix(prefixes) = projects.entry(pool.selection().project.clone()).or_default();
    let prefix = prefix(&pool.selection().rooms);
    let siblings = prefixes.entry(prefix.to_owned()).or_default();
    siblings.retain(|other| !std::ptr::addr_eq(&**other, pool));
    if siblings.is_empty() {
        prefixes.remove(prefix);
    }
    if prefixes.is_empty() {
        projects.remove(&pool.selection().project);
    }
    if projects.is_empty() {
        fed.pools.remove(&pool.selection().queue);
    }
}

pub async fn run(led: &Arc<Led>) {
    let mut reader = Reader { led, known: BTreeMap::new() };
    loop {
        led.leading.pools.wake.notified().await;
        let next_unscanned = |last: Option<&ProjectId>| led.leading.pools.fed.lock().next_unscanned(last);
        let mut last = None;
        while let Some(pool) = next_unscanned(last.as_ref()) {
            last = Some(pool.selection().project.clone());
            match reader.scan(&*pool).await {
                Ok(()) => pool.mark_scanned(led),
                // The error is logged. Without this shard, the pool's backlog cannot be read.
                Err(_) => disconnect(led, &*pool),
            }
        }
        reader.pass_on_changes();
    }
}

struct Reader<'a> {
    led: &'a Arc<Led>,
    known: BTreeMap<RoomUid, Arc<Room>>,
}

impl Reader<'_> {
    async fn scan(&mut self, pool: &dyn Follower) -> Result<(), Fault> {
        let (shard, selection) = (&self.led.shard, pool.selection());
        let slots = match &selection.rooms {
            AccessibleRooms::One(room) => vec![conclave_placement::slot(&selection.project, room)],
            _ => shard.slots_of(&selection.project).await?,
        };
        let mut after = None;
        loop {
            let rooms =
                read::list_rooms(&shard.snapshot_tables(), shard.id(), &selection.project, &slots, after, SCAN_STEP);
            let rooms = rooms.map_err(broken)?;
            after = rooms.get(SCAN_STEP - 1).map(|last| (last.uid.slot, last.name.clone()));
            for record in rooms.into_iter().filter(|record| selection.rooms.include(record.name.as_str())) {
                if let Some(view) = read_queue_of_active_room(self.led, record.uid, &selection.queue) {
                    pool.update(&self.room(record), view);
                }
            }
            self.pass_on_changes();
            tokio::task::yield_now().await;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn pass_on_changes(&mut self) {
        let fed = &self.led.leading.pools.fed;
        let changed = std::mem::take(&mut fed.lock().changed);
        if std::mem::take(&mut fed.lock().has_lost_room) {
            self.known.clear();
        }
        for ((uid, queue), applied) in changed {
            let room = self.find(uid);
            let pools: Vec<_> = match (fed.lock().pools.get(&queue), &room) {
                (None, _) => continue,
                (Some(projects), Some(room)) => {
                    projects.get(&room.project).map(|pools| pools.of(&room.name)).unwrap_or_default()
                }
                (Some(projects), None) => {
                    projects.values().flat_map(|pools| pools.0.values().flatten()).cloned().collect()
                }
            };
            let view = || applied.or_else(|| read_queue(self.led, uid, &queue)).filter(has_items);
            let found = room.filter(|_| !pools.is_empty()).and_then(|room| Some((room, view()?)));
            for pool in pools {
                match &found {
                    Some((room, view)) if pool.selection().rooms.include(room.name.as_str()) => {
                        pool.update(room, view.clone())
                    }
                    _ => pool.remove(self.led, uid),
                }
            }
        }
    }

    /// Skips system rooms, whose names can change.
    fn find(&mut self, uid: RoomUid) -> Option<Arc<Room>> {
        if let Some(room) = self.known.get(&uid) {
            return Some(room.clone());
        }
        let room = self.room(self.led.shard.room(uid).ok()?.filter(|record| !record.name.is_system())?);
        if self.known.len() >= MAX_KNOWN_ROOMS {
            self.known.clear();
        }
        Some(self.known.entry(uid).or_insert(room).clone())
    }

    fn room(&self, RoomRecord { uid, project, name, mut annotations, .. }: RoomRecord) -> Arc<Room> {
        let (id, group) = (annotations.remove("id").unwrap_or_default(), group_of(&name).map(Into::into));
        Arc::new(Room { led: self.led.clone(), uid, project, name, id, group })
    }
}

/// Returns a queue that has items. An unreadable one is logged and skipped, so that it stops no other room.
pub fn read_queue(led: &Led, room: RoomUid, queue: &QueueName) -> Option<QueueView> {
    let view = read_queue_of_active_room(led, room, queue)?;
    read::revision(&led.shard.tables(), led.shard.id(), room).map_err(broken).ok()?.map(|_| view)
}

fn read_queue_of_active_room(led: &Led, room: RoomUid, queue: &QueueName) -> Option<QueueView> {
    read::queue(&led.shard.tables(), led.shard.id(), room, queue).map_err(broken).ok()?.filter(has_items)
}

fn has_items(view: &QueueView) -> bool {
    view.ready + view.leased + view.delayed + view.grouped > 0
}
