//! Adds up the leases and permits of a pool's shards, and decides which rooms get further permits.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::internal::v1::shard_permits::Kind;
use conclave_proto::internal::v1::{PermitGrant, RoomPermits, ShardPermits};
use tokio::time::Instant;

use super::Limits;

const SECOND: Duration = Duration::from_secs(1);

/// Number of a host's stream. A host's later stream has a higher one.
pub type LinkNumber = u64;

pub struct Ledger {
    /// Without limits, nothing is granted: a host has seen a newer cluster table, or will soon see this one.
    limits: Option<Limits>,
    shard_count: usize,
    leaders: BTreeMap<u32, Leader>,
    /// The time at which the last shard reported for the first time.
    complete_since: Option<Instant>,
    rooms: BTreeMap<RoomKey, Room>,
    groups: BTreeMap<Arc<str>, Group>,
    /// Has every group that waits and is below its limit, and may have others.
    turns: VecDeque<Arc<str>>,
    /// Number of leases and permits in all rooms.
    held: u64,
    /// Number of permits in all rooms.
    permits: u64,
    starts: Starts,
}

/// A later leader, or a later stream of the same leader, compares as greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Leader {
    term: u64,
    link: LinkNumber,
}

/// The shard, the slot and the number of a room.
type RoomKey = (u32, u32, u64);

struct Room {
    group: Arc<str>,
    leased: u64,
    permits: u64,
    /// If not 0, the room is in its group's `waiting`.
    wanted: u32,
}

#[derive(Default)]
struct Group {
    held: u64,
    waiting: VecDeque<RoomKey>,
    has_turn: bool,
}

/// The leases of the last second, by the times of their reports.
#[derive(Default)]
struct Starts {
    reports: VecDeque<(Instant, u64)>,
    sum: u64,
}

impl Ledger {
    pub fn new(shard_count: u16) -> Ledger {
        Ledger {
            limits: None,
            shard_count: shard_count.into(),
            leaders: BTreeMap::new(),
            complete_since: None,
            rooms: BTreeMap::new(),
            groups: BTreeMap::new(),
            turns: VecDeque::new(),
            held: 0,
            permits: 0,
            starts: Starts::default(),
        }
    }

    pub fn set_limits(&mut self, limits: Option<Limits>) {
        if std::mem::replace(&mut self.limits, limits) != limits {
            for group in Vec::from_iter(self.groups.keys().cloned()) {
                self.review(&group);
            }
        }
    }

    /// Ignores the report of a leader that has been replaced.
    pub fn report(&mut self, link: LinkNumber, report: ShardPermits, now: Instant) {
        let (shard, leader) = (report.shard, Leader { term: report.term, link });
        let known = self.leaders.get(&shard).copied();
        match report.kind() {
            Kind::Whole if known <= Some(leader) => self.replace_leader(shard, leader, now),
            Kind::Changes if known == Some(leader) => {}
            Kind::Ended if known == Some(leader) => return self.forget_wants(shard),
            _ => return,
        }
        self.starts.add(now, report.started.into());
        for room in report.rooms {
            self.update((shard, room.slot, room.room), &room);
        }
    }

    /// The leases and permits of the link's shards go on counting.
    pub fn close(&mut self, link: LinkNumber) {
        let shards = self.leaders.iter().filter(|(_, leader)| leader.link == link).map(|(shard, _)| *shard);
        for shard in Vec::from_iter(shards) {
            self.forget_wants(shard);
        }
    }

    /// Grants one permit in each turn. A room that gets any has its answer, and asks again if it needs more.
    pub fn grant(&mut self, now: Instant) -> Vec<(LinkNumber, PermitGrant)> {
        let Some(limits) = self.limits else { return Vec::new() };
        let mut granted = BTreeMap::new();
        for _ in 0..self.free(limits, now) {
            let Some(key) = self.serve_next(limits.per_group) else { break };
            *granted.entry(key).or_default() += 1;
        }
        let mut grants = Vec::new();
        for (&(shard, slot, number), &count) in &granted {
            let Some(room) = self.rooms.get_mut(&(shard, slot, number)) else { continue };
            room.wanted = 0;
            if let Some(group) = self.groups.get_mut(&room.group) {
                while group.waiting.pop_back_if(|key| granted.contains_key(key)).is_some() {}
            }
            let Leader { term, link } = self.leaders[&shard];
            grants.push((link, PermitGrant { shard, term, slot, room: number, count }));
        }
        grants
    }

