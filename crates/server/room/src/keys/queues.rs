//! Keys of queues and their items.

use std::ops::Range;

use conclave_types::{QueueName, RoomUid, Timestamp};

use super::{Keys, Tag, escape, extensible, parse_trailing_name, take, unescape};
use crate::TableError;
use crate::codec::{Record, damaged};

/// Number of a queue within its room. Queues are numbered from 1 in order of creation, and a number is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueNumber(pub u32);

/// Ready items are sorted from this priority down to 0, the default.
const HIGHEST_PRIORITY: u8 = 9;

impl Keys {
    pub fn queue_directory_key(&self, room: RoomUid, queue: &QueueName) -> Vec<u8> {
        let mut key = self.room(room, Tag::QueueDirectory, 130);
        escape(queue.as_bytes(), &mut key);
        key
    }

    pub fn queue_directory_key_range(&self, room: RoomUid) -> Range<Vec<u8>> {
        self.room_key_range_with_tag(room, Tag::QueueDirectory)
    }

    pub fn queue_headers_key_range(&self, room: RoomUid) -> Range<Vec<u8>> {
        self.room_key_range_with_tag(room, Tag::QueueHeader)
    }

    /// Parses the queue name from a key of [`Self::queue_directory_key_range`].
    pub fn queue_name_from_key(&self, key: &[u8]) -> Result<QueueName, TableError> {
        parse_trailing_name(self, key)?.ok_or_else(|| damaged("queue directory", "key"))
    }

    fn queue(&self, room: RoomUid, tag: Tag, queue: QueueNumber, capacity: usize) -> Vec<u8> {
        extensible(&self.inline_queue(room, tag, queue), capacity)
    }

    pub fn queue_header(&self, room: RoomUid, queue: QueueNumber) -> Vec<u8> {
        self.queue(room, Tag::QueueHeader, queue, 0)
    }

    fn item_key_with_tag(&self, room: RoomUid, tag: Tag, queue: QueueNumber, item: u64) -> Vec<u8> {
        self.inline_item(room, tag, queue, item).to_vec()
    }

    pub fn item(&self, room: RoomUid, queue: QueueNumber, item: u64) -> Vec<u8> {
        self.item_key_with_tag(room, Tag::Item, queue, item)
    }

    pub fn in_flight(&self, room: RoomUid, queue: QueueNumber, item: u64) -> Vec<u8> {
        self.item_key_with_tag(room, Tag::InFlightRecord, queue, item)
    }

    /// Returns the key of the record that holds the acknowledgements for one block of consecutive item numbers.
    pub fn acked(&self, room: RoomUid, queue: QueueNumber, block: u64) -> Vec<u8> {
        self.item_key_with_tag(room, Tag::Acked, queue, block)
    }

    /// Returns the key of the delivery state of a pack (a batch of items stored together). `first` is the number of the
    /// pack's first item.
    pub fn pack(&self, room: RoomUid, queue: QueueNumber, first: u64) -> Vec<u8> {
        self.item_key_with_tag(room, Tag::Pack, queue, first)
    }

    /// Returns the key of the record that holds the bodies of a batch of items (a pack). `first` is the number of the
    /// first item.
    pub fn bodies(&self, room: RoomUid, queue: QueueNumber, first: u64) -> Vec<u8> {
        self.item_key_with_tag(room, Tag::Bodies, queue, first)
    }

    /// Returns the key of a ready item. Higher priorities sort first.
    pub fn ready(&self, room: RoomUid, queue: QueueNumber, priority: u8, item: u64) -> Vec<u8> {
        let mut key = self.queue(room, Tag::Ready, queue, 9);
        key.push(HIGHEST_PRIORITY.saturating_sub(priority));
        key.extend_from_slice(&item.to_be_bytes());
        key
    }

    /// Returns the key range of all ready items of a queue, in delivery order.
    pub fn ready_items_key_range(&self, room: RoomUid, queue: QueueNumber) -> Range<Vec<u8>> {
        self.queue_key_range_with_tag(room, Tag::Ready, queue)
    }

    pub fn in_flight_items_key_range(&self, room: RoomUid, queue: QueueNumber) -> Range<Vec<u8>> {
        self.queue_key_range_with_tag(room, Tag::InFlightRecord, queue)
    }

    pub fn item_delay_end_key(&self, room: RoomUid, queue: QueueNumber, item: u64) -> Vec<u8> {
        self.item_key_with_tag(room, Tag::DelayedUntil, queue, item)
    }

    pub fn delayed(&self, room: RoomUid, queue: QueueNumber, due: Timestamp, item: u64) -> Vec<u8> {
        self.time_and_item_key(room, Tag::Delayed, queue, due, item)
    }

    /// Returns the key range of the delayed items that become ready at `due` or later.
    pub fn later_delayed_items_key_range(&self, room: RoomUid, queue: QueueNumber, due: Timestamp) -> Range<Vec<u8>> {
        self.delayed(room, queue, due, 0)..self.delayed_items_key_range(room, queue).end
    }

    pub fn delayed_items_key_range(&self, room: RoomUid, queue: QueueNumber) -> Range<Vec<u8>> {
        self.queue_key_range_with_tag(room, Tag::Delayed, queue)
    }

    pub fn expiry(&self, room: RoomUid, queue: QueueNumber, expires: Timestamp, item: u64) -> Vec<u8> {
        self.time_and_item_key(room, Tag::Expiry, queue, expires, item)
    }

    /// Returns the key range of the items that expire at `expires` or later.
    pub fn expiry_keys_from_time(&self, room: RoomUid, queue: QueueNumber, expires: Timestamp) -> Range<Vec<u8>> {
        self.expiry(room, queue, expires, 0)..self.queue_key_range_with_tag(room, Tag::Expiry, queue).end
    }

