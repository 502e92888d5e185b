//! Adds up the backlog of a pool, and merges its settings.

use std::cmp::Reverse;

use crate::time::ms_of_duration;
use crate::v1::{GetPoolResponse, PoolBacklog, PoolSettings};

const LISTED_ROOMS: usize = 20;

impl GetPoolResponse {
    pub fn of_room(backlog: PoolBacklog) -> GetPoolResponse {
        GetPoolResponse { total: Some(backlog.clone()), room_count: 1, rooms: vec![backlog], ..Default::default() }
    }

    /// Adds a part: hosts do so for rooms, and gateways for hosts.
    pub fn include(&mut self, part: GetPoolResponse) {
        let (total, added) = (self.total.get_or_insert_default(), part.total.unwrap_or_default());
        total.ready_count += added.ready_count;
        total.leased_count += added.leased_count;
        total.blocked_count += added.blocked_count;
        self.demand = total.ready_count + total.leased_count;
        self.room_count += part.room_count;
        self.rooms.extend(part.rooms);
        self.rooms.sort_by_key(|room| Reverse(room.oldest_age.as_ref().and_then(ms_of_duration)));
        self.rooms.truncate(LISTED_ROOMS);
        total.oldest_age = self.rooms.first().and_then(|room| room.oldest_age);
    }
}

impl PoolSettings {
    /// The names of the settings, as in an update mask.
    pub const FIELDS: [&str; 6] = ["max_attempts", "backoff", "max_backoff", "concurrency", "per_group", "per_second"];

    /// Returns the names of the settings that are set.
    pub fn set_fields(&self) -> Vec<String> {
        let PoolSettings { max_attempts, backoff, max_backoff, concurrency, per_group, per_second, .. } = self;
        let are_set = [
            max_attempts.is_some(),
            backoff.is_some(),
            max_backoff.is_some(),
            concurrency.is_some(),
            per_group.is_some(),
            per_second.is_some(),
        ];
        Self::FIELDS.into_iter().zip(are_set).filter(|(_, is_set)| *is_set).map(|(field, _)| field.into()).collect()
    }

    /// Takes these fields from `other`, whether they are set there or not.
    pub fn update(&mut self, other: &PoolSettings, fields: &[String]) {
        for field in fields {
            match field.as_str() {
                "max_attempts" => self.max_attempts = other.max_attempts,
                "backoff" => self.backoff = other.backoff,
                "max_backoff" => self.max_backoff = other.max_backoff,
                "concurrency" => self.concurrency = other.concurrency,
                "per_group" => self.per_group = other.per_group,
                "per_second" => self.per_second = other.per_second,
                _ => {}
            }
        }
    }
}
