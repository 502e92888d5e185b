//! Tracks approximate byte offsets within a log, so that a purge can keep a given number of bytes.

use std::collections::VecDeque;

/// Number of log bytes between two milestones. A milestone records the byte offset of one log index.
const MILESTONE_BYTES: u64 = 1 << 20;

/// Counts the bytes of consecutive log entries. After every `MILESTONE_BYTES` bytes it records a milestone: a log index
/// and the number of bytes before that index.
#[derive(Debug, Default)]
pub(crate) struct Milestones {
    bytes: u64,
    positions: VecDeque<(u64, u64)>,
}

impl Milestones {
    /// Adds the size of the next log entry to the running total of bytes. Also records the entry's byte offset in the
    /// log, if that offset is at least `MILESTONE_BYTES` past the last recorded one.
    pub(crate) fn push(&mut self, index: u64, bytes: u64) {
        if self.positions.back().is_none_or(|(_, before)| self.bytes - before >= MILESTONE_BYTES) {
            self.positions.push_back((index, self.bytes));
        }
        self.bytes += bytes;
    }

    /// Removes the entries at and after index `from` from the byte count. The result is approximate, because the count
    /// is recorded only at certain indexes (milestones), and can go back only to one of those.
    pub(crate) fn truncate(&mut self, from: u64) {
        while let Some((_, before)) = self.positions.pop_back_if(|(index, _)| *index >= from) {
            self.bytes = before;
        }
    }

    /// Removes the log entries before index `to` from the byte count. The result is approximate, because byte offsets
    /// are recorded only for some entries (the milestones). The count then starts at the first milestone at or after
    /// `to`.
    pub(crate) fn remove_entries_before(&mut self, to: u64) {
        while self.positions.pop_front_if(|(index, _)| *index < to).is_some() {}
    }

    /// Merges `older` into `self`. `older` must cover the log entries directly before those of `self`. The offsets in
    /// `self` grow by the byte count of `older`.
    pub(crate) fn prepend(&mut self, mut older: Milestones) {
        for (_, before) in &mut self.positions {
            *before += older.bytes;
        }
        self.bytes += older.bytes;
        older.positions.append(&mut self.positions);
        self.positions = older.positions;
    }

    /// Returns the size of the log in bytes. Entries before the oldest recorded byte offset are not counted.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes - self.positions.front().map_or(self.bytes, |(_, before)| *before)
    }

    pub(crate) fn bytes_from(&self, index: u64) -> u64 {
        let first = self.positions.partition_point(|(at, _)| *at < index);
        self.positions.get(first).map_or(0, |(_, before)| self.bytes - before)
    }

    /// Returns the index before which entries can be purged so that about `keep_bytes` of log remain. Returns `None` if
    /// the log is not larger than `keep_bytes`.
    pub(crate) fn oldest_index_to_keep(&self, keep_bytes: u64) -> Option<u64> {
        let too_old = |(_, before): &&(u64, u64)| self.bytes - before > keep_bytes;
        self.positions.iter().take_while(too_old).last().map(|(index, _)| *index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HALF: u64 = MILESTONE_BYTES / 2;

    fn of(indexes: std::ops::Range<u64>) -> Milestones {
        let mut milestones = Milestones::default();
        indexes.for_each(|index| milestones.push(index, HALF));
        milestones
    }

    #[test]
    fn oldest_index_to_keep_retains_about_the_requested_bytes() {
        let milestones = of(0..10);
        assert_eq!(milestones.bytes(), 10 * HALF);
        assert_eq!(milestones.oldest_index_to_keep(4 * HALF), Some(4));
        assert_eq!(milestones.oldest_index_to_keep(5 * HALF), Some(4), "never less than asked for");
        assert_eq!(milestones.oldest_index_to_keep(10 * HALF), None);
    }

    #[test]
    fn prepended_entries_count_towards_the_log_size() {
        let mut milestones = of(10..20);
        assert_eq!(milestones.oldest_index_to_keep(12 * HALF), None);
        milestones.prepend(of(0..10));
        assert_eq!(milestones.bytes(), 20 * HALF);
        assert_eq!(milestones.oldest_index_to_keep(12 * HALF), Some(6));
        assert_eq!(milestones.oldest_index_to_keep(4 * HALF), Some(14));
    }

    #[test]
    fn truncated_and_purged_entries_do_not_count_towards_the_log_size() {
        let mut milestones = of(0..10);
        milestones.truncate(6);
        assert_eq!(milestones.bytes(), 6 * HALF);
        milestones.remove_entries_before(3);
        assert_eq!(milestones.bytes(), 2 * HALF);
        milestones.remove_entries_before(100);
        assert_eq!(milestones.bytes(), 0);
    }
}