    fn time_and_item_key(&self, room: RoomUid, tag: Tag, queue: QueueNumber, time: Timestamp, item: u64) -> Vec<u8> {
        let mut key = self.queue(room, tag, queue, 16);
        key.extend_from_slice(&time.0.to_be_bytes());
        key.extend_from_slice(&item.to_be_bytes());
        key
    }

    /// Parses the time and item number from a key built by [`Self::delayed`] or [`Self::expiry`].
    pub fn parse_time_and_item(key: &[u8]) -> Result<(Timestamp, u64), TableError> {
        let end = key.last_chunk::<16>().ok_or_else(|| damaged("queue", "key of time"))?;
        let number = |bytes: &[u8]| bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
        Ok((Timestamp(number(&end[..8])), number(&end[8..])))
    }

    pub fn message_id_key(&self, room: RoomUid, queue: QueueNumber, message: &[u8]) -> Vec<u8> {
        let mut key = self.queue(room, Tag::MessageIdRecord, queue, message.len() + 2);
        escape(message, &mut key);
        key
    }

    pub fn message_id_expiry_key(&self, room: RoomUid, queue: QueueNumber, at: Timestamp, message: &[u8]) -> Vec<u8> {
        let mut key = self.queue(room, Tag::ForgetMessage, queue, message.len() + 10);
        key.extend_from_slice(&at.0.to_be_bytes());
        escape(message, &mut key);
        key
    }

    /// Returns the key range of the message ids that expire at `at` or later.
    pub fn message_id_expiries_key_range(&self, room: RoomUid, queue: QueueNumber, at: Timestamp) -> Range<Vec<u8>> {
        let mut from = self.queue(room, Tag::ForgetMessage, queue, 8);
        from.extend_from_slice(&at.0.to_be_bytes());
        from..self.queue_key_range_with_tag(room, Tag::ForgetMessage, queue).end
    }

    /// Parses the expiry time and message id from a key built by [`Self::message_id_expiry_key`].
    pub fn parse_message_id_expiry_key(&self, key: &[u8]) -> Result<(Timestamp, Vec<u8>), TableError> {
        let broken = || damaged("messages to forget", "key");
        let (_, mut rest) = self.split_room_data_key(key)?;
        let [_, _, _, _] = take::<4>(&mut rest).ok_or_else(broken)?;
        let at = Timestamp(u64::from_be_bytes(take(&mut rest).ok_or_else(broken)?));
        let message = unescape(&mut rest).filter(|_| rest.is_empty()).ok_or_else(broken)?;
        Ok((at, message))
    }

    pub fn item_group_key(&self, room: RoomUid, queue: QueueNumber, group: &[u8]) -> Vec<u8> {
        let mut key = self.queue(room, Tag::ItemGroup, queue, group.len() + 2);
        escape(group, &mut key);
        key
    }

    /// Returns the key of an item that waits for earlier items of its group.
    pub fn grouped(&self, room: RoomUid, queue: QueueNumber, group: &[u8], item: u64) -> Vec<u8> {
        let mut key = self.queue(room, Tag::Grouped, queue, group.len() + 10);
        escape(group, &mut key);
        key.extend_from_slice(&item.to_be_bytes());
        key
    }

    pub fn grouped_items_key_range(&self, room: RoomUid, queue: QueueNumber) -> Range<Vec<u8>> {
        self.queue_key_range_with_tag(room, Tag::Grouped, queue)
    }

    pub fn consumer(&self, room: RoomUid, queue: QueueNumber, consumer: &str) -> Vec<u8> {
        let mut key = self.queue(room, Tag::Consumer, queue, consumer.len() + 2);
        escape(consumer.as_bytes(), &mut key);
        key
    }

    pub fn consumers(&self, room: RoomUid, queue: QueueNumber) -> Range<Vec<u8>> {
        self.queue_key_range_with_tag(room, Tag::Consumer, queue)
    }

    /// Parses the consumer name from a key of [`Self::consumers`].
    pub fn parse_consumer_name_from_key(&self, key: &[u8]) -> Result<String, TableError> {
        let broken = || damaged(crate::queue::consumer::ConsumerRecord::NAME, "key");
        let (_, mut rest) = self.split_room_data_key(key)?;
        let [_, _, _, _] = take::<4>(&mut rest).ok_or_else(broken)?;
        let name = unescape(&mut rest).filter(|_| rest.is_empty()).ok_or_else(broken)?;
        String::from_utf8(name).map_err(|_| broken())
    }

    fn queue_key_range_with_tag(&self, room: RoomUid, tag: Tag, queue: QueueNumber) -> Range<Vec<u8>> {
        let from = self.queue(room, tag, queue, 0);
        let to = match queue.0.checked_add(1) {
            Some(next) => self.queue(room, tag, QueueNumber(next), 0),
            None => self.room_key_range_with_tag(room, tag).end,
        };
        from..to
    }

    /// Returns the range of all keys from `first` on that differ from `first` only in the trailing item number. Works
    /// for the keys of [`Self::ready`], [`Self::in_flight`], [`Self::acked`], [`Self::grouped`] and [`Self::pack`].
    pub fn key_range_from_item_onwards(first: Vec<u8>) -> Range<Vec<u8>> {
        let mut end = first[..first.len() - 8].to_vec();
        end.extend_from_slice(&[0xff; 9]);
        first..end
    }

    /// Parses the item number at the end of a key.
    pub fn parse_trailing_number(key: &[u8]) -> Result<u64, TableError> {
        let item = key.last_chunk::<8>().ok_or_else(|| damaged("queue", "item key"))?;
        Ok(u64::from_be_bytes(*item))
    }
}
