//! One worker's place in a pool: what it holds, when it is offered work, and which rooms it gets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_room::Retries;
use conclave_types::RoomUid;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::feed::Room;
use super::limits::permits::Permits;
use super::pace::Pace;
use super::pool::{Member, Pool, PoolState};

/// Time for which an offer keeps an item from being offered to further workers. A full worker leaves it unanswered.
pub const OFFER_TIME: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(super) struct SeatState {
    pub wake: Arc<Notify>,
    pub held: BTreeMap<RoomUid, Held>,
    /// The rooms of `held` that have changed.
    uncounted: BTreeSet<RoomUid>,
    offered: Option<Instant>,
    consumer: String,
    /// Number of this seat's reservations.
    reservations: usize,
    /// Number of reservations that the consumer's earlier seats had when this one was taken, and still have.
    awaited: usize,
    pace: Pace,
}

#[derive(Default)]
pub(super) struct Held {
    count: u64,
    /// True if the leases may be from an earlier stream or leader.
    must_resend: bool,
    /// The version at which the room gave this worker nothing, because of the leases that it holds.
    refused_at: Option<u64>,
    /// Shortly before the first lease can end that the worker has got since it last settled one, and the latest.
    deadlines: Option<(Instant, Instant)>,
    /// The queue's number of failed deliveries at the last count.
    failed: u64,
    /// The first delivery since the worker last held nothing in this room.
    delivered: Option<Instant>,
}

pub struct Seat {
    pool: Arc<Pool>,
    number: u64,
    pub wake: Arc<Notify>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Offer {
    Made,
    /// Other workers have been offered all that there is.
    Deferred,
    Nothing,
}

/// Items of one room that no other worker tries to lease meanwhile.
pub struct Reservation<'a> {
    seat: &'a Seat,
    pub room: Arc<Room>,
    pub count: u64,
    /// The pool's retry settings, if the queue does not have them yet.
    pub retries: Option<Retries>,
    /// Set if the lease needs a permit.
    pub permits: Option<Arc<Permits>>,
    version: u64,
    pub ending: Ending,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Ending {
    /// The lease has brought items, or has failed.
    Proposed,
    /// The lease has brought nothing.
    InVain,
    NoPermit,
}

impl SeatState {
    pub fn note_change(&mut self, member: &Member, has_unknown_leases: bool) {
        if has_unknown_leases {
            self.held.entry(member.room.uid).or_default().must_resend = true;
        }
        let must_count = self.held.contains_key(&member.room.uid) && self.uncounted.insert(member.room.uid);
        if must_count || (member.unreserved() > 0 && self.offered.is_none()) {
            self.wake.notify_one();
        }
    }

    fn may_take(&self, member: &Member) -> u64 {
        let is_refused = self.held.get(&member.room.uid).is_some_and(|held| held.refused_at == Some(member.version));
        if is_refused { 0 } else { member.unreserved() }
    }
}

impl Seat {
    pub fn take(pool: Arc<Pool>, consumer: String) -> Seat {
        let mut state = pool.state.lock();
        let earlier = state.seats.values().filter(|seat| seat.consumer == consumer);
        let mut seat =
            SeatState { awaited: earlier.map(|seat| seat.reservations).sum(), consumer, ..SeatState::default() };
        state.members.values().for_each(|member| seat.note_change(member, member.view.leased > 0));
        state.counter += 1;
        let (number, wake) = (state.counter, seat.wake.clone());
        state.seats.insert(number, seat);
        drop(state);
        Seat { pool, number, wake }
    }

    /// Waits for the leases that are being written for the consumer's earlier streams, so that it gets them too.
    pub async fn wait_for_earlier_leases(&self) {
        while self.pool.state.lock().seats.get(&self.number).is_some_and(|seat| seat.awaited > 0) {
            self.wake.notified().await;
        }
    }

    /// Returns the rooms in which to count the worker's leases, each with whether to send them again.
    pub fn take_uncounted(&self) -> Vec<(Arc<Room>, bool)> {
        let PoolState { members, seats, .. } = &mut *self.pool.state.lock();
        let SeatState { held, uncounted, .. } = seats.entry(self.number).or_default();
        let check = |uid| Some((members.get(&uid)?.room.clone(), std::mem::take(&mut held.get_mut(&uid)?.must_resend)));
        std::mem::take(uncounted).into_iter().filter_map(check).collect()
    }

    pub fn note_lease(&self, room: RoomUid, remaining: Duration) {
        let mut state = self.pool.state.lock();
        if let Some(held) = state.seats.entry(self.number).or_default().held.get_mut(&room) {
            held.delivered.get_or_insert_with(Instant::now);
            let deadline = Instant::now() + remaining * 3 / 4;
            held.deadlines = Some((held.deadlines.map_or(deadline, |(first, _)| first), deadline));
        }
    }

