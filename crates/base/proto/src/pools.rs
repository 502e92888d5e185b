//! Adds up the backlog of a pool: hosts do so for rooms, and gateways for hosts.

use std::cmp::Reverse;

use crate::time::ms_of_duration;
use crate::v1::{GetPoolResponse, PoolBacklog};

const LISTED_ROOMS: usize = 20;

impl GetPoolResponse {
    pub fn of_room(backlog: PoolBacklog) -> GetPoolResponse {
        GetPoolResponse { total: Some(backlog.clone()), room_count: 1, rooms: vec![backlog], unreachable: Vec::new() }
    }

    pub fn include(&mut self, part: GetPoolResponse) {
        let (total, added) = (self.total.get_or_insert_default(), part.total.unwrap_or_default());
        total.ready_count += added.ready_count;
        total.leased_count += added.leased_count;
        total.blocked_count += added.blocked_count;
        self.room_count += part.room_count;
        self.rooms.extend(part.rooms);
        self.rooms.sort_by_key(|room| Reverse(room.oldest_age.as_ref().and_then(ms_of_duration)));
        self.rooms.truncate(LISTED_ROOMS);
        total.oldest_age = self.rooms.first().and_then(|room| room.oldest_age);
    }
}
