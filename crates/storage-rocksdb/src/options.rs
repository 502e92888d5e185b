//! Sizing and tuning of RocksDB.
//!
//! The defaults suit a host with 1 GiB of memory and two cores. RocksDB uses 200 MiB, and up to 400 MiB while flushes
//! lag.

use std::time::Duration;

use conclave_storage::Family;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType,
    DEFAULT_COLUMN_FAMILY_NAME, Env, LogLevel, Options, SliceTransform, WriteBufferManager,
};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const GIB: u64 = 1024 * MIB as u64;

/// Number of files kept of RocksDB's diagnostic log, and the size of each.
const DIAGNOSTIC_FILES: usize = 4;
const DIAGNOSTIC_FILE_BYTES: usize = 4 * MIB;

/// RocksDB's maximum memtable size. Never reached, because the engine flushes the memtables whenever it starts a new
/// WAL segment.
const UNREACHED_BYTES: usize = 64 * 1024 * MIB;
/// Limits on memtables and L0 files, set so high that RocksDB never stalls writes or manual flushes. Clients are
/// throttled by [`RocksOptions::slowdown_files`] instead.
const UNREACHED_MEMTABLES: i32 = 1 << 20;
const UNREACHED_FILES: i32 = 1 << 30;

/// Factor by which a WAL segment may exceed its size limit while it is younger than the minimum age. During a flush the
/// memtables hold the data of two segments, which together must stay below [`RocksOptions::slowdown_bytes`].
const SEGMENT_GROWTH_FACTOR: u64 = 5;

/// Refill period of the rate limiter for flushes and compactions, in microseconds.
const RATE_LIMITER_REFILL_US: i64 = 10_000;

/// Settings of one database. Sizes are bytes.
#[derive(Debug, Clone)]
pub struct RocksOptions {
    /// Block cache of all families; index, filter and memtables are charged to it. Default 192 MiB.
    pub block_cache_bytes: usize,
    /// Size of a WAL segment at which the next segment and a flush are started. Default 16 MiB.
    ///
    /// Small segments are cheap because their files and memory are recycled soon (docs/design/storage.md).
    pub segment_size_bytes: u64,
    /// Minimum age of a WAL segment. A younger segment may grow to five times the size limit. Default 500 ms.
    ///
    /// Raft log entries and immediately consumed queue items are deleted within tens of milliseconds. Data that is
    /// deleted before the flush never reaches an SST file. Each new segment starts a flush, so a segment must last much
    /// longer than such data, even when large items fill it quickly.
    pub min_segment_age: Duration,
    /// Number of L0 files that triggers compaction of the `Log` and `Node` column families. Default 8.
    ///
    /// RocksDB's default of 4 compacts twice as often, and each compaction rewrites all lower levels. That cost a third
    /// of a busy host's CPU.
    pub l0_compaction_trigger: i32,
    /// Number of L0 files that triggers compaction of the `State` column family. Default 40.
    ///
    /// The default is high because each compaction rewrites all recent state: a trigger of 8 reduced send throughput by
    /// a seventh on two cores. In return, a read checks the bloom filters of up to this many L0 files.
    pub state_l0_compaction_trigger: i32,
    /// Thresholds at which clients are throttled (`slowdown_`) and rejected (`stop_`):
    /// - L0 files of all families: default 200 and 600
    /// - bytes in memtables: default 192 and 352 MiB
    /// - bytes pending compaction: default 32 and 128 GiB
    pub slowdown_files: i32,
    pub stop_files: i32,
    pub slowdown_bytes: u64,
    pub stop_bytes: u64,
    pub slowdown_compaction_bytes: u64,
    pub stop_compaction_bytes: u64,
    /// Length of the prefix that related state keys share, used for prefix bloom filters. Default 13.
    pub state_prefix_bytes: usize,
    /// Fraction of tombstones, 0 to 1, at which a state SST file is compacted early. Default 0.5.
    ///
    /// The fraction applies to the whole file, not to RocksDB's sliding window of adjacent keys. The results that a
    /// host stores to answer retries have adjacent keys, and are deleted together. With a window, those deletions made
    /// a host that only handles sends compact every new file with all existing state.
    pub state_deleted_part: f64,
    /// SST files are synced incrementally in steps of this size while they are written. Default 256 KiB. The steps are
    /// small because a WAL sync has to wait until the disk has finished the step in progress.
    pub bytes_per_sync: u64,
    /// Rate limit for flush and compaction writes, with flushes served first. Default `None`, because a limit below the
    /// incoming write rate eventually stalls the host.
    pub background_bytes_per_second: Option<usize>,
    /// Total number of RocksDB threads for flushes and compactions. A quarter of them run flushes. Default 4.
    pub background_jobs: i32,
    /// Staged data up to this size is written as one batch instead of an SST file. Default 1 MiB, below which a batch
    /// is faster.
    pub staged_write_bytes: usize,
    /// Size at which an SST file built for ingestion is closed and the next one started. The limit grows once sixteen
    /// files are written. Default 64 MiB.
    pub staged_file_bytes: u64,
    /// Maximum number of open SST files. Default -1, which keeps all open so that a read never has to open one.
    pub max_open_files: i32,
}

