//! Exports queues. Items come in the order of their numbers, whether they lie in packs or in records of their own.

use bytes::Bytes;

use super::export::Step;
use super::{Archived, ArchivedMessageId, ArchivedQueue, Cursor, Exported};
use crate::codec::{Record, damaged};
use crate::keys::{Keys, QueueNumber, unescape};
use crate::queue::item::MessageIdRecord;
use crate::queue::pack::Bodies;
use crate::queue::packed::scan_packs_from_item_number;
use crate::queue::{Item, Pack, QueueHeader, QueueStatus};
use crate::read::{self, ItemStatus, ItemView};
use crate::state::load;
use crate::{TableError, TableReads};

/// Items with records of their own that one step reads. No pack has more places.
const STEP_ITEMS: usize = 128;

impl Cursor {
    /// Reads the queue's record at position 0, and otherwise some items from the number `position` on.
    pub(super) fn queue(&self, reads: &dyn TableReads, key: &[u8], value: Bytes) -> Result<Step, TableError> {
        let QueueHeader { name, mut settings, create_time, standing, .. } = QueueHeader::decode(value)?;
        if standing == QueueStatus::Deleted {
            return Ok((Vec::new(), None));
        }
        if self.position == 0 {
            // The room may be imported beside another pool.
            settings.inherit(crate::Retries::default());
            let queue = ArchivedQueue { settings, create_time, automatic: standing == QueueStatus::DeadLetterQueue };
            return Ok((vec![Exported::Record(Archived::Queue(name, queue))], Some(1)));
        }
        let (queue, _) = self.split_queue_key(key)?;
        let pack = scan_packs_from_item_number(reads, &self.keys, (self.room, queue), self.position).next();
        let (mut items, mut end) = match pack.transpose()? {
            Some((first, pack)) if first == self.position => {
                (self.packed_items(reads, queue, &pack)?, Some(first + pack.sizes.len() as u64))
            }
            later => (Vec::new(), later.map(|(first, _)| first)),
        };
        let [from, to] = [self.position, end.unwrap_or(u64::MAX)].map(|item| self.keys.item(self.room, queue, item));
        for (count, pair) in reads.scan(&from, &to).enumerate() {
            let number = Keys::parse_trailing_number(&pair?.0)?;
            if count == STEP_ITEMS {
                end = Some(number);
                break;
            }
            items.extend(read::item(reads, self.keys.shard_id(), self.room, &name, number)?);
        }
        items.sort_by_key(|item| item.number);
        // The copy's jobs keep their idempotency keys.
        items.iter_mut().for_each(|item| item.origin = item.origin.or(Some(self.room)));
        let record = |item| Exported::Record(Archived::Item(name.clone(), Box::new(item)));
        Ok((items.into_iter().map(record).collect(), end))
    }

    pub(super) fn message_id(
        &self,
        reads: &dyn TableReads,
        key: &[u8],
        value: Bytes,
    ) -> Result<Option<Archived>, TableError> {
        let (queue, mut rest) = self.split_queue_key(key)?;
        let id = unescape(&mut rest).and_then(|id| String::from_utf8(id).ok());
        let id = id.ok_or_else(|| damaged(MessageIdRecord::NAME, "key"))?;
        let MessageIdRecord { item, forget_at } = MessageIdRecord::decode(value)?;
        let header: Option<QueueHeader> = load(reads, &self.keys.queue_header(self.room, queue))?;
        let header = header.filter(|header| header.standing != QueueStatus::Deleted);
        Ok(header.map(|header| Archived::MessageId(header.name, ArchivedMessageId { id, item, forget_at })))
    }

    fn packed_items(
        &self,
        reads: &dyn TableReads,
        queue: QueueNumber,
        pack: &Pack,
    ) -> Result<Vec<ItemView>, TableError> {
        let missing = || damaged(Bodies::NAME, "missing for a pack");
        let bodies: Bodies = load(reads, &self.keys.bodies(self.room, queue, self.position))?.ok_or_else(missing)?;
        let view = |place: u32| {
            let Item { sender, send_time, revision, priority, expires, group, dead, item, .. } =
                bodies.item(place).ok_or_else(missing)?;
            Ok(ItemView {
                number: self.position + u64::from(place),
                place: ItemStatus::Ready,
                attempts: u32::from(!pack.fresh.has(place)),
                uncounted: 0,
                origin: None,
                due: None,
                held: None,
                item,
                sender,
                send_time,
                revision,
                priority,
                group,
                expires,
                dead,
            })
        };
        pack.fresh.with(pack.leased()).iter().map(view).collect()
    }

    fn split_queue_key<'k>(&self, key: &'k [u8]) -> Result<(QueueNumber, &'k [u8]), TableError> {
        let (_, rest) = self.keys.split_room_data_key(key)?;
        let (number, rest) = rest.split_first_chunk().ok_or_else(|| damaged("queue", "key"))?;
        Ok((QueueNumber(u32::from_be_bytes(*number)), rest))
    }
}
