//! Reads the items that have a record of their own, in the order of their numbers. Every dead letter is such an item.

use std::ops::Range;

use conclave_types::{QueueName, RoomUid, ShardId};

use super::find;
use crate::codec::Record;
use crate::keys::{Keys, QueueNumber};
use crate::queue::Item;
use crate::read::ItemView;
use crate::read::items::view_in_current_state;
use crate::{Pairs, ReverseReads, TableError};

pub type ItemViews<'r> = Box<dyn Iterator<Item = Result<ItemView, TableError>> + 'r>;

#[derive(Clone, Copy)]
pub struct ItemsByNumber<'r> {
    reads: &'r dyn ReverseReads,
    keys: Keys,
    room: RoomUid,
    queue: QueueNumber,
    /// The highest item number that the queue has issued.
    pub last_item: u64,
}

impl<'r> ItemsByNumber<'r> {
    /// Returns `None` if the queue does not exist. `reads` must be a snapshot.
    pub fn open(
        reads: &'r dyn ReverseReads,
        shard: ShardId,
        room: RoomUid,
        name: &QueueName,
    ) -> Result<Option<Self>, TableError> {
        let keys = Keys::new(shard);
        let found = find(reads, &keys, room, name)?;
        Ok(found.map(|(queue, header)| ItemsByNumber { reads, keys, room, queue, last_item: header.last_item }))
    }

    pub fn oldest_first(self, numbers: Range<u64>) -> ItemViews<'r> {
        self.views(self.reads.scan(&self.key(numbers.start), &self.key(numbers.end)))
    }

    pub fn newest_first(self, numbers: Range<u64>) -> ItemViews<'r> {
        self.views(self.reads.scan_back(&self.key(numbers.start), &self.key(numbers.end)))
    }

    pub fn contains(self, number: u64) -> Result<bool, TableError> {
        Ok(self.reads.get(&self.key(number))?.is_some())
    }

    fn key(self, number: u64) -> Vec<u8> {
        self.keys.item(self.room, self.queue, number)
    }

    fn views(self, pairs: Pairs<'r>) -> ItemViews<'r> {
        let views = pairs.map(move |pair| {
            let (key, value) = pair?;
            let number = Keys::parse_trailing_number(&key)?;
            view_in_current_state(self.reads, &self.keys, (self.room, self.queue), number, Item::decode(value)?)
        });
        Box::new(views.map_while(Result::transpose))
    }
}