impl Default for RocksOptions {
    fn default() -> Self {
        RocksOptions {
            block_cache_bytes: 192 * MIB,
            segment_size_bytes: 16 * MIB as u64,
            min_segment_age: Duration::from_millis(500),
            l0_compaction_trigger: 8,
            state_l0_compaction_trigger: 40,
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
        let factor = if age < self.min_segment_age { SEGMENT_GROWTH_FACTOR } else { 1 };
        bytes >= self.segment_size_bytes.saturating_mul(factor)
    }

    pub(crate) fn database(&self, cache: &Cache) -> Options {
        // Make each incremental sync of an SST file wait for the previous one, or many would queue up ahead of a WAL
        // sync. The Rust binding has no setter for this option.
        let mut options = Options::default()
            .get_options_from_string("strict_bytes_per_sync=true")
            .expect("RocksDB has had this option for years");
        options.set_env(&background_env());
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        // This is also RocksDB's default. A store that ignores failed checks would serve wrong data.
        options.set_paranoid_checks(true);
        options.set_bytes_per_sync(self.bytes_per_sync);
        options.set_max_background_jobs(self.background_jobs);
        options.set_max_open_files(self.max_open_files);
        // Flush all column families atomically, so that the SST files hold a prefix of the writes.
        options.set_atomic_flush(true);
        // Used only to charge memtable memory to the block cache.
        let memory = WriteBufferManager::new_write_buffer_manager_with_cache(UNREACHED_BYTES, false, cache.clone());
        options.set_write_buffer_manager(&memory);
        if let Some(rate) = self.background_bytes_per_second {
            options.set_ratelimiter(i64::try_from(rate).unwrap_or(i64::MAX), RATE_LIMITER_REFILL_US, 10);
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
        ColumnFamilyDescriptor::new(family.name(), self.family_table_options(family, cache))
    }

    /// Returns the column family that stores the last WAL record number; see `engine::progress`.
    pub(crate) fn progress_family(&self) -> ColumnFamilyDescriptor {
        let mut options = Options::default();
        options.set_level_zero_file_num_compaction_trigger(self.l0_compaction_trigger);
        disable_stalls_and_auto_flushes(&mut options);
        ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options)
    }

    /// Returns the options for a family's SST files, both those that RocksDB writes and staged ones.
    pub(crate) fn family_table_options(&self, family: Family, cache: &Cache) -> Options {
        let mut options = Options::default();
        // Use LZ4 for the bottom level too. It holds most of a small store, and zstd there cost a tenth of a busy
        // host's CPU.
        options.set_compression_type(DBCompressionType::Lz4);
        options.set_bottommost_compression_type(DBCompressionType::Lz4);
        options.set_level_zero_file_num_compaction_trigger(self.l0_compaction_trigger);
        let mut tables = tables(cache);
        // Only the state family needs bloom filters: the others are scanned from known keys.
        if family == Family::State {
            self.configure_state_family(&mut options);
            tables.set_bloom_filter(10.0, false);
        }
        disable_stalls_and_auto_flushes(&mut options);
        options.set_block_based_table_factory(&tables);
        options
    }

    fn configure_state_family(&self, options: &mut Options) {
        options.set_level_zero_file_num_compaction_trigger(self.state_l0_compaction_trigger);
        options.set_prefix_extractor(SliceTransform::create_fixed_prefix(self.state_prefix_bytes));
        let (no_window, no_count) = (0, 0);
        options.add_compact_on_deletion_collector_factory(no_window, no_count, self.state_deleted_part);
    }
}

/// Returns a RocksDB environment that runs flushes and compactions at low CPU priority. They start at the same time on
/// all hosts of a shard, so they would otherwise slow all its replicas at once. The low priority halves the p99 latency
/// at 70% of the peak rate in `cargo xtask bench sustained 1KiBx64`.
fn background_env() -> Env {
    let mut env = Env::new().expect("the default environment is always there");
    env.lower_thread_pool_cpu_priority();
    env.lower_high_priority_thread_pool_cpu_priority();
    env
}

/// Disables RocksDB's automatic flushes and its write stalls.
fn disable_stalls_and_auto_flushes(options: &mut Options) {
    options.set_write_buffer_size(UNREACHED_BYTES);
    options.set_max_write_buffer_number(UNREACHED_MEMTABLES);
    options.set_level_zero_slowdown_writes_trigger(UNREACHED_FILES);
    options.set_level_zero_stop_writes_trigger(UNREACHED_FILES);
    let no_limit = 0;
    options.set_soft_pending_compaction_bytes_limit(no_limit);
    options.set_hard_pending_compaction_bytes_limit(no_limit);
}

/// Index and filter blocks are kept in the block cache, so its size bounds them too. Those of L0 files are pinned.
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
