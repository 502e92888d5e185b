//! How the database is sized and tuned.
//!
//! The defaults are for a host that has 1 GiB of memory and two cores. RocksDB gets 200 MiB, and up to 400 while flushes
//! are behind.

use std::time::Duration;

use conclave_storage::Family;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType,
    DEFAULT_COLUMN_FAMILY_NAME, Env, LogLevel, Options, SliceTransform, WriteBufferManager,
};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const GIB: u64 = 1024 * MIB as u64;

/// Files of RocksDB's own diagnostic log, and the size of each.
const DIAGNOSTIC_FILES: usize = 4;
const DIAGNOSTIC_FILE_BYTES: usize = 4 * MIB;

/// A size of one memtable that is never reached: each segment of the log begins a flush. RocksDB's greatest.
const UNREACHED_BYTES: usize = 64 * 1024 * MIB;
/// Numbers of memtables and of L0 files that are never reached. RocksDB has all writers wait from such numbers on, and
/// whoever begins a flush; what slows clients here is [`RocksOptions::slowdown_files`].
const UNREACHED_MEMTABLES: i32 = 1 << 20;
const UNREACHED_FILES: i32 = 1 << 30;

/// Two such segments are in memtables while the first is flushed, and must stay below [`RocksOptions::slowdown_bytes`].
const YOUNG_SEGMENT_FACTOR: u64 = 5;

/// Refill period of the limit on flushes and compactions, in microseconds.
const BACKGROUND_TURN_US: i64 = 10_000;

/// Settings of one database. Sizes are bytes.
#[derive(Debug, Clone)]
pub struct RocksOptions {
    /// Block cache of all families; index, filter and memtables are charged to it. Default 192 MiB.
    pub block_cache_bytes: usize,
    /// Length of a segment of the write-ahead log at which the next one begins, and a flush with it. Default 16 MiB.
    ///
    /// Small files are recycled soon, and so is memory, which is what makes them cheap (docs/adr/0022).
    pub lap_bytes: u64,
    /// Age below which a segment goes on beyond that length, up to five times as long. Default 500 ms.
    ///
    /// Log entries and items that are consumed at once are deleted within some tens of milliseconds. A flush skips what is
    /// deleted, so a segment must last much longer than that, also when large items fill it quickly.
    pub min_segment_age: Duration,
    /// L0 files of the log and of the node family at which they are compacted. Default 8.
    ///
    /// The usual 4 compacts twice as often, each time with all that is below: a third of a busy host's processor.
    pub young_files: i32,
    /// The same for the state family. Default 40: each compaction writes all newer state again, which with a fifth of that
    /// took a seventh of the sends that two cores do. A read asks the filters of so many files at most.
    pub state_young_files: i32,
    /// Backlogs from which on clients are slowed, and at which they are refused: L0 files of all families, bytes in
    /// memtables, and bytes that wait for compaction. Default 200 and 600 files, 192 and 352 MiB, 32 and 128 GiB.
    pub slowdown_files: i32,
    pub stop_files: i32,
    pub slowdown_bytes: u64,
    pub stop_bytes: u64,
    pub slowdown_compaction_bytes: u64,
    pub stop_compaction_bytes: u64,
    /// State keys share this many leading bytes when they belong together; filters know the prefix. Default 13.
    pub state_prefix_bytes: usize,
    /// Part of a state file's keys that are deletions from which it is compacted early, 0 to 1. Default 0.5.
    ///
    /// Of the whole file, not of any stretch in it: a host that only takes sends deletes the outcomes it need not repeat
    /// any more, which lie together, and each of its files was compacted at once with all the state there was.
    pub state_deleted_part: f64,
    /// SST files are handed to the disk in steps of this size while they are written. Default 256 KiB: a sync of the log
    /// waits for the step before it.
    pub bytes_per_sync: u64,
    /// Upper bound of what flush and compaction write in a second, flushes first. Default `None`: a bound below what
    /// arrives stops a host sooner or later.
    pub background_bytes_per_second: Option<usize>,
    /// Threads of flush and compaction together, a quarter of them for flushes. Default 4.
    pub background_jobs: i32,
    /// Pairs of a staging up to this size become one write instead of a file. Default 1 MiB: up to there it is faster.
    pub staged_write_bytes: usize,
    /// Size at which a staged file is closed and the next begun; larger files once there are sixteen. Default 64 MiB.
    pub staged_file_bytes: u64,
    /// Open SST files; -1 keeps all open, so that reads never pay for opening. Default -1.
    pub max_open_files: i32,
}

impl Default for RocksOptions {
    fn default() -> Self {
        RocksOptions {
            block_cache_bytes: 192 * MIB,
            lap_bytes: 16 * MIB as u64,
            min_segment_age: Duration::from_millis(500),
            young_files: 8,
            state_young_files: 40,
            slowdown_files: 200,
            stop_files: 600,
            slowdown_bytes: 192 * MIB as u64,
            stop_bytes: 352 * MIB as u64,
            slowdown_compaction_bytes: 32 * GIB,
            stop_compaction_bytes: 128 * GIB,
            state_prefix_bytes: 13,
            state_deleted_part: 0.5,
            bytes_per_sync: 256 * KIB as u64,
            background_bytes_per_second: None,
            background_jobs: 4,
            staged_write_bytes: MIB,
            staged_file_bytes: 64 * MIB as u64,
            max_open_files: -1,
        }
    }
}

