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

use crate::caches::Caches;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const GIB: u64 = 1024 * MIB as u64;

/// Number of RocksDB's diagnostic `LOG` files to keep, and the maximum size of each file.
const DIAGNOSTIC_FILES: usize = 4;
const DIAGNOSTIC_FILE_BYTES: usize = 4 * MIB;

/// The memtable size at which RocksDB would flush by itself. The size is never reached, because the engine flushes the
/// memtables whenever it starts a new WAL segment.
const UNREACHED_BYTES: usize = 64 * 1024 * MIB;
/// Size of a memtable's bloom filter, which saves the search for a new key or request id. A WAL segment full of small
/// writes has some 150,000 keys.
const MEMTABLE_FILTER_BYTES: usize = 256 * KIB;

/// Values for RocksDB's limits on the number of memtables and of L0 files. The values are too high to be reached, so
/// RocksDB never stalls writes or manual flushes. Instead, the host throttles clients at thresholds such as
/// [`RocksOptions::slowdown_files`].
const UNREACHED_MEMTABLES: i32 = 1 << 20;
const UNREACHED_FILES: i32 = 1 << 30;

/// Factor by which a WAL segment may exceed its size limit while it is younger than [`RocksOptions::min_segment_age`].
/// During a flush, the memtables hold the data of two segments. Two segments of the maximum size must therefore stay
/// below [`RocksOptions::slowdown_bytes`], or clients would be throttled.
const SEGMENT_GROWTH_FACTOR: u64 = 5;

/// Size of a block of an SST file. A larger value of the `State` family goes into a blob file instead. Such a value
/// would have a block of its own anyway, so reading it from a blob file takes no additional disk access.
pub(crate) const BLOCK_BYTES: usize = 16 * KIB;
/// Size at which a flush or compaction starts its next blob file. Equal to the size of an SST file.
const BLOB_FILE_BYTES: u64 = 64 * MIB as u64;

/// A WAL segment or a staged file takes at most this share of a disk, so that a flush or a compaction fits into the
/// disk's reserve.
const SEGMENTS_PER_DISK: u64 = 128;
/// Size below which a disk has no space to spare for preallocation, which takes 4 MiB for each manifest alone.
const MIN_PREALLOCATED_DISK_BYTES: u64 = 2 * GIB;

/// Without this, the blocks of files that compactions replaced would fill the cache of even the smallest store. RocksDB
/// stops its search of a file when it expects under 5% of the blocks to be cached.
const DROP_BLOCKS_OF_REPLACED_FILES: &str = "uncache_aggressiveness=300";

/// Refill period of the rate limiter for flushes and compactions, in microseconds.
const RATE_LIMITER_REFILL_US: i64 = 10_000;

