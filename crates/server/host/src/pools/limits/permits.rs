//! Counts the leases and permits of a limited pool in the shards that this host leads.
//!
//! It follows all rooms of the project, so the workers of all room patterns share the limits. A room asks for permits
//! only when a worker has space for its items, and a permit that no worker takes goes back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_auth::AccessibleRooms;
use conclave_proto::internal::v1::shard_permits::Kind;
use conclave_proto::internal::v1::{ExchangePermitsRequest, ExchangePermitsResponse, RoomPermits, ShardPermits};
use conclave_room::QueueView;
use conclave_types::{ProjectId, QueueName, RoomNumber, RoomUid, Slot};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::pools::feed::{self, Follower, Room};
use crate::pools::pool::Pool;
use crate::pools::{Led, Selection};

/// Time for which a worker's grant waits for the keeper's answer. A later answer leads to a new offer.
const ANSWER_TIME: Duration = Duration::from_millis(100);
/// Time for which a permit waits for a worker. Meanwhile it takes the place of a job.
const REST_TIME: Duration = Duration::from_millis(250);

pub struct Permits {
    pub selection: Selection,
    state: Mutex<State>,
    /// The pools of this queue name, whose rooms may wait for permits.
    pools: Mutex<Vec<Weak<Pool>>>,
    /// Number of the last report that the keeper has handled.
    handled: watch::Sender<u64>,
    pub(super) changed: Notify,
}

#[derive(Default)]
struct State {
    shards: BTreeMap<u32, Shard>,
    /// Reports of ended leaderships.
    endings: Vec<ShardPermits>,
    /// The rooms that have got permits, each with the time at which it gives back the rest.
    resting: VecDeque<(Instant, Arc<Room>)>,
    last_report: u64,
}

struct Shard {
    led: Arc<Led>,
    phase: Phase,
    rooms: BTreeMap<RoomUid, Counts>,
    unreported: BTreeSet<RoomUid>,
    /// Number of leases since the last report.
    started: u32,
}

/// A shard passes through these in order. A new stream begins at `Unconfirmed`.
#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Scanning,
    Unconfirmed,
    Confirming,
    Confirmed,
    /// The report with this number had the whole shard.
    Reported(u64),
}

struct Counts {
    room: Arc<Room>,
    leased: u32,
    /// Number of permits that wait for a worker, until `rest_ends`.
    spare: u32,
    rest_ends: Option<Instant>,
    /// Number of permits whose leases are proposed.
    taken: u32,
    /// Number of permits that were used or given back since the last report.
    ended: u32,
    wanted: u32,
    is_want_reported: bool,
}

/// The right to lease `count` items of a room. Drop it once the lease is applied, or cannot take effect any more.
pub struct Permit {
    permits: Arc<Permits>,
    room: Arc<Room>,
    pub count: u32,
    /// Set it to the number of leased items.
    pub started: u32,
}

impl Permits {
    pub fn new(project: ProjectId, queue: QueueName) -> Permits {
        Permits {
            selection: Selection { project, queue, rooms: AccessibleRooms::All },
            state: Mutex::default(),
            pools: Mutex::default(),
            handled: watch::Sender::new(0),
            changed: Notify::new(),
        }
    }

    pub fn set_pools(&self, pools: Vec<Weak<Pool>>) {
        *self.pools.lock() = pools;
    }

    /// Returns permits for at most `count` items. Otherwise the room waits for its turn, and its pools learn of that.
    pub async fn take(self: Arc<Self>, room: &Arc<Room>, count: u32) -> Option<Permit> {
        if let Some(report) = self.ask(room, count) {
            let _ = timeout(ANSWER_TIME, self.handled.subscribe().wait_for(|handled| *handled >= report)).await;
        }
        let count = {
            let mut state = self.state.lock();
            let counts = state.shard(&room.led)?.rooms.get_mut(&room.uid).filter(|counts| counts.spare > 0)?;
            let count = count.min(counts.spare);
            counts.spare -= count;
            counts.taken += count;
            count
        };
        Some(Permit { permits: self, room: room.clone(), count, started: 0 })
    }

    /// True if it is useless to ask for the room before [`Pool::admit`] names it.
    pub fn is_waiting(&self, room: &Room) -> bool {
        let is_waiting = |counts: &Counts| counts.wanted > 0 && counts.spare == 0;
        self.state.lock().shard(&room.led).is_none_or(|shard| shard.rooms.get(&room.uid).is_some_and(is_waiting))
    }

    /// Returns the number of the report that will have the request, if an answer can be expected.
    fn ask(&self, room: &Arc<Room>, count: u32) -> Option<u64> {
        let mut state = self.state.lock();
        let next_report = state.last_report + 1;
        let shard = state.shard(&room.led)?;
        let counts = shard.rooms.entry(room.uid).or_insert_with(|| Counts::new(room));
        if counts.spare > 0 || counts.wanted > 0 {
            return None;
        }
        (counts.wanted, counts.is_want_reported) = (count, false);
        shard.unreported.insert(room.uid);
        self.changed.notify_one();
        matches!(shard.phase, Phase::Reported(_)).then_some(next_report)
    }

