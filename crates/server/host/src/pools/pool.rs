//! The rooms of one pool that have items, and the order in which they take turns.
//!
//! All of it is a hint. Only the state machine decides what a worker gets.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use conclave_proto::internal::v1::SurveyPoolResponse;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{GetPoolResponse, PoolBacklog};
use conclave_room::{QueueState, QueueView, read};
use conclave_types::RoomUid;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::feed::{Follower, Room};
use super::limits::permits::Permits;
use super::seat::SeatState;
use super::settings::Settings;
use super::turns::Turns;
use super::{Led, Selection};
use crate::faults::Fault;
use crate::shard::broken;

pub struct Pool {
    pub selection: Selection,
    pub(super) state: Mutex<PoolState>,
    scanned: Notify,
}

#[derive(Default)]
pub(super) struct PoolState {
    /// Each with whether its scan is complete.
    pub shards: Vec<(Arc<Led>, bool)>,
    pub members: BTreeMap<RoomUid, Member>,
    /// Has every room with something to lease, and may have others. Each entry has the number of its member, so that
    /// a room that has left and come back does not get two turns.
    pub turns: Turns<(RoomUid, u64)>,
    /// The rooms whose permits have come. They have had their turn at the keeper, so they go first.
    pub admitted: VecDeque<RoomUid>,
    pub settings: Settings,
    /// Set if the pool has limits.
    pub permits: Option<Arc<Permits>>,
    pub seats: BTreeMap<u64, SeatState>,
    /// Numbers members, their versions, and seats.
    pub counter: u64,
}

pub(super) struct Member {
    pub room: Arc<Room>,
    pub number: u64,
    pub view: QueueView,
    /// Changes with the view.
    pub version: u64,
    /// Number of items that could be leased, including the reserved ones.
    pub available: u64,
    /// Number of items in leases that are proposed.
    pub reserved: u64,
    pub has_turn: bool,
    pub awaits_permit: bool,
}

impl Member {
    pub fn unreserved(&self) -> u64 {
        if self.awaits_permit { 0 } else { self.available.saturating_sub(self.reserved) }
    }

    /// Gives the room a turn if it has something to lease, and none yet.
    pub fn enter(&mut self, turns: &mut Turns<(RoomUid, u64)>) {
        if self.unreserved() > 0 && !std::mem::replace(&mut self.has_turn, true) {
            turns.push(self.room.group.as_ref(), (self.room.uid, self.number));
        }
    }
}

impl Pool {
    pub fn new(selection: Selection) -> Pool {
        Pool { selection, state: Mutex::default(), scanned: Notify::new() }
    }

    pub fn has_workers(&self) -> bool {
        !self.state.lock().seats.is_empty()
    }

    pub fn settings(&self) -> Settings {
        self.state.lock().settings
    }

    pub fn configure(&self, settings: Settings, permits: Option<Arc<Permits>>) {
        let mut state = self.state.lock();
        (state.settings, state.permits) = (settings, permits);
        if state.permits.is_none() {
            for room in Vec::from_iter(state.members.keys().copied()) {
                state.end_wait(room);
            }
        }
    }

    /// Tells the workers that a room has permits. Returns false if none of them can use any.
    pub fn admit(&self, room: RoomUid) -> bool {
        let mut state = self.state.lock();
        let is_usable = !state.seats.is_empty() && state.members.get(&room).is_some_and(|member| member.available > 0);
        if state.end_wait(room) && is_usable {
            state.admitted.push_back(room);
        }
        is_usable
    }

    pub async fn wait_for_scans(&self) {
        loop {
            let scanned = self.scanned.notified();
            if self.state.lock().shards.iter().all(|(_, is_scanned)| *is_scanned) {
                return;
            }
            scanned.await;
        }
    }

    /// The cost grows with the number of rooms that have items.
    pub async fn survey(&self) -> Result<SurveyPoolResponse, Fault> {
        let (shards, members): (_, Vec<_>) = {
            let state = self.state.lock();
            if !state.shards.iter().all(|(_, is_scanned)| *is_scanned) {
                return Err(Fault::no_leader());
            }
            let shards = state.shards.iter().map(|(led, _)| u32::from(led.shard.id().0)).collect();
            (shards, state.members.values().map(|member| (member.room.clone(), member.view.clone())).collect())
        };
        let mut sum = GetPoolResponse::default();
        for (room, view) in members {
            sum.include(GetPoolResponse::of_room(backlog(&room, &view)?));
            tokio::task::coop::consume_budget().await;
        }
        Ok(SurveyPoolResponse { shards, pool: Some(sum) })
    }
}

