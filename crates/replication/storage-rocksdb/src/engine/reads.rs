//! Point reads and scans, on the live database and on RocksDB snapshots.

use std::sync::Arc;

use bytes::Bytes;
use conclave_storage::{EngineError, EngineView, Family, KeyRange, Pairs};
use rocksdb::{DBRawIterator, ReadOptions, Snapshot};
use self_cell::self_cell;

use super::RocksEngine;

/// Read-ahead size for scans that bypass the block cache.
const READ_AHEAD_BYTES: usize = 2 << 20;

impl RocksEngine {
    fn get_with_read_options(
        &self,
        family: Family,
        key: &[u8],
        options: &ReadOptions,
    ) -> Result<Option<Bytes>, EngineError> {
        let value =
            self.db.get_pinned_cf_opt(self.family(family), key, options).map_err(|error| self.failed(&error))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn read_options(&self, family: Family, range: &KeyRange, direction: Direction, caching: Caching) -> ReadOptions {
        let mut options = ReadOptions::default();
        if caching == Caching::None {
            options.fill_cache(false);
            options.set_readahead_size(READ_AHEAD_BYTES);
        }
        options.set_iterate_lower_bound(&range.from[..]);
        options.set_iterate_upper_bound(&range.to[..]);
        options.set_total_order_seek(
            !self.is_range_within_one_prefix(family, range) || direction == Direction::Descending,
        );
        options
    }

    fn scan_with_options(&self, family: Family, range: KeyRange, direction: Direction, caching: Caching) -> Pairs<'_> {
        let options = self.read_options(family, &range, direction, caching);
        Scan::start(self, range, direction, || self.db.raw_iterator_cf_opt(self.family(family), options))
    }

    /// True if all keys in `range` share their first `state_prefix_bytes` bytes and belong to `Family::State`. Only a
    /// scan of such a range may use the prefix bloom filters.
    fn is_range_within_one_prefix(&self, family: Family, range: &KeyRange) -> bool {
        let Some(prefix) = range.from.get(..self.options.state_prefix_bytes) else { return false };
        family == Family::State && range.to.starts_with(prefix)
    }
}

impl EngineView for RocksEngine {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.get_with_read_options(family, key, &self.point_read_options)
    }

    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_with_options(family, range, Direction::Ascending, Caching::Blocks)
    }

    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_with_options(family, range, Direction::Descending, Caching::Blocks)
    }

    fn scan_once(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_with_options(family, range, Direction::Ascending, Caching::None)
    }
}

self_cell!(
    /// A RocksDB snapshot that keeps its database open.
    struct PinnedSnapshot {
        owner: Arc<RocksEngine>,
        #[covariant]
        dependent: Snapshot,
    }
);

pub(super) struct RocksSnapshotView(PinnedSnapshot);

impl RocksSnapshotView {
    pub(super) fn of(engine: Arc<RocksEngine>) -> RocksSnapshotView {
        RocksSnapshotView(PinnedSnapshot::new(engine, |engine| engine.db.snapshot()))
    }

    fn scan_with_options(&self, family: Family, range: KeyRange, direction: Direction, caching: Caching) -> Pairs<'_> {
        let engine = &**self.0.borrow_owner();
        let options = engine.read_options(family, &range, direction, caching);
        let iterator = || self.0.borrow_dependent().raw_iterator_cf_opt(engine.family(family), options);
        Scan::start(engine, range, direction, iterator)
    }
}

impl EngineView for RocksSnapshotView {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let engine = self.0.borrow_owner();
        let value = self.0.borrow_dependent().get_pinned_cf(engine.family(family), key);
        let value = value.map_err(|error| engine.failed(&error))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_with_options(family, range, Direction::Ascending, Caching::Blocks)
    }

    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_with_options(family, range, Direction::Descending, Caching::Blocks)
    }

    fn scan_once(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_with_options(family, range, Direction::Ascending, Caching::None)
    }
}

/// Selects whether a scan adds the blocks that it reads to the block cache. Adding them can evict frequently read
/// blocks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caching {
    Blocks,
    None,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Ascending,
    Descending,
}

/// A range scan over a RocksDB iterator. The iterator's read options hold the range's bounds, so the iterator stops at
/// the end of the range by itself.
struct Scan<'a> {
    engine: &'a RocksEngine,
    iterator: DBRawIterator<'a>,
    direction: Direction,
    finished: bool,
}

impl<'a> Scan<'a> {
    fn start(
        engine: &'a RocksEngine,
        range: KeyRange,
        direction: Direction,
        iterator: impl FnOnce() -> DBRawIterator<'a>,
    ) -> Pairs<'a> {
        if range.from >= range.to {
            return Box::new(std::iter::empty());
        }
        let mut iterator = iterator();
        match direction {
            Direction::Ascending => iterator.seek(&range.from),
            Direction::Descending => iterator.seek_to_last(),
        }
        Box::new(Scan { engine, iterator, direction, finished: false })
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<(Bytes, Bytes), EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.finished {
            return None;
        }
        let Some((key, value)) = self.iterator.item() else {
            self.finished = true;
            return self.iterator.status().err().map(|error| Err(self.engine.failed(&error)));
        };
        let pair = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        match self.direction {
            Direction::Ascending => self.iterator.next(),
            Direction::Descending => self.iterator.prev(),
        }
        Some(Ok(pair))
    }
}