    /// Reads the queue under the lock, so that an older count never replaces a newer one.
    fn recount(&self, shard: &mut Shard, room: &Arc<Room>) {
        let view = feed::read_queue(&room.led, room.uid, &self.selection.queue);
        let counts = shard.rooms.entry(room.uid).or_insert_with(|| Counts::new(room));
        counts.leased = view.map_or(0, |view| view.leased as u32);
        shard.note_change(room.uid);
        self.changed.notify_one();
    }
}

/// The methods of the link.
impl Permits {
    pub(super) fn take_unconfirmed(&self) -> Vec<Arc<Led>> {
        let mut unconfirmed = Vec::new();
        for shard in self.state.lock().shards.values_mut().filter(|shard| shard.phase == Phase::Unconfirmed) {
            shard.phase = Phase::Confirming;
            unconfirmed.push(shard.led.clone());
        }
        unconfirmed
    }

    pub(super) fn mark_confirmed(&self, led: &Arc<Led>) {
        self.state.lock().shard(led).into_iter().for_each(|shard| shard.phase = Phase::Confirmed);
    }

    pub(super) fn end_stream(&self) {
        let mut state = self.state.lock();
        state.endings.clear();
        for shard in state.shards.values_mut().filter(|shard| shard.phase != Phase::Scanning) {
            shard.phase = Phase::Unconfirmed;
        }
    }

    pub(super) fn has_news(&self) -> bool {
        let state = self.state.lock();
        !state.endings.is_empty() || state.shards.values().any(Shard::has_news)
    }

    pub(super) fn report(&self) -> ExchangePermitsRequest {
        let mut state = self.state.lock();
        state.last_report += 1;
        let (number, mut shards) = (state.last_report, std::mem::take(&mut state.endings));
        shards.extend(state.shards.values_mut().filter(|shard| shard.has_news()).map(|shard| shard.report(number)));
        ExchangePermitsRequest { number, shards, ..Default::default() }
    }

    pub(super) fn receive(&self, ExchangePermitsResponse { handled, grants }: ExchangePermitsResponse) {
        for grant in grants {
            let uid = RoomUid { slot: Slot(grant.slot as u16), number: RoomNumber(grant.room) };
            let room = {
                let State { shards, resting, .. } = &mut *self.state.lock();
                // The keeper forgets the grants that it has made before it learns of a new leadership.
                let is_valid = |shard: &&mut Shard| {
                    shard.led.leading.term.term == grant.term
                        && matches!(shard.phase, Phase::Reported(at) if at <= handled)
                };
                let shard = shards.get_mut(&grant.shard).filter(is_valid);
                let Some(counts) = shard.and_then(|shard| shard.rooms.get_mut(&uid)) else { continue };
                let rest_ends = Instant::now() + REST_TIME;
                (counts.wanted, counts.spare, counts.rest_ends) = (0, counts.spare + grant.count, Some(rest_ends));
                resting.push_back((rest_ends, counts.room.clone()));
                counts.room.clone()
            };
            let pools: Vec<_> = self.pools.lock().iter().filter_map(Weak::upgrade).collect();
            let pools = pools.iter().filter(|pool| pool.selection.rooms.include(room.name.as_str()));
            if pools.filter(|pool| pool.admit(room.uid)).count() == 0 {
                self.state.lock().give_back(&room, Instant::now() + REST_TIME);
            }
        }
        self.handled.send_replace(handled);
    }

    /// Returns the time at which to call again.
    pub(super) fn give_back_unused(&self) -> Option<Instant> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        while let Some((_, room)) = state.resting.pop_front_if(|(time, _)| *time <= now) {
            state.give_back(&room, now);
        }
        state.resting.front().map(|(time, _)| *time)
    }
}

impl Follower for Permits {
    fn selection(&self) -> &Selection {
        &self.selection
    }

    fn add_shard(&self, led: &Arc<Led>) {
        if !led.leading.ended.is_cancelled() {
            let (rooms, unreported) = Default::default();
            let shard = Shard { led: led.clone(), phase: Phase::Scanning, rooms, unreported, started: 0 };
            self.state.lock().shards.insert(led.shard.id().0.into(), shard);
        }
    }

    fn mark_scanned(&self, led: &Arc<Led>) {
        self.state.lock().shard(led).into_iter().for_each(|shard| shard.phase = Phase::Unconfirmed);
        self.changed.notify_one();
    }