    /// Returns true if the worker may have let a lease expire. A nack of a long job looks the same.
    #[must_use]
    pub fn set_count(&self, room: RoomUid, count: u64) -> bool {
        let PoolState { members, seats, .. } = &mut *self.pool.state.lock();
        let SeatState { held: rooms, pace, .. } = seats.entry(self.number).or_default();
        let Some(held) = rooms.get_mut(&room) else { return false };
        let failed = members.get(&room).map_or(0, |member| member.view.totals.failed);
        let has_failure = std::mem::replace(&mut held.failed, failed) < failed;
        let has_fewer = count < std::mem::replace(&mut held.count, count);
        let is_overdue = held.deadlines.is_some_and(|(first, _)| first <= Instant::now());
        if has_fewer {
            held.deadlines = held.deadlines.map(|(_, latest)| (latest, latest));
        }
        if count == 0 && !held.must_resend {
            held.delivered.into_iter().for_each(|delivered| pace.note_settled(delivered));
            rooms.remove(&room);
        }
        has_fewer && has_failure && is_overdue
    }

    /// Returns `None` if this host leads no shard.
    pub fn count_held(&self) -> Option<u64> {
        let state = self.pool.state.lock();
        let seat = state.seats.get(&self.number).filter(|_| !state.shards.is_empty())?;
        Some(seat.held.values().map(|held| held.count).sum())
    }

    /// An offer stands until [`Self::reserve`]. One new item thus costs one offer, however many workers are idle.
    pub fn offer(&self) -> Offer {
        let PoolState { members, turns, seats, .. } = &mut *self.pool.state.lock();
        let now = Instant::now();
        let recent = seats.values().filter(|seat| seat.offered.is_some_and(|time| now < time + OFFER_TIME)).count();
        let seat = seats.entry(self.number).or_default();
        let counts = turns.iter().filter_map(|(room, _)| members.get(room)).map(|member| seat.may_take(member));
        match counts.filter(|count| *count > 0).take(recent + 1).sum::<u64>() {
            _ if seat.offered.is_some() => Offer::Made,
            0 => Offer::Nothing,
            items if items <= recent as u64 => Offer::Deferred,
            _ => {
                seat.offered = Some(now);
                Offer::Made
            }
        }
    }

    /// Divides a grant among the rooms whose turn it is. A room with more items goes to the end.
    pub fn reserve(&self, mut grant: u64) -> Vec<Reservation<'_>> {
        let PoolState { members, turns, admitted, seats, settings, permits, .. } = &mut *self.pool.state.lock();
        let (seat, mut reservations) = (seats.entry(self.number).or_default(), Vec::<Reservation<'_>>::new());
        seat.offered = None;
        let turn = seat.pace.items_per_turn(seat.held.values().filter_map(|held| held.delivered));
        for rooms_left in (1..=(admitted.len() + turns.len()) as u64).rev() {
            if grant == 0 {
                break;
            }
            let member = match admitted.pop_front() {
                Some(uid) => members.get_mut(&uid),
                None => turns.pop().and_then(|(uid, number)| {
                    let member = members.get_mut(&uid).filter(|member| member.number == number)?;
                    member.has_turn = false;
                    Some(member)
                }),
            };
            let Some(member) = member else { continue };
            let count = seat.may_take(member).min(grant.div_ceil(rooms_left).max(turn)).min(grant);
            grant -= count;
            member.reserved += count;
            member.enter(turns);
            // A room in a small group has several turns while a large group goes through its rooms.
            match reservations.iter_mut().find(|earlier| earlier.room.uid == member.room.uid) {
                Some(earlier) => earlier.count += count,
                None if count == 0 => {}
                None => reservations.push(Reservation {
                    seat: self,
                    room: member.room.clone(),
                    count,
                    retries: Some(settings.retries).filter(|retries| !member.view.settings.has_inherited(*retries)),
                    permits: permits.clone(),
                    version: member.version,
                    ending: Ending::Proposed,
                }),
            }
        }
        seat.reservations += reservations.len();
        reservations
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.pool.state.lock().seats.remove(&self.number);
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let (pool, uid) = (&self.seat.pool, self.room.uid);
        let PoolState { members, turns, admitted, seats, permits, .. } = &mut *pool.state.lock();
        let (member, mut own_and_later) = (members.get_mut(&uid), seats.range_mut(self.seat.number..));
        let Some((_, seat)) = own_and_later.next() else { return };
        seat.reservations -= 1;
        for (_, later) in own_and_later.filter(|(_, later)| later.consumer == seat.consumer) {
            later.awaited = later.awaited.saturating_sub(1);
            member.iter().for_each(|member| later.note_change(member, true));
            later.wake.notify_one();
        }
        let Some(member) = member else { return };
        member.reserved = member.reserved.saturating_sub(self.count);
        if self.ending == Ending::NoPermit {
            member.awaits_permit = permits.as_ref().is_some_and(|permits| permits.is_waiting(&self.room));
            if !member.awaits_permit {
                admitted.push_back(uid);
                member.enter(turns);
                seats.values_mut().for_each(|seat| seat.note_change(member, false));
            }
            return;
        }
        // Until the feed has read the queue again, the items count as gone.
        member.available = member.available.saturating_sub(self.count);
        member.room.led.leading.pools.read_again(uid, &pool.selection.queue);
        seat.held.entry(uid).or_default().refused_at = (self.ending == Ending::InVain).then_some(self.version);
        seat.uncounted.insert(uid);
    }
}
