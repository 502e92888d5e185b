//! Computes the disk reserve: the free space below which a host refuses new data.
//!
//! Deleting data first takes space, for the WAL, a flush and a compaction. A store on a full disk could therefore never
//! be emptied.

use conclave_storage::DiskSpace;

const MIB: u64 = 1 << 20;

/// The base of the reserve is an eighth of the disk, up to this size. One step of the blob files' garbage collection
/// has the same two limits.
const MAX_BASE_BYTES: u64 = 1024 * MIB;
/// A tiny disk gives up to a quarter of its size to reach this base, because single writes are large compared with it.
const MIN_BASE_BYTES: u64 = 64 * MIB;
/// Usual limit on what one compaction rewrites: 40 flushed files and the level below them.
const MAX_COMPACTION_BYTES: u64 = 1024 * MIB;

/// Sizes of a disk and of the store on it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    pub disk_bytes: u64,
    pub free_bytes: u64,
    /// Size of the memtables, which the next flush or the next start writes to the disk.
    pub unflushed_bytes: u64,
    pub sst_bytes: u64,
}

impl Usage {
    /// Returns the space that a flush and a compaction need before they free any.
    pub fn working_bytes(&self) -> u64 {
        self.unflushed_bytes + self.sst_bytes.min(MAX_COMPACTION_BYTES)
    }
}

/// The reserve of one store.
///
/// Once free space is below the reserve, the reserve rises by half its base until that much is free. Without this
/// margin, each flush would let a few writes through. A store starts with the margin, so a restart does not lift it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reserve {
    /// The operator's choice of the base. With 0, there is no reserve at all.
    configured_bytes: Option<u64>,
    usage: Usage,
    is_met: bool,
}

impl Reserve {
    pub fn with_base(bytes: u64) -> Reserve {
        Reserve { configured_bytes: Some(bytes), ..Reserve::default() }
    }

    pub fn record(&mut self, usage: Usage) {
        self.usage = usage;
        self.is_met = !self.space().is_below_reserve();
    }

    pub fn usage(&self) -> Usage {
        self.usage
    }

    pub fn space(&self) -> DiskSpace {
        let disk = self.usage.disk_bytes;
        let automatic = (disk / 8).clamp(MIN_BASE_BYTES, MAX_BASE_BYTES).min(disk / 4);
        let base = self.configured_bytes.unwrap_or(automatic);
        let margin = if self.is_met { 0 } else { base.min(MAX_BASE_BYTES) / 2 };
        let reserve_bytes = if base == 0 { 0 } else { base.saturating_add(margin + self.usage.working_bytes()) };
        DiskSpace { total_bytes: disk, free_bytes: self.usage.free_bytes, reserve_bytes }
    }

    /// Returns the margin, if it applies and `bytes` more of free space would lift it.
    pub fn fall_with_free_bytes(&self, bytes: u64) -> u64 {
        let mut after = *self;
        after.record(Usage { free_bytes: self.usage.free_bytes + bytes, ..self.usage });
        self.space().reserve_bytes.saturating_sub(after.space().reserve_bytes)
    }

    /// Returns the amount by which the reserve rises with `bytes` more in SST files.
    pub fn rise_with_sst_bytes(&self, bytes: u64) -> u64 {
        let usage = Usage { sst_bytes: self.usage.sst_bytes + bytes, ..self.usage };
        Reserve { usage, ..*self }.space().reserve_bytes - self.space().reserve_bytes
    }

    /// True if free space is below the reserve with its margin, whether or not the margin applies now.
    pub fn is_near(&self) -> bool {
        Reserve { is_met: false, ..*self }.space().is_below_reserve()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(mib: u64, free_mib: u64) -> Usage {
        Usage { disk_bytes: mib * MIB, free_bytes: free_mib * MIB, ..Usage::default() }
    }

    fn reserve_mib(mut reserve: Reserve, usage: Usage) -> u64 {
        reserve.record(usage);
        reserve.space().reserve_bytes / MIB
    }

    #[test]
    fn reserve_follows_the_size_of_the_disk_unless_it_is_configured() {
        let reserves = [48, 400, 4_096, 1 << 20].map(|mib| reserve_mib(Reserve::default(), disk(mib, mib)));
        assert_eq!(reserves, [12, 64, 512, 1_024]);
        assert_eq!(reserve_mib(Reserve::with_base(5 * MIB), disk(48, 48)), 5);
        assert_eq!(reserve_mib(Reserve::with_base(0), Usage { sst_bytes: 40 * MIB, ..disk(48, 0) }), 0);
    }

    #[test]
    fn reserve_covers_the_next_flush_and_one_compaction() {
        let store = |sst_mib| Usage { unflushed_bytes: 30 * MIB, sst_bytes: sst_mib * MIB, ..disk(99_000, 9_000) };
        assert_eq!([100, 50_000].map(|mib| reserve_mib(Reserve::default(), store(mib))), [1_154, 2_078]);
    }

    #[test]
    fn reserve_falls_by_its_margin_with_enough_free_space_and_rises_with_sst_files_up_to_one_compaction() {
        let mut reserve = Reserve::default();
        reserve.record(disk(48, 10));
        assert_eq!([7, 8].map(|mib| reserve.fall_with_free_bytes(mib * MIB) / MIB), [0, 6]);
        assert_eq!([5, 5_000].map(|mib| reserve.rise_with_sst_bytes(mib * MIB) / MIB), [5, 1_024]);
    }

    #[test]
    fn shortage_ends_only_above_the_margin_even_after_a_restart() {
        let mut reserve = Reserve::default();
        let is_short = [17, 18, 12, 11, 17, 18].map(|free_mib| {
            reserve.record(disk(48, free_mib));
            reserve.space().is_below_reserve()
        });
        assert_eq!(is_short, [true, false, false, true, true, false]);
    }
}