    fn remove_shard(&self, led: &Arc<Led>) {
        let mut state = self.state.lock();
        let Some(phase) = state.shard(led).map(|shard| shard.phase) else { return };
        state.shards.remove(&led.shard.id().0.into());
        state.resting.retain(|(_, room)| !Arc::ptr_eq(&room.led, led));
        state.endings.extend(matches!(phase, Phase::Reported(_)).then(|| empty_report(led, Kind::Ended)));
        self.changed.notify_one();
    }

    fn update(&self, room: &Arc<Room>, view: QueueView) {
        let mut state = self.state.lock();
        let Some(shard) = state.shard(&room.led) else { return };
        if view.leased != shard.rooms.get(&room.uid).map_or(0, |counts| counts.leased.into()) {
            self.recount(shard, room);
        }
    }

    fn remove(&self, led: &Led, room: RoomUid) {
        let mut state = self.state.lock();
        let Some(shard) = state.shard(led) else { return };
        if let Some(room) = shard.rooms.get(&room).filter(|counts| counts.leased > 0).map(|counts| counts.room.clone())
        {
            self.recount(shard, &room);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.permits.state.lock();
        let Some(shard) = state.shard(&self.room.led) else { return };
        let Some(counts) = shard.rooms.get_mut(&self.room.uid) else { return };
        counts.taken -= self.count;
        counts.ended += self.count;
        shard.started = shard.started.saturating_add(self.started);
        self.permits.recount(shard, &self.room);
    }
}

impl State {
    fn shard(&mut self, led: &Led) -> Option<&mut Shard> {
        self.shards.get_mut(&led.shard.id().0.into()).filter(|shard| std::ptr::eq(&*shard.led, led))
    }

    /// Gives back a room's spare permits if their rest ends by `time`.
    fn give_back(&mut self, room: &Room, time: Instant) {
        let Some(shard) = self.shard(&room.led) else { return };
        let is_due = |counts: &&mut Counts| counts.spare > 0 && counts.rest_ends <= Some(time);
        let Some(counts) = shard.rooms.get_mut(&room.uid).filter(is_due) else { return };
        counts.ended += std::mem::take(&mut counts.spare);
        shard.note_change(room.uid);
    }
}

impl Shard {
    /// An ended leadership has none, because its last leases may still be committed by the next leader.
    fn has_news(&self) -> bool {
        let has_news = match self.phase {
            Phase::Confirmed => true,
            Phase::Reported(_) => !self.unreported.is_empty(),
            Phase::Scanning | Phase::Unconfirmed | Phase::Confirming => false,
        };
        has_news && !self.led.leading.ended.is_cancelled()
    }

    fn note_change(&mut self, room: RoomUid) {
        // The next report has the whole shard, so idle rooms need not pile up while there is no keeper.
        if !matches!(self.phase, Phase::Reported(_)) && self.rooms.get(&room).is_some_and(Counts::is_idle) {
            self.rooms.remove(&room);
            self.unreported.remove(&room);
        } else {
            self.unreported.insert(room);
        }
    }

    fn report(&mut self, number: u64) -> ShardPermits {
        let (mut kind, mut uids) = (Kind::Changes, std::mem::take(&mut self.unreported));
        if self.phase == Phase::Confirmed {
            (self.phase, kind, uids) = (Phase::Reported(number), Kind::Whole, self.rooms.keys().copied().collect());
        }
        let mut rooms = Vec::new();
        for uid in uids {
            let Some(counts) = self.rooms.get_mut(&uid) else { continue };
            rooms.push(counts.report(kind));
            if counts.is_idle() {
                self.rooms.remove(&uid);
            }
        }
        ShardPermits { rooms, started: std::mem::take(&mut self.started), ..empty_report(&self.led, kind) }
    }
}

impl Counts {
    fn new(room: &Arc<Room>) -> Counts {
        let room = room.clone();
        Counts { room, leased: 0, spare: 0, rest_ends: None, taken: 0, ended: 0, wanted: 0, is_want_reported: false }
    }

    fn is_idle(&self) -> bool {
        [self.leased, self.spare, self.taken, self.wanted] == [0; 4]
    }

    fn report(&mut self, kind: Kind) -> RoomPermits {
        let Room { uid, name, group, .. } = &*self.room;
        let was_want_reported = std::mem::replace(&mut self.is_want_reported, true);
        let ended = std::mem::take(&mut self.ended);
        let (ended, kept, wanted) = match kind {
            Kind::Whole => (0, self.spare + self.taken, self.wanted),
            _ => (ended, 0, if was_want_reported { 0 } else { self.wanted }),
        };
        let group = group.as_deref().unwrap_or(name.as_str()).to_owned();
        RoomPermits { slot: uid.slot.0.into(), room: uid.number.0, group, leased: self.leased, ended, kept, wanted }
    }
}

fn empty_report(led: &Led, kind: Kind) -> ShardPermits {
    ShardPermits {
        shard: led.shard.id().0.into(),
        term: led.leading.term.term,
        kind: kind.into(),
        ..Default::default()
    }
}
