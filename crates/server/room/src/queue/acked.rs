//! Records recent acknowledgements, so that the queue can tell a repeated ack from an ack that arrives too late.
//!
//! One record covers a block of consecutive item numbers. The record stores ranges of items that were acknowledged on
//! the same attempt. Most items are acknowledged in order and on the first attempt, so a record usually needs only a
//! few bytes. A record expires a fixed time after the last acknowledgement in its block.

use conclave_types::Timestamp;
use conclave_types::limits::ACK_RETENTION_MS;

use super::Queue;
use crate::TableError;
use crate::codec::{Reader, Record, Writer};
use crate::keys::QueueTimer;
use crate::state::State;

/// Number of consecutive item numbers that one acknowledgement record (a block) covers.
const BLOCK_ITEMS: u64 = 128;

/// Returns the number of the ack record that covers `item`. Each record covers a block of `BLOCK_ITEMS` consecutive
/// items.
pub(crate) fn ack_block_number_of_item(item: u64) -> u64 {
    item / BLOCK_ITEMS
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AckedBlock {
    /// Time of the latest acknowledgement of any item that this record covers.
    pub time: Timestamp,
    /// Ranges of acknowledged items in ascending order. Adjacent ranges with the same attempt number are merged.
    runs: Vec<Run>,
}

/// Range of consecutive items that were acknowledged with the same attempt number. `first` is an offset within the
/// block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Run {
    first: u8,
    count: u8,
    attempt: u32,
}

impl Run {
    fn end(self) -> u8 {
        self.first + self.count
    }
}

impl AckedBlock {
    /// Returns the number of the delivery attempt on which `item` was acknowledged, or `None` if it was not. `item`
    /// must be in the range of item numbers that this record covers.
    pub fn acked_attempt_of_item(&self, item: u64) -> Option<u32> {
        let place = offset_in_acked_items_block(item);
        let run = self.runs[..self.runs.partition_point(|run| run.first <= place)].last()?;
        (place < run.end()).then_some(run.attempt)
    }

    /// Records the acknowledgement of an item whose number lies in this block's range. If the item is already recorded,
    /// it keeps the attempt number that was recorded first.
    pub fn add(&mut self, item: u64, attempt: u32, time: Timestamp) {
        self.time = self.time.max(time);
        if self.acked_attempt_of_item(item).is_some() {
            return;
        }
        let first = offset_in_acked_items_block(item);
        let at = self.runs.partition_point(|run| run.first < first);
        let joins_before = at > 0 && self.runs[at - 1].end() == first && self.runs[at - 1].attempt == attempt;
        let joins_after = self.runs.get(at).is_some_and(|run| run.first == first + 1 && run.attempt == attempt);
        match (joins_before, joins_after) {
            (true, true) => {
                let after = self.runs.remove(at);
                self.runs[at - 1].count += 1 + after.count;
            }
            (true, false) => self.runs[at - 1].count += 1,
            (false, true) => {
                let run = &mut self.runs[at];
                (run.first, run.count) = (first, run.count + 1);
            }
            (false, false) => self.runs.insert(at, Run { first, count: 1, attempt }),
        }
    }

    pub fn expiry_time_of_record(&self) -> Timestamp {
        self.time.plus_ms(ACK_RETENTION_MS)
    }

    /// Returns the item number and the acknowledged delivery attempt of each acknowledged item. `block` is the number
    /// of this block.
    #[cfg(test)]
    pub fn items(&self, block: u64) -> impl Iterator<Item = (u64, u32)> {
        (block * BLOCK_ITEMS..(block + 1) * BLOCK_ITEMS)
            .filter_map(|item| self.acked_attempt_of_item(item).map(|attempt| (item, attempt)))
    }
}

fn offset_in_acked_items_block(item: u64) -> u8 {
    (item % BLOCK_ITEMS) as u8
}

impl Record for AckedBlock {
    const NAME: &'static str = "acked items";
    /// Version 2 has one record per block of 128 consecutive item numbers. Version 1 had one record per item.
    const VERSION: u8 = 2;

    fn write(&self, writer: &mut Writer) {
        writer.time(self.time);
        for run in &self.runs {
            writer.u8(run.first);
            writer.u8(run.count);
            writer.varint(run.attempt.into());
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (time, mut runs, mut from) = (reader.time()?, Vec::new(), 0);
        while !reader.is_at_end() {
            let (first, count, attempt) = (reader.u8()?, reader.u8()?, reader.u32()?);
            let end = u64::from(first) + u64::from(count);
            if u64::from(first) < from || count == 0 || end > BLOCK_ITEMS {
                return Err(reader.damaged("its items overlap or are of another block"));
            }
            from = end;
            runs.push(Run { first, count, attempt });
        }
        Ok(AckedBlock { time, runs })
    }
}

impl Queue {
    /// Records the given (item, attempt) pairs as acknowledged at the current time.
    pub fn remember_acked(&mut self, state: &mut State<'_>, acked: &[(u64, u32)]) -> Result<(), TableError> {
        let clock = state.clock();
        for acked in
            acked.chunk_by(|(one, _), (next, _)| ack_block_number_of_item(*one) == ack_block_number_of_item(*next))
        {
            let number = ack_block_number_of_item(acked[0].0);
            let mut block = state.acked(self.room, self.number, number)?.unwrap_or_default();
            acked.iter().for_each(|(item, attempt)| block.add(*item, *attempt, clock));
            let forget_at = block.expiry_time_of_record();
            state.set_acked_block(self.room, self.number, number, Some(block));
            if self.header.timer(QueueTimer::Acked).is_some() {
                self.header.acked_from = self.header.acked_from.min(number);
            } else {
                self.header.acked_from = number;
                self.watch(state, QueueTimer::Acked, forget_at);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn acked_block_returns_each_added_item_with_its_attempt_number(
            block in 0..3u64,
            added in prop::collection::vec((0..BLOCK_ITEMS, 1..3u32, any::<u32>()), 0..200),
        ) {
            let (mut acked, mut model, mut last) = (AckedBlock::default(), BTreeMap::new(), 0);
            for (place, attempt, time) in added {
                acked.add(block * BLOCK_ITEMS + place, attempt, Timestamp(time.into()));
                model.entry(block * BLOCK_ITEMS + place).or_insert(attempt);
                last = last.max(time.into());
            }
            prop_assert_eq!(acked.items(block).collect::<BTreeMap<_, _>>(), model.clone());
            prop_assert_eq!(acked.time, Timestamp(last));
            let apart = |pair: &[Run]| pair[0].end() < pair[1].first || pair[0].attempt != pair[1].attempt;
            prop_assert!(acked.runs.windows(2).all(apart));
            prop_assert_eq!(AckedBlock::decode(acked.encode()), Ok(acked));
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes: Vec<u8>) {
            if let Ok(block) = AckedBlock::decode(bytes.into()) {
                let _ = block.items(0).count();
            }
        }
    }

    #[test]
    fn encoding_of_a_block_of_ack_records_is_compact_and_stable() {
        let mut acked = AckedBlock::default();
        (0..BLOCK_ITEMS).for_each(|item| acked.add(item, if item == 3 { 300 } else { 1 }, Timestamp(4)));
        assert_eq!(&acked.encode()[..], [2, 4, 0, 3, 1, 3, 1, 0xac, 2, 4, 124, 1]);
    }
}
