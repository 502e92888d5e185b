//! Stores a set of item numbers approximately, as a limited number of ranges that cover the set.
//!
//! If a set needs too many ranges, the two ranges with the smallest gap are merged. The merged range also covers the
//! gap, so the list may cover item numbers that are not in the set.

use std::ops::Range;

use crate::TableError;
use crate::codec::{Reader, Writer};

/// Maximum number of ranges. The list is part of a consumer's record, which is rewritten on every lease and every ack,
/// so the list must stay short.
const MAX_RANGES: usize = 16;

/// Ranges of item numbers in ascending order. No two ranges overlap or touch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ItemRanges(Vec<Range<u64>>);

impl ItemRanges {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Range<u64>> {
        self.0.iter()
    }

    pub fn add(&mut self, item: u64) {
        let index = self.0.partition_point(|range| range.end < item);
        match self.0.get_mut(index).filter(|range| range.start <= item + 1) {
            Some(range) => {
                range.start = range.start.min(item);
                range.end = range.end.max(item + 1);
            }
            None => self.0.insert(index, item..item + 1),
        }
        if self.0.get(index + 1).is_some_and(|next| next.start == self.0[index].end) {
            self.join(index);
        }
        self.merge_closest_ranges_if_over_limit();
    }

    pub fn remove(&mut self, item: u64) {
        let index = self.0.partition_point(|range| range.end <= item);
        if let Some(range) = self.0.get(index).filter(|range| range.start <= item) {
            let halves = [range.start..item, item + 1..range.end];
            drop(self.0.splice(index..=index, halves.into_iter().filter(|half| !half.is_empty())));
            self.merge_closest_ranges_if_over_limit();
        }
    }

    fn merge_closest_ranges_if_over_limit(&mut self) {
        let gap = |index: &usize| self.0[index + 1].start - self.0[*index].end;
        if self.0.len() > MAX_RANGES
            && let Some(smallest) = (0..self.0.len() - 1).min_by_key(gap)
        {
            self.join(smallest);
        }
    }

    /// Merges the range at `index` with the next range.
    fn join(&mut self, index: usize) {
        let next = self.0.remove(index + 1);
        self.0[index].end = next.end;
    }

    /// Writes two numbers for each range: the distance from the end of the previous range to its start, and its length.
    pub fn write(&self, writer: &mut Writer) {
        self.0.iter().fold(0, |before, range| {
            writer.varint(range.start - before);
            writer.varint(range.end - range.start);
            range.end
        });
    }

    /// Decodes ranges of item numbers from all remaining bytes of `reader`.
    pub fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (mut ranges, mut before) = (Vec::new(), 0u64);
        while !reader.is_at_end() {
            let start = before.checked_add(reader.varint()?).ok_or_else(|| reader.damaged("item"))?;
            before = start.checked_add(reader.varint()?).ok_or_else(|| reader.damaged("item"))?;
            ranges.push(start..before);
        }
        Ok(ItemRanges(ranges))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn encoded(ranges: &ItemRanges) -> bytes::Bytes {
        let mut writer = Writer::default();
        ranges.write(&mut writer);
        writer.finish()
    }

    proptest! {
        #[test]
        fn ranges_cover_all_items_and_stay_within_the_limit(
            steps in prop::collection::vec((any::<bool>(), 1..100u64), 0..200),
        ) {
            let (mut ranges, mut items, mut most) = (ItemRanges::default(), BTreeSet::new(), 0);
            for (is_added, item) in steps {
                if is_added {
                    ranges.add(item);
                    items.insert(item);
                } else {
                    ranges.remove(item);
                    items.remove(&item);
                }
                most = most.max(items.iter().filter(|item| !items.contains(&(*item + 1))).count());
                let covered: Vec<u64> = ranges.iter().cloned().flatten().collect();
                prop_assert!(items.iter().all(|item| covered.contains(item)));
                prop_assert!(most > MAX_RANGES || covered.len() == items.len(), "it covers other items");
                prop_assert!(ranges.0.len() <= MAX_RANGES);
                prop_assert!(ranges.0.windows(2).all(|pair| pair[0].end < pair[1].start));
                let mut reader = Reader::inner(encoded(&ranges), "ranges");
                prop_assert_eq!(ItemRanges::read(&mut reader), Ok(ranges.clone()));
            }
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes: Vec<u8>) {
            let _ = ItemRanges::read(&mut Reader::inner(bytes.into(), "ranges"));
        }
    }

    #[test]
    fn item_ranges_encoding_is_stable() {
        let mut ranges = ItemRanges::default();
        [3, 4, 300].into_iter().for_each(|item| ranges.add(item));
        assert_eq!(&encoded(&ranges)[..], [3, 2, 0xa7, 2, 1]);
    }
}
