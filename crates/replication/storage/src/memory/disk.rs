//! A disk of limited size for the memory engine. Only the `State` family and staged data take space on it.

use super::{Direction, MemoryEngine, Scan};
use crate::{DiskSpace, EngineError, Family, KeyRange};

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Disk {
    /// The size and the reserve, with the free space of an empty store. `None` for a disk without a limit.
    empty: Option<DiskSpace>,
    /// Size of the state at the last measurement.
    stored_bytes: u64,
    staged_bytes: u64,
    /// The least free space that staging has left.
    least_free_bytes: Option<u64>,
}

impl Disk {
    pub(super) fn space(&self) -> Option<DiskSpace> {
        let used_bytes = self.stored_bytes + self.staged_bytes;
        self.empty.map(|empty| DiskSpace { free_bytes: empty.free_bytes.saturating_sub(used_bytes), ..empty })
    }

    pub(super) fn stage(&mut self, bytes: u64) -> Result<(), EngineError> {
        if let Some(space) = self.space() {
            let left = space.free_bytes.checked_sub(bytes);
            self.least_free_bytes = Some(self.least_free_bytes.unwrap_or(u64::MAX).min(left.unwrap_or(0)));
            left.ok_or_else(|| EngineError::Io("no space left on the simulated disk".into()))?;
        }
        self.staged_bytes += bytes;
        Ok(())
    }

    pub(super) fn unstage(&mut self, bytes: u64) {
        self.staged_bytes -= bytes;
    }
}

impl MemoryEngine {
    /// Limits the disk to the present state plus `free_bytes`. From then on, the engine also estimates sizes.
    pub fn limit_disk(&self, free_bytes: u64, reserve_bytes: u64) {
        let stored_bytes = self.state_bytes();
        let total_bytes = stored_bytes + free_bytes;
        let mut disk = self.disk.lock();
        let empty = Some(DiskSpace { total_bytes, free_bytes: total_bytes, reserve_bytes });
        *disk = Disk { empty, stored_bytes, least_free_bytes: None, ..*disk };
    }

    /// Returns the least free space that staging has left since [`Self::limit_disk`], if anything was staged.
    pub fn least_free_bytes(&self) -> Option<u64> {
        self.disk.lock().least_free_bytes
    }

    /// Returns the size of all keys and values of the `State` family.
    pub fn state_bytes(&self) -> u64 {
        self.count_bytes(Family::State, KeyRange { from: Vec::new(), to: vec![u8::MAX] })
    }

    pub(super) fn measure_disk(&self) {
        // The lock is held while counting, so that an older count cannot replace a newer one.
        let mut disk = self.disk.lock();
        if disk.empty.is_some() {
            disk.stored_bytes = self.state_bytes();
        }
    }

    pub(super) fn estimate_range(&self, family: Family, range: &KeyRange) -> u64 {
        if self.is_disk_limited() { self.count_bytes(family, range.clone()) } else { 0 }
    }

    fn is_disk_limited(&self) -> bool {
        self.disk.lock().empty.is_some()
    }

    fn count_bytes(&self, family: Family, range: KeyRange) -> u64 {
        let moment = self.store.lock().pin();
        let pairs = Scan::new(self, moment, family, range, Direction::Ascending).flatten();
        let bytes = pairs.map(|(key, value)| (key.len() + value.len()) as u64).sum();
        self.store.lock().unpin(moment);
        bytes
    }
}
