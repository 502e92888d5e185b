//! Decides whether a disk should lose replicas, and whether it may take one.
//!
//! A disk has a **margin** of space above its reserve. It loses replicas when less than one margin is left, and takes
//! them back only while two stay free. The gap keeps inexact sizes from moving a replica back and forth.

/// The margin is a sixteenth of the disk up to this size, plus a tenth of the replicas, because large ones grow faster
/// and take longer to leave.
const MAX_BASE_MARGIN_BYTES: u64 = 256 << 20;
/// A store's reserve includes one compaction, so it grows with the data up to this size.
const MAX_RESERVE_GROWTH_BYTES: u64 = 1 << 30;
/// Unit of [`Disk::fill`]: a full disk.
const FULL: u64 = 1_000_000;
/// A disk takes replicas for balance up to this much above the mean fill, and loses them from twice as much.
pub(crate) const FILL_TOLERANCE: u64 = FULL / 20;

/// A node's disk, with the effects of the moves that are under way.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Disk {
    pub size_bytes: u64,
    /// Measured free space beyond the reserve; negative below the reserve.
    pub spare_bytes: i64,
    /// Size of the replicas that the node holds after the moves.
    pub held_bytes: u64,
    /// Space that arriving replicas will take.
    pub incoming_bytes: u64,
    /// Space that leaving replicas will free. It ends the need to lose more, but no new replica may rely on it.
    pub outgoing_bytes: u64,
    /// True if a replica has lately not fitted, whatever the other figures say.
    pub has_refused: bool,
}

/// The reason for a move, which decides how much space it must leave on the receiving disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    /// The replica is missing, or its node is leaving.
    Required,
    /// The replica's disk is below its reserve.
    Full,
    /// The replica's disk is filling, or its group is badly spread over zones.
    Soon,
    /// The move only improves a balance.
    Optional,
}

impl Disk {
    /// True if the disk stays below its reserve after the leaving replicas are gone.
    pub fn is_full(&self) -> bool {
        self.expected_spare_bytes() < 0
    }

    /// True if the disk has less than its margin after the leaving replicas are gone. A full disk is filling too.
    pub fn is_filling(&self) -> bool {
        self.expected_spare_bytes() < i128::from(self.margin_bytes(self.held_bytes))
    }

    /// True if a further replica of this size leaves enough space, even if no other replica leaves.
    pub fn has_room(&self, bytes: u64, urgency: Urgency) -> bool {
        let half_margins = match urgency {
            Urgency::Required => 0,
            Urgency::Full => 1,
            Urgency::Soon => 3,
            Urgency::Optional => 4,
        };
        let mut after = *self;
        after.receive(bytes);
        let kept = i128::from(self.margin_bytes(self.peak_bytes_with(bytes))) * half_margins / 2;
        !self.has_refused && i128::from(self.spare_bytes) - i128::from(after.incoming_bytes) >= kept
    }

    /// True if a replica of this size may come only to even out the numbers of shards.
    pub fn takes_for_balance(&self, bytes: u64, mean_fill: u64) -> bool {
        self.has_room(bytes, Urgency::Optional) && self.excess_with(bytes, mean_fill) == 0
    }

    /// Records that a replica begins to arrive.
    pub fn receive(&mut self, bytes: u64) {
        self.held_bytes = self.held_bytes.saturating_add(bytes);
        let space = bytes.saturating_add(bytes.min(MAX_RESERVE_GROWTH_BYTES));
        self.incoming_bytes = self.incoming_bytes.saturating_add(space);
    }

    /// Records that a replica begins to leave.
    pub fn release(&mut self, bytes: u64) {
        self.held_bytes = self.held_bytes.saturating_sub(bytes);
        self.outgoing_bytes = self.outgoing_bytes.saturating_add(bytes);
    }

    /// Returns the part of the disk that replicas take, in millionths. Other files do not count, because moving a
    /// replica does not change the free space of a file system that several nodes share.
    pub(crate) fn fill(&self) -> u64 {
        fill(self.held_bytes.into(), self.size_bytes.into())
    }

    /// Returns the fill with a further replica, before any other has left.
    pub(crate) fn fill_with(&self, bytes: u64) -> u64 {
        fill(self.peak_bytes_with(bytes).into(), self.size_bytes.into())
    }

    /// Returns by how much a further replica takes the fill beyond the mean and its tolerance.
    pub(crate) fn excess_with(&self, bytes: u64, mean_fill: u64) -> u64 {
        self.fill_with(bytes).saturating_sub(mean_fill + FILL_TOLERANCE)
    }

    fn peak_bytes_with(&self, bytes: u64) -> u64 {
        self.held_bytes.saturating_add(self.outgoing_bytes).saturating_add(bytes)
    }

    fn expected_spare_bytes(&self) -> i128 {
        i128::from(self.spare_bytes) + i128::from(self.outgoing_bytes)
    }

    fn margin_bytes(&self, held_bytes: u64) -> u64 {
        (self.size_bytes / 16).min(MAX_BASE_MARGIN_BYTES) + held_bytes / 10
    }
}

/// Returns the part of all these disks that replicas take, in millionths.
pub fn mean_fill<'a>(disks: impl Iterator<Item = &'a Disk>) -> u64 {
    let add = |(held, size): (u128, u128), disk: &Disk| {
        (held + u128::from(disk.held_bytes), size + u128::from(disk.size_bytes))
    };
    let (held_bytes, size_bytes) = disks.fold((0, 0), add);
    fill(held_bytes, size_bytes)
}

/// The cap keeps sums of fills from overflowing.
fn fill(held_bytes: u128, size_bytes: u128) -> u64 {
    (held_bytes * u128::from(FULL) / size_bytes.max(1)).min(u32::MAX.into()) as u64
}