impl RocksOptions {
    /// True when a segment of this length and age should end.
    pub(crate) fn is_segment_complete(&self, bytes: u64, age: Duration) -> bool {
        let factor = if age < self.min_segment_age { YOUNG_SEGMENT_FACTOR } else { 1 };
        bytes >= self.lap_bytes.saturating_mul(factor)
    }

    pub(crate) fn database(&self, cache: &Cache) -> Options {
        // Each step of a file waits for the one before: else the disk has many of them before a sync of the log. The
        // binding has no function for it.
        let mut options = Options::default()
            .get_options_from_string("strict_bytes_per_sync=true")
            .expect("RocksDB has had this option for years");
        options.set_env(&background_env());
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        // The default too. A store that reads on past what it cannot check would serve wrong bytes.
        options.set_paranoid_checks(true);
        options.set_bytes_per_sync(self.bytes_per_sync);
        options.set_max_background_jobs(self.background_jobs);
        options.set_max_open_files(self.max_open_files);
        // One flush for all families: what it leaves is a beginning of what was written.
        options.set_atomic_flush(true);
        // Only for what it charges to the cache.
        let memory = WriteBufferManager::new_write_buffer_manager_with_cache(UNREACHED_BYTES, false, cache.clone());
        options.set_write_buffer_manager(&memory);
        if let Some(rate) = self.background_bytes_per_second {
            options.set_ratelimiter(i64::try_from(rate).unwrap_or(i64::MAX), BACKGROUND_TURN_US, 10);
        }
        // The end of a scan must not wait for the deletion of files.
        options.set_avoid_unnecessary_blocking_io(true);
        options.set_log_level(LogLevel::Warn);
        options.set_keep_log_file_num(DIAGNOSTIC_FILES);
        options.set_max_log_file_size(DIAGNOSTIC_FILE_BYTES);
        options.set_stats_dump_period_sec(0);
        options
    }

    pub(crate) fn family(&self, family: Family, cache: &Cache) -> ColumnFamilyDescriptor {
        ColumnFamilyDescriptor::new(family.name(), self.tables_of(family, cache))
    }

    /// The family of the last record's number, see `engine::progress`.
    pub(crate) fn progress_family(&self) -> ColumnFamilyDescriptor {
        let mut options = Options::default();
        options.set_level_zero_file_num_compaction_trigger(self.young_files);
        without_stalls(&mut options);
        ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options)
    }

    /// Returns the options of a family's SST files, which the database writes or a staging.
    pub(crate) fn tables_of(&self, family: Family, cache: &Cache) -> Options {
        let mut options = Options::default();
        // Also at the bottom, where most of a small store is: there zstd took a tenth of a busy host's processor.
        options.set_compression_type(DBCompressionType::Lz4);
        options.set_bottommost_compression_type(DBCompressionType::Lz4);
        options.set_level_zero_file_num_compaction_trigger(self.young_files);
        let mut tables = tables(cache);
        // The others are read in runs from known keys, so filters would not be asked.
        if family == Family::State {
            self.tune_state(&mut options);
            tables.set_bloom_filter(10.0, false);
        }
        without_stalls(&mut options);
        options.set_block_based_table_factory(&tables);
        options
    }

    fn tune_state(&self, options: &mut Options) {
        options.set_level_zero_file_num_compaction_trigger(self.state_young_files);
        options.set_prefix_extractor(SliceTransform::create_fixed_prefix(self.state_prefix_bytes));
        let (no_window, no_count) = (0, 0);
        options.add_compact_on_deletion_collector_factory(no_window, no_count, self.state_deleted_part);
    }
}

/// Flushes and compactions of all hosts of a shard begin at the same time. What serves clients has the processor first: in
/// `cargo xtask bench sustained 1KiBx64` the p99 at 70% of the highest rate is half as long with it.
fn background_env() -> Env {
    let mut env = Env::new().expect("the default environment is always there");
    env.lower_thread_pool_cpu_priority();
    env.lower_high_priority_thread_pool_cpu_priority();
    env
}

/// RocksDB neither flushes by itself nor has writers wait.
fn without_stalls(options: &mut Options) {
    options.set_write_buffer_size(UNREACHED_BYTES);
    options.set_max_write_buffer_number(UNREACHED_MEMTABLES);
    options.set_level_zero_slowdown_writes_trigger(UNREACHED_FILES);
    options.set_level_zero_stop_writes_trigger(UNREACHED_FILES);
    let no_limit = 0;
    options.set_soft_pending_compaction_bytes_limit(no_limit);
    options.set_hard_pending_compaction_bytes_limit(no_limit);
}

/// Index and filters live in the cache, so that its size bounds them too; those of young files stay there.
fn tables(cache: &Cache) -> BlockBasedOptions {
    let mut tables = BlockBasedOptions::default();
    tables.set_block_cache(cache);
    tables.set_block_size(16 * KIB);
    tables.set_cache_index_and_filter_blocks(true);
    tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    tables.set_partition_filters(true);
    tables.set_pin_top_level_index_and_filter(true);
    tables.set_pin_l0_filter_and_index_blocks_in_cache(true);
    tables
}
