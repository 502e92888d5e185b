//! Keeps a stream from repeating the offsets of appends that a [jump](crate::jump) or an import has lost.
//!
//! A restored stream reads as it did, and refuses an offset beyond its end. Its next change shifts all its offsets past
//! the lost ones, so that a reader with an older offset learns of a restart. Its pieces keep their keys.

use conclave_types::{FeatureLevel, Revision, RoomUid};

use super::Stream;
use super::deleted::KEPT_MS;
use crate::room::floor::Floor;
use crate::state::{State, load};
use crate::{SkippedRevisions, TableError, jump};

const SHIFT_LEVEL: FeatureLevel = FeatureLevel(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shift {
    /// Distance from the offsets in the keys of the pieces to the offsets that clients see.
    pub bytes: u64,
    /// End of the newest range of skipped revisions whose appends the offsets have passed.
    pub past: Revision,
}

impl Shift {
    /// Returns the shift of an imported open stream, whose original may have grown since the export.
    pub(super) fn of_import(state: &State<'_>) -> Option<Shift> {
        (state.level >= SHIFT_LEVEL).then_some(Shift { bytes: 0, past: Revision(0) })
    }
}

impl Stream {
    pub fn shifted_bytes(&self) -> u64 {
        self.shift.map_or(0, |shift| shift.bytes)
    }

    /// Skipped revisions end at the time in microseconds, so this suffices for a stream that gets below 1 MB a second.
    pub(super) fn shift_past_lost_appends(&mut self, state: &State<'_>, room: RoomUid) -> Result<(), TableError> {
        if state.level < SHIFT_LEVEL {
            return Ok(());
        }
        let skipped = SkippedRevisions::load(&state.overlay, &state.keys, room)?;
        let passed = self.shift.map_or(self.content, |shift| shift.past);
        if let Some(past) = skipped.0.last().map(|range| range.end).filter(|end| passed < *end) {
            let distance = jump::past(self.end, past.0) - self.start;
            self.shift = Some(Shift { bytes: self.shifted_bytes() + distance, past });
            (self.start, self.end) = (self.start + distance, self.end + distance);
        }
        Ok(())
    }
}

/// Returns the lowest start of a new stream. The paths of lost streams are unknown, so each path counts as that of a
/// stream that the jump has [deleted](super::deleted).
pub(super) fn lowest_start(state: &State<'_>) -> Result<u64, TableError> {
    if state.level < SHIFT_LEVEL {
        return Ok(0);
    }
    let jumped = load::<Floor>(&state.overlay, &state.keys.shard_floor())?.map(|floor| floor.revision.0);
    Ok(jumped.filter(|microseconds| state.clock().0 < microseconds / 1_000 + KEPT_MS).unwrap_or(0))
}
