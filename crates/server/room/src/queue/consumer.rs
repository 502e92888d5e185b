//! Tracks the leases of each consumer of a queue.
//!
//! Each consumer that holds leases has a record. The record stores the number of leases, and ranges that cover the
//! leased item numbers. When the consumer's stream starts, resumes or disconnects, the queue scans only those ranges to
//! find the consumer's leases. So the cost of the scan does not grow with the leases of other consumers.
//!
//! Records that were written while the cluster was at feature level 1 have no ranges. Once the level is raised, the
//! first access to such a record adds the ranges to all consumer records of the queue.

use std::collections::BTreeMap;
use std::ops::Range;

use conclave_types::{FeatureLevel, Timestamp};

use super::ack::Held;
use super::item_ranges::ItemRanges;
use super::lost_lease::RecentLeaseDeadlines;
use super::{Queue, QueueHeader};
use crate::codec::{Reader, Record, Writer, damaged};
use crate::state::State;
use crate::{Effect, TableError};

/// Stored state of a consumer that holds at least one lease.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ConsumerRecord {
    pub leased: u64,
    /// Time of the consumer's last receive call. The remaining fields of this struct stay empty while the cluster is at
    /// feature level 1.
    pub last_lease: Timestamp,
    /// Deadlines and durations of the consumer's most recently expired leases.
    pub losses: RecentLeaseDeadlines,
    /// Number of the suspect that this consumer has leased in a unary receive call, if any. A suspect is an item that
    /// is [suspected](super::suspects) of crashing a consumer.
    pub suspect: Option<u64>,
    /// Ranges that cover the numbers of the consumer's leased items. Empty if the leases were taken while the cluster
    /// was at feature level 1, which does not record these ranges.
    pub items: ItemRanges,
}

impl ConsumerRecord {
    /// Returns ranges of item numbers that cover the consumer's leases. A record written at feature level 1 has no
    /// ranges. For that record, returns one range that covers all leased items of the queue.
    pub fn ranges(&self, header: &QueueHeader) -> Vec<Range<u64>> {
        if self.items.is_empty() {
            std::iter::once(header.leased_from..header.last_item + 1).collect()
        } else {
            self.items.iter().cloned().collect()
        }
    }

    /// True if this consumer, which already holds leases, may receive an item that is suspected of crashing a consumer.
    /// Always false for a streaming consumer. True for a unary receive call, unless the consumer already holds a
    /// suspected item. The rule for unary calls is looser because the calls can come from different workers that share
    /// the consumer name.
    pub fn may_receive_suspect(&self, is_stream: bool) -> bool {
        !is_stream && self.suspect.is_none()
    }
}

/// Encoded value that means "no item". Real item numbers start at 1.
const NO_ITEM: u64 = 0;

impl Record for ConsumerRecord {
    const NAME: &'static str = "consumer";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.leased);
        writer.time(self.last_lease);
        if self.suspect.is_some() || !self.losses.is_empty() || !self.items.is_empty() {
            self.losses.write(writer);
            writer.varint(self.suspect.unwrap_or(NO_ITEM));
            self.items.write(writer);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let mut record =
            ConsumerRecord { leased: reader.varint()?, last_lease: reader.time()?, ..ConsumerRecord::default() };
        if !reader.is_at_end() {
            record.losses = RecentLeaseDeadlines::read(reader)?;
            record.suspect = Some(reader.varint()?).filter(|item| *item != NO_ITEM);
            record.items = ItemRanges::read(reader)?;
        }
        Ok(record)
    }
}

impl Queue {
    /// Reads the record of a consumer. Returns `None` if the consumer holds no lease.
    pub fn consumer(&self, state: &mut State<'_>, consumer: &str) -> Result<Option<ConsumerRecord>, TableError> {
        Ok(state.consumer(self.room, self.number, consumer)?.cloned())
    }

    pub fn set_consumer(&self, state: &mut State<'_>, consumer: &str, record: ConsumerRecord) {
        state.set_consumer(self.room, self.number, consumer, Some(record));
    }

    /// Reads a consumer's record, like [`Self::consumer`]. A record written at feature level 1 lacks the ranges of the
    /// item numbers that the consumer has leased. If the cluster is now at feature level 2 or higher, this function
    /// adds the missing ranges before it returns the record.
    fn read_consumer_with_lease_ranges(
        &self,
        state: &mut State<'_>,
        consumer: &str,
    ) -> Result<Option<ConsumerRecord>, TableError> {
        let record = self.consumer(state, consumer)?;
        if state.level < FeatureLevel(2) || record.as_ref().is_none_or(|record| !record.items.is_empty()) {
            return Ok(record);
        }
        self.add_lease_ranges_to_consumers(state)?;
        self.consumer(state, consumer)
    }