/// Settings of one database. Sizes are bytes.
#[derive(Debug, Clone)]
pub struct RocksOptions {
    /// Size of the block cache that all column families share. Index blocks, filter blocks and memtables count toward
    /// this size. Default 160 MiB.
    pub block_cache_bytes: usize,
    /// Size of the cache for the values in blob files. Default 32 MiB.
    pub blob_cache_bytes: usize,
    /// Size limit of a WAL segment. At this size, the engine starts the next segment and flushes the memtables. Default
    /// 16 MiB.
    ///
    /// Small segments make writes cheap. The engine can soon reuse the file and the memory of a small segment, and so
    /// need not allocate more (docs/design/storage.md).
    pub segment_size_bytes: u64,
    /// Minimum age of a WAL segment before the next one starts. A younger segment ends only if it grows to five times
    /// `segment_size_bytes`. Default 500 ms.
    ///
    /// The minimum age keeps short-lived data out of SST files. Raft log entries and immediately consumed queue items
    /// are deleted within tens of milliseconds. If they are deleted before the next flush, they never reach an SST
    /// file. Each new segment starts a flush, so a segment must last much longer than those tens of milliseconds, even
    /// when large items fill it quickly.
    pub min_segment_age: Duration,
    /// Number of L0 files that triggers compaction of the `Log` and `Node` column families. Default 8.
    ///
    /// With RocksDB's default of 4, compactions run twice as often, and each one rewrites all lower levels. In
    /// measurements, those compactions used a third of a busy host's CPU.
    pub l0_compaction_trigger: i32,
    /// Number of L0 files that triggers compaction of the `State` column family. Default 40.
    ///
    /// The default is high because each compaction rewrites all recently written state. On two cores, a trigger of 8
    /// reduced the throughput of queue sends by a seventh. The cost of a high trigger is that a read checks the bloom
    /// filters of up to this many L0 files. The engine lowers the trigger while the files consist mostly of tombstones.
    pub state_l0_compaction_trigger: i32,
    /// This field and the next five are the thresholds at which clients' writes are throttled (`slowdown_`) and
    /// rejected (`stop_`):
    /// - L0 files of all column families: by default throttled at 200, rejected at 600
    /// - bytes in memtables: by default 192 and 352 MiB
    /// - bytes pending compaction: by default 32 and 128 GiB
    pub slowdown_files: i32,
    pub stop_files: i32,
    pub slowdown_bytes: u64,
    pub stop_bytes: u64,
    pub slowdown_compaction_bytes: u64,
    pub stop_compaction_bytes: u64,
    /// Length of the prefix that related state keys share, used for prefix bloom filters. Default 13.
    pub state_prefix_bytes: usize,
    /// The `State` column family is compacted early if this fraction (0 to 1) of the entries of one SST file are
    /// tombstones. Default 0.5.
    pub state_deleted_part: f64,
    /// Age of the current WAL segment from which the store counts as quiet, and compacts all its tombstones. Default
    /// 5 s, which a segment reaches at up to 3 MiB of writes a second.
    pub quiet_segment_age: Duration,
    /// SST files are synced incrementally in steps of this size while they are written. Default 256 KiB. The steps are
    /// small because a WAL sync has to wait until the disk has finished the step in progress.
    pub bytes_per_sync: u64,
    /// Rate limit for flush and compaction writes, with flushes served first. Default `None`, because a limit below the
    /// incoming write rate eventually stalls the host.
    pub background_bytes_per_second: Option<usize>,
    /// Total number of RocksDB threads for flushes and compactions. A quarter of them run flushes. Default 4.
    pub background_jobs: i32,
    /// When a key range is replaced, new contents up to this size are written as one batch instead of being ingested as
    /// SST files. Default 1 MiB, because a batch is faster below that size.
    pub staged_write_bytes: usize,
    /// Target size of each SST file that is built to replace a key range. To keep the number of files small for a large
    /// range, the target grows to a sixteenth of the total size of the files finished so far, if that is larger.
    /// Default 64 MiB.
    pub staged_file_bytes: u64,
    /// Maximum number of open SST files. Default -1, which keeps all open so that a read never has to open one.
    pub max_open_files: i32,
    /// Lets RocksDB allocate the space of a file before it writes the file. Default true, except on a small disk.
    pub preallocates: bool,
}

impl Default for RocksOptions {
    fn default() -> Self {
        RocksOptions {
            block_cache_bytes: 160 * MIB,
            blob_cache_bytes: 32 * MIB,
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
            quiet_segment_age: Duration::from_secs(5),
            bytes_per_sync: 256 * KIB as u64,
            background_bytes_per_second: None,
            background_jobs: 4,
            staged_write_bytes: MIB,
            staged_file_bytes: 64 * MIB as u64,
            max_open_files: -1,
            preallocates: true,
        }
    }
}

impl RocksOptions {
    /// Returns these options, reduced where a disk of this size is too small for them.
    pub(crate) fn fitted_to_disk(self, disk_bytes: u64) -> RocksOptions {
        RocksOptions {
            segment_size_bytes: self.segment_size_bytes.min(disk_bytes / SEGMENTS_PER_DISK),
            staged_file_bytes: self.staged_file_bytes.min(disk_bytes / SEGMENTS_PER_DISK),
            preallocates: self.preallocates && disk_bytes >= MIN_PREALLOCATED_DISK_BYTES,
            ..self
        }
    }

    /// True if a WAL segment of this size and age is full, so that the next segment should start.
    pub(crate) fn is_wal_segment_full(&self, bytes: u64, age: Duration) -> bool {
        let factor = if age < self.min_segment_age { SEGMENT_GROWTH_FACTOR } else { 1 };
        bytes >= self.segment_size_bytes.saturating_mul(factor)
    }

