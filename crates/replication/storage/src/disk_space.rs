//! The free space of a store's disk, and the part of it that new data must not use.

/// A reserve is used up once less than this share of it is free, and also less than `USED_UP_BYTES`, which is about
/// what one flush needs.
const USED_UP_DIVISOR: u64 = 32;
const USED_UP_BYTES: u64 = 32 << 20;

/// A measurement of the disk that holds a store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskSpace {
    /// Size of the disk; 0 if unknown.
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// Free space that the store needs to restart, to record deletions and to compact its files.
    pub reserve_bytes: u64,
}

/// The disk space that staged data takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StagedSpace {
    /// Space that is no longer free.
    pub written_bytes: u64,
    /// Amount by which the reserve rises once the data is installed.
    pub reserve_bytes: u64,
}

impl DiskSpace {
    /// Returns the free space beyond the reserve.
    pub fn spare_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes)
    }

    pub fn is_below_reserve(self) -> bool {
        self.free_bytes < self.reserve_bytes
    }

    /// True if so little is free that even deletions will soon fail, as when another program has filled the disk.
    pub fn is_reserve_used_up(self) -> bool {
        self.free_bytes < USED_UP_BYTES.min(self.reserve_bytes / USED_UP_DIVISOR)
    }
}