    /// Stores in each consumer's record the numbers of the items that the consumer has leased, as ranges.
    fn add_lease_ranges_to_consumers(&self, state: &mut State<'_>) -> Result<(), TableError> {
        let mut consumers: BTreeMap<String, ItemRanges> = BTreeMap::new();
        for (item, _, held) in self.leased_items_with_deadlines(state)? {
            consumers.entry(held.consumer().to_owned()).or_default().add(item);
        }
        for (consumer, items) in consumers {
            let record = self.consumer(state, &consumer)?;
            let record = record.ok_or_else(|| damaged(ConsumerRecord::NAME, "missing for one that holds a lease"))?;
            self.set_consumer(state, &consumer, ConsumerRecord { items, ..record });
        }
        Ok(())
    }

    /// Returns the number of leases that a consumer holds.
    pub fn held_by(&self, state: &mut State<'_>, consumer: &str) -> Result<u64, TableError> {
        Ok(state.consumer(self.room, self.number, consumer)?.map_or(0, |record| record.leased))
    }

    /// Returns the leases of a consumer, by item.
    pub fn leases_of_consumer(&self, state: &mut State<'_>, consumer: &str) -> Result<Vec<(u64, Held)>, TableError> {
        let Some(record) = self.read_consumer_with_lease_ranges(state, consumer)? else { return Ok(Vec::new()) };
        let mut leases = Vec::new();
        for items in record.ranges(&self.header) {
            // Several items can share one record (a pack), which is keyed by the number of its first item. The range
            // `items` may begin in the middle of a pack, so start the scan at that pack's first item.
            let first = state.packed(self.room, self.number, items.start)?.map_or(items.start, |packed| packed.first);
            let found = self.leases_in_item_range(state, items, first)?.into_iter();
            leases.extend(found.filter(|(_, _, held)| held.consumer() == consumer).map(|(item, _, held)| (item, held)));
        }
        Ok(leases)
    }

    /// Adds newly leased items to their consumer's record. The caller has already stored the leases. `suspect` is set
    /// if a unary receive call has just leased an item that is suspected of crashing a consumer. It holds that item's
    /// number.
    pub fn add_leases_to_consumer_record(
        &mut self,
        state: &mut State<'_>,
        consumer: &str,
        items: &[u64],
        suspect: Option<u64>,
    ) -> Result<(), TableError> {
        let mut record = self.read_consumer_with_lease_ranges(state, consumer)?.unwrap_or_default();
        record.leased += items.len() as u64;
        record.last_lease = state.clock();
        if state.level >= FeatureLevel(2) {
            record.suspect = record.suspect.or(suspect);
            items.iter().for_each(|item| record.items.add(*item));
        }
        self.set_consumer(state, consumer, record);
        self.header.leased += items.len() as u64;
        Ok(())
    }

    /// Records that a consumer does not hold these items any more.
    pub fn remove_consumer_leases(
        &mut self,
        state: &mut State<'_>,
        consumer: &str,
        items: &[u64],
    ) -> Result<(), TableError> {
        let (mut record, count) = (self.consumer(state, consumer)?.unwrap_or_default(), items.len() as u64);
        let left = record.leased.checked_sub(count);
        record.leased = left.ok_or_else(|| damaged(ConsumerRecord::NAME, "it holds less than is in flight"))?;
        if record.leased == 0 {
            state.set_consumer(self.room, self.number, consumer, None);
        } else {
            record.suspect = record.suspect.filter(|suspect| !items.contains(suspect));
            items.iter().for_each(|item| record.items.remove(*item));
            self.set_consumer(state, consumer, record);
        }
        let (queue, consumer) = (self.header.name.clone(), consumer.to_owned());
        state.emit(Effect::ConsumerFreed { room: self.room, queue, consumer });
        // A lease has ended, so the queue may be below its in-flight limit again. Wake all consumers, because any of
        // them may have been blocked by that limit.
        self.wake();
        self.header.decrease_leased_count(count)
    }
}

#[cfg(test)]
mod tests {
    use super::super::lost_lease::LeaseDeadlineAndDuration;
    use super::*;

    #[test]
    fn record_encoding_is_stable() {
        let mut record = ConsumerRecord { leased: 5, last_lease: Timestamp(6), ..ConsumerRecord::default() };
        assert_eq!(&record.encode()[..], [1, 5, 6], "as at feature level 1");
        assert_eq!(ConsumerRecord::decode(record.encode()), Ok(record.clone()));
        record.items.add(7);
        assert_eq!(&record.encode()[..], [1, 5, 6, 0, 0, 7, 1]);
        record.losses.add(LeaseDeadlineAndDuration { deadline: Timestamp(9), lease_ms: 8 });
        record.suspect = Some(7);
        assert_eq!(&record.encode()[..], [1, 5, 6, 1, 9, 8, 7, 7, 1]);
        assert_eq!(ConsumerRecord::decode(record.encode()), Ok(record));
    }
}