    pub(crate) fn database(&self, cache: &Cache) -> Options {
        // Make each incremental sync of an SST file wait for the previous one. Without this option, many incremental
        // syncs could queue up at the disk and delay a WAL sync. The option is set from a string, because the Rust
        // binding has no setter for it.
        let mut options = Options::default()
            .get_options_from_string(format!("strict_bytes_per_sync=true;allow_fallocate={}", self.preallocates))
            .expect("RocksDB has had these options for years");
        options.set_env(&low_cpu_priority_env());
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        // Paranoid checks are RocksDB's default, but set them explicitly: without them, the store could serve corrupt
        // data.
        options.set_paranoid_checks(true);
        options.set_bytes_per_sync(self.bytes_per_sync);
        options.set_max_background_jobs(self.background_jobs);
        options.set_max_open_files(self.max_open_files);
        // Flush all column families atomically, so that the SST files hold a prefix of the writes.
        options.set_atomic_flush(true);
        // The write buffer manager has one purpose here: it counts memtable memory toward the block cache's size. The
        // manager's own memory limit is so high that it is never reached.
        let memory = WriteBufferManager::new_write_buffer_manager_with_cache(UNREACHED_BYTES, false, cache.clone());
        options.set_write_buffer_manager(&memory);
        if let Some(rate) = self.background_bytes_per_second {
            options.set_ratelimiter(i64::try_from(rate).unwrap_or(i64::MAX), RATE_LIMITER_REFILL_US, 10);
        }
        // Delete obsolete files in the background, so that the thread that drops an iterator does not wait for the
        // deletion.
        options.set_avoid_unnecessary_blocking_io(true);
        options.set_log_level(LogLevel::Warn);
        options.set_keep_log_file_num(DIAGNOSTIC_FILES);
        options.set_max_log_file_size(DIAGNOSTIC_FILE_BYTES);
        options.set_stats_dump_period_sec(0);
        options
    }

    pub(crate) fn family(&self, family: Family, caches: &Caches) -> ColumnFamilyDescriptor {
        ColumnFamilyDescriptor::new(family.name(), self.column_family_options(family, caches))
    }

    /// Returns the column family that stores the last WAL record number; see `engine::progress`.
    pub(crate) fn last_wal_record_column_family(&self) -> ColumnFamilyDescriptor {
        let mut options = Options::default();
        options.set_level_zero_file_num_compaction_trigger(self.l0_compaction_trigger);
        disable_stalls_and_auto_flushes(&mut options);
        ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options)
    }

    /// Returns the options of a column family. They apply to the SST files that RocksDB writes, and to the SST files
    /// that the engine builds for ingestion.
    pub(crate) fn column_family_options(&self, family: Family, caches: &Caches) -> Options {
        let mut options =
            Options::default().get_options_from_string(DROP_BLOCKS_OF_REPLACED_FILES).expect("RocksDB has this option");
        // Use LZ4 even for the bottom level. In a small store that level holds most of the data, and compressing it
        // with zstd used a tenth of a busy host's CPU.
        options.set_compression_type(DBCompressionType::Lz4);
        options.set_bottommost_compression_type(DBCompressionType::Lz4);
        options.set_level_zero_file_num_compaction_trigger(self.l0_compaction_trigger);
        let mut tables = tables(&caches.blocks);
        // Only the `State` family needs bloom filters. Reads of the `Log` and `Node` families are scans that start at
        // known keys.
        if family == Family::State {
            self.configure_state_family(&mut options, &caches.blobs);
            tables.set_bloom_filter(10.0, false);
        }
        disable_stalls_and_auto_flushes(&mut options);
        options.set_block_based_table_factory(&tables);
        options
    }

    fn configure_state_family(&self, options: &mut Options, blob_cache: &Cache) {
        options.set_level_zero_file_num_compaction_trigger(self.state_l0_compaction_trigger);
        options.set_prefix_extractor(SliceTransform::create_fixed_prefix(self.state_prefix_bytes));
        options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_BYTES as f64 / UNREACHED_BYTES as f64);
        options.set_memtable_whole_key_filtering(true);
        // The `Log` family has no blob files, because its entries are deleted before a compaction would rewrite them.
        options.set_enable_blob_files(true);
        options.set_min_blob_size(BLOCK_BYTES as u64);
        options.set_blob_file_size(BLOB_FILE_BYTES);
        options.set_blob_compression_type(DBCompressionType::Lz4);
        options.set_blob_cache(blob_cache);
    }
}

/// Returns a RocksDB environment that runs compactions at low CPU priority. All hosts of a shard receive the same
/// writes, so they compact at the same time, which would otherwise slow down all replicas at once. Flushes keep the
/// normal priority, because throttled writes and a starting host wait for them.
fn low_cpu_priority_env() -> Env {
    let mut env = Env::new().expect("the default environment is always there");
    env.lower_thread_pool_cpu_priority();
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

/// Returns the SST format options. Index and filter blocks are kept in the block cache, so the cache size limits their
/// memory too. The index and filter blocks of L0 files are pinned in the cache.
fn tables(cache: &Cache) -> BlockBasedOptions {
    let mut tables = BlockBasedOptions::default();
    tables.set_block_cache(cache);
    tables.set_block_size(BLOCK_BYTES);
    tables.set_cache_index_and_filter_blocks(true);
    tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    tables.set_partition_filters(true);
    tables.set_pin_top_level_index_and_filter(true);
    tables.set_pin_l0_filter_and_index_blocks_in_cache(true);
    tables
}