    /// Returns the time at which [`Self::grant`] may give more without a further report.
    pub fn next_grant(&self, now: Instant) -> Option<Instant> {
        self.limits.filter(|limits| limits.per_second != Limits::NONE && !self.turns.is_empty())?;
        let first = self.complete_since? + SECOND;
        if now < first { Some(first) } else { self.starts.reports.front().map(|(time, _)| *time + SECOND) }
    }

    /// A permit counts against the rate until a second after its use, so no second has more leases, whenever it begins.
    fn free(&mut self, limits: Limits, now: Instant) -> u64 {
        self.starts.expire(now);
        match self.complete_since {
            None => 0,
            // The leases under an earlier keeper are unknown.
            Some(since) if limits.per_second != Limits::NONE && now < since + SECOND => 0,
            Some(_) => {
                let by_rate = limits.per_second.saturating_sub(self.permits + self.starts.sum);
                limits.concurrency.saturating_sub(self.held).min(by_rate)
            }
        }
    }

    /// Gives a permit to the room whose turn it is.
    fn serve_next(&mut self, per_group: u64) -> Option<RoomKey> {
        loop {
            let name = self.turns.pop_front()?;
            let group = self.groups.get_mut(&name)?;
            let Some(key) = group.waiting.pop_front_if(|_| group.held < per_group) else {
                group.has_turn = false;
                if group.held == 0 {
                    self.groups.remove(&name);
                }
                continue;
            };
            let room = self.rooms.get_mut(&key)?;
            room.wanted -= 1;
            group.waiting.extend((room.wanted > 0).then_some(key));
            for count in [&mut room.permits, &mut group.held, &mut self.permits, &mut self.held] {
                *count += 1;
            }
            self.turns.push_back(name);
            return Some(key);
        }
    }

    fn replace_leader(&mut self, shard: u32, leader: Leader, now: Instant) {
        self.forget_wants(shard);
        for key in self.rooms_of(shard) {
            // The earlier leader may have used its permits.
            self.starts.add(now, self.rooms[&key].permits);
            self.update(key, &RoomPermits { ended: u32::MAX, ..Default::default() });
        }
        self.leaders.insert(shard, leader);
        if self.leaders.len() == self.shard_count {
            self.complete_since.get_or_insert(now);
        }
    }

    fn forget_wants(&mut self, shard: u32) {
        let mut groups = BTreeSet::new();
        for key in self.rooms_of(shard) {
            let Some(room) = self.rooms.get_mut(&key).filter(|room| room.wanted > 0) else { continue };
            room.wanted = 0;
            groups.insert(room.group.clone());
            if room.leased + room.permits == 0 {
                self.rooms.remove(&key);
            }
        }
        for name in groups {
            self.groups.entry(name.clone()).or_default().waiting.retain(|key| key.0 != shard);
            self.review(&name);
        }
    }

    fn rooms_of(&self, shard: u32) -> Vec<RoomKey> {
        self.rooms.range((shard, 0, 0)..=(shard, u32::MAX, u64::MAX)).map(|(key, _)| *key).collect()
    }

    fn update(&mut self, key: RoomKey, report: &RoomPermits) {
        let new = || Room { group: report.group.as_str().into(), leased: 0, permits: 0, wanted: 0 };
        let room = self.rooms.entry(key).or_insert_with(new);
        let name = room.group.clone();
        let group = self.groups.entry(name.clone()).or_default();
        let permits = room.permits.saturating_sub(report.ended.into()) + u64::from(report.kept);
        let (before, after) = (room.leased + room.permits, u64::from(report.leased) + permits);
        group.held = group.held + after - before;
        self.held = self.held + after - before;
        self.permits = self.permits + permits - room.permits;
        (room.leased, room.permits) = (report.leased.into(), permits);
        if room.wanted == 0 && report.wanted > 0 {
            room.wanted = report.wanted;
            group.waiting.push_back(key);
        }
        if after == 0 && room.wanted == 0 {
            self.rooms.remove(&key);
        }
        self.review(&name);
    }

    /// Gives a turn to a group that waits, and forgets one that has nothing.
    fn review(&mut self, name: &Arc<str>) {
        let Some(group) = self.groups.get_mut(name).filter(|group| !group.has_turn) else { return };
        if !group.waiting.is_empty() {
            group.has_turn = true;
            self.turns.push_back(name.clone());
        } else if group.held == 0 {
            self.groups.remove(name);
        }
    }
}

impl Starts {
    fn add(&mut self, now: Instant, count: u64) {
        if count > 0 {
            self.reports.push_back((now, count));
            self.sum += count;
        }
    }

    fn expire(&mut self, now: Instant) {
        while let Some((_, count)) = self.reports.pop_front_if(|(time, _)| *time + SECOND <= now) {
            self.sum -= count;
        }
    }
}