impl PoolState {
    /// Returns true if the room has waited for a permit.
    fn end_wait(&mut self, room: RoomUid) -> bool {
        let Some(member) = self.members.get_mut(&room).filter(|member| member.awaits_permit) else { return false };
        member.awaits_permit = false;
        member.enter(&mut self.turns);
        self.seats.values_mut().for_each(|seat| seat.note_change(member, false));
        true
    }
}

impl Follower for Pool {
    fn selection(&self) -> &Selection {
        &self.selection
    }

    fn add_shard(&self, led: &Arc<Led>) {
        self.state.lock().shards.push((led.clone(), false));
    }

    fn mark_scanned(&self, led: &Arc<Led>) {
        for (other, is_scanned) in &mut self.state.lock().shards {
            *is_scanned |= Arc::ptr_eq(other, led);
        }
        self.scanned.notify_waiters();
    }

    fn remove_shard(&self, led: &Arc<Led>) {
        let PoolState { shards, members, seats, .. } = &mut *self.state.lock();
        shards.retain(|(other, _)| !Arc::ptr_eq(other, led));
        members.retain(|_, member| !Arc::ptr_eq(&member.room.led, led));
        for seat in seats.values_mut() {
            seat.held.retain(|room, _| members.contains_key(room));
            seat.wake.notify_one();
        }
        self.scanned.notify_waiters();
    }

    fn update(&self, room: &Arc<Room>, view: QueueView) {
        let PoolState { members, turns, seats, counter, .. } = &mut *self.state.lock();
        if room.led.leading.ended.is_cancelled() {
            return;
        }
        *counter += 1;
        let known = members.remove(&room.uid).filter(|member| Arc::ptr_eq(&member.room.led, &room.led));
        let has_unknown_leases = known.is_none() && view.leased > 0;
        let space = u64::from(view.settings.max_in_flight).saturating_sub(view.leased);
        let available = if view.can_deliver() { space.min(view.ready + view.suspects) } else { 0 };
        let mut member = match known {
            Some(known) if known.view == view => Member { available, ..known },
            Some(known) => Member { available, view, version: *counter, ..known },
            None => Member {
                room: room.clone(),
                number: *counter,
                view,
                version: *counter,
                available,
                reserved: 0,
                has_turn: false,
                awaits_permit: false,
            },
        };
        member.enter(turns);
        seats.values_mut().for_each(|seat| seat.note_change(&member, has_unknown_leases));
        members.insert(room.uid, member);
    }

    fn remove(&self, led: &Led, room: RoomUid) {
        let PoolState { members, turns, seats, .. } = &mut *self.state.lock();
        if led.leading.ended.is_cancelled() || members.remove(&room).is_none() {
            return;
        }
        for seat in seats.values_mut() {
            if seat.held.remove(&room).is_some() {
                seat.wake.notify_one();
            }
        }
        // Without a worker, nobody else would take the void turns out.
        if turns.len() > 2 * members.len() {
            turns.retain(|(room, number)| members.get(room).is_some_and(|member| member.number == *number));
        }
    }
}

fn backlog(room: &Room, view: &QueueView) -> Result<PoolBacklog, Fault> {
    let (shard, now) = (&room.led.shard, room.led.leading.time.stamp());
    let ready_count = if view.settings.state == QueueState::Active { view.ready + view.suspects } else { 0 };
    let read = || read::queue_stats(&shard.snapshot_tables(), shard.id(), room.uid, &view.name, now);
    let oldest = (ready_count > 0).then(read).transpose().map_err(broken)?.and_then(|stats| stats?.oldest);
    Ok(PoolBacklog {
        room: room.name.to_string(),
        ready_count,
        leased_count: view.leased,
        blocked_count: view.ready + view.delayed + view.grouped - ready_count,
        oldest_age: oldest.map(|sent| duration_of_ms(now.since_ms(sent))),
    })
}
